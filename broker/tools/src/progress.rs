//! A progress bar or spinner on standard error.
//!
//! Nothing is drawn unless standard error is a terminal, so it never appears in logs, golden files
//! or JSON output.

use std::{borrow::Cow, time::Duration};

use indicatif::{ProgressBar, ProgressStyle};

/// The spinner's redraw interval.
const TICK_INTERVAL: Duration = Duration::from_millis(120);

/// A progress indicator, cleared on drop.
#[derive(Debug)]
pub(crate) struct Progress {
    bar: ProgressBar,
}

impl Progress {
    /// A spinner, for work of unknown length.
    pub(crate) fn spinner(message: impl Into<Cow<'static, str>>) -> Self {
        let bar = ProgressBar::new_spinner().with_message(message);
        bar.enable_steady_tick(TICK_INTERVAL);
        Self { bar }
    }

    /// A byte counter, with a bar if the total is known.
    pub(crate) fn of_bytes(total: Option<u64>, message: impl Into<Cow<'static, str>>) -> Self {
        let template = match total {
            Some(_) => "{msg} [{bar:30}] {bytes}/{total_bytes}, {bytes_per_sec}, {eta} left",
            None => "{spinner} {msg} {bytes}, {bytes_per_sec}",
        };
        let style = ProgressStyle::with_template(template).expect("the template is valid");
        let bar = total.map_or_else(ProgressBar::no_length, ProgressBar::new);
        let bar = bar.with_style(style.progress_chars("=> ")).with_message(message);
        if total.is_none() {
            bar.enable_steady_tick(TICK_INTERVAL);
        }
        Self { bar }
    }

    /// Replaces the total of a bar.
    pub(crate) fn set_total(&self, total: u64) {
        self.bar.set_length(total);
    }

    /// Adds completed bytes.
    pub(crate) fn advance(&self, by: u64) {
        self.bar.inc(by);
    }

    /// Raises the completed bytes to `position`, unless there are more already.
    pub(crate) fn advance_to(&self, position: u64) {
        self.bar.set_position(position.max(self.position()));
    }

    /// The completed bytes.
    pub(crate) fn position(&self) -> u64 {
        self.bar.position()
    }

    /// Whether nothing is drawn.
    pub(crate) fn is_hidden(&self) -> bool {
        self.bar.is_hidden()
    }

    /// Hides the indicator while `print` writes to the terminal.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    /// Replaces the message.
    pub(crate) fn set_message(&self, message: impl Into<Cow<'static, str>>) {
        self.bar.set_message(message);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_are_valid() {
        for total in [None, Some(3)] {
            Progress::of_bytes(total, "reading").advance(1);
        }
        let progress = Progress::spinner("waiting");
        progress.set_message("still waiting");
    }
}
