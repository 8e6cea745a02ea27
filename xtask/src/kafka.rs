//! A real Apache Kafka cluster on loopback, and Kafka's own tools, from the jars on Maven Central.

use crate::cluster::{CONTROLLER_PORT_OFFSET, NODES, free_ports};
use crate::maven::{self, FAST_START_OPTIONS};
use crate::node::listed_brokers;
use crate::step::StepContext;
use crate::step_log::{StepLog, finish, wait};
use anyhow::{Context, Result, bail, ensure};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const CLUSTER_ID: &str = "a2Fma2EtZm9yLXRlc3RzIQ";

/// Several JVMs start at once on a loaded machine.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(240);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(120);
const TOOL_TIMEOUT: Duration = Duration::from_secs(240);

const HEAP_MAX: &str = "-Xmx512m";

/// The class path of Kafka's broker and tools.
#[derive(Debug, Clone)]
pub(crate) struct Kafka {
    class_path: String,
}

impl Kafka {
    /// Fetches the jars on first use. Fails with `Missing` without a JDK or Maven.
    pub(crate) fn prepare(context: &mut StepContext<'_>) -> Result<Self> {
        let pom = context.project.clients().join("kafka/pom.xml");
        let jars = context.project.target.join("kafka/jars");
        Ok(Self { class_path: maven::class_path(context, &pom, &jars)? })
    }

    /// The Kafka that another process has prepared.
    pub(crate) fn with_class_path(class_path: String) -> Self {
        Self { class_path }
    }

    pub(crate) fn class_path(&self) -> &str {
        &self.class_path
    }

    /// `java` with its options, to be followed by a main class or a source file. The JVM logs
    /// warnings to stderr.
    pub(crate) fn java(&self) -> Command {
        let mut command = Command::new("java");
        command.args(FAST_START_OPTIONS).args([HEAP_MAX, "-XX:-UsePerfData"]);
        command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", &self.class_path]);
        command
    }

    /// Runs a tool that must succeed, and returns its stdout. `class` is a full class name, such as
    /// `org.apache.kafka.tools.TopicCommand`.
    pub(crate) fn tool(
        &self,
        log: &mut StepLog,
        class: &str,
        arguments: &[&str],
    ) -> Result<String> {
        log.note(&format!("$ {class} {}", arguments.join(" ")))?;
        // A file, unlike a pipe, cannot fill up while this thread waits for the exit.
        let path = log.path().with_extension("stdout");
        let stdout = File::create(&path).with_context(|| format!("creating {}", path.display()))?;
        let mut command = self.java();
        command.arg(class).args(arguments).stdin(Stdio::null());
        let mut child = command.stdout(stdout).stderr(log.output()?).spawn().context("java")?;
        let finished = finish(&mut child, class, TOOL_TIMEOUT);
        let text = std::fs::read_to_string(&path).context("reading the tool's output")?;
        if finished.is_err() {
            log.note(&text)?;
        }
        finished.map(|()| text)
    }
}

/// Brokers with ids from 1. Node 1 is also the only controller, so that the others can stop at any
/// time. The processes are killed when this is dropped.
#[derive(Debug)]
pub(crate) struct KafkaCluster {
    kafka: Kafka,
    directory: PathBuf,
    first_port: u16,
    /// The process of each node that is running, by node id minus one.
    processes: Vec<Option<Child>>,
}

impl KafkaCluster {
    /// Starts up to [`NODES`] nodes on an emptied `directory`, and waits until all serve clients.
    /// Every topic is replicated to all of them by default. `settings` are `key=value` lines, in
    /// which `{dir}` stands for [`Self::log_dir`].
    pub(crate) fn start(
        kafka: &Kafka,
        log: &mut StepLog,
        directory: &Path,
        nodes: u16,
        settings: &[&str],
    ) -> Result<Self> {
        ensure!((1..=NODES).contains(&nodes), "a Kafka cluster has 1 to {NODES} nodes");
        if directory.exists() {
            std::fs::remove_dir_all(directory).context("emptying Kafka's directory")?;
        }
        std::fs::create_dir_all(directory).context("creating Kafka's directory")?;
        let mut cluster = Self {
            kafka: kafka.clone(),
            directory: directory.to_owned(),
            first_port: free_ports()?,
            processes: (0..nodes).map(|_| None).collect(),
        };
        for node in 1..=nodes {
            let file = cluster.log_dir(node).with_extension("properties");
            std::fs::write(&file, cluster.properties(node, nodes, settings))
                .with_context(|| format!("writing {}", file.display()))?;
            let arguments = ["format", "-t", CLUSTER_ID, "-c", &file.to_string_lossy()];
            kafka.tool(log, "kafka.tools.StorageTool", &arguments)?;
        }
        cluster.start_nodes(&Vec::from_iter(1..=nodes))?;
        Ok(cluster)
    }

    fn properties(&self, node: u16, nodes: u16, settings: &[&str]) -> String {
        let controller = format!("127.0.0.1:{}", self.first_port + CONTROLLER_PORT_OFFSET);
        let client = format!("PLAINTEXT://127.0.0.1:{}", self.port_of(node));
        let (roles, listeners) = match node {
            1 => ("broker,controller", format!("{client},CONTROLLER://{controller}")),
            _ => ("broker", client.clone()),
        };
        let lines = [
            format!("node.id={node}"),
            format!("process.roles={roles}"),
            format!("listeners={listeners}"),
            format!("advertised.listeners={client}"),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.voters=1@{controller}"),
            "log.dirs={dir}".to_owned(),
            format!("default.replication.factor={nodes}"),
            format!("offsets.topic.replication.factor={nodes}"),
            format!("transaction.state.log.replication.factor={nodes}"),
            "transaction.state.log.min.isr=1".to_owned(),
            "group.initial.rebalance.delay.ms=0".to_owned(),
            // The default of 128 MiB is a quarter of the heap.
            "log.cleaner.dedupe.buffer.size=8388608".to_owned(),
        ];
        let lines = lines.iter().map(String::as_str).chain(settings.iter().copied());
        let text: String = lines.flat_map(|line| [line, "\n"]).collect();
        text.replace("{dir}", &self.log_dir(node).to_string_lossy())
    }

    /// The default log directory of a node. Its output is in the file of that name with `.log`.
    pub(crate) fn log_dir(&self, node: u16) -> PathBuf {
        self.directory.join(format!("kafka-{node}"))
    }

    fn port_of(&self, node: u16) -> u16 {
        self.first_port + node - 1
    }

    fn nodes(&self) -> std::ops::RangeInclusive<u16> {
        1..=u16::try_from(self.processes.len()).unwrap_or(NODES)
    }

    /// The client addresses of all nodes.
    pub(crate) fn bootstrap(&self) -> String {
        let addresses = self.nodes().map(|node| format!("127.0.0.1:{}", self.port_of(node)));
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Starts these nodes of a stopped cluster, and waits until each of them lists them all.
    pub(crate) fn start_nodes(&mut self, nodes: &[u16]) -> Result<()> {
        for node in nodes {
            self.processes[usize::from(node - 1)] = Some(self.spawn(*node)?);
        }
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        let all = u32::try_from(nodes.len())?;
        while nodes.iter().any(|node| listed_brokers(self.port_of(*node)) < all) {
            for child in self.processes.iter_mut().flatten() {
                if let Some(status) = child.try_wait().context("polling Kafka")? {
                    bail!("Kafka exited with {status}: see {}", self.directory.display());
                }
            }
            ensure!(Instant::now() < deadline, "Kafka is not ready after {STARTUP_TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(200));
        }
        Ok(())
    }

    fn spawn(&self, node: u16) -> Result<Child> {
        let path = self.log_dir(node).with_extension("log");
        let output = File::options().create(true).append(true).open(&path);
        let output = output.with_context(|| format!("opening {}", path.display()))?;
        let mut command = self.kafka.java();
        command.arg("kafka.Kafka").arg(path.with_extension("properties")).stdin(Stdio::null());
        command.stdout(output.try_clone().context("sharing Kafka's log")?).stderr(output);
        command.spawn().context("starting Kafka")
    }

    /// Stops a node with a controlled shutdown.
    pub(crate) fn stop_node(&mut self, node: u16) -> Result<()> {
        let Some(mut child) = self.processes[usize::from(node - 1)].take() else { return Ok(()) };
        let signalled = Command::new("kill").args(["-TERM", &child.id().to_string()]).status();
        // The JVM's exit code after SIGTERM is 143, also after a clean shutdown.
        let exited = wait(&mut child, SHUTDOWN_TIMEOUT)?.is_some();
        ensure!(signalled.context("running kill")?.success(), "Kafka node {node} had exited");
        ensure!(exited, "Kafka node {node} did not stop within {SHUTDOWN_TIMEOUT:?}");
        Ok(())
    }

    /// Stops all nodes, the controller last.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.nodes().rev().try_for_each(|node| self.stop_node(node))
    }
}

impl Drop for KafkaCluster {
    fn drop(&mut self) {
        for child in self.processes.iter_mut().flatten() {
            // It may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
