//! Limits the rate of a warning or an error that repeats.
//!
//! A client, a peer or a retry loop can cause the same line many times per second, and bury the rest of
//! the log. Lines are the same if their statement, message and partition are. The first few of a minute
//! are written, and the rest become a summary.

use std::collections::BTreeMap;

use tracing::Level;

use super::line::LogLine;

/// How many lines of one kind are written in a window.
const LINES_PER_WINDOW_MAX: usize = 10;

/// The length of a window, in calls of [`Repeats::tick`].
const TICKS_PER_WINDOW: u32 = 60;

/// The most kinds of lines that are told apart. Beyond it, all lines of a statement are of one kind.
const KINDS_MAX: usize = 1024;

/// The modules whose lines have a limit of their own, and differ in their fields only.
const SELF_LIMITED: [&str; 2] = ["audit", "slow_request"];

#[derive(Debug, Default)]
pub(super) struct Repeats {
    windows: BTreeMap<(&'static str, String), Window>,
}

#[derive(Debug, Default)]
struct Window {
    lines: usize,
    ticks: u32,
    last_suppressed: Option<LogLine>,
}

impl Repeats {
    /// Counts a line of a statement. Returns it unless it is left to the summary.
    pub(super) fn admit(&mut self, statement: &'static str, line: LogLine) -> Option<LogLine> {
        if line.level > Level::WARN || SELF_LIMITED.iter().any(|it| line.target.contains(it)) {
            return Some(line);
        }
        let subject = ["topic", "partition"].map(|name| line.fields.get(name).unwrap_or_default());
        let mut kind = (statement, format!("{} {subject:?}", line.fields.message));
        if self.windows.len() >= KINDS_MAX && !self.windows.contains_key(&kind) {
            kind.1.clear();
        }
        let window = self.windows.entry(kind).or_default();
        window.lines += 1;
        if window.lines <= LINES_PER_WINDOW_MAX {
            return Some(line);
        }
        window.last_suppressed = Some(line);
        None
    }

    /// Lets a second pass. Returns the summaries of the windows that have ended.
    pub(super) fn tick(&mut self) -> Vec<LogLine> {
        let has_ended = |_: &_, window: &mut Window| {
            window.ticks += 1;
            window.ticks >= TICKS_PER_WINDOW
        };
        self.windows.extract_if(.., has_ended).filter_map(|(_, window)| window.summary()).collect()
    }

    /// Ends all windows, and returns their summaries.
    pub(super) fn flush(&mut self) -> Vec<LogLine> {
        std::mem::take(&mut self.windows).into_values().filter_map(Window::summary).collect()
    }
}

impl Window {
    fn summary(self) -> Option<LogLine> {
        let (mut line, count) = (self.last_suppressed?, self.lines - LINES_PER_WINDOW_MAX);
        line.fields.message += &format!(": {count} more times; the last:");
        line.suppressed = Some(count);
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_warning_is_a_few_lines_and_a_summary_in_each_window() {
        let mut repeats = Repeats::default();
        let written = |repeats: &mut Repeats, level, message| {
            let line = |port: u32| LogLine::new(level, "a::b", message).with("port", port);
            (0..100).filter_map(|port| repeats.admit("statement", line(port))).count()
        };
        assert_eq!(written(&mut repeats, Level::WARN, "failed"), LINES_PER_WINDOW_MAX);
        assert_eq!(written(&mut repeats, Level::WARN, "another"), LINES_PER_WINDOW_MAX);
        assert_eq!(written(&mut repeats, Level::INFO, "done"), 100);
        let summaries: Vec<_> = (0..TICKS_PER_WINDOW).flat_map(|_| repeats.tick()).collect();
        let last = summaries[1].text("T", false);
        assert_eq!(last, "T  WARN a::b: failed: 90 more times; the last: port=99");
        assert_eq!(written(&mut repeats, Level::WARN, "failed"), LINES_PER_WINDOW_MAX);
    }
}
