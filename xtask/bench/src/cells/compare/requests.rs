//! Loads of small requests: single records, offset commits and transactions.

use super::{PARTITIONS, better_than_kafka, franz_go_program};
use crate::bench::Side;
use crate::cell::Cell;
use crate::committers::{COMMITTERS, Committers};
use crate::comparison::meter::{Generator, Usage, metered};
use crate::comparison::target::{Target, Topic, Topology};
use crate::comparison::{Comparison, Sample, Sides, Workload};
use crate::franz_go::{self, Load};
use crate::load::Latencies;
use crate::load::leaders::LeaderRequests;
use crate::measure::{Aim, Quantity};
use anyhow::Result;

const RECORDS_PER_SECOND: u32 = 1000;
const GROUPS: usize = 100;
const TRANSACTIONAL_PRODUCERS: u32 = 16;

pub(super) fn single_records_cell() -> Cell {
    let quantities = [
        Quantity::new("CPU", "% of a core").aim(Aim::TimesBetterThan(Side::Baseline, 3.0)),
        Quantity::new("p99", "ms"),
    ];
    let comparison = Comparison::new(Topology::Cluster, Sides::All, &quantities);
    comparison.cell("1,000 single records a second", |_, target| {
        let topic = target.create_topic(PARTITIONS, &[])?;
        Ok(Box::new(move |target| {
            let (latencies, usage) = single_records(target, &topic)?;
            Ok(Sample::new([usage.percent_of_a_core(), latencies.milliseconds(0.99)], usage))
        }))
    })
}

/// An open loop of one record per request, to the partitions in rotation.
pub(crate) fn single_records(target: &Target, topic: &Topic) -> Result<(Latencies, Usage)> {
    let requests = LeaderRequests::new(&topic.leaders, &topic.shape(0));
    metered(&target.cluster, Generator::own(topic.leaders.len()), || {
        requests.paced(RECORDS_PER_SECOND, target.turn_time)
    })
}

pub(super) fn commits_cell() -> Cell {
    let quantities = [
        Quantity::new("CPU", "µs each").aim(better_than_kafka(12.0)),
        Quantity::rate("commits", "1/s"),
    ];
    let comparison = Comparison::new(Topology::Cluster, Sides::WithoutStub, &quantities);
    comparison.cell("offset commits", |_, target| commits(target, GROUPS))
}

/// A closed loop of commits for `groups`. The values are the CPU time of each, and their rate.
pub(crate) fn commits(target: &mut Target, groups: usize) -> Result<Workload> {
    let topic = target.create_topic(1, &[])?;
    let mut committers = Committers::connect(&target.cluster, topic.name, groups)?;
    Ok(Box::new(move |target| {
        let (count, usage) = metered(&target.cluster, Generator::own(COMMITTERS), || {
            Ok(committers.commit_for(target.turn_time)?.count())
        })?;
        Ok(Sample::new([usage.microseconds_each(count), usage.per_second(count)], usage))
    }))
}

pub(super) fn transactions_cell() -> Cell {
    let quantities = [Quantity::new("CPU", "µs each"), Quantity::rate("transactions", "1/s")];
    let comparison = Comparison::new(Topology::Cluster, Sides::WithoutStub, &quantities);
    comparison.cell("franz-go: transactions of one record", |bench, target| {
        let program = franz_go_program(bench)?;
        let topic = target.create_topic(PARTITIONS, &[])?;
        let load =
            Load::Transact { producers: TRANSACTIONAL_PRODUCERS, duration: target.turn_time };
        Ok(Box::new(move |target| {
            let (count, usage) = franz_go::run(&program, target, &topic, load)?;
            Ok(Sample::new([usage.microseconds_each(count), usage.per_second(count)], usage))
        }))
    })
}
