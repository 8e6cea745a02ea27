//! A job of `FlinkCopier.java` that stops with a savepoint, and is restored on any cluster.

use super::INPUT_TOPIC;
use super::java::Java;
use super::pipeline::spawn;
use crate::step::StepContext;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::{Cli, Process};

const EXIT_TIMEOUT: Duration = Duration::from_secs(240);

#[derive(Debug)]
pub(crate) struct FlinkJob {
    /// The name of its group and of its output topic, and the prefix of its transactional ids.
    pub(crate) name: &'static str,
    java: Java,
    directory: PathBuf,
    jvm: Option<Process>,
    savepoint: Option<PathBuf>,
    has_new_sink: bool,
}

impl FlinkJob {
    /// Each job's files will be in a directory of its name, below `directory`.
    pub(crate) fn prepare<const N: usize>(
        context: &mut StepContext<'_>,
        directory: &Path,
        names: [&'static str; N],
    ) -> Result<[Self; N]> {
        let java = Java::prepare(context, "flink")?;
        Ok(names.map(|name| Self {
            name,
            java: java.clone(),
            directory: directory.join(name),
            jvm: None,
            savepoint: None,
            has_new_sink: false,
        }))
    }

    /// Starts the job from its last savepoint, with the address and the settings of `client`.
    pub(crate) fn start(&mut self, client: &Cli) -> Result<()> {
        fs::create_dir_all(&self.directory).context("creating the job's directory")?;
        let mut command = self.java.command(&self.directory);
        command.arg(format!("-Dname={}", self.name));
        let security = client.command_config.as_ref();
        command.args(security.map(|file| format!("-Dclient.properties={}", file.display())));
        command.args(self.has_new_sink.then_some("-Dsink.uid=sink-2"));
        command.args(["FlinkCopier", &client.bootstrap, INPUT_TOPIC, self.name]);
        command.arg(&self.directory).args(&self.savepoint);
        self.jvm = Some(spawn(command, &self.directory)?);
        Ok(())
    }

    /// Gives the sink a new uid, so that the next start restores all state but the sink's.
    pub(crate) fn drop_sink_state(&mut self) {
        self.has_new_sink = true;
    }

    /// Fails if the job has been started, and has exited by itself.
    pub(crate) fn check(&mut self) -> Result<()> {
        let running = self.jvm.as_mut().map_or(Ok(()), Process::ensure_running);
        running.with_context(|| format!("see {}/application.log", self.name))
    }

    /// Stops the job with a savepoint. Returns whether that has a transaction for the sink to commit.
    pub(crate) fn stop(&mut self) -> Result<bool> {
        let mut jvm = self.jvm.take().context("the job is not running")?;
        fs::write(self.directory.join("stop"), "").context("asking the job to stop")?;
        jvm.finish(EXIT_TIMEOUT).with_context(|| format!("see {}/application.log", self.name))?;
        let savepoint = fs::read_to_string(self.directory.join("savepoint"))?;
        let metadata = self.savepoint.insert(savepoint.into()).join("_metadata");
        let metadata = fs::read(metadata).context("reading the savepoint")?;
        // The transactional ids are PREFIX-SUBTASK-CHECKPOINT.
        Ok(String::from_utf8_lossy(&metadata).contains(&format!("{}-0-", self.name)))
    }

    /// Waits until the job fails, which it must do with `error` in its log.
    pub(crate) fn expect_failure(&mut self, error: &str) -> Result<()> {
        let status = self.jvm.take().context("the job is not running")?.wait(EXIT_TIMEOUT)?;
        let log = fs::read_to_string(self.directory.join("application.log"))?;
        ensure!(
            status.code() == Some(1) && log.contains(error),
            "{} must fail with {error}, but ended with {status}",
            self.name
        );
        Ok(())
    }
}
