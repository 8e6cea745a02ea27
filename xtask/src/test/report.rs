//! The output of `cargo xtask test`: the progress of long steps, a line per step, and the summary.

use crate::step::Outcome;
use crate::step_log::StepLog;
use anyhow::Result;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The number of lines shown from the end of a failed step's log.
const LOG_TAIL_LINES: usize = 80;

const PROGRESS_CHARS_MAX: usize = 100;

/// The width of a count such as `[ 3/12] `.
const COUNT_WIDTH: usize = 8;

/// Prints how far a running step has come.
pub(super) fn show_progress(name: &str, took: Duration, log: &Path) {
    let bytes = std::fs::read(log).unwrap_or_default();
    let progress = progress(&String::from_utf8_lossy(&bytes));
    let took = duration(took);
    eprintln!(
        "{:COUNT_WIDTH$}{name:<30}{:<8}{took:>9}  {progress:.PROGRESS_CHARS_MAX$}",
        "", "..."
    );
}

/// The number of tests or crates that a log shows, and its last line.
fn progress(log: &str) -> String {
    let lines = || log.lines().map(str::trim);
    let tests = lines().filter(|line| line.starts_with("test ") && line.ends_with(" ok")).count();
    let is_crate = |line: &&str| line.starts_with("Compiling ") || line.starts_with("Checking ");
    let crates = lines().filter(is_crate).count();

    let last = lines().rfind(|line| !line.is_empty()).unwrap_or_default();
    let last = last.replace(char::is_control, " ");
    if tests > 0 {
        format!("{tests} tests so far; {last}")
    } else if crates > 0 {
        format!("{crates} crates so far; {last}")
    } else {
        last
    }
}

#[derive(Debug, Default)]
pub(super) struct Summary {
    steps: usize,
    passed: usize,
    failed: Vec<(&'static str, PathBuf)>,
    skipped: Vec<(&'static str, String)>,
}

impl Summary {
    /// Announces a run of this many steps.
    pub(super) fn start(steps: usize, logs: &Path) -> Self {
        println!(
            "Running {steps} step{}, with logs in {}",
            if steps == 1 { "" } else { "s" },
            logs.display()
        );
        Self { steps, ..Self::default() }
    }

    pub(super) fn report(
        &mut self,
        name: &'static str,
        result: Result<Outcome>,
        took: Duration,
        log: &StepLog,
    ) -> Result<()> {
        let number = self.passed + self.failed.len() + self.skipped.len() + 1;
        let count = format!("[{number:>2}/{}] ", self.steps);
        let took = duration(took);
        let print = |status, note: &str| {
            println!("{count:COUNT_WIDTH$}{name:<30}{status:<8}{took:>9}  {note}")
        };

        match result {
            Ok(Outcome::Passed(note)) => {
                print("ok", &note);
                self.passed += 1;
            }
            Ok(Outcome::Skipped(reason)) => {
                print("skipped", &reason);
                self.skipped.push((name, reason));
            }
            Err(error) => {
                print("FAILED", &format!("{error:#}"));
                print_tail(log)?;
                self.failed.push((name, log.path().to_owned()));
            }
        }
        Ok(())
    }

    pub(super) fn finish(self, took: Duration) -> ExitCode {
        println!();
        for (name, reason) in &self.skipped {
            println!("skipped: {name}: {reason}");
        }
        for (name, log) in &self.failed {
            println!("failed: {name}; full log: {}", log.display());
        }
        let (failed, skipped) = (self.failed.len(), self.skipped.len());
        println!(
            "{} passed, {failed} failed, {skipped} skipped in {}",
            self.passed,
            duration(took)
        );
        if self.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}

fn print_tail(journal: &StepLog) -> Result<()> {
    let text = journal.text()?;
    let lines: Vec<&str> = text.lines().collect();
    for line in &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..] {
        println!("    {line}");
    }
    Ok(())
}

fn duration(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds / 60 {
        0 => format!("{:.1} s", time.as_secs_f64()),
        minutes => format!("{minutes} m {:02} s", seconds % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_counts_crates_and_then_tests() {
        let build = "$ cargo test\n   Compiling a v1\n   Compiling b v1\n";
        assert_eq!(progress(build), "2 crates so far; Compiling b v1");

        let run = format!("{build}test x ... ok\ntest y ... ignored\n\n");
        assert_eq!(progress(&run), "1 tests so far; test y ... ignored");
    }

    #[test]
    fn duration_shows_minutes_from_60_seconds() {
        assert_eq!(duration(Duration::from_millis(59_900)), "59.9 s");
        assert_eq!(duration(Duration::from_secs(125)), "2 m 05 s");
    }
}
