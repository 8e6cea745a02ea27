//! Power cuts of virtual machines, and the checks after them. The machines lose their page caches,
//! and their disks all or some of the unflushed writes. docs/internals/power-cuts.md has the results.

use super::changes::Change;
use super::{During, Effect, MACHINE_POLL_INTERVAL, Nemesis};
use crate::cluster::NODES;
use crate::jepsen::fault::Stage;
use crate::jepsen::options::Options;
use anyhow::{Context, Result, bail, ensure};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};
use testkit::Random;
use testkit::machine::Survival;

/// The number of records to acknowledge before the first cut, and while a node is late.
const RECORDS: u64 = 10;

/// A cut follows up to so many further writes of its disks.
const WRITES_MAX: u64 = 24;

/// How long a cut waits for those writes.
const WRITES_TIMEOUT: Duration = Duration::from_secs(5);

/// A flush follows its writes within milliseconds.
const WRITES_POLL_INTERVAL: Duration = Duration::from_micros(500);

#[derive(Debug, serde::Serialize)]
pub(in crate::jepsen) struct Cut {
    nodes: Vec<u16>,
    /// "load", "format", or the stage of a start.
    moment: String,
    change: Option<Change>,
    unflushed_writes: u64,
    lost_writes: u64,
}

/// The power cuts of a run.
#[derive(Debug, Default)]
pub(in crate::jepsen) struct Cuts {
    pub(in crate::jepsen) done: Vec<Cut>,
    /// For each fault, the time from its last power-on until all ISRs and the quorum were complete.
    pub(in crate::jepsen) recovery_seconds: Vec<f64>,
    /// The offsets that the topic of the changes must have.
    pub(super) records: Range<u64>,
    are_topics_synced: bool,
    ignores_flushes: bool,
    /// The number of changes so far, by the number of machines that were cut after them.
    changes: BTreeMap<usize, usize>,
    unchecked: Option<Expectation>,
}

/// The state that the cluster must have once it has recovered.
#[derive(Clone, Copy, Debug)]
enum Expectation {
    Healthy,
    Survived(Change),
    /// Unsynced topics have lost the power of all their replicas.
    LossNotice,
}

impl Cuts {
    pub(in crate::jepsen) fn new(options: &Options) -> Self {
        let (are_topics_synced, ignores_flushes) = (!options.is_unsynced, options.ignores_flushes);
        Self { are_topics_synced, ignores_flushes, ..Self::default() }
    }

    /// The cuts of two machines, and those of all, each take the changes in turn.
    fn next_change(&mut self, machines: usize) -> Change {
        let count = self.changes.entry(machines).or_default();
        *count += 1;
        Change::ALL[(*count - 1) % Change::ALL.len()]
    }
}

impl fmt::Display for Cuts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |machines| self.done.iter().filter(|cut| cut.nodes.len() == machines).count();
        let [one, two, all] = [1, 2, NODES.into()].map(count);
        write!(
            f,
            "{} power cuts: {one} of one machine, {two} of two, {all} of all",
            self.done.len()
        )
    }
}

impl Nemesis<'_> {
    /// Cuts the power of nodes that have only been formatted, then after their first election, and
    /// then once a broker runs. They stay off.
    pub(in crate::jepsen) fn cut_first_start(&mut self, seed: u64) -> Result<()> {
        let (nodes, mut random) = (Vec::from_iter(self.cluster.ids()), Random(seed));
        self.cut(&nodes, "format", &mut random)?;

        for stage in [Stage::Elected, Stage::Running] {
            self.cut_in_stage(&nodes, &nodes, stage, &mut random)?;
        }
        Ok(())
    }

    /// Call it once the workloads run.
    pub(in crate::jepsen) fn prepare_cuts(&mut self) -> Result<()> {
        self.create_topic_for_changes()?;
        self.await_recovery()?;

        let disks = self.cluster.disks(&Vec::from_iter(self.cluster.ids()));
        disks.iter().for_each(|disk| disk.set_ignores_flushes(self.cuts.ignores_flushes));
        self.await_records()
    }

    pub(super) fn cut_power(
        &mut self,
        nodes: &[u16],
        seed: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        let evidence = self.cut_under_load(nodes, &mut Random(seed))?;
        during(self)?;

        self.power_on(nodes)?;
        Ok(Effect::proven(evidence))
    }

    /// Cuts the power of `nodes` under load and in their next start. In the start after that, it cuts
    /// the power of `last`, which are some of them.
    pub(super) fn cut_again(
        &mut self,
        nodes: &[u16],
        last: &[u16],
        stages: [Stage; 2],
        seed: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        let mut random = Random(seed);
        let first = self.cut_under_load(nodes, &mut random)?;
        during(self)?;

        let second = self.cut_in_stage(nodes, nodes, stages[0], &mut random)?;
        let third = self.cut_in_stage(nodes, last, stages[1], &mut random)?;

        self.power_on(last)?;
        Ok(Effect::proven(format!("{first}; {second}; {third}")))
    }

    /// Cuts the power of all nodes. The others must serve every partition before `late` returns, so
    /// its log cannot hide a sync that they have omitted.
    pub(super) fn cut_with_late_return(
        &mut self,
        late: u16,
        seed: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        let evidence =
            self.cut_under_load(&Vec::from_iter(self.cluster.ids()), &mut Random(seed))?;
        during(self)?;

        let others = self.cluster.others(late);
        self.power_on(&others)?;
        self.await_serving(&others)?;
        self.retry(&format!("the cluster does not work without node {late}"), |nemesis| {
            others
                .iter()
                .try_for_each(|node| nemesis.check_leaders(*node, &others))
                .inspect_err(|_| std::thread::sleep(MACHINE_POLL_INTERVAL))
        })?;
        self.await_records()?;

        self.power_on(&[late])?;
        Ok(Effect::proven(evidence))
    }

    /// Fails unless `node` reports one of `leaders` for every partition.
    fn check_leaders(&self, node: u16, leaders: &[u16]) -> Result<()> {
        let metadata = self.cluster.metadata(node).context("a node does not respond")?;
        for partition in metadata.partitions {
            if !partition.leader.is_some_and(|leader| leaders.contains(&leader)) {
                bail!("node {node} reports {partition:?}");
            }
        }
        Ok(())
    }

    /// Checks the last cut, if it is unchecked. The cluster has recovered from it in `seconds`.
    pub(in crate::jepsen) fn check_cut(&mut self, seconds: f64) -> Result<()> {
        let Some(expectation) = self.cuts.unchecked.take() else { return Ok(()) };
        self.cuts.recovery_seconds.push(seconds);

        let status = self.retry("`cluster status --check` fails", |nemesis| {
            nemesis.cluster.admin(&["cluster", "status", "--check"])
        })?;

        match expectation {
            Expectation::Healthy => Ok(()),
            Expectation::Survived(change) => self
                .check_change(change)
                .with_context(|| format!("the change {change:?} has not survived a power cut")),
            Expectation::LossNotice => {
                let listed =
                    status["loss_notice"]["topics"].as_array().cloned().unwrap_or_default();
                let topic = self.verify()?.topics().into_iter().next().context("no topic")?;
                let is_listed = listed.iter().any(|entry| entry["topic"] == *topic);
                ensure!(is_listed, "`cluster status` has no notice of losses in {topic}: {status}");

                // The next cut must raise a notice of its own.
                self.cluster.admin(&["cluster", "acknowledge"]).map(drop)
            }
        }
    }

    /// Returns the evidence.
    fn cut_under_load(&mut self, nodes: &[u16], random: &mut Random) -> Result<String> {
        // The ages of lost records count from the fault's start, so nothing may delay this cut.
        if nodes.len() == self.cluster.ids().len() && !self.cuts.are_topics_synced {
            self.cuts.unchecked = Some(Expectation::LossNotice);
            return self.cut(nodes, "load", random);
        }

        // A change is at risk only if a majority of the controllers loses power.
        if nodes.len() == 1 {
            self.cuts.unchecked = Some(Expectation::Healthy);
            self.await_unflushed_write(nodes, random);
            return self.cut(nodes, "load", random);
        }

        let change = self.cuts.next_change(nodes.len());
        self.make_change(change)?;
        self.cuts.unchecked = Some(Expectation::Survived(change));

        self.await_unflushed_write(nodes, random);
        let evidence = self.cut(nodes, "load", random)?;
        self.cuts.done.last_mut().context("no cut")?.change = Some(change);
        Ok(format!("after {change:?}, {evidence}"))
    }

    /// Starts `starting`, and cuts the power of `victims` once one of those has reached `stage`.
    fn cut_in_stage(
        &mut self,
        starting: &[u16],
        victims: &[u16],
        stage: Stage,
        random: &mut Random,
    ) -> Result<String> {
        let count_lines = |nemesis: &Self| -> usize {
            let logs = victims.iter().map(|node| nemesis.cluster.log(*node));
            logs.map(|log| log.matches(stage.log_line()).count()).sum()
        };
        let before = count_lines(self);

        self.power_on(starting)?;
        self.retry(&format!("no node has reached the stage {stage:?}"), |nemesis| {
            ensure!(count_lines(nemesis) > before, "no log has {:?}", stage.log_line());
            Ok(())
        })?;

        self.await_unflushed_write(victims, random);
        self.cut(victims, &format!("{stage:?}").to_lowercase(), random)
    }

    /// Waits for some writes, and then for one that no flush has followed yet. At most other
    /// moments the disks' caches are empty.
    fn await_unflushed_write(&self, nodes: &[u16], random: &mut Random) {
        let disks = self.cluster.disks(nodes);
        let read_counts = || Vec::from_iter(disks.iter().map(|disk| disk.counts()));
        let (started_at, mut before) = (Instant::now(), read_counts());
        let mut writes_left = random.between(1, WRITES_MAX);

        while started_at.elapsed() < WRITES_TIMEOUT {
            std::thread::sleep(WRITES_POLL_INTERVAL);
            let after = read_counts();
            for (old, new) in before.iter().zip(&after) {
                writes_left = writes_left.saturating_sub(new.writes - old.writes);
                if writes_left == 0 && new.writes > old.writes && new.flushes == old.flushes {
                    return;
                }
            }
            before = after;
        }
    }

    /// Returns the evidence.
    fn cut(&mut self, nodes: &[u16], moment: &str, random: &mut Random) -> Result<String> {
        // Without flushes, a random part of the writes would only leave a corrupt file system.
        let survival = match self.cuts.ignores_flushes || random.one_in(2) {
            true => Survival::None,
            false => Survival::Random { seed: random.number() },
        };
        self.cluster.ensure_running()?;
        let losses = self.cluster.cut_power(nodes, survival)?;

        let lost_writes = losses.iter().map(|loss| loss.lost_writes).sum();
        let unflushed_writes = losses.iter().map(|loss| loss.unflushed_writes).sum();
        let (nodes, moment) = (nodes.to_vec(), moment.to_owned());
        self.cuts.done.push(Cut { nodes, moment, change: None, unflushed_writes, lost_writes });
        Ok(format!("the disks lost {lost_writes} of {unflushed_writes} unflushed writes"))
    }

    fn power_on(&mut self, nodes: &[u16]) -> Result<()> {
        nodes.iter().try_for_each(|node| self.cluster.start(*node))
    }

    fn await_records(&mut self) -> Result<()> {
        let goal = self.verify()?.acknowledged() + RECORDS;
        self.retry("the clients make no progress", |nemesis| {
            ensure!(nemesis.verify()?.acknowledged() >= goal, "too few records are acknowledged");
            Ok(())
        })
    }
}
