//! The client commands of `ottla`, directed at one cluster.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::{Process, program::unconfigured, wait};

/// The limit of one command. Its own `--timeout` normally ends it much sooner.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(600);

/// The exit code of `ottla` for a request that the cluster refused.
const REFUSED: i32 = 1;

/// A `line` is the arguments of a command, separated by spaces.
#[derive(Clone, Debug)]
pub struct Cli {
    pub ottla: PathBuf,
    pub bootstrap: String,
    /// The file with the client's TLS and SASL settings.
    pub command_config: Option<PathBuf>,
}

impl Cli {
    pub fn new(ottla: &Path, bootstrap: impl ToString) -> Self {
        Self { ottla: ottla.to_owned(), bootstrap: bootstrap.to_string(), command_config: None }
    }

    /// The binary, without the inherited variables that would configure it, and without the user's
    /// profiles.
    pub fn binary(ottla: &Path) -> Command {
        let mut command = unconfigured(&[ottla.into()]);
        // Nothing can be read or created below this path.
        command.env("XDG_CONFIG_HOME", "/dev/null");
        command
    }

    pub fn command(&self, line: &str) -> Command {
        let mut command = Self::binary(&self.ottla);
        command.args(line.split_whitespace()).env("OTTLA_BOOTSTRAP", &self.bootstrap);
        command.envs(self.command_config.iter().map(|file| ("OTTLA_COMMAND_CONFIG", file)));
        command
    }

    pub fn output(&self, line: &str, input: &str) -> Result<Output> {
        Process::output(&mut self.command(line), input.as_bytes(), COMMAND_TIMEOUT)
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn run(&self, line: &str) -> Result<String> {
        self.run_with_input(line, "")
    }

    pub fn run_with_input(&self, line: &str, input: &str) -> Result<String> {
        Process::run(&mut self.command(line), input.as_bytes(), COMMAND_TIMEOUT)
    }

    /// Repeats a command until it succeeds, and returns its output.
    pub fn retry(&self, line: &str, limit: Duration) -> Result<String> {
        wait::retry(format_args!("`ottla {line}` succeeds"), limit, || self.run(line))
    }

    /// Like [`Self::run`], with JSON output.
    pub fn json(&self, line: &str) -> Result<Value> {
        let output = self.run(&format!("{line} --output json"))?;
        output.parse().with_context(|| format!("`ottla {line}` printed no JSON: {output}"))
    }

    /// Runs a command that the cluster must refuse, with an error that contains `reason`.
    pub fn expect_refusal(&self, line: &str, input: &str, reason: &str) -> Result<()> {
        let Output { status, stderr, .. } = self.output(line, input)?;
        let error = String::from_utf8_lossy(&stderr);
        ensure!(
            status.code() == Some(REFUSED) && error.contains(reason),
            "`ottla {line}` must fail with {reason:?}, but ended with {status}: {}",
            error.trim_end()
        );
        Ok(())
    }
}
