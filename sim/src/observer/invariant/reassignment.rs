//! `isr-rules`, for changes of the replica set. An adding replica becomes permanent only while it is
//! in the ISR. The removal of a replica starts a new leader epoch, keeps a leader, and leaves enough
//! replicas with all committed records.
//!
//! Planted bugs `ReassignmentCompletesEarly` and `CancelDropsLastInSyncReplica`.

use metadata::Partition;
use protocol::BrokerId;

use super::Entry;
use crate::{
    observer::partition::PartitionId,
    property::{Finding, ISR_RULES, Verdict, demand},
};

/// Checks each change of a partition in an entry.
pub(crate) fn check(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    for step in entry.steps {
        let (Some(before), Some(after)) = (&step.before, &step.after) else { continue };
        let min_isr = entry.model.min_insync_replicas(step.partition_id);
        check_change(before, after, min_isr)
            .map_err(|finding| (finding, Some(step.partition_id)))?;
    }
    Ok(())
}

fn check_change(before: &Partition, after: &Partition, min_isr: usize) -> Verdict {
    let is_original = |broker: &BrokerId| before.original_replicas().any(|it| it == *broker);
    let early = after.original_replicas().find(|it| !is_original(it) && !after.isr.contains(it));
    demand!(
        early.is_none(),
        ISR_RULES,
        "{early:?} becomes a permanent replica outside the ISR: {before:?} becomes {after:?}"
    );
    if before.replicas.iter().all(|broker| after.replicas.contains(broker)) {
        return Ok(());
    }
    demand!(
        after.leader_epoch > before.leader_epoch
            && after.leader.is_some() == before.leader.is_some(),
        ISR_RULES,
        "a replica is removed without a leader in a new epoch: {before:?} becomes {after:?}"
    );
    // A completion may exchange a complete original replica for an adding one.
    let is_completion = after.original_replicas().any(|broker| !is_original(&broker));
    let complete = before.isr.iter().chain(&before.elr);
    let copies = complete.filter(|broker| !is_completion || is_original(broker)).count();
    let needed = copies.min(min_isr).min(after.replicas.len());
    demand!(
        after.isr.len() + after.elr.len() >= needed,
        ISR_RULES,
        "fewer than {needed} replicas keep the committed records: {before:?} becomes {after:?}"
    );
    Ok(())
}
