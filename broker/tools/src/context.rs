//! The streams, stop signal and tables that the binary passes to a command.

use std::{fmt, io};

use futures_util::future::BoxFuture;
use metadata::config::ConfigDef;

use crate::Error;

/// The environment in which a command runs.
#[non_exhaustive]
pub struct Context {
    /// Completes at the first SIGINT or SIGTERM.
    pub stop: BoxFuture<'static, ()>,
    /// Standard output.
    pub output: Box<dyn io::Write + Send>,
    /// Whether standard output is a terminal.
    pub output_is_terminal: bool,
    /// Standard error, for warnings and notes.
    pub warnings: Box<dyn io::Write + Send>,
    /// The broker configuration keys of this build, for tips such as "did you mean".
    pub broker_keys: Vec<&'static ConfigDef>,
    /// For Kafka's commands: the login in the JAAS file of `KAFKA_OPTS`, or the reason why that is unreadable.
    pub client_jaas: Result<Option<String>, String>,
    /// The note that precedes a benchmark, if this build is not fully optimised.
    pub slow_build_notice: Option<&'static str>,
}

impl Context {
    /// Creates a context whose output is not a terminal, and which has no broker keys.
    #[must_use]
    pub fn new(
        stop: BoxFuture<'static, ()>,
        output: Box<dyn io::Write + Send>,
        warnings: Box<dyn io::Write + Send>,
    ) -> Self {
        Self {
            stop,
            output,
            output_is_terminal: false,
            warnings,
            broker_keys: Vec::new(),
            client_jaas: Ok(None),
            slow_build_notice: None,
        }
    }

    /// Prints a warning. A failed write does not fail the command.
    pub(crate) fn warn(&mut self, warning: impl fmt::Display) {
        let style = anstyle::AnsiColor::Yellow.on_default().bold();
        let _ = writeln!(self.warnings, "{style}warning:{style:#} {warning}");
    }

    /// Prints a note. A failed write does not fail the command.
    pub(crate) fn note(&mut self, note: impl fmt::Display) {
        let style = anstyle::Style::new().bold();
        let _ = writeln!(self.warnings, "{style}note:{style:#} {note}");
    }

    /// Returns the first failure, if any, and prints the others as warnings.
    pub(crate) fn report_failures(&mut self, failures: Vec<Error>) -> Result<(), Error> {
        let mut failures = failures.into_iter();
        let Some(first) = failures.next() else { return Ok(()) };
        for other in failures {
            self.warn(other);
        }
        Err(first)
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("output_is_terminal", &self.output_is_terminal)
            .finish_non_exhaustive()
    }
}
