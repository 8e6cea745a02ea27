//! The nodes of a run: three processes of Ottla or of Apache Kafka, each a broker and a controller,
//! under the fault library.

use super::fault::Kind;
use super::metadata::Metadata;
use super::network::Network;
use super::options::Options;
use super::plan::Plan;
use super::preload::{self, Preload};
use super::volume::Volume;
use crate::cluster::{CONTROLLER_PORT_OFFSET, NODES};
use crate::kafka::Kafka;
use crate::namespace::run;
use crate::node::FAST_GROUP_SETTINGS;
use crate::step_log::finish;
use anyhow::{Context, Result, bail};
use serde_json::Value;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

const CLUSTER_ID: &str = "amVwc2VuLWZvci10ZXN0cw";
const FORMAT_TIMEOUT: Duration = Duration::from_secs(240);

/// The timeout of one `ottla` command. It is short, so that a retry can reach another node.
const COMMAND_TIMEOUT_SECONDS: &str = "5";

/// The value of `ottla.log.dir.free.bytes.min`.
pub(super) const RESERVE_BYTES: u64 = 16 << 20;

/// The timeouts let ISRs shrink and leaders return within one fault. The small segments roll during
/// a run, and keep the durable image cheap: each sync compares a whole file.
const SETTINGS: [&str; 14] = [
    "process.roles=broker,controller",
    "controller.listener.names=CONTROLLER",
    "default.replication.factor=3",
    "min.insync.replicas=2",
    "auto.create.topics.enable=false",
    "replica.lag.time.max.ms=5000",
    "leader.imbalance.check.interval.seconds=5",
    "offsets.topic.num.partitions=6",
    "transaction.state.log.num.partitions=6",
    "log.segment.bytes=1048576",
    "offsets.topic.segment.bytes=1048576",
    "transaction.state.log.segment.bytes=1048576",
    "log.index.size.max.bytes=65536",
    // The default of 128 MiB is a quarter of Kafka's heap.
    "log.cleaner.dedupe.buffer.size=8388608",
];

#[derive(Debug)]
pub(super) struct Node {
    /// The log directory.
    pub(super) disk: PathBuf,
    /// The durable image. It exists only in runs with power losses.
    pub(super) image: PathBuf,
    pub(super) preload: Preload,
    pub(super) volume: Option<Volume>,
    /// Whether the current fault may make the process exit.
    pub(super) may_exit: bool,
    config: PathBuf,
    log: PathBuf,
    process: Option<Child>,
}

/// The processes are killed when this is dropped.
#[derive(Debug)]
pub(super) struct Cluster {
    /// `None` on loopback.
    pub(super) network: Option<Network>,
    pub(super) ottla: PathBuf,
    kafka: Option<Kafka>,
    first_port: u16,
    nodes: Vec<Node>,
}

impl Cluster {
    /// Creates the network and formats the nodes, without starting them.
    pub(super) fn create(plan: &Plan, options: &Options) -> Result<Self> {
        let (scratch, logs) = (plan.scratch(), plan.directory.join("logs"));
        for directory in [&scratch, &logs] {
            fs::create_dir(directory)
                .with_context(|| format!("creating {}", directory.display()))?;
        }
        // With a copy, a concurrent build does not replace the binary between restarts.
        let ottla = scratch.join("ottla");
        fs::copy(&plan.ottla, &ottla).context("copying ottla")?;
        preload::build_library(&plan.sources, &scratch)?;
        let create = |host: &String| Network::create(host, &plan.nft, &plan.sources, &scratch);
        let network = plan.host_namespace.as_ref().map(create).transpose()?;
        let has_volumes = network.is_some() && options.kinds.contains(&Kind::DiskFull);
        let has_images = options.kinds.iter().any(|kind| kind.loses_power());
        let kafka = plan.kafka_class_path.clone().map(Kafka::with_class_path);
        let mut cluster =
            Self { network, ottla, kafka, first_port: plan.first_port, nodes: Vec::new() };
        for id in 1..=NODES {
            let (home, name) = (scratch.join(format!("node-{id}")), format!("node-{id}"));
            fs::create_dir(&home).context("creating a node's directory")?;
            let (disk, image) = (home.join("data"), home.with_extension("image"));
            let (control, config) =
                (home.with_extension("control"), logs.join(format!("{name}.properties")));
            fs::write(&config, cluster.properties(id, &disk, options))
                .context("writing the properties")?;
            cluster.nodes.push(Node {
                preload: Preload::create(
                    &scratch,
                    &control,
                    &disk,
                    has_images.then_some(image.as_path()),
                )?,
                volume: has_volumes.then(|| Volume::mount(&home)).transpose()?,
                may_exit: false,
                log: logs.join(format!("{name}.log")),
                process: None,
                disk,
                image,
                config,
            });
        }
        cluster.format()?;
        Ok(cluster)
    }

    fn properties(&self, id: u16, disk: &Path, options: &Options) -> String {
        let controllers: Vec<_> = (1..=NODES).map(|id| self.controller(id).to_string()).collect();
        let mut lines = vec![
            format!("node.id={id}"),
            format!(
                "listeners=PLAINTEXT://{},CONTROLLER://{}",
                self.broker(id),
                self.controller(id)
            ),
            format!("controller.quorum.bootstrap.servers={}", controllers.join(",")),
            format!("log.dirs={}", disk.display()),
        ];
        lines.extend(SETTINGS.iter().chain(&FAST_GROUP_SETTINGS).map(|line| (*line).to_owned()));
        if !self.is_kafka() {
            lines.push(format!("ottla.log.dir.free.bytes.min={RESERVE_BYTES}"));
        }
        let key = |line: &str| line.split('=').next().map(str::to_owned);
        lines.retain(|line| options.settings.iter().all(|setting| key(setting) != key(line)));
        lines.iter().chain(&options.settings).flat_map(|line| [line.as_str(), "\n"]).collect()
    }

    fn format(&self) -> Result<()> {
        let voter = |id| format!("{id}@{}:{}", self.controller(id), directory_id(id));
        let voters = (1..=NODES).map(voter).collect::<Vec<_>>().join(",");
        let mut children = Vec::new();
        for node in &self.nodes {
            let mut command = self.program("kafka.tools.StorageTool");
            command.args(["format", "--cluster-id", CLUSTER_ID, "--initial-controllers", &voters]);
            command.arg("--config").arg(&node.config);
            children.push((spawn(command, &node.log)?, node.log.display()));
        }
        children.iter_mut().try_for_each(|(child, log)| {
            finish(child, "format", FORMAT_TIMEOUT).with_context(|| format!("see {log}"))
        })
    }

    /// `ottla`, or the JVM with this main class.
    fn program(&self, class: &str) -> Command {
        let Some(kafka) = &self.kafka else { return Command::new(&self.ottla) };
        let mut command = kafka.java();
        for option in ["defaultLogLevel=info", "showDateTime=true", "dateTimeFormat=HH:mm:ss.SSS"] {
            command.arg(format!("-Dorg.slf4j.simpleLogger.{option}"));
        }
        command.arg(class);
        command
    }

    pub(super) fn is_kafka(&self) -> bool {
        self.kafka.is_some()
    }

    pub(super) fn node(&mut self, id: u16) -> &mut Node {
        &mut self.nodes[usize::from(id - 1)]
    }

    pub(super) fn broker(&self, id: u16) -> SocketAddr {
        let host = self.network.as_ref().map_or(Ipv4Addr::LOCALHOST, |network| network.address(id));
        (host, self.first_port + id - 1).into()
    }

    pub(super) fn controller(&self, id: u16) -> SocketAddr {
        let broker = self.broker(id);
        (broker.ip(), broker.port() + CONTROLLER_PORT_OFFSET).into()
    }

    pub(super) fn bootstrap(&self) -> String {
        (1..=NODES).map(|id| self.broker(id).to_string()).collect::<Vec<_>>().join(",")
    }

    pub(super) fn metadata(&self, id: u16) -> Option<Metadata> {
        Metadata::request(self.broker(id))
    }

    /// Runs an `ottla` command against the cluster, and returns its JSON output.
    pub(super) fn admin(&self, words: &[&str]) -> Result<Value> {
        let mut command = Command::new(&self.ottla);
        command
            .args(words)
            .args(["--bootstrap", &self.bootstrap()])
            .env_remove("OTTLA_COMMAND_CONFIG");
        let output = run(command, &format!("--timeout {COMMAND_TIMEOUT_SECONDS} --output json"))?;
        Ok(serde_json::from_str(&output).unwrap_or_default())
    }

    /// Starts a node, unless it is running.
    pub(super) fn start(&mut self, id: u16) -> Result<()> {
        let mut program = self.program("kafka.Kafka");
        if !self.is_kafka() {
            program.args(["start", "--config"]);
        }
        let mut command = match &self.network {
            Some(network) => network.command(id, "env"),
            None => guarded("env"),
        };
        let node = self.node(id);
        if node.process.is_none() {
            command
                .args(&node.preload.environment)
                .arg(program.get_program())
                .args(program.get_args());
            command.arg(&node.config);
            node.process = Some(spawn(command, &node.log)?);
        }
        Ok(())
    }

    pub(super) fn pid(&self, id: u16) -> Option<u32> {
        self.nodes[usize::from(id - 1)].process.as_ref().map(Child::id)
    }

    /// Sends a signal, such as `STOP`, to those of the nodes that are running.
    pub(super) fn signal(&self, ids: &[u16], signal: &str) -> Result<()> {
        let pids: Vec<_> = ids.iter().filter_map(|id| Some(self.pid(*id)?.to_string())).collect();
        if !pids.is_empty() {
            run(Command::new("kill"), &format!("-{signal} {}", pids.join(" ")))?;
        }
        Ok(())
    }

    /// Kills the nodes at the same time. Returns how many of them the signal has ended.
    pub(super) fn kill(&mut self, ids: &[u16]) -> Result<usize> {
        let mut children: Vec<Child> =
            ids.iter().filter_map(|id| self.node(*id).process.take()).collect();
        children.iter_mut().try_for_each(Child::kill).context("killing a node")?;
        let statuses = children.iter_mut().map(Child::wait).collect::<Result<Vec<_>, _>>()?;
        Ok(statuses.iter().filter(|status| status.code().is_none()).count())
    }

    /// The status of a node that has exited since the last call.
    pub(super) fn reap(&mut self, id: u16) -> Result<Option<ExitStatus>> {
        let process = &mut self.node(id).process;
        let status =
            process.as_mut().map(Child::try_wait).transpose().context("polling a node")?.flatten();
        if status.is_some() {
            *process = None;
        }
        Ok(status)
    }

    /// Fails if a node has exited without a reason.
    pub(super) fn ensure_running(&mut self) -> Result<()> {
        for id in 1..=NODES {
            if !self.node(id).may_exit
                && let Some(status) = self.reap(id)?
            {
                bail!(
                    "node {id} ended by itself, with {status}: see {}",
                    self.node(id).log.display()
                );
            }
        }
        Ok(())
    }

    /// Ends every fault, whatever state an error has left it in.
    pub(super) fn heal(&mut self) -> Result<()> {
        self.network.as_ref().map_or(Ok(()), Network::remove_all_rules)?;
        for id in 1..=NODES {
            self.reap(id)?;
            let node = self.node(id);
            node.preload.end_faults()?;
            node.volume.as_ref().map_or(Ok(()), Volume::restore)?;
            self.signal(&[id], "CONT")?;
            self.start(id)?;
        }
        Ok(())
    }

    /// The first panic in each node's log. A node survives the panic of some of its tasks.
    pub(super) fn panics(&self) -> Vec<String> {
        let first_panic = |node: &Node| {
            let text = String::from_utf8_lossy(&fs::read(&node.log).ok()?).into_owned();
            let line = text.lines().find(|line| line.contains("panicked"))?;
            Some(format!("{}: {line}", node.log.display()))
        };
        self.nodes.iter().filter_map(first_panic).collect()
    }

    /// Stops the nodes, and copies their files into `directory`.
    pub(super) fn keep_data(&mut self, directory: &Path) -> Result<()> {
        self.kill(&Vec::from_iter(1..=NODES))?;
        fs::create_dir(directory).context("creating the directory for the nodes' data")?;
        for (id, node) in (1..).zip(&self.nodes) {
            let mut copy = Command::new("cp");
            copy.arg("-a").arg(&node.disk).arg(directory.join(format!("node-{id}")));
            run(copy, "--sparse=always")?;
        }
        Ok(())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
            // It may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// The id of a node's log directory, which identifies it as a voter.
pub(super) fn directory_id(node: u16) -> String {
    format!("amVwc2VuLWRpcmVjdG9y{node}A")
}

/// A command whose process is killed when the calling thread ends, also on loopback.
pub(super) fn guarded(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    command
}

fn spawn(mut command: Command, log: &Path) -> Result<Child> {
    let output =
        File::options().create(true).append(true).open(log).context("opening a node's log")?;
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
    command.spawn().with_context(|| format!("starting {}", command.get_program().display()))
}
