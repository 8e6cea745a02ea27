//! Follows a command's log, and tells progress from the repeated lines of a retry loop.

use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;

/// Further lines are no progress, so that a command with endless varied output ends too.
const DISTINCT_LINES_MAX: usize = 100_000;

/// Cargo's last line for as long as another build uses the same directory.
const WAITS_FOR_BUILD: &str = "Blocking waiting for file lock";

pub(super) struct Output {
    log: BufReader<File>,
    /// The start of a line whose end is not yet written.
    line: Vec<u8>,
    /// The hashes of the lines so far.
    seen: BTreeSet<u64>,
    waits_for_build: bool,
}

impl Output {
    /// Starts at the log's current end.
    pub(super) fn follow(log: &Path) -> Result<Self> {
        let mut log = BufReader::new(File::open(log).context("opening the log")?);
        log.seek(SeekFrom::End(0)).context("seeking the log's end")?;
        Ok(Self { log, line: Vec::new(), seen: BTreeSet::new(), waits_for_build: false })
    }

    /// Whether a new line has appeared since the last call. Times, ids and counters, which are the
    /// words with a digit, do not make a line new.
    pub(super) fn shows_progress(&mut self) -> Result<bool> {
        let count = self.seen.len();
        while self.log.read_until(b'\n', &mut self.line).context("reading the log")? > 0
            && self.line.ends_with(b"\n")
        {
            let (line, mut hasher) = (String::from_utf8_lossy(&self.line), DefaultHasher::new());
            let words = line.split_whitespace().filter(|word| !word.contains(char::is_numeric));
            words.for_each(|word| word.hash(&mut hasher));
            if self.seen.len() < DISTINCT_LINES_MAX {
                self.seen.insert(hasher.finish());
            }
            self.waits_for_build = line.contains(WAITS_FOR_BUILD) && line.contains("directory");
            self.line.clear();
        }
        Ok(self.seen.len() > count || self.waits_for_build)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scratch::Scratch;
    use std::io::Write;

    #[test]
    fn only_new_lines_and_the_wait_for_another_build_are_progress() {
        let scratch = Scratch::create().unwrap();
        let mut log = File::create(scratch.0.join("log")).unwrap();
        let mut output = Output::follow(&scratch.0.join("log")).unwrap();
        for (text, expected) in [
            ("12:00:01 attempt 1 refused\n", true),
            ("12:00:02 attempt 2 ref", false),
            ("used\n", false),
            ("Blocking waiting for file lock on build directory\n", true),
            ("", true),
            ("test a ... ok\n", true),
            ("", false),
        ] {
            log.write_all(text.as_bytes()).unwrap();
            assert_eq!(output.shows_progress().unwrap(), expected, "{text}");
        }
    }
}
