//! Drives the two programs of `Bank.java`: the teller, which writes transfers, and the ledger, a
//! Kafka Streams application.

use super::WAIT_MAX;
use crate::applications::{Java, PARTITIONS, open_log};
use crate::step::StepContext;
use anyhow::{Context, Result};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use testkit::{Cli, Process};

pub(super) const POSTINGS: &str = "postings";
pub(super) const STATEMENTS: &str = "statements";
pub(super) const CHANGELOG: &str = "bank-balances-changelog";
pub(super) const REPARTITION: &str = "bank-accounts-repartition";

/// The start of a posting's key. No other topic has these bytes.
pub(super) const KEY_PREFIX: &str = "transfer-";

const STATE_DIRECTORY: &str = "state";

#[derive(Debug)]
pub(super) struct Bank {
    java: Java,
    directory: PathBuf,
    teller: Option<Process>,
    ledger: Option<Process>,
}

impl Bank {
    /// Its logs and its state will be in `directory`.
    pub(super) fn prepare(context: &mut StepContext<'_>, directory: &Path) -> Result<Self> {
        let java = Java::prepare(context, "kafka")?;
        Ok(Self { java, directory: directory.to_owned(), teller: None, ledger: None })
    }

    pub(super) fn create_topics(cli: &Cli) -> Result<()> {
        for topic in [POSTINGS, STATEMENTS] {
            cli.run(&format!("topic create {topic} --partitions {PARTITIONS}"))?;
        }
        Ok(())
    }

    /// Starts to write the transfers with these numbers, at most 33 in a second.
    pub(super) fn start_teller(&mut self, cli: &Cli, numbers: Range<u32>) -> Result<()> {
        let (first, count) = (numbers.start.to_string(), numbers.len().to_string());
        self.teller = Some(self.spawn("teller", &[&cli.bootstrap, &first, &count])?);
        Ok(())
    }

    /// Writes the transfers with these numbers, and waits for the end of the last one.
    pub(super) fn transfer(&mut self, cli: &Cli, numbers: Range<u32>) -> Result<()> {
        self.start_teller(cli, numbers)?;
        let mut teller = self.teller.take().context("the teller is not running")?;
        teller.finish(WAIT_MAX).context("see teller.log")
    }

    /// A ledger that runs already is killed with SIGKILL first.
    pub(super) fn start_ledger(&mut self, cli: &Cli) -> Result<()> {
        self.ledger = None;
        let state = self.directory.join(STATE_DIRECTORY).display().to_string();
        self.ledger = Some(self.spawn("ledger", &[&cli.bootstrap, &state])?);
        Ok(())
    }

    /// Fails if a program has been started, and has exited by itself.
    pub(super) fn check(&mut self) -> Result<()> {
        for (name, program) in [("teller", &mut self.teller), ("ledger", &mut self.ledger)] {
            if let Some(jvm) = program {
                jvm.ensure_running().with_context(|| format!("see {name}.log"))?;
            }
        }
        Ok(())
    }

    /// Kills both programs, and deletes the ledger's state.
    pub(super) fn destroy(&mut self) -> Result<()> {
        self.check()?;
        self.teller = None;
        self.ledger = None;

        let state = self.directory.join(STATE_DIRECTORY);
        std::fs::remove_dir_all(state).context("deleting the ledger's state")
    }

    /// The program ends when its standard input closes, so it cannot outlive this process.
    fn spawn(&self, program: &str, arguments: &[&str]) -> Result<Process> {
        let log = open_log(&self.directory.join(format!("{program}.log")))?;
        let mut command = self.java.command(&self.directory);
        command.args(["Bank", program]).args(arguments);
        Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log))
    }
}
