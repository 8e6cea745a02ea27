//! The `ottla` command line.
//!
//! The commands that need a node's code (`start`, `format`, `dev`) have a file each here. The client
//! commands come from the `tools` crate. Signals, runtimes and standard streams belong to `main.rs`,
//! which passes them in as a [`Process`].
#![cfg(feature = "cli")]

mod attached;
mod completions;
mod configuration;
mod dev;
mod error;
mod exit;
mod format;
mod start;

use std::{fmt, future, io};

use clap::{Parser, Subcommand};
use client::door::{Entropy as _, SystemEntropy};
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

use crate::config::broker_keys;

pub use error::Error;
pub use exit::Exit;

/// A Kafka-compatible, replicated log broker.
#[derive(Debug, Parser)]
#[command(name = "ottla", version, propagate_version = true, after_help = exit::HELP)]
pub struct Cli {
    /// What to log, as RUST_LOG has it: error, warn, info, debug, or broker=debug,info.
    #[arg(long, global = true, value_name = "FILTER", env = "RUST_LOG", hide_env_values = true)]
    #[arg(display_order = 900)]
    log: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a node.
    Start(start::Start),
    /// Run a cluster of several nodes on this machine.
    Dev(dev::Dev),
    /// Prepare a node's directories for a cluster.
    Format(format::Format),
    /// Draw an id, as for `ottla format --cluster-id`.
    RandomUuid,
    #[command(flatten)]
    Tool(Box<tools::Command>),
    /// Print what makes a shell complete this command's words.
    Completions(completions::Completions),
}

/// What a command is given by the process that it runs in.
pub struct Process {
    /// Where the quorum and the heartbeats run.
    pub quorum_runtime: Handle,
    /// The process's environment.
    pub environment: Vec<(String, String)>,
    /// The machine's name.
    pub hostname: String,
    /// How the process was called: what to write to call it again.
    pub program: String,
    /// Ends when the process is asked to stop.
    pub stop: BoxFuture<'static, ()>,
    /// Ends when it's asked again: what was begun isn't waited for. A command that isn't interested
    /// drops it, and the process ends on the spot.
    pub stop_at_once: BoxFuture<'static, ()>,
    /// What people and other programs read.
    pub output: Box<dyn io::Write + Send>,
    /// Whether it's people.
    pub output_is_terminal: bool,
    /// What people are told besides.
    pub warnings: Box<dyn io::Write + Send>,
}

impl Process {
    /// The part of the process that a client command uses.
    fn into_tool_context(self) -> tools::Context {
        let mut context = tools::Context::new(self.stop, self.output, self.warnings);
        context.output_is_terminal = self.output_is_terminal;
        context.broker_keys = broker_keys().collect();
        context
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Process").field("program", &self.program).finish_non_exhaustive()
    }
}

impl Cli {
    /// What to log, in `RUST_LOG`'s notation: a node tells its story, the others only what is wrong.
    #[must_use]
    pub fn log_filter(&self) -> &str {
        let default = match self.command {
            // What openraft warns of, several times a second while a voter is away, we tell once.
            Command::Start(_) => "info,openraft=error",
            _ => "warn",
        };
        self.log.as_deref().unwrap_or(default)
    }

    /// Runs the command to its end.
    ///
    /// # Errors
    /// What went wrong, in one line.
    pub async fn run(self, mut process: Process) -> Result<(), Error> {
        if !matches!(self.command, Command::Dev(_)) {
            process.stop_at_once = Box::pin(future::pending());
        }
        match self.command {
            Command::Start(start) => Box::pin(start.run(process)).await,
            Command::Dev(dev) => Box::pin(dev.run(process, self.log)).await,
            Command::Format(format) => format.run(process),
            Command::RandomUuid => Ok(writeln!(process.output, "{}", SystemEntropy.uuid())?),
            Command::Completions(completions) => completions.run(process),
            Command::Tool(tool) => Ok(tool.run(process.into_tool_context()).await?),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn start_takes_settings() {
        let cli = Cli::try_parse_from([
            "ottla",
            "start",
            "--config",
            "server.properties",
            "--set",
            "a=1",
            "--set",
            "b=2",
            "--strict",
        ]);
        let Command::Start(start) = cli.unwrap().command else { panic!("it was start") };
        assert_eq!(start.configuration.sets, ["a=1", "b=2"]);
        assert!(start.configuration.strict && start.configuration.config.is_some());
    }

    #[test]
    fn format_needs_a_cluster() {
        assert!(Cli::try_parse_from(["ottla", "format"]).is_err());
        assert!(Cli::try_parse_from(["ottla", "format", "-t", "x", "-c", "f"]).is_ok());
    }
}
