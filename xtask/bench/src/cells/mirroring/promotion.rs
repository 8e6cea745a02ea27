//! The time from the end of a promotion's quiet period until the mirror topic accepts producers.

use super::destination::Destination;
use super::mirror::{self, QUIET_PERIOD};
use super::source::Source;
use crate::bench::{Bench, TOPIC};
use crate::cell::CellResults;
use crate::cluster::NODES;
use crate::comparison::target::Topic;
use crate::connection::Connection;
use crate::load::sleep_until;
use crate::measure::{Aim, Quantity};
use crate::offsets;
use crate::topics::EndOffsets;
use anyhow::{Context, Result, ensure};
use protocol::GroupId;
use protocol::api::manage_mirror::PROMOTE;
use std::time::Instant;

const PARTITIONS: i32 = 1000;
const PARTITIONS_QUICK: i32 = 50;

const GROUP: &str = "readers";

const QUANTITIES: [Quantity; 1] =
    [Quantity::new("all are writable after the quiet period", "s").aim(Aim::AtMost(5.0))];

pub(super) fn run(bench: &Bench) -> Result<CellResults> {
    let source = Source::start(bench)?;
    let partitions = if bench.quick { PARTITIONS_QUICK } else { PARTITIONS };
    let topic = source.create_topic(TOPIC.into(), partitions)?;
    commit_at_end(&source, &topic)?;
    bench.repeat(&QUANTITIES, bench.repeats, || {
        let destination = Destination::with_mirrors(bench, &source, &[(&topic, NODES)])?;
        promote(&source, &destination, &topic).with_context(|| destination.problems(&topic))
    })
}

fn promote(source: &Source, destination: &Destination, topic: &Topic) -> Result<[f64; 1]> {
    let copy = Topic { leaders: destination.leaders(topic)?, ..topic.clone() };
    // The first write keeps the promotion from completing before the last.
    topic.produce_to_each_partition()?;
    mirror::manage(&destination.cluster, &topic.name, PROMOTE)?;
    topic.produce_to_each_partition()?;
    let quiet_ends_at = Instant::now() + QUIET_PERIOD;
    let ends = commit_at_end(source, topic)?;

    sleep_until(quiet_ends_at);
    copy.produce_to_each_partition()?;
    let elapsed = quiet_ends_at.elapsed();

    // A copied offset is capped at the end of the copy, so this checks the records too.
    let committed = offsets::committed(&destination.cluster, &GROUP.into())?;
    let lagging = ends.iter().find(|(partition, end)| committed.get(partition) != Some(end));
    ensure!(lagging.is_none(), "the group lacks its last offset in the source: {lagging:?}");
    Ok([elapsed.as_secs_f64()])
}

/// Commits the source's end offsets for the group, and returns them.
fn commit_at_end(source: &Source, topic: &Topic) -> Result<EndOffsets> {
    let (group, ends) = (GroupId::from(GROUP), source.end_offsets(topic)?);
    let mut request = offsets::commit(&group, &topic.name, 0..topic.partitions, 0);
    for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.committed_offset = ends[&partition.partition_index].into();
    }
    let (_, coordinator) =
        offsets::coordinators(&source.cluster, std::slice::from_ref(&group))?[&group];
    offsets::send(&mut Connection::open(coordinator)?, &request)?;
    Ok(ends)
}
