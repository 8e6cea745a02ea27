//! The log file of one step: every command that the step ran, with its output.

use anyhow::{Context, Result};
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

    /// Runs a command to completion. Fails on a non-zero exit code or after `limit`.
    pub(crate) fn run(&mut self, command: &mut Command, limit: Duration) -> Result<()> {
        self.start(command)?.finish(limit)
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
