//! Logs what a metadata change means for this broker's replicas: one line per kind of change.

use base::runtime::log::info;
use metadata::{Delta, PartitionSummary};
use protocol::BrokerId;

/// Logs leader changes, ISR shrinks and ISR expansions, but not a replica's first assignment. Only
/// the leader logs ISR changes.
pub(crate) fn log_changes(node_id: BrokerId, delta: &Delta) {
    let [mut leaders, mut shrunk, mut expanded]: [PartitionSummary; 3] = Default::default();
    for topic in delta.topics.values() {
        let name = &topic.topic.name;
        for (index, change) in &topic.partitions {
            let (Some(older), newer) = (&change.older, &change.newer) else { continue };
            if !older.replicas.contains(&node_id) || !newer.replicas.contains(&node_id) {
                continue;
            }
            if older.leader != newer.leader {
                let [from, to] = [older, newer].map(|state| state.leader.map_or(-1, |id| id.0));
                let epoch = newer.leader_epoch;
                leaders.add(format_args!("{name}-{index} ({from} -> {to}, epoch {epoch})"));
            } else if newer.leader == Some(node_id) && older.isr != newer.isr {
                let is_shrink = older.isr.iter().any(|replica| !newer.isr.contains(replica));
                let summary = if is_shrink { &mut shrunk } else { &mut expanded };
                let (from, to) = (ids(&older.isr), ids(&newer.isr));
                summary.add(format_args!("{name}-{index} ({from:?} -> {to:?})"));
            }
        }
    }
    let summaries = [(leaders, "leader changed"), (shrunk, "ISR shrink"), (expanded, "ISR expand")];
    for (partitions, event) in summaries {
        if let count @ 1.. = partitions.count() {
            info!(count, %partitions, "{event}");
        }
    }
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|broker| broker.0).collect()
}
