//! Apache Kafka's broker: its JVM options, and the settings in which it differs from Ottla.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::{Command, Stdio};
use testkit::{Layout, Program};

/// The options of `kafka-server-start.sh`.
const JVM_OPTIONS: [&str; 8] = [
    "-Xms1g",
    "-Xmx1g",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
];

const MEASUREMENT_OPTIONS: [&str; 4] = [
    // No measurement pays for the first use of the heap.
    "-XX:+AlwaysPreTouch",
    // The CPU time of a thread cannot be read after it has exited.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    // A killed JVM would leave its file of counters behind.
    "-XX:-UsePerfData",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
];

const SETTINGS: [&str; 5] = [
    // The kernel sizes the socket buffers, as it does Ottla's. Kafka's defaults are much smaller.
    "socket.send.buffer.bytes=-1",
    "socket.receive.buffer.bytes=-1",
    "replica.socket.receive.buffer.bytes=-1",
    // Followers start on a new topic, and its files are deleted, without long waits.
    "replica.fetch.backoff.ms=50",
    "log.initial.task.delay.ms=1000",
];

/// The nodes are frozen while another side is measured, which none of these may take for a failure.
const TIMEOUTS: [&str; 8] = [
    "broker.session.timeout.ms",
    "connections.max.idle.ms",
    "controller.quorum.fetch.timeout.ms",
    "controller.quorum.request.timeout.ms",
    "controller.socket.timeout.ms",
    "replica.lag.time.max.ms",
    "replica.socket.timeout.ms",
    "request.timeout.ms",
];
const TIMEOUT_MS: u32 = 3_600_000;

#[derive(Debug)]
pub(crate) struct Kafka {
    class_path: String,
}

impl Kafka {
    pub(crate) fn new(class_path: String) -> Self {
        Self { class_path }
    }

    /// Nodes that are never frozen keep Kafka's default failure detection.
    pub(crate) fn layout(&self, directory: &Path, nodes: u16, is_frozen: bool) -> Layout {
        let jvm_options = jvm_options().map(str::to_owned).collect();
        let program = Program::Kafka { class_path: self.class_path.clone(), jvm_options };
        let timeouts =
            TIMEOUTS.iter().filter(|_| is_frozen).map(|key| format!("{key}={TIMEOUT_MS}"));
        Layout::new(program, directory, nodes).with(SETTINGS).with(timeouts)
    }

    /// Names the versions of Kafka and of the JVM.
    pub(crate) fn version(&self) -> Result<String> {
        let kafka = output(self.tool("kafka.Kafka").arg("--version"))?;
        let java = output(Command::new("java").arg("--version"))?;
        let java: Vec<&str> = java.split_whitespace().take(2).collect();
        let kafka = kafka.split_whitespace().next().context("Kafka printed no version")?;
        Ok(format!("Apache Kafka {kafka} on {}", java.join(" ")))
    }

    fn tool(&self, class: &str) -> Command {
        let mut command = Command::new("java");
        command.args([
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-cp",
            &self.class_path,
            class,
        ]);
        command
    }
}

/// The options of each JVM under measurement.
pub(crate) fn jvm_options() -> impl Iterator<Item = &'static str> {
    JVM_OPTIONS.into_iter().chain(MEASUREMENT_OPTIONS)
}

/// Whether a thread's name is that of one of the JVM's JIT compilers.
pub(crate) fn is_compiler_thread(name: &str) -> bool {
    name.starts_with("C1 Compiler") || name.starts_with("C2 Compiler")
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output().context("running java")?;
    ensure!(output.status.success(), "java: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
