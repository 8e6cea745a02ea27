//! The `ottla` command line.
//!
//! The commands that need a node's code (`start`, `format`, `dev`) have a file each here. The client
//! commands come from the `tools` crate. Signals, runtimes and standard streams belong to `main.rs`,
//! which passes them in as a [`Process`].

mod attached;
mod cgroup;
mod completions;
mod configuration;
mod dev;
mod doctor;
mod error;
mod exit;
mod fallback;
mod file_modes;
mod format;
mod host_name;
mod import;
mod kafka;
mod kafka_data;
mod logging;
mod man_pages;
mod recover;
mod restore;
mod slow_build;
mod start;
mod systemd;
mod unwritable;

use std::{fmt, future, io};

use base::config::broker_keys;
use clap::{Parser, Subcommand};
use client::env::{Entropy as _, SystemEntropy};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use tokio::runtime::Handle;

pub use error::Error;
pub use exit::Exit;
pub use logging::Logging;

/// A Kafka-compatible, replicated log broker.
#[derive(Debug, Parser)]
#[command(name = "ottla", version, propagate_version = true, after_help = exit::HELP)]
pub struct Cli {
    /// Log filter, in RUST_LOG syntax: error, warn, info, debug, or broker=debug,info.
    #[arg(long, global = true, value_name = "FILTER", env = "RUST_LOG", hide_env_values = true)]
    #[arg(display_order = 900)]
    log: Option<String>,
    /// Format of log lines.
    #[arg(long, global = true, value_name = "FORMAT", env = "OTTLA_LOG_FORMAT")]
    #[arg(hide_env_values = true, default_value = "text", ignore_case = true, display_order = 901)]
    log_format: logging::LogFormat,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a node.
    Start(start::Start),
    /// Run a multi-node cluster on this machine.
    Dev(dev::Dev),
    /// Format a node's directories for a cluster.
    Format(format::Format),
    /// Check this machine and a node's configuration for common faults.
    Doctor(doctor::Doctor),
    /// Create a new cluster from the log directories of a stopped Kafka cluster.
    Import(Box<import::Import>),
    /// Rebuild a lost controller quorum on this node, or restore a metadata backup.
    Recover(Box<recover::Recover>),
    /// Restore topics and group offsets from the bucket of tiered storage.
    Restore(Box<restore::Restore>),
    /// Print a random id, for example for `ottla format --cluster-id`.
    RandomUuid,
    #[command(flatten)]
    Tool(Box<tools::Command>),
    /// Print a shell completion script.
    Completions(completions::Completions),
    /// Write the manual pages to a directory.
    ManPages(man_pages::ManPages),
    #[command(skip)]
    Kafka(kafka::Script),
}

/// The resources that the process passes to a command.
pub struct Process {
    /// The runtime for the quorum and for broker heartbeats.
    pub quorum_runtime: Handle,
    /// The environment variables.
    pub environment: Vec<(String, String)>,
    /// The machine's host name.
    pub hostname: String,
    /// The name under which the binary was invoked, for printed example commands.
    pub program: String,
    /// Completes at the first SIGINT or SIGTERM.
    pub stop: BoxFuture<'static, ()>,
    /// Completes at the second signal, which skips the graceful shutdown. If the command has
    /// dropped this future, the second signal exits the process immediately.
    pub stop_at_once: BoxFuture<'static, ()>,
    /// Standard output.
    pub output: Box<dyn io::Write + Send>,
    /// Whether standard output is a terminal.
    pub output_is_terminal: bool,
    /// Standard error, for warnings and notes.
    pub warnings: Box<dyn io::Write + Send>,
}

impl Process {
    /// The part of the process that a client command uses.
    fn into_tool_context(self) -> tools::Context {
        let mut context = tools::Context::new(self.stop, self.output, self.warnings);
        context.output_is_terminal = self.output_is_terminal;
        context.broker_keys = broker_keys().collect();
        context.slow_build_notice = slow_build::notice();
        context
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Process").field("program", &self.program).finish_non_exhaustive()
    }
}

impl Cli {
    /// The log filter, in `RUST_LOG` syntax. The default is `info` for a node, and `warn` for other
    /// commands.
    #[must_use]
    fn log_filter(&self) -> &str {
        let default = match self.command {
            // Openraft warns several times a second while a voter is down. The controller logs that
            // once.
            _ if self.runs_node() => "info,openraft=error",
            // Faults are expected, and the run's own log has each failed request.
            Command::Tool(ref tool) if matches!(**tool, tools::Command::Verify(_)) => {
                "warn,client=error"
            }
            // The command has its own warning for a reset.
            Command::Tool(ref tool) if matches!(**tool, tools::Command::Consume(_)) => {
                "warn,client::position_reset=error"
            }
            _ => "warn",
        };
        self.log.as_deref().unwrap_or(default)
    }

    /// Whether the command runs a node in this process.
    #[must_use]
    pub fn runs_node(&self) -> bool {
        matches!(
            self.command,
            Command::Start(_) | Command::Kafka(kafka::Script::KafkaServerStart(_))
        )
    }

    /// Whether the command runs nodes as child processes.
    #[must_use]
    pub fn runs_dev_cluster(&self) -> bool {
        matches!(self.command, Command::Dev(_))
    }

    /// Runs the command to completion. The verdicts of `verify` and `cluster rehearse` are results
    /// rather than errors.
    ///
    /// # Errors
    /// The reason why the command failed.
    pub async fn run(self, process: Process) -> Result<Exit, Error> {
        match self.dispatch(process).await? {
            Ok(()) => Ok(Exit::Done),
            Err(tools::Error::Invalid) => Ok(Exit::Invalid),
            Err(tools::Error::Inconclusive) => Ok(Exit::Inconclusive),
            Err(tools::Error::AtRisk) => Ok(Exit::AtRisk),
            Err(error) => Err(error.into()),
        }
    }

    /// Behind a `dyn`, the commands are compiled here, and not in the binary after each commit.
    #[inline(never)]
    fn dispatch(
        self,
        process: Process,
    ) -> LocalBoxFuture<'static, Result<Result<(), tools::Error>, Error>> {
        Box::pin(self.run_command(process))
    }

    /// The inner result is that of a client command.
    async fn run_command(self, mut process: Process) -> Result<Result<(), tools::Error>, Error> {
        if !matches!(self.command, Command::Dev(_)) {
            process.stop_at_once = Box::pin(future::pending());
        }
        let result = match self.command {
            Command::Start(start) => Box::pin(start.run(process)).await,
            Command::Dev(dev) => Box::pin(dev.run(process, self.log)).await,
            Command::Format(format) => format.run(process),
            Command::Doctor(doctor) => Box::pin(doctor.run(process)).await,
            Command::Import(import) => Box::pin(import.run(process)).await,
            Command::Recover(recover) => Box::pin(recover.run(process)).await,
            Command::Restore(restore) => Box::pin(restore.run(process)).await,
            Command::RandomUuid => Ok(writeln!(process.output, "{}", SystemEntropy.uuid())?),
            Command::Completions(completions) => completions.run(process),
            Command::Kafka(script) => Box::pin(script.run(process)).await,
            Command::ManPages(pages) => pages.run(process),
            Command::Tool(tool) => {
                file_modes::restrict_umask_by_default(&process.environment, &[]);
                return Ok(tool.run(process.into_tool_context()).await);
            }
        };
        result.map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn start_parses_settings() {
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
        let Command::Start(start) = cli.unwrap().command else {
            panic!("expected the start command")
        };
        assert_eq!(start.configuration.sets, ["a=1", "b=2"]);
        assert!(start.configuration.strict && start.configuration.config.is_some());
    }

    #[test]
    fn format_requires_cluster_id() {
        assert!(Cli::try_parse_from(["ottla", "format"]).is_err());
        assert!(Cli::try_parse_from(["ottla", "format", "-t", "x", "-c", "f"]).is_ok());
    }
}
