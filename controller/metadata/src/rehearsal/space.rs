//! Whether the remaining disks can hold new replicas in place of the lost ones.
//!
//! The replicas are placed largest first, each on the broker with the most free space that lacks its
//! partition. Racks are ignored: after the loss of a zone, the replicas have to share the others.

use std::{cmp::Reverse, collections::BTreeMap};

use protocol::BrokerId;

use super::{Inputs, Row, Space, loss::Loss};
use crate::Partition;

pub(super) fn check(
    inputs: &Inputs,
    loss: &Loss,
    touched: &[&Row<'_>],
    incoming_bytes: &BTreeMap<BrokerId, u64>,
) -> Space {
    let mut free = free_bytes(inputs, loss, incoming_bytes);
    let mut space = Space {
        free_bytes: free.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add),
        is_known: inputs.brokers_without_log_dirs().iter().all(|id| loss.nodes.contains(id)),
        ..Space::default()
    };

    let size =
        |row: &Row<'_>| inputs.usage.partition_bytes.get(&(row.topic.id, row.index)).copied();
    let mut partitions: Vec<(u64, &Partition)> =
        touched.iter().map(|row| (size(row).unwrap_or(0), row.partition)).collect();
    partitions.sort_by_key(|(bytes, _)| Reverse(*bytes));

    for (bytes, partition) in partitions {
        let mut holders = partition.replicas.clone();
        holders.retain(|id| !loss.takes(partition, *id));
        if holders.is_empty() {
            continue;
        }

        for _ in partition.target_replicas().filter(|id| loss.takes(partition, *id)) {
            space.needed_bytes = space.needed_bytes.saturating_add(bytes);
            let candidates = free.iter_mut().filter(|(id, _)| !holders.contains(id));
            match candidates.max_by_key(|(_, left)| *left) {
                None => space.replicas_without_broker += 1,
                Some((_, left)) if *left < bytes => space.replicas_without_space += 1,
                Some((id, left)) => {
                    *left -= bytes;
                    holders.push(*id);
                }
            }
        }
    }
    space
}

/// The remaining brokers that take new replicas, each with its free space.
fn free_bytes(
    inputs: &Inputs,
    loss: &Loss,
    incoming_bytes: &BTreeMap<BrokerId, u64>,
) -> Vec<(BrokerId, u64)> {
    let image = &inputs.image;
    let mut free = Vec::new();
    for id in image.brokers().iter().filter(|broker| broker.is_active()).map(|broker| broker.id) {
        if loss.nodes.contains(&id) || image.is_cordoned(id) {
            continue;
        }

        let dirs = inputs.log_dirs.get(&id).into_iter().flatten();
        let remaining =
            dirs.filter(|dir| dir.id.is_none_or(|dir| !loss.disks.contains(&(id, dir))));
        let bytes = remaining.filter_map(|dir| dir.free_bytes).fold(0, u64::saturating_add);
        free.push((id, bytes.saturating_sub(incoming_bytes.get(&id).copied().unwrap_or(0))));
    }
    free
}
