//! The log file of one step: every command that the step ran, with its output.

use anyhow::{Context, Result, bail};
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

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
    pub(crate) fn start(&mut self, command: &mut Command) -> Result<Child> {
        self.note(&format!("$ {}", command_line(command)))?;
        command
            .stdin(Stdio::null())
            .stdout(self.output()?)
            .stderr(self.output()?)
            .spawn()
            .with_context(|| format!("starting {}", short_name(command)))
    }

    /// Runs a command to completion. Fails on a non-zero exit code or after `limit`.
    pub(crate) fn run(&mut self, command: &mut Command, limit: Duration) -> Result<()> {
        let mut child = self.start(command)?;
        finish(&mut child, &short_name(command), limit)
    }

    /// The current contents of the log.
    pub(crate) fn text(&self) -> Result<String> {
        let bytes = std::fs::read(&self.path).context("reading the log")?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// Waits for a process to exit. Fails on a non-zero exit code or after `limit`.
pub(crate) fn finish(child: &mut Child, name: &str, limit: Duration) -> Result<()> {
    match wait(child, limit)? {
        Some(status) if status.success() => Ok(()),
        Some(status) => bail!("{name} exited with {status}"),
        None => bail!("{name} did not exit within {limit:?}"),
    }
}

/// Waits for a process to exit. After `limit`, kills it and returns `None`.
pub(crate) fn wait(child: &mut Child, limit: Duration) -> Result<Option<ExitStatus>> {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(status) = child.try_wait().context("waiting for a process")? {
            return Ok(Some(status));
        }
        if Instant::now() >= deadline {
            child.kill().context("killing a process")?;
            child.wait().context("waiting for a killed process")?;
            return Ok(None);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn short_name(command: &Command) -> String {
    let program = PathBuf::from(command.get_program());
    let name = program.file_name().map(|name| name.to_string_lossy().into_owned());
    match command.get_args().next() {
        Some(first) => format!("{} {}", name.unwrap_or_default(), first.to_string_lossy()),
        None => name.unwrap_or_default(),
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
