//! The log file of one step: every command that the step ran, with its output.

use anyhow::{Context, Result};
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Weak;
use std::time::Duration;
use testkit::{Process, wait};

#[derive(Debug)]
pub(crate) struct StepLog {
    path: PathBuf,
    file: File,
    /// Alive while steps of a higher priority run.
    priority_steps: Weak<()>,
}

impl StepLog {
    pub(crate) fn create(path: PathBuf) -> Result<Self> {
        let file = File::create(&path).with_context(|| format!("creating {}", path.display()))?;
        Ok(Self { path, file, priority_steps: Weak::new() })
    }

    /// Starts the commands' time limits only when these steps have ended. Until then a command may
    /// get too little CPU time to finish, and the limits of those steps bound the wait.
    pub(crate) fn yielding_to(self, priority_steps: Weak<()>) -> Self {
        Self { priority_steps, ..self }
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
        let mut process = self.start(command)?;
        wait::until("the command or the steps of a higher priority end", Duration::MAX, || {
            Ok(self.priority_steps.strong_count() == 0 || process.poll()?.is_some())
        })?;
        process.finish(limit)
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
    use std::sync::Arc;

    #[test]
    fn time_limit_applies_only_after_the_priority_steps() {
        let (scratch, priority_steps) = (Scratch::create().unwrap(), Arc::new(()));
        let log = StepLog::create(scratch.0.join("log")).unwrap();
        let mut log = log.yielding_to(Arc::downgrade(&priority_steps));
        log.run(Command::new("sleep").arg("0.1"), Duration::ZERO).unwrap();
        drop(priority_steps);
        let error = log.run(Command::new("sleep").arg("600"), Duration::ZERO).unwrap_err();
        assert!(error.to_string().contains("did not exit"), "{error}");
    }
}
