//! Apache Kafka's broker and tools, from the jars on Maven Central.

use crate::maven::{self, FAST_START_OPTIONS};
use crate::step::StepContext;
use crate::step_log::StepLog;
use anyhow::Result;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use testkit::{Layout, Process, Program, Role};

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

    /// A broker whose JVM logs to stderr at this level.
    pub(crate) fn program(&self, log_level: &str) -> Program {
        Program::Kafka { class_path: self.class_path.clone(), jvm_options: jvm_options(log_level) }
    }

    /// Brokers with ids from 1. Node 1 is also the only controller, so that the others can stop at
    /// any time.
    pub(crate) fn layout(&self, directory: &Path, nodes: u16) -> Layout {
        let mut layout = Layout::new(self.program("warn"), directory, nodes);
        layout.roles.values_mut().skip(1).for_each(|role| *role = Role::Broker);
        layout.with([
            "min.insync.replicas=1",
            "transaction.state.log.min.isr=1",
            "group.initial.rebalance.delay.ms=0",
            // The default of 128 MiB is a quarter of the heap.
            "log.cleaner.dedupe.buffer.size=8388608",
        ])
    }

    /// Runs a tool that must succeed, and returns its stdout. `class` is a source file or a full
    /// class name, such as `org.apache.kafka.tools.TopicCommand`.
    pub(crate) fn tool(
        &self,
        log: &mut StepLog,
        class: &str,
        arguments: &[&str],
    ) -> Result<String> {
        log.note(&format!("$ {class} {}", arguments.join(" ")))?;
        let mut java = Command::new("java");
        java.args(jvm_options("warn")).args(["-cp", &self.class_path, class]).args(arguments);
        let output = Process::output(&mut java, b"", TOOL_TIMEOUT)?;
        log.note(String::from_utf8_lossy(&output.stderr).trim_end())?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if !output.status.success() {
            log.note(&text)?;
            anyhow::bail!("{class} exited with {}", output.status);
        }
        Ok(text)
    }
}

fn jvm_options(log_level: &str) -> Vec<String> {
    let level = format!("defaultLogLevel={log_level}");
    let logger = [&level, "showDateTime=true", "dateTimeFormat=HH:mm:ss.SSS"];
    let logger = logger.map(|option| format!("-Dorg.slf4j.simpleLogger.{option}"));
    let own = FAST_START_OPTIONS.into_iter().chain([HEAP_MAX, "-XX:-UsePerfData"]);
    own.map(str::to_owned).chain(logger).collect()
}
