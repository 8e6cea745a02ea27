//! The process's standard error: the log, panics and the final error, as text or as JSON.

mod bursts;
mod line;
mod repeats;
mod stderr;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::{self, Write as _},
    panic::{self, PanicHookInfo},
    thread,
};

use clap::{CommandFactory as _, ValueEnum};
use tracing::Level;

use self::{bursts::Bursts, line::LogLine, repeats::Repeats, stderr::Stderr};
use super::{Cli, Command, Error};

pub(super) use line::escape;

/// The logger of panics and of the final error, which no level suppresses.
const PROCESS: &str = "ottla";

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum LogFormat {
    #[default]
    Text,
    Json,
}

impl LogFormat {
    /// The format of this process's log.
    pub(super) fn current() -> Self {
        Stderr::opened().map_or(Self::Text, |stderr| stderr.format)
    }

    /// The value of `--log-format`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
    }
}

/// The standard error of an `ottla` process.
#[derive(Clone, Debug)]
pub struct Logging {
    stderr: &'static Stderr,
    filter: String,
    /// Whether a log collector, rather than a person, may be reading the errors.
    is_service: bool,
}

impl Logging {
    /// Prepares the logging that a command line asks for.
    #[must_use]
    pub fn new(cli: &Cli) -> Self {
        Self {
            stderr: Stderr::open(cli.log_format),
            filter: cli.log_filter().to_owned(),
            is_service: cli.runs_node()
                || matches!(cli.command, Command::Dev(_) | Command::Format(_)),
        }
    }

    /// Installs the process's log subscriber, whose levels `broker-loggers` changes. For a node, it
    /// also logs panics.
    ///
    /// # Errors
    /// The filter is malformed, or the process has a subscriber already.
    pub fn install(&self) -> Result<(), Error> {
        self.stderr.subscribe(&self.filter).map_err(Error::Usage)?;
        if self.is_service {
            let stderr = self.stderr;
            panic::set_hook(Box::new(move |panic| log_panic(stderr, panic)));
        }
        Ok(())
    }

    /// Writes the summaries of bursts of lines as they end. Never returns.
    pub async fn run(self) {
        loop {
            tokio::time::sleep(bursts::TICK).await;
            self.stderr.summarise(Bursts::tick, Repeats::tick);
        }
    }

    /// Records that the process was asked to stop. The errors that a clean stop causes are then omitted.
    pub fn begin_stop(&self) {
        self.stderr.is_stopping.store(true, std::sync::atomic::Ordering::Relaxed);
    }

    /// Writes the summaries of all bursts, before the process exits.
    pub fn flush(&self) {
        self.stderr.summarise(Bursts::flush, Repeats::flush);
    }

    /// Reports the error with which the process exits.
    pub fn report(&self, error: &Error) {
        if self.is_service && self.stderr.format == LogFormat::Json {
            let line = LogLine::new(Level::ERROR, PROCESS, error);
            let line = line.with("exit_code", error.exit().code());
            self.stderr.write(&error.tip().iter().fold(line, |line, tip| line.with("tip", *tip)));
        } else {
            // If standard error is closed too, the error cannot be reported.
            let _ = print_error(error);
        }
    }
}

/// Prints an error in clap's format and colours.
fn print_error(error: &Error) -> io::Result<()> {
    let styles = Cli::command().get_styles().clone();
    let (failure, advice) = (styles.get_error(), styles.get_valid());
    // A syntax error has several lines.
    let printable = |text: &str| text.split('\n').map(escape).collect::<Vec<_>>().join("\n");
    let mut stderr = anstream::stderr().lock();
    writeln!(stderr, "{failure}error:{failure:#} {}", printable(&error.to_string()))?;
    if let Some(tip) = error.tip() {
        writeln!(stderr, "\n  {advice}tip:{advice:#} {}", printable(tip))?;
    }
    Ok(())
}

/// Unlike the default hook, this escapes the panic's message, which may quote a request.
fn log_panic(stderr: &Stderr, panic: &PanicHookInfo<'_>) {
    let location = panic.location().map_or_else(String::new, |at| format!(" at {at}"));
    let cause = panic.payload_as_str().unwrap_or("no message");
    let line = LogLine::new(Level::ERROR, PROCESS, format_args!("panicked{location}: {cause}"));
    let line = line.with("thread", thread::current().name().unwrap_or("unnamed"));
    let backtrace = Backtrace::capture();
    match (backtrace.status(), stderr.format) {
        (BacktraceStatus::Captured, LogFormat::Json) => {
            stderr.write(&line.with("backtrace", backtrace.to_string()));
        }
        (BacktraceStatus::Captured, LogFormat::Text) => {
            stderr.write(&line);
            let _ = io::stderr().write_all(backtrace.to_string().as_bytes());
        }
        _ => stderr.write(&line),
    }
}

/// A line of `ottla dev` as a JSON object, with the member `node` if it is by or about one.
pub(super) fn json_of_node(id: Option<u16>, text: &str) -> String {
    let object = match text.starts_with("{\"") {
        true => text.to_owned(),
        false => LogLine::new(Level::WARN, PROCESS, text).json(&stderr::now()),
    };
    match id {
        Some(id) => format!("{{\"node\":{id},{}", &object[1..]),
        None => object,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn every_line_of_a_development_node_is_an_object_with_its_id() {
        for text in [r#"{"message":"exited: 9"}"#, "exited: 9"] {
            let object: Value = serde_json::from_str(&json_of_node(Some(2), text)).unwrap();
            assert_eq!((&object["node"], &object["message"]), (&2.into(), &"exited: 9".into()));
        }
    }
}
