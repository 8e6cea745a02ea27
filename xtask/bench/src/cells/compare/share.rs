//! A share group of franz-go consumers drains one partition, also through a `kill -9` of its leader.
//! The client fails unless the broker confirms an accept of every record.

use super::{RECORD_BYTES, SMALL_BATCH_BYTES, better_than_kafka, franz_go_program};
use crate::bench::{Side, TOPIC};
use crate::cell::Cell;
use crate::comparison::target::{Target, Topic, Topology};
use crate::comparison::{Comparison, Sample, Sides};
use crate::franz_go::{self, Load};
use crate::measure::{Aim, Measure, Quantity};
use crate::share_groups::{self, ShareCoordinator};
use crate::topics;
use anyhow::{Context, Result};
use protocol::TopicName;
use std::path::Path;

/// A load takes this many turn times, because each first waits a second for its assignment.
const TURN_TIMES: u32 = 2;

/// The measured records of a turn. Three replicas stay below a gigabyte.
const RECORDS_MAX: u64 = 300_000;

const FAILOVER_RECORDS: u64 = 1000;

#[derive(Debug, Clone, Copy)]
pub(super) enum Mode {
    Batches,
    RecordByRecord,
}

pub(super) fn drain_cell(consumers: u32, mode: Mode) -> Cell {
    let (mode, fetch_records, records_min) = match mode {
        Mode::Batches => ("in batches", 100, 10_000),
        Mode::RecordByRecord => ("record by record", 1, 200),
    };
    let plural = if consumers == 1 { "" } else { "s" };
    let name = format!("share group: {consumers} consumer{plural}, {mode}");
    let quantities = [
        Quantity::new("CPU", "µs each").aim(better_than_kafka(3.0)),
        Quantity::rate("records", "1/s"),
    ];
    let comparison = Comparison::new(Topology::Cluster, Sides::WithoutStub, &quantities);
    comparison.cell(name, move |bench, target| {
        if target.side == Side::Baseline && !share_groups::are_served(&target.cluster)? {
            return Ok(Box::new(|_| Ok(Sample { values: Vec::new(), usage: None })));
        }
        let program = franz_go_program(bench)?;
        // Each consumer's first fetch is not measured.
        let unmeasured = u64::from(consumers * fetch_records);
        let mut measured = records_min;
        Ok(Box::new(move |target| {
            let topic = target.create_topic(1, &[])?;
            let group =
                &share_groups::prepare(&target.cluster, &topic.name, ShareCoordinator::OnFollower)?;
            let records = fill(target, &topic, unmeasured + measured)?;
            let load = Load::Share { group, records, consumers, fetch_records };
            let (count, usage) = franz_go::run(&program, target, &topic, load)?;
            target.delete_topic()?;

            let load_time = target.turn_time * TURN_TIMES;
            let fitting = u128::from(count) * load_time.as_nanos() / usage.elapsed.as_nanos();
            measured = u64::try_from(fitting)?.clamp(records_min, RECORDS_MAX);
            Ok(Sample::new([usage.microseconds_each(count), usage.per_second(count)], usage))
        }))
    })
}

/// Appends at least `records` to a topic that has one record, and returns the total.
fn fill(target: &Target, topic: &Topic, records: u64) -> Result<u64> {
    let shape = topic.shape(SMALL_BATCH_BYTES);
    Ok(1 + target.fill(&topic.leaders, &shape, records * RECORD_BYTES)?.records)
}

/// Each kill has a cluster of its own, and no other cluster runs.
pub(super) fn failover_cell() -> Cell {
    Cell::new("share group: kill -9 of the leader", |bench| {
        let program = franz_go_program(bench)?;
        bench.comparisons.stop_clusters();
        let mut measures = [
            Quantity::new("no delivery for", "s").aim(Aim::AtMost(1.0)),
            Quantity::new("no confirmed accept for", "s"),
        ]
        .map(Measure::new);
        let kills = [
            (Side::Ottla, bench.repeats),
            // Kafka is slow to start, and its time is mostly `broker.session.timeout.ms`.
            (Side::Kafka, usize::from(bench.kafka.is_some())),
            (Side::Baseline, if bench.baseline.is_some() { bench.repeats } else { 0 }),
        ];
        for (side, count) in kills {
            for _ in 0..count {
                let target = Target::start(bench, side, Topology::FailoverCluster, "");
                let mut target = target.with_context(|| format!("starting {}", side.name()))?;
                if side == Side::Baseline && !share_groups::are_served(&target.cluster)? {
                    break;
                }
                let gaps = kill_leader(&program, &mut target).context(side.name())?;
                measures.iter_mut().zip(gaps).for_each(|(measure, gap)| measure.add(side, gap));
            }
        }
        Ok(measures.to_vec().into())
    })
}

/// Returns the seconds from the kill until a delivery, and until a confirmed accept. On every side
/// the leader is also the share coordinator, and is not the active controller.
fn kill_leader(program: &Path, target: &mut Target) -> Result<[f64; 2]> {
    let mut connection = target.cluster.connect()?;
    let controller = topics::active_controller(&mut connection)?;
    let mut replicas: Vec<_> = target.cluster.addresses().into_iter().map(|(id, _)| id).collect();
    // The client's only bootstrap server, the first node, must survive too.
    replicas.reverse();
    replicas.sort_by_key(|id| *id == controller);
    let leader_pid = target.cluster.node(replicas[0])?.pid()?;

    let name = TopicName::from(TOPIC);
    topics::create_topic_on(&mut connection, &name, replicas, &[])?;
    let topic = Topic { leaders: target.cluster.leaders(&name, 0..1)?, name, partitions: 1 };
    topic.produce_to_each_partition()?;
    let group = &share_groups::prepare(&target.cluster, &topic.name, ShareCoordinator::OnLeader)?;
    let records = fill(target, &topic, FAILOVER_RECORDS)?;
    let load = Load::ShareFailover { group, records, leader_pid };
    franz_go::with_client(program, target, &topic, load, |client| {
        client.start_load()?;
        let gaps = [client.read()?, client.read()?];
        // The client also prints its count, which must not meet a closed pipe.
        client.read::<u64>()?;
        Ok(gaps)
    })
}
