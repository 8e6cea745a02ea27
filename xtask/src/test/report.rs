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

/// Prints the last line of a running step's log.
pub(super) fn show_progress(name: &str, took: Duration, log: &Path) {
    let bytes = std::fs::read(log).unwrap_or_default();
    let last = bytes.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    let last = String::from_utf8_lossy(last.trim_ascii()).replace(char::is_control, " ");
    eprintln!("{name:<30}{:<8}{:>9}  {last:.PROGRESS_CHARS_MAX$}", "...", duration(took));
}

#[derive(Debug, Default)]
pub(super) struct Summary {
    passed: usize,
    failed: Vec<(&'static str, PathBuf)>,
    skipped: Vec<(&'static str, String)>,
}

impl Summary {
    pub(super) fn report(
        &mut self,
        name: &'static str,
        result: Result<Outcome>,
        took: Duration,
        log: &StepLog,
    ) -> Result<()> {
        let print =
            |status, note: &str| println!("{name:<30}{status:<8}{:>9}  {note}", duration(took));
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
    fn duration_shows_minutes_from_60_seconds() {
        assert_eq!(duration(Duration::from_millis(59_900)), "59.9 s");
        assert_eq!(duration(Duration::from_secs(125)), "2 m 05 s");
    }
}
