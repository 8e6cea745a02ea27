//! Takes a cluster from 1 to 5 voters and back with Kafka's `kafka-metadata-quorum.sh`, under an
//! acks=all producer.

use super::{clusters_directory, ottla};
use crate::cluster::{CONTROLLER_PORT_OFFSET, NODES, free_ports};
use crate::kafka::Kafka;
use crate::node::{stop, wait_for_brokers};
use crate::step::{Outcome, StepContext};
use crate::step_log::finish;
use anyhow::{Context, Result, ensure};
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const TOOL: &str = "org.apache.kafka.tools.MetadataQuorumCommand";
const CLUSTER_ID: &str = "cXVvcnVtLWZvci10ZXN0cw";
const TOPIC: &str = "orders";

/// Nodes 1 to 3 are brokers and controllers, and the others only controllers.
const CONTROLLERS: u16 = 5;
const RECORD_INTERVAL: Duration = Duration::from_millis(5);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn metadata_quorum(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let directory = clusters_directory(context).join("metadata-quorum");
    let mut nodes = Nodes::start(ottla(context)?, directory)?;
    let bootstrap = format!("127.0.0.1:{}", nodes.port_of(1));
    nodes.run(&format!(
        "topic create {TOPIC} --partitions 1 --replication-factor 3 -b {bootstrap}"
    ))?;
    let mut producer = nodes.command(&format!("produce {TOPIC} --acks all -b {bootstrap}"));
    let mut producer = producer.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    let mut input = producer.stdin.take().context("the producer has no input")?;
    let is_done = &AtomicBool::new(false);
    let (changed, sent) = std::thread::scope(|scope| {
        let sending = scope.spawn(move || {
            let mut sent = 0_usize;
            while !is_done.load(Ordering::Relaxed) && writeln!(input, "{sent}").is_ok() {
                sent += 1;
                std::thread::sleep(RECORD_INTERVAL);
            }
            sent
        });
        let changed = change_voters(context, &kafka, &mut nodes);
        is_done.store(true, Ordering::Relaxed);
        (changed, sending.join().unwrap_or(0))
    });
    let produced = finish(&mut producer, "the producer", COMMAND_TIMEOUT);
    changed.and(produced).with_context(|| format!("see {}", nodes.directory.display()))?;
    let read = nodes.run(&format!("consume {TOPIC} --from-beginning --exit -b {bootstrap}"))?;
    let is_complete = read.lines().eq((0..sent).map(|number| number.to_string()));
    ensure!(sent > 0 && is_complete, "sent {sent} records, and read {}", read.lines().count());
    Ok(Outcome::Passed(format!("{sent} records")))
}

fn change_voters(context: &mut StepContext<'_>, kafka: &Kafka, nodes: &mut Nodes) -> Result<()> {
    let broker = format!("--bootstrap-server 127.0.0.1:{}", nodes.port_of(1));
    let port = nodes.port_of(3) + CONTROLLER_PORT_OFFSET;
    let controller = format!("--bootstrap-controller 127.0.0.1:{port}");
    let via = |node: u16| if node.is_multiple_of(2) { &broker } else { &controller };
    let mut run =
        |line: String| kafka.tool(&mut context.log, TOOL, &line.split(' ').collect::<Vec<_>>());
    let expect_voters = |status: String, expected: &[u16]| {
        let line = status.lines().find(|line| line.starts_with("CurrentVoters:"));
        let has = |node: &u16| line.is_some_and(|line| line.contains(&format!("\"id\": {node},")));
        let voters: Vec<_> = (1..=CONTROLLERS).filter(has).collect();
        ensure!(voters == expected, "expected voters {expected:?} in {status}");
        Ok(())
    };
    let add = |node: u16, nodes: &Nodes| {
        format!("{} --command-config {} add-controller", via(node), nodes.config(node).display())
    };
    expect_voters(run(format!("{broker} describe --status"))?, &[1])?;
    for node in 2..=CONTROLLERS {
        run(add(node, nodes))?;
    }
    ensure!(run(add(2, nodes)).is_err(), "a voter was added twice");
    expect_voters(run(format!("{controller} describe --status"))?, &[1, 2, 3, 4, 5])?;

    let remove = |node: u16, nodes: &Nodes| {
        let directory = nodes.directory_id(node)?;
        let voter = format!("--controller-id {node} --controller-directory-id={directory}");
        anyhow::Ok(format!("{} remove-controller {voter}", via(node)))
    };
    let remove_old_disk = remove(5, nodes)?;
    nodes.replace_disk(5)?;
    ensure!(run(add(5, nodes)).is_err(), "a node id became a voter twice");
    run(remove_old_disk)?;
    run(add(5, nodes))?;

    // The active controller goes first.
    run(remove(1, nodes)?)?;
    for node in [4, 5] {
        stop(&mut nodes.processes[usize::from(node - 1)])?;
        run(format!("{} --unregister", remove(node, nodes)?))?;
    }
    run(remove(2, nodes)?)?;
    ensure!(run(remove(3, nodes)?).is_err(), "the last voter was removed");
    expect_voters(run(format!("{broker} describe --status"))?, &[3])?;
    let replication = run(format!("{controller} describe --replication"))?;
    let observers = replication.lines().filter(|line| line.contains("Observer")).count();
    ensure!(observers == 2, "expected the observers 1 and 2 in {replication}");
    Ok(())
}

/// The nodes, of which the first is formatted as the only voter. They are killed when this is
/// dropped.
struct Nodes {
    binary: PathBuf,
    directory: PathBuf,
    first_ports: [u16; 2],
    processes: Vec<Child>,
}

impl Nodes {
    fn start(binary: PathBuf, directory: PathBuf) -> Result<Self> {
        if directory.exists() {
            std::fs::remove_dir_all(&directory).context("emptying the cluster's directory")?;
        }
        std::fs::create_dir_all(&directory).context("creating the cluster's directory")?;
        let first_ports = [free_ports()?, free_ports()?];
        let mut nodes = Self { binary, directory, first_ports, processes: Vec::new() };
        for node in 1..=CONTROLLERS {
            let child = nodes.format_and_start(node)?;
            nodes.processes.push(child);
        }
        let port = nodes.port_of(1);
        wait_for_brokers(&mut nodes.processes[0], port, u32::from(NODES))?;
        Ok(nodes)
    }

    fn format_and_start(&self, node: u16) -> Result<Child> {
        let config = self.config(node);
        std::fs::write(&config, self.properties(node)).context("writing the properties")?;
        let flag = if node == 1 { "--standalone" } else { "--no-initial-controllers" };
        self.run(&format!("format -t {CLUSTER_ID} {flag} --config {}", config.display()))?;
        let log = File::create(config.with_extension("log")).context("creating a log")?;
        let mut start = self.command(&format!("start --config {}", config.display()));
        start.stdout(log.try_clone()?).stderr(log).spawn().context("ottla")
    }

    /// Restarts a node on an empty disk, which gets a new directory id.
    fn replace_disk(&mut self, node: u16) -> Result<()> {
        stop(&mut self.processes[usize::from(node - 1)])?;
        std::fs::remove_dir_all(self.data(node)).context("emptying the node's directory")?;
        self.processes[usize::from(node - 1)] = self.format_and_start(node)?;
        Ok(())
    }

    fn port_of(&self, node: u16) -> u16 {
        self.first_ports[usize::from((node - 1) / NODES)] + (node - 1) % NODES
    }

    fn data(&self, node: u16) -> PathBuf {
        self.directory.join(format!("node-{node}"))
    }

    fn config(&self, node: u16) -> PathBuf {
        self.data(node).with_extension("properties")
    }

    fn properties(&self, node: u16) -> String {
        let controller =
            |node| format!("127.0.0.1:{}", self.port_of(node) + CONTROLLER_PORT_OFFSET);
        let (roles, client) = match node <= NODES {
            true => ("broker,controller", format!("PLAINTEXT://127.0.0.1:{},", self.port_of(node))),
            false => ("controller", String::new()),
        };
        format!(
            "node.id={node}\nprocess.roles={roles}\nlisteners={client}CONTROLLER://{}\n\
             controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers={}\n\
             log.dirs={}\nmin.insync.replicas=2\nottla.log.dir.free.bytes.min=0\n",
            controller(node),
            controller(1),
            self.data(node).display()
        )
    }

    fn directory_id(&self, node: u16) -> Result<String> {
        let text = read(&self.data(node).join("meta.properties"))?;
        let id = text.lines().find_map(|line| line.strip_prefix("directory.id="));
        Ok(id.context("meta.properties has no directory id")?.to_owned())
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).stdin(Stdio::null());
        command
    }

    /// Runs an `ottla` command that must succeed, and returns its output.
    fn run(&self, line: &str) -> Result<String> {
        let path = self.directory.join("command.out");
        let output = File::create(&path).context("creating the command's output")?;
        let mut child = self.command(line).stdout(output).spawn().context("ottla")?;
        finish(&mut child, line, COMMAND_TIMEOUT)?;
        read(&path)
    }
}

fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for child in &mut self.processes {
            // It may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
