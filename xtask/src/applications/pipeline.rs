//! A running application with its cluster and its probe: the faults, and the waits between them.

use super::application::Application;
use super::input::Input;
use super::java::{Java, open_log};
use super::probe::{OpenTransaction, Probe, Progress};
use super::{INPUT_TOPIC, OUTPUT_TOPIC, PARTITIONS, output};
use crate::cluster::{FAST_GROUP_SETTINGS, NODES};
use crate::step_log::StepLog;
use anyhow::{Context, Result, bail, ensure};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use testkit::{Cluster, Layout, Process, Signal, wait};

/// Small internal topics start and fail over quickly. In a Streams group, the restarted application
/// gets its tasks once the session of the killed one has expired.
pub(super) const SETTINGS: [&str; 8] = [
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "min.insync.replicas=2",
    "group.streams.initial.rebalance.delay.ms=0",
    "group.streams.min.session.timeout.ms=6000",
    "group.streams.session.timeout.ms=6000",
    "group.streams.min.heartbeat.interval.ms=2000",
    "group.streams.heartbeat.interval.ms=2000",
];

/// How many new input records must reach the output after each fault.
const RECORDS_PER_PHASE: u64 = 100;

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a killed node stays down.
const DOWN_TIME: Duration = Duration::from_secs(1);

const SIGKILL: i32 = 9;

#[derive(Debug)]
pub(super) struct Pipeline<'a> {
    application: Application,
    java: Java,
    // The clients are dropped before the cluster.
    jvm: Process,
    probe: Probe,
    input: Input,
    cluster: Cluster,
    directory: &'a Path,
    log: &'a mut StepLog,
    started_at: Instant,
    /// The time of the last kill.
    killed_at: Instant,
    /// One entry for each kill.
    killed_nodes: Vec<u16>,
    application_kills: u32,
}

impl<'a> Pipeline<'a> {
    /// Starts the cluster, the probe and the application, with their files in `directory`.
    pub(super) fn start(
        application: Application,
        java: Java,
        probe_java: &Java,
        input: Input,
        ottla: &Path,
        directory: &'a Path,
        log: &'a mut StepLog,
    ) -> Result<Self> {
        let started_at = Instant::now();
        let layout = Layout::new(ottla, &directory.join("cluster"), NODES);
        let cluster = Cluster::launch(layout.with(FAST_GROUP_SETTINGS).with(SETTINGS))?;
        for topic in [INPUT_TOPIC, OUTPUT_TOPIC] {
            cluster.cli().run(&format!("topic create {topic} --partitions {PARTITIONS}"))?;
        }

        let bootstrap = cluster.bootstrap();
        let probe = Probe::start(probe_java, &bootstrap, &input, directory)?;
        let jvm = spawn(application.command(&java, &bootstrap, &input, directory), directory)?;
        Ok(Self {
            application,
            java,
            jvm,
            probe,
            input,
            cluster,
            directory,
            log,
            started_at,
            killed_at: started_at,
            killed_nodes: Vec::new(),
            application_kills: 0,
        })
    }

    pub(super) fn application(&self) -> Application {
        self.application
    }

    /// The directory of the run's data and logs.
    pub(super) fn directory(&self) -> &Path {
        self.directory
    }

    pub(super) fn nodes_never_killed(&self) -> Vec<u16> {
        (1..=NODES).filter(|node| !self.killed_nodes.contains(node)).collect()
    }

    /// Kills a node with SIGKILL. The next wait restarts it.
    pub(super) fn kill_node(&mut self, node: u16) -> Result<()> {
        ensure!(self.cluster.kill(&[node])? == 1, "node {node} was not running");
        self.killed_at = Instant::now();
        self.killed_nodes.push(node);
        self.note(&format!("killed node {node}"))
    }

    /// Kills the application with SIGKILL and starts it again, from `checkpoint` if there is one.
    pub(super) fn kill_and_restart_application(&mut self, checkpoint: Option<&Path>) -> Result<()> {
        let status = self.jvm.kill()?;
        ensure!(status.signal() == Some(SIGKILL), "the application had exited with {status}");
        self.application_kills += 1;
        self.note("killed the application")?;
        self.restart_application(checkpoint)
    }

    /// Stops the application with SIGSTOP while it has a transaction open, so that the transaction
    /// is still open at the next fault.
    pub(super) fn suspend_in_transaction(&mut self) -> Result<OpenTransaction> {
        let transaction = self.wait_for("an open transaction", |pipeline| {
            pipeline.jvm.signal(Signal::STOP)?;
            let transaction = pipeline.probe.open_transactions()?.pop();
            if transaction.is_none() {
                pipeline.resume()?;
            }
            Ok(transaction)
        })?;
        self.note_open(&transaction)?;
        Ok(transaction)
    }

    pub(super) fn resume(&mut self) -> Result<()> {
        self.jvm.signal(Signal::CONT)
    }

    /// Waits until at least `count` transactions are open, and returns one of them.
    pub(super) fn await_open_transactions(&mut self, count: usize) -> Result<OpenTransaction> {
        let mut open = self.wait_for(&format!("{count} open transactions"), |pipeline| {
            Ok(Some(pipeline.probe.open_transactions()?).filter(|open| open.len() >= count))
        })?;
        open.iter().try_for_each(|transaction| self.note_open(transaction))?;
        open.pop().context("no transaction is open")
    }

    pub(super) fn await_unprocessed_input(&mut self) -> Result<()> {
        self.wait_for_progress("unprocessed input", |now| now.produced > now.committed)
    }

    /// Waits until input that is written after this call has reached the output.
    pub(super) fn await_progress(&mut self) -> Result<()> {
        let goal = self.probe.progress()?.produced + RECORDS_PER_PHASE;
        self.wait_for_progress(&format!("{goal} output records"), |now| now.committed >= goal)?;
        self.note("the application makes progress")
    }

    /// Waits until the application makes progress, and the killed node is back in the ISR.
    pub(super) fn await_recovery(&mut self) -> Result<()> {
        self.await_progress()?;
        self.wait_for("full ISRs", |pipeline| {
            let is_up = pipeline.cluster.nodes().all(|node| node.pid().is_some());
            Ok(pipeline.cluster.check_health().ok().filter(|()| is_up))
        })
    }

    /// The number of aborted records in the output, once the open transactions have ended.
    pub(super) fn aborted_records(&mut self) -> Result<u64> {
        Ok(self.probe.read()?.aborted)
    }

    /// Ends the input, checks the output and stops all processes. Returns a summary.
    pub(super) fn finish(mut self) -> Result<String> {
        let count = self.probe.stop_input()?;
        self.wait_for_progress(&format!("all {count} records"), |now| now.committed >= count)?;
        let output = self.probe.read()?;
        output::check(self.application, count, &output.committed)
            .context("the output differs from the input")?;
        output::check(self.application, count, &self.probe.observed()?)
            .context("the output that was read during the faults differs from the input")?;
        self.note("the output equals the input")?;

        let kills = self.killed_nodes.len();
        drop((self.jvm, self.probe));
        self.cluster.stop()?;
        Ok(format!(
            "{count} records, {} aborted; kills: {kills} of nodes, {} of the application",
            output.aborted, self.application_kills
        ))
    }

    /// Polls until `condition` returns a value. Fails if the application does.
    pub(super) fn wait_for<T>(
        &mut self,
        what: &str,
        mut condition: impl FnMut(&mut Self) -> Result<Option<T>>,
    ) -> Result<T> {
        let value = wait::poll(WAIT_TIMEOUT, || {
            self.keep_nodes_running()?;
            self.keep_application_running()?;
            condition(self)
        })?;
        if let Some(value) = value {
            return Ok(value);
        }
        let Progress { produced, committed } = self.probe.progress()?;
        bail!(
            "waited {WAIT_TIMEOUT:?} for {what}: the input has {produced} records, the output {committed}"
        )
    }

    fn wait_for_progress(&mut self, what: &str, holds: impl Fn(Progress) -> bool) -> Result<()> {
        self.wait_for(what, |pipeline| Ok(holds(pipeline.probe.progress()?).then_some(())))
    }

    /// Restarts a killed node once it has been down long enough. Fails if a node has crashed.
    fn keep_nodes_running(&mut self) -> Result<()> {
        let is_due = self.killed_at.elapsed() >= DOWN_TIME;
        self.cluster.nodes_mut().try_for_each(|node| match node.pid() {
            Some(_) => node.ensure_running(),
            None if is_due => node.spawn(),
            None => Ok(()),
        })
    }

    fn keep_application_running(&mut self) -> Result<()> {
        match self.jvm.poll()? {
            None => Ok(()),
            Some(status) if status.success() && self.application.exits_when_caught_up() => {
                self.restart_application(None)
            }
            Some(status) => bail!("the application exited with {status}: see application.log"),
        }
    }

    fn restart_application(&mut self, checkpoint: Option<&Path>) -> Result<()> {
        let mut command = self.application.command(
            &self.java,
            &self.cluster.bootstrap(),
            &self.input,
            self.directory,
        );
        command.args(checkpoint);
        self.jvm = spawn(command, self.directory)?;
        Ok(())
    }

    fn note_open(&mut self, transaction: &OpenTransaction) -> Result<()> {
        let OpenTransaction { id, coordinator } = transaction;
        self.note(&format!("transaction {id} is open at node {coordinator}"))
    }

    fn note(&mut self, event: &str) -> Result<()> {
        let Progress { produced, committed } = self.probe.progress()?;
        let time = self.started_at.elapsed().as_secs_f64();
        self.log.note(&format!("{time:5.1} s  input {produced:5}  output {committed:5}  {event}"))
    }
}

/// Starts an application, with its log in `directory`.
pub(super) fn spawn(mut command: Command, directory: &Path) -> Result<Process> {
    let log = open_log(&directory.join("application.log"))?;
    command.stdin(Stdio::null()).stdout(log.try_clone().context("sharing the log")?).stderr(log);
    Process::spawn(&mut command)
}
