//! Logs the leader changes of one metadata entry: a line per outcome, and each partition at debug.

use std::collections::BTreeSet;

use metadata::{Event, LeaderChange, PartitionSummary, record::FenceReason};
use tracing::{debug, info, warn};

pub(crate) fn log_elections(events: &[Event]) {
    let mut shutting_down = BTreeSet::new();
    let [mut elected, mut unclean, mut stopped, mut offline]: [PartitionSummary; 4] =
        Default::default();
    for event in events {
        if let Event::ControlledShutdown(broker) | Event::Fenced(broker, FenceReason::ShutDown) =
            event
        {
            shutting_down.insert(*broker);
        }
    }
    for event in events {
        match event {
            Event::Damage(it) if it.is_over => {
                info!(broker = %it.damage.broker, replica = %it, "replica is no longer damaged")
            }
            Event::Damage(it) => {
                warn!(broker = %it.damage.broker, replica = %it, "replica is damaged")
            }
            Event::Mirror(it) => info!(change = it.kind, mirror = it.description, "mirror changed"),
            _ => {}
        }
        let Event::LeaderChanged(change) = event else { continue };
        let LeaderChange { topic, partition, from, to, leader_epoch, partition_epoch } = change;
        let previous = from.map_or(-1, |leader| leader.0);
        let leader = to.map_or(-1, |(leader, _)| leader.0);
        debug!(%topic, %partition, previous, leader, %leader_epoch, %partition_epoch, "partition leader changed");
        match to {
            Some((_, kind)) => {
                let summary = if kind.may_lose_records() { &mut unclean } else { &mut elected };
                summary.add(format_args!("{topic}-{partition} ({previous} -> {leader}, {kind})"));
            }
            None => {
                let is_clean = from.is_some_and(|broker| shutting_down.contains(&broker));
                let summary = if is_clean { &mut stopped } else { &mut offline };
                summary.add(format_args!("{topic}-{partition} (last leader {previous})"));
            }
        }
    }
    if let count @ 1.. = elected.count() {
        info!(count, partitions = %elected, "leaders elected");
    }
    if let count @ 1.. = unclean.count() {
        warn!(count, partitions = %unclean, "leaders elected that may lack acknowledged records");
    }
    if let count @ 1.. = stopped.count() {
        info!(count, partitions = %stopped, "controlled shutdown: no other replica can take over");
    }
    if let count @ 1.. = offline.count() {
        warn!(count, partitions = %offline, "partitions are offline: no replica can be elected");
    }
}
