//! A destination cluster, into which either its own mirrors or MirrorMaker copy. Outside its turns
//! it copies nothing: the mirrors are paused, and MirrorMaker is frozen.

use super::source::Source;
use super::{mirror, mirror_maker};
use crate::bench::{Bench, Side};
use crate::cell::CellResults;
use crate::cluster::{Cluster, Leaders, NODES};
use crate::comparison::meter::Mark;
use crate::comparison::target::Topic;
use crate::comparison::warm_up::WarmUp;
use crate::connection::Connection;
use crate::kafka::is_compiler_thread;
use crate::measure::{Measure, Quantity};
use crate::report::figure;
use crate::server::Server;
use crate::topics::{self, EndOffsets, TopicLayout};
use crate::usage::{thread_cpu, thread_cpu_between};
use anyhow::{Context, Result, ensure};
use protocol::api::manage_mirror::RESUME;
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};
use testkit::{Layout, Process, Signal, send_signal, wait};

/// The limit for a copy, including MirrorMaker's start.
pub(super) const COPY_TIMEOUT: Duration = Duration::from_secs(180);

/// The destination pays for each poll of its end offsets.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The time for a paused mirror to end its fetches.
const SETTLE_TIME: Duration = Duration::from_millis(100);

const WARM_UP_TURNS_MAX: usize = 12;

#[derive(Debug)]
pub(super) struct Destination {
    /// It is dropped before the cluster.
    mirror_maker: Option<Process>,
    pub(super) cluster: Cluster,
}

/// The CPU times of one load, without JIT compilers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cpu {
    pub(super) brokers: Duration,
    pub(super) mirror_maker: Duration,
    pub(super) source: Duration,
    /// MirrorMaker's JIT compilers.
    compilers: Duration,
}

impl Cpu {
    /// The cost of the copy outside the source.
    pub(super) fn total(&self) -> Duration {
        self.brokers + self.mirror_maker
    }
}

impl Destination {
    /// A cluster with a running mirror for each pair of a topic and its replication factor.
    pub(super) fn with_mirrors(
        bench: &Bench,
        source: &Source,
        topics: &[(&Topic, i16)],
    ) -> Result<Self> {
        let cluster = start_cluster(bench, Side::Ottla)?;
        for (topic, replicas) in topics {
            mirror::create(&cluster, source, &topic.name, *replicas)?;
        }
        Self { mirror_maker: None, cluster }.caught_up(source, topics)
    }

    /// Both sides, Ottla's first. Each has copied the topics, and is stopped. `producer` has
    /// settings of MirrorMaker's producers.
    pub(super) fn pair(
        bench: &Bench,
        source: &Source,
        topics: &[(&Topic, i16)],
        producer: &[&str],
    ) -> Result<[Self; 2]> {
        let cluster = start_cluster(bench, Side::MirrorMaker)?;
        let address = cluster.nodes()[0].address;
        // MirrorMaker would give all topics the same replication factor.
        for &(topic, replicas) in topics {
            let layout = TopicLayout { partitions: topic.partitions, replicas };
            topics::create_topic(address, &topic.name, layout, &[])?;
        }
        let process = mirror_maker::start(bench, source.address(), address, producer)?;
        let pair = [
            Self::with_mirrors(bench, source, topics)?,
            Self { mirror_maker: Some(process), cluster }.caught_up(source, topics)?,
        ];
        for destination in &pair {
            topics.iter().try_for_each(|(topic, _)| destination.pause(topic))?;
        }
        Ok(pair)
    }

    fn caught_up(self, source: &Source, topics: &[(&Topic, i16)]) -> Result<Self> {
        for (topic, _) in topics {
            let wanted = source.end_offsets(topic)?;
            let has_copy = || {
                ensure!(self.end_offsets(topic)? == wanted, "the end offsets differ");
                Ok(())
            };
            wait::retry(format_args!("{} is copied", topic.name), COPY_TIMEOUT, has_copy)
                .with_context(|| self.problems(topic))?;
        }
        Ok(self)
    }

    pub(super) fn side(&self) -> Side {
        if self.mirror_maker.is_some() { Side::MirrorMaker } else { Side::Ottla }
    }

    /// Copies `topic` while `work` runs.
    pub(super) fn running<T>(&self, topic: &Topic, work: impl FnOnce() -> Result<T>) -> Result<T> {
        match &self.mirror_maker {
            Some(process) => send_signal(process.id(), Signal::CONT)?,
            None => mirror::manage(&self.cluster, &topic.name, RESUME)?,
        }
        let result = work().with_context(|| self.problems(topic))?;
        self.pause(topic)?;
        Ok(result)
    }

    fn pause(&self, topic: &Topic) -> Result<()> {
        match &self.mirror_maker {
            Some(process) => send_signal(process.id(), Signal::STOP)?,
            None => mirror::pause(&self.cluster, &topic.name)?,
        }
        thread::sleep(SETTLE_TIME);
        Ok(())
    }

    pub(super) fn problems(&self, topic: &Topic) -> String {
        match self.mirror_maker {
            Some(_) => Side::MirrorMaker.name().to_owned(),
            None => mirror::problems(&self.cluster, &topic.name),
        }
    }

    pub(super) fn leaders(&self, topic: &Topic) -> Result<Leaders> {
        self.cluster.leaders(&topic.name, 0..topic.partitions)
    }

    pub(super) fn end_offsets(&self, topic: &Topic) -> Result<EndOffsets> {
        topics::end_offsets(&self.leaders(topic)?, &topic.name)
    }

    /// Waits until each partition ends exactly at its offset in `wanted`. The source's logs have no
    /// gaps, so that holds for MirrorMaker too, unless it loses or repeats a record.
    pub(super) fn wait_for(&self, topic: &Topic, wanted: &EndOffsets) -> Result<()> {
        let (leaders, started_at) = (self.leaders(topic)?, Instant::now());
        for (leader, partitions) in leaders {
            let mut connection = Connection::open(leader)?;
            loop {
                let ends = topics::end_offsets_on(&mut connection, &topic.name, &partitions)?;
                if ends.iter().all(|(partition, end)| wanted.get(partition) == Some(end)) {
                    break;
                }
                let is_in_time = started_at.elapsed() < COPY_TIMEOUT;
                ensure!(is_in_time, "the copy ends at {ends:?}, and the source at {wanted:?}");
                thread::sleep(POLL_INTERVAL);
            }
        }
        Ok(())
    }

    /// Runs `load`, and measures the CPU times. A copy takes too few clock ticks, so they are those
    /// of the threads.
    pub(super) fn metered<T>(
        &self,
        source: &Source,
        load: impl FnOnce() -> Result<T>,
    ) -> Result<(T, Cpu)> {
        let ids = |cluster: &Cluster| -> Result<Vec<u32>> {
            cluster.nodes().iter().map(Server::pid).collect()
        };
        let (brokers, source) = (ids(&self.cluster)?, ids(&source.cluster)?);
        let mirror_maker: Vec<u32> = self.mirror_maker.iter().map(Process::id).collect();
        let read = || -> Result<_> {
            Ok([
                threads(&brokers, false)?,
                threads(&mirror_maker, false)?,
                threads(&source, false)?,
                threads(&mirror_maker, true)?,
            ])
        };
        let before = read()?;
        let result = load()?;
        let after = read()?;
        let [brokers, mirror_maker, source, compilers] =
            std::array::from_fn(|index| thread_cpu_between(&before[index], &after[index]));
        Ok((result, Cpu { brokers, mirror_maker, source, compilers }))
    }
}

/// The CPU times of the processes' JIT compilers, or of all their other threads.
fn threads(processes: &[u32], are_compilers: bool) -> Result<BTreeMap<u32, Duration>> {
    let mut all = BTreeMap::new();
    for &process in processes {
        all.extend(thread_cpu(process, |name| is_compiler_thread(name) == are_compilers)?);
    }
    Ok(all)
}

fn start_cluster(bench: &Bench, side: Side) -> Result<Cluster> {
    let directory = bench.side_directory(side);
    testkit::recreate_dir(&directory)?;
    Cluster::start(Layout::new(&bench.ottla, &directory, NODES.unsigned_abs()), |_| ())
}

/// Repeats MirrorMaker's `turn`, which copies a fixed amount, until its cost stops falling.
pub(super) fn warm_up(
    bench: &Bench,
    results: &mut CellResults,
    mut turn: impl FnMut() -> Result<Cpu>,
) -> Result<()> {
    let turns = if bench.quick { 1 } else { WARM_UP_TURNS_MAX };
    let (mut progress, mut shown) = (WarmUp::default(), Vec::new());
    while !progress.is_complete() && shown.len() < turns {
        let Cpu { mirror_maker, compilers, .. } = turn()?;
        let cost = mirror_maker.as_secs_f64();
        let compiler_share = compilers.div_duration_f64(mirror_maker + compilers);
        progress.add(cost, compiler_share);
        shown.push(format!("{} ({:.0} %)", figure(cost), compiler_share * 100.0));
    }
    eprintln!("MirrorMaker's warm-up, CPU seconds (JIT share): {}", shown.join(" "));
    if !progress.is_complete() {
        results.marks.insert((Side::MirrorMaker, Mark::Warming));
    }
    Ok(())
}

/// Measures rounds, in which each side has one `turn` after `prepare`. The order reverses every
/// round.
pub(super) fn rounds<const N: usize>(
    bench: &Bench,
    pair: &[Destination; 2],
    quantities: &[Quantity; N],
    mut prepare: impl FnMut() -> Result<()>,
    mut turn: impl FnMut(&Destination) -> Result<[f64; N]>,
) -> Result<[Measure; N]> {
    let (mut measures, mut order) = (quantities.map(Measure::new), pair.each_ref());
    for _ in 0..bench.repeats {
        prepare()?;
        for destination in order {
            for (measure, value) in measures.iter_mut().zip(turn(destination)?) {
                measure.add(destination.side(), value);
            }
        }
        order.reverse();
    }
    Ok(measures)
}
