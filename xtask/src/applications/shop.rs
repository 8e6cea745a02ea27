//! Drives `Shop.java`: a transactional producer, and an exactly-once loop for each group protocol.

use super::java::{Java, open_log};
use super::{INPUT_TOPIC, KEYS, PARTITIONS};
use crate::step::StepContext;
use anyhow::{Context, Result};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Stdio};
use std::time::Duration;
use testkit::{Cli, Process, Properties};

/// Longer than the clients' own timeouts, which give a better error.
const STOP_TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Debug)]
pub(crate) struct Shop {
    java: Java,
    directory: PathBuf,
    running: Option<(Process, ChildStdin)>,
}

impl Shop {
    /// The names of the loops' groups, transactional ids and output topics.
    pub(crate) const LOOPS: [&str; 2] = ["shop-classic", "shop-consumer"];

    /// Its log will be in `directory`.
    pub(crate) fn prepare(context: &mut StepContext<'_>, directory: &Path) -> Result<Self> {
        let java = Java::prepare(context, "kafka")?;
        Ok(Self { java, directory: directory.to_owned(), running: None })
    }

    /// Starts the applications with the address and the security settings of `client`.
    pub(crate) fn start(&mut self, client: &Cli) -> Result<()> {
        let security = client.command_config.as_ref().map(std::fs::read_to_string).transpose()?;
        let mut properties = Properties::of(security.unwrap_or_default().lines());
        properties.set("bootstrap.servers", &client.bootstrap);
        let file = self.directory.join("shop.properties");
        properties.write(&file)?;
        let mut command = self.java.command(&self.directory);
        command.arg("Shop").arg(file).arg(INPUT_TOPIC);
        command.args([PARTITIONS.to_string(), KEYS.to_string()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut jvm = Process::spawn(command.stderr(open_log(&self.directory.join("shop.log"))?))?;
        let commands = jvm.stdin();
        self.running = Some((jvm, commands));
        Ok(())
    }

    /// Fails if the applications have been started, and have exited by themselves.
    pub(crate) fn check(&mut self) -> Result<()> {
        let running = self.running.as_mut().map_or(Ok(()), |(jvm, _)| jvm.ensure_running());
        running.context("see shop.log")
    }

    /// Ends the producer, and waits for its last commit. The clients' timeouts limit the wait.
    pub(crate) fn stop_input(&mut self) -> Result<()> {
        let (jvm, commands) = self.running.as_mut().context("the shop is not running")?;
        writeln!(commands, "stop-input").context("see shop.log")?;
        let response = BufReader::new(jvm.stdout()).lines().next();
        Ok(response.context("the shop has failed: see shop.log")?.map(drop)?)
    }

    /// A clean stop, in which the members leave their groups.
    pub(crate) fn stop(&mut self) -> Result<()> {
        let (mut jvm, commands) = self.running.take().context("the shop is not running")?;
        drop(commands);
        jvm.finish(STOP_TIMEOUT).context("see shop.log")
    }

    pub(crate) fn kill(&mut self) {
        self.running = None;
    }
}
