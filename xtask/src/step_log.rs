//! The log file of one step: every command that the step ran, with its output.

use crate::watchdog::{self, Limit};
use anyhow::{Context, Result, anyhow};
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;
use testkit::Process;

#[derive(Debug)]
pub(crate) struct StepLog {
    path: PathBuf,
    file: File,
}

impl StepLog {
    pub(crate) fn create(path: PathBuf) -> Result<Self> {
        let file = File::create(&path).with_context(|| format!("creating {}", path.display()))?;
        Ok(Self { path, file })
    }

    pub(crate) fn path(&self) -> &std::path::Path {
        &self.path
    }

    /// Appends a line to the log.
    pub(crate) fn note(&mut self, line: &str) -> Result<()> {
        writeln!(self.file, "{line}").context("writing the log")
    }

    /// A handle that redirects a process's output to the log.
    pub(crate) fn output(&self) -> Result<Stdio> {
        Ok(self.file.try_clone().context("sharing the log")?.into())
    }

    /// Logs a command line and spawns the command, with its output in the log.
    pub(crate) fn start(&mut self, command: &mut Command) -> Result<Process> {
        self.note(&format!("$ {}", command_line(command)))?;
        Process::spawn(command.stdin(Stdio::null()).stdout(self.output()?).stderr(self.output()?))
    }

    /// Runs a test program, which must succeed, and print a new line within every `silence_max`.
    pub(crate) fn run(&mut self, command: &mut Command, silence_max: Duration) -> Result<()> {
        self.run_within(command, Limit::Silence(silence_max))
    }

    /// Runs a command that must succeed, for as long as it makes progress.
    pub(crate) fn run_within(&mut self, command: &mut Command, limit: Limit) -> Result<()> {
        let mut process = self.start(command)?;
        watchdog::wait(&mut process, &self.path, limit)?.map_err(|reason| anyhow!(reason))?;
        process.finish(Duration::ZERO)
    }

    /// The current contents of the log.
    pub(crate) fn text(&self) -> Result<String> {
        let bytes = std::fs::read(&self.path).context("reading the log")?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

fn command_line(command: &Command) -> String {
    let mut line = command.get_program().to_string_lossy().into_owned();
    for argument in command.get_args() {
        line.push(' ');
        line.push_str(&argument.to_string_lossy());
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scratch::Scratch;

    #[test]
    fn command_is_ended_only_without_progress() {
        let scratch = Scratch::create().unwrap();
        let mut log = StepLog::create(scratch.0.join("log")).unwrap();
        log.run_within(Command::new("sleep").arg("3"), Limit::CpuTime(Duration::from_secs(1)))
            .unwrap();
        let error = log.run(Command::new("sleep").arg("600"), Duration::ZERO).unwrap_err();
        assert_eq!(error.to_string(), "no new output for 0ns: killed sleep");
    }

    #[test]
    fn cpu_time_of_a_child_counts() {
        let scratch = Scratch::create().unwrap();
        let mut log = StepLog::create(scratch.0.join("log")).unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "(ulimit -t 60; while :; do :; done); true"]);
        let ended = log.run_within(&mut command, Limit::CpuTime(Duration::from_millis(100)));
        assert!(ended.unwrap_err().to_string().starts_with("no new output in 100ms of CPU time"));
    }
}
