//! Follows the runbooks of docs/recovery.md on three combined nodes, under an acks=all producer.

use super::{clusters_directory, ottla};
use crate::cluster::{CONTROLLER_PORT_OFFSET, NODES, free_ports};
use crate::step::{Outcome, StepContext};
use crate::step_log::{finish, wait};
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const CLUSTER_ID: &str = "cmVjb3ZlcnktdGVzdHMtMQ";
const RECORD_INTERVAL: Duration = Duration::from_millis(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn recovery(context: &mut StepContext<'_>) -> Result<Outcome> {
    let directory = clusters_directory(context).join("recovery");
    let mut nodes = Nodes::start(ottla(context)?, directory)?;
    nodes.retry("topic create orders --partitions 1 --replication-factor 3", |_| true)?;
    let mut producer = nodes.command("produce orders --acks all");
    let mut producer = producer.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    let mut input = producer.stdin.take().context("the producer has no input")?;
    let is_done = &AtomicBool::new(false);
    let (recovered, sent) = std::thread::scope(|scope| {
        let sending = scope.spawn(move || {
            let mut sent = 0_usize;
            while !is_done.load(Ordering::Relaxed) && writeln!(input, "{sent}").is_ok() {
                sent += 1;
                std::thread::sleep(RECORD_INTERVAL);
            }
            sent
        });
        let recovered = lose_two_of_three(&mut nodes).and_then(|()| restore(&mut nodes));
        is_done.store(true, Ordering::Relaxed);
        (recovered, sending.join().unwrap_or(0))
    });
    let produced = finish(&mut producer, "the producer", STEP_TIMEOUT);
    recovered.and(produced).with_context(|| format!("see {}", nodes.directory.display()))?;
    let read = nodes.run("consume orders --from-beginning --exit")?;
    let is_complete = read.lines().eq((0..sent).map(|number| number.to_string()));
    ensure!(sent > 0 && is_complete, "sent {sent} records, and read {}", read.lines().count());
    Ok(Outcome::Passed(format!("{sent} records")))
}

/// Node 2 is replaced by an empty machine, and node 3 returns with its old store.
fn lose_two_of_three(nodes: &mut Nodes) -> Result<()> {
    nodes.wait_until_in_sync("orders")?;
    nodes.kill(1)?;
    ensure!(nodes.run(&nodes.recover(1, "")).is_err(), "a working quorum was to be recovered");
    nodes.spawn(1)?;
    nodes.wait_until_in_sync("orders")?;

    for node in [2, 3, 1] {
        nodes.kill(node)?;
    }
    fs::remove_dir_all(nodes.data(2))?;
    let dry_run = nodes.run(&nodes.recover(1, " --lost-brokers 2,3"))?;
    ensure!(dry_run.contains("dry run") && dry_run.contains("revoked"), "{dry_run}");
    nodes.run(&nodes.recover(1, " --lost-brokers 2,3 --execute"))?;
    nodes.spawn(1)?;
    nodes.wait_for_leaders(1)?;

    nodes.run(&nodes.recover(2, &format!(" --rejoin --cluster-id {CLUSTER_ID} --execute")))?;
    nodes.spawn(2)?;
    nodes.spawn(3)?;
    let old = nodes.processes.get_mut(&3).context("node 3 was started")?;
    let status = wait(old, STEP_TIMEOUT)?;
    let log = fs::read_to_string(nodes.data(3).with_extension("log"))?;
    ensure!(status.is_some_and(|it| !it.success()) && log.contains("--rejoin"), "node 3 ran on");
    nodes.run(&nodes.recover(3, " --rejoin --execute"))?;
    nodes.spawn(3)?;
    nodes.complete()
}

/// Every controller's store is lost, and the backup lacks a topic.
fn restore(nodes: &mut Nodes) -> Result<()> {
    let backup = nodes.directory.join("metadata.backup");
    nodes.run(&format!("cluster backup {}", backup.display()))?;
    nodes.run("topic create later --partitions 2 --replication-factor 3")?;
    let mut producer = nodes.command("produce later --acks all").stdin(Stdio::piped()).spawn()?;
    producer.stdin.take().context("the producer has no input")?.write_all(b"kept\n")?;
    finish(&mut producer, "the producer", STEP_TIMEOUT)?;
    nodes.wait_until_in_sync("later")?;

    for node in 1..=NODES {
        nodes.kill(node)?;
        fs::remove_dir_all(nodes.data(node).join("metadata"))?;
    }
    nodes.run(&nodes.recover(2, &format!(" --backup {} --execute", backup.display())))?;
    nodes.spawn(2)?;
    for node in [1, 3] {
        nodes.retry(&nodes.recover(node, " --rejoin --execute"), |_| true)?;
        nodes.spawn(node)?;
    }
    nodes.wait_for_leaders(2)?;
    nodes.retry("cluster recovery adopt later", |_| true)?;
    nodes.complete()?;
    let read = nodes.run("consume later --from-beginning --exit")?;
    ensure!(read == "kept\n", "the adopted topic has {read:?}");
    Ok(())
}

/// The nodes, which are killed when this is dropped.
struct Nodes {
    binary: PathBuf,
    directory: PathBuf,
    first_port: u16,
    processes: BTreeMap<u16, Child>,
}

impl Nodes {
    fn start(binary: PathBuf, directory: PathBuf) -> Result<Self> {
        if directory.exists() {
            fs::remove_dir_all(&directory).context("emptying the cluster's directory")?;
        }
        fs::create_dir_all(&directory).context("creating the cluster's directory")?;
        let mut nodes =
            Self { binary, directory, first_port: free_ports()?, processes: BTreeMap::new() };
        for node in 1..=NODES {
            fs::write(nodes.config(node), nodes.properties(node))?;
            nodes.run(&format!(
                "format -t {CLUSTER_ID} --config {}",
                nodes.config(node).display()
            ))?;
            nodes.spawn(node)?;
        }
        Ok(nodes)
    }

    fn address(&self, node: u16, offset: u16) -> String {
        format!("127.0.0.1:{}", self.first_port + node - 1 + offset)
    }

    fn data(&self, node: u16) -> PathBuf {
        self.directory.join(format!("node-{node}"))
    }

    fn config(&self, node: u16) -> PathBuf {
        self.data(node).with_extension("properties")
    }

    fn properties(&self, node: u16) -> String {
        let controller = |node| self.address(node, CONTROLLER_PORT_OFFSET);
        let voters: Vec<_> = (1..=NODES).map(|id| format!("{id}@{}", controller(id))).collect();
        format!(
            "node.id={node}\nprocess.roles=broker,controller\n\
             listeners=PLAINTEXT://{},CONTROLLER://{}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.voters={}\nlog.dirs={data}/logs\nmetadata.log.dir={data}/metadata\n\
             min.insync.replicas=2\nottla.log.dir.free.bytes.min=0\n",
            self.address(node, 0),
            controller(node),
            voters.join(","),
            data = self.data(node).display()
        )
    }

    fn recover(&self, node: u16, flags: &str) -> String {
        format!("recover --config {}{flags}", self.config(node).display())
    }

    fn spawn(&mut self, node: u16) -> Result<()> {
        let path = self.data(node).with_extension("log");
        let log = OpenOptions::new().create(true).append(true).open(path)?;
        let mut start = self.command(&format!("start --config {}", self.config(node).display()));
        let child = start.stdout(log.try_clone()?).stderr(log).spawn().context("ottla")?;
        self.processes.insert(node, child);
        Ok(())
    }

    fn kill(&mut self, node: u16) -> Result<()> {
        let mut child = self.processes.remove(&node).context("the node is not running")?;
        child.kill()?;
        Ok(child.wait().map(drop)?)
    }

    fn wait_for_leaders(&self, generation: i32) -> Result<()> {
        self.retry("cluster recovery -o json", |text| {
            let state: Value = serde_json::from_str(text).unwrap_or_default();
            state["generation"] == generation && state["waiting_partition_count"] == 0
        })
    }

    fn wait_until_in_sync(&self, topic: &'static str) -> Result<()> {
        let nodes = crate::cluster::Nodes::new(&self.binary, self.first_port, 0, topic);
        nodes.wait_until_healthy(STEP_TIMEOUT, || Ok(()))
    }

    /// Makes every controller a voter, and finishes the recovery.
    fn complete(&self) -> Result<()> {
        self.wait_until_in_sync("orders")?;
        let quorum: Value = serde_json::from_str(&self.run("cluster quorum -o json")?)?;
        for node in (1..=NODES).filter(|node| quorum["leader"] != *node) {
            self.retry(&format!("cluster quorum add {node}"), |_| true)?;
        }
        self.run("cluster recovery finish").map(drop)
    }

    fn command(&self, line: &str) -> Command {
        let brokers: Vec<_> = (1..=NODES).map(|node| self.address(node, 0)).collect();
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).stdin(Stdio::null());
        if !line.contains("--config") {
            command.args(["--bootstrap", &brokers.join(",")]);
        }
        command
    }

    /// Runs an `ottla` command that must succeed, and returns its output.
    fn run(&self, line: &str) -> Result<String> {
        let [output, errors] = ["command.out", "command.err"].map(|it| self.directory.join(it));
        let mut command = self.command(line);
        command.stdout(File::create(&output)?).stderr(File::create(&errors)?);
        let finished = finish(&mut command.spawn().context("ottla")?, line, STEP_TIMEOUT);
        finished.with_context(|| fs::read_to_string(&errors).unwrap_or_default())?;
        Ok(fs::read_to_string(&output)?)
    }

    /// Repeats a command until it succeeds with the expected output.
    fn retry(&self, line: &str, is_expected: impl Fn(&str) -> bool) -> Result<()> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match self.run(line) {
                Ok(output) if is_expected(&output) => return Ok(()),
                result if Instant::now() > deadline => bail!("`ottla {line}` gave {result:?}"),
                _ => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for child in self.processes.values_mut() {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
