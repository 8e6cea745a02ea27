//! The operator: runs the page's blocks against the test's clusters, and keeps all that they print.

use super::WAIT_MAX;
use super::views::{list, number};
use crate::manual::page::{self, Page};
use crate::step::StepContext;
use crate::step_log::StepLog;
use anyhow::{Result, ensure};
use serde_json::{Deserializer, Value};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use testkit::{Cli, Process, wait};

const PAGE: &str = "docs/operate/mirroring.md";

/// Longer than the timeout of a promotion, whose error says what it has waited for.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(360);

/// The password of the mirror's user in the source.
pub(super) const PASSWORD: &str = "secret-of-the-mirror";

#[derive(Debug)]
pub(super) struct Operator<'a> {
    pub(super) page: Page,
    /// The cluster of a command without `-b`.
    pub(super) target: Cli,
    /// The page's addresses, each with the one that takes its place.
    pub(super) addresses: Vec<(&'static str, String)>,
    /// The stdout and stderr of all blocks.
    pub(super) transcript: String,
    directory: PathBuf,
    log: &'a mut StepLog,
    started_at: Instant,
}

impl<'a> Operator<'a> {
    pub(super) fn new(
        context: &'a mut StepContext<'_>,
        directory: &Path,
        target: Cli,
    ) -> Result<Self> {
        Ok(Self {
            page: Page::read(context.project, PAGE)?,
            target,
            addresses: Vec::new(),
            transcript: String::new(),
            directory: directory.to_owned(),
            log: &mut context.log,
            started_at: Instant::now(),
        })
    }

    pub(super) fn log(&mut self) -> &mut StepLog {
        self.log
    }

    pub(super) fn note(&mut self, event: &str) -> Result<()> {
        self.log.note(&format!("{:5.1} s  {event}", self.started_at.elapsed().as_secs_f64()))
    }

    /// Runs commands that must succeed.
    pub(super) fn follow(&mut self, block: &str) -> Result<()> {
        self.shell("", block, 0).map(drop)
    }

    /// Like [`Self::follow`], and returns the JSON output of each command.
    pub(super) fn follow_json(&mut self, block: &str) -> Result<Vec<Value>> {
        let (output, _) = self.shell("--output json", block, 0)?;
        Ok(Deserializer::from_str(&output).into_iter().collect::<Result<_, _>>()?)
    }

    /// Runs commands of which one must exit with `code`, and with `reason` in its error.
    pub(super) fn expect_failure(&mut self, block: &str, code: i32, reason: &str) -> Result<()> {
        let (_, error) = self.shell("", block, code)?;
        ensure!(error.to_lowercase().contains(reason), "the error does not say {reason:?}");
        Ok(())
    }

    /// Returns stdout and stderr.
    fn shell(&mut self, flags: &str, block: &str, code: i32) -> Result<(String, String)> {
        let replace = |block: String, (from, to): &(&str, String)| block.replace(from, to);
        let block = self.addresses.iter().fold(block.to_owned(), replace);
        self.note(&format!("$ {}", block.trim()))?;
        let mut shell = page::shell(&self.target.ottla, flags, &block);
        shell.current_dir(&self.directory).env("PASSWORD", PASSWORD);
        shell.env("OTTLA_BOOTSTRAP", &self.target.bootstrap).env_remove("OTTLA_COMMAND_CONFIG");
        let output = Process::output(&mut shell, b"", BLOCK_TIMEOUT)?;
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        self.transcript.extend([stdout.as_str(), &stderr]);
        self.log.note(format!("{stdout}{stderr}").trim_end())?;
        let status = output.status;
        ensure!(status.code() == Some(code), "`{}` ended with {status}: {stderr}", block.trim());
        Ok((stdout, stderr))
    }

    /// The status of the target's only mirror.
    pub(super) fn status(&self) -> Result<Value> {
        Ok(self.target.json("mirror status")?[0].take())
    }

    /// Waits until the mirror has these topics and no problem, and has copied the groups' offsets.
    pub(super) fn await_copying(&mut self, topics: &[&str]) -> Result<()> {
        wait::retry("the mirror copies all topics", WAIT_MAX, || {
            let status = self.status()?;
            for topic in topics {
                let is_listed = list(&status["topics"]).any(|it| it["topic"] == *topic);
                ensure!(is_listed, "{topic} is missing; the problems are {}", status["problems"]);
            }
            ensure!(list(&status["problems"]).next().is_none(), "{}", status["problems"]);
            number(&status, "lag_records")?;
            number(&status, "offsets_age_ms")
        })?;
        self.note("the mirror copies all topics")
    }
}
