//! `safe-truncation`: a leader never truncates. A follower never truncates committed records, or
//! records that it shares with its leader: it loses only a suffix, from an epoch boundary on.
//!
//! KIP-101 and KIP-279; planted bugs `TruncateToHighWatermark`, `UnknownEpochEndsAtLaterEpoch` and
//! `CompactionDropsEpoch`. A follower may truncate in several steps, and `log-matching` detects an
//! append before the last step. After an unclean election, the new leader's log defines the
//! committed records. A replica of a compacted topic outside the ISR and the ELR may discard its
//! whole log, and a damaged one outside them any part. As in Raft, a commit binds only the followers of
//! its own and later leader epochs.
//!
//! If a full disk cannot split the segment in which a truncation into the trash starts, a replica outside the
//! ISR and the ELR may move that whole segment there, and fetch its first records again. On a disk with bit
//! rot, such a replica may also end below the offset that it has announced, at the start of a hole.

use std::ffi::OsStr;

use broker::observer::Event;
use protocol::{BrokerId, Offset};

use super::EventContext;
use crate::{
    observer::{
        log::{BatchInfo, Log},
        model::Model,
        partition::PartitionId,
        replica::Role,
    },
    property::{SAFE_TRUNCATION, Verdict, demand},
};

impl Model {
    /// The partitions whose logs have this directory name. A deleted topic may share its name with another.
    pub(crate) fn partitions_in(&self, directory: &OsStr) -> Vec<PartitionId> {
        let has_name =
            |id: &PartitionId| self.name(*id).is_some_and(|name| *directory == *name.to_string());
        self.partitions.keys().copied().filter(has_name).collect()
    }

    /// Records that a truncation on a full disk has moved a whole segment to the trash.
    pub(crate) fn segment_trashed(
        &mut self,
        id: PartitionId,
        broker: BrokerId,
        base_offset: Offset,
    ) {
        let Some(partition) = self.partitions.get_mut(&id) else { return };
        let is_electable = partition.may_elect(broker);
        let Some(replica) = partition.replicas.get_mut(&broker) else { return };

        // An unclean election may choose the replica without its knowledge.
        if !is_electable || replica.awaits_role(broker, &partition.elected) {
            replica.trash_segment(base_offset);
        }
    }
}

/// Whether a follower of a mirror removes only gap batches, and batches that its leader lacked when it took over.
/// That leader may have copied them again since. `leader-completeness` still demands them of a candidate.
pub(super) fn is_copied_again(context: &EventContext<'_>, role: &Role, end: Offset) -> bool {
    let Role::Follower { leader_epoch, .. } = *role else { return false };
    let Some(epoch_start) = context.partition.epoch_starts.get(&leader_epoch) else { return false };
    let mut removed = context.replica.log.beyond(end);
    removed.all(|it| context.is_mirrored(it) && (it.is_gap() || it.end > *epoch_start))
}

/// Whether a later leader than the follower's has committed the batch, without that follower. No follower
/// can exclude this: its leader may be deposed while the response with the diverging epoch is in flight.
fn is_committed_later(context: &EventContext<'_>, batch: &BatchInfo) -> bool {
    let Role::Follower { leader_epoch, .. } = context.replica.role else { return false };
    !context.partition.may_elect(context.broker)
        && context.partition.commit_epoch(batch).is_some_and(|epoch| epoch > leader_epoch)
}

/// Checks a truncation.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    let Event::Truncated { log_end_offset: end } = *context.event else { return Ok(()) };
    demand!(
        replica.leading().is_none(),
        SAFE_TRUNCATION,
        "broker {broker} truncates its log to {end} as leader"
    );
    if end <= replica.log.start() && context.may_discard_log() {
        return Ok(());
    }
    // A truncation into a hole goes on to its start. The model does not know the holes.
    if context.model.is_under_repair(*broker) && !partition.may_elect(*broker) {
        return Ok(());
    }

    // The records from the announced offset on are still checked.
    let unsplit = replica.unsplit.as_ref().filter(|offsets| offsets.start == end);
    let end = unsplit.map_or(end, |offsets| offsets.end);
    // Bit rot leaves holes too, but its broker is never marked as under repair.
    let may_end_at_hole =
        !context.model.is_disk_intact_or_repaired(*broker) && !partition.may_elect(*broker);
    let end = replica.truncates_from.filter(|_| may_end_at_hole).map_or(end, |from| from.max(end));
    if is_copied_again(context, &replica.role, end) {
        return Ok(());
    }
    let leader = context.leader();
    // Batches that the leader has deleted are exempt.
    let deleted = leader.map_or(Offset(0), Log::start);
    let mut removed = replica.log.beyond(end).filter(|batch| batch.end > deleted);
    if !partition.losses.is_election_pending() {
        let committed = removed
            .find(|batch| partition.committed.has(batch) && !is_committed_later(context, batch));
        demand!(
            committed.is_none(),
            SAFE_TRUNCATION,
            "broker {broker} truncates its log to {end}, which removes the committed {}",
            committed.map(ToString::to_string).unwrap_or_default()
        );
    }
    let Some(leader) = leader.filter(|leader| leader.start() <= replica.log.end()) else {
        return Ok(());
    };
    // If the leader's log ends before the follower's starts, the follower discards its log.
    let common = replica.log.common_end(leader);
    demand!(
        end >= common || common <= replica.log.start() || replica.log.beyond(end).next().is_none(),
        SAFE_TRUNCATION,
        "broker {broker} truncates its log to {end}, but it matches the leader's up to {common}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    /// Broker 1 has one batch more than the others, and broker 2 is the new leader.
    fn deposed() -> Fixture {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().append(1, 2);
        fixture.commit_isr(&[2, 3], Some(2)).assign(2).assign(1).append(2, 1);
        fixture
    }

    #[test]
    fn truncation_to_the_divergence_point_passes() {
        let mut fixture = deposed();
        fixture.truncate(1, 5);
        assert_eq!(fixture.violated(), None);
        assert_eq!(fixture.reached("a follower truncates"), 1);
    }

    #[test]
    fn truncation_of_committed_records_is_detected() {
        let mut fixture = deposed();
        fixture.truncate(1, 0);
        assert_eq!(fixture.violated(), Some(SAFE_TRUNCATION));
    }

    /// Broker 1 has two committed batches, and a third that the new leader lacks.
    fn diverged_with_isr(isr: &[i32]) -> Fixture {
        let mut fixture = Fixture::new();
        fixture.append(1, 3).append(1, 2).replicate_to_all().append(1, 2);
        fixture.commit_isr(isr, Some(2)).assign(2).assign(1);
        assert_eq!(fixture.violated(), None);
        fixture
    }

    #[test]
    fn only_a_replica_outside_the_isr_may_trash_a_segment_that_it_cannot_split() {
        for (isr, violated) in [(&[2, 3][..], None), (&[1, 2, 3][..], Some(SAFE_TRUNCATION))] {
            let mut fixture = diverged_with_isr(isr);
            fixture.begin_truncation(1, 5).trash_segment_on_full_disk(1, 3).truncate(1, 3);
            assert_eq!(fixture.violated(), violated, "the ISR is {isr:?}");
        }
    }

    #[test]
    fn full_disk_excuses_no_earlier_segment() {
        let mut fixture = diverged_with_isr(&[2, 3]);
        fixture.begin_truncation(1, 5).trash_segment_on_full_disk(1, 3);
        fixture.trash_segment_on_full_disk(1, 0).truncate(1, 0);
        assert_eq!(fixture.violated(), Some(SAFE_TRUNCATION));
    }

    #[test]
    fn full_disk_excuses_no_truncation_from_a_committed_offset() {
        let mut fixture = diverged_with_isr(&[2, 3]);
        fixture.begin_truncation(1, 3).trash_segment_on_full_disk(1, 0).truncate(1, 0);
        assert_eq!(fixture.violated(), Some(SAFE_TRUNCATION));
    }

    #[test]
    fn only_a_damaged_replica_outside_the_isr_may_truncate_to_the_start_of_a_hole() {
        for (isr, violated) in [(&[2, 3][..], None), (&[1, 2, 3][..], Some(SAFE_TRUNCATION))] {
            let mut fixture = diverged_with_isr(isr);
            fixture.damage(1).begin_truncation(1, 5).truncate(1, 3);
            assert_eq!(fixture.violated(), violated, "the ISR is {isr:?}");
        }

        let mut intact = diverged_with_isr(&[2, 3]);
        intact.begin_truncation(1, 5).truncate(1, 3);
        assert_eq!(intact.violated(), Some(SAFE_TRUNCATION));
    }

    #[test]
    fn bit_rot_excuses_no_truncation_from_a_committed_offset() {
        let mut fixture = diverged_with_isr(&[2, 3]);
        fixture.damage(1).begin_truncation(1, 3).truncate(1, 3);
        assert_eq!(fixture.violated(), Some(SAFE_TRUNCATION));
    }

    /// Broker 1 follows broker 2, which lacks the last batch. Broker 3 has it, takes over, and commits it alone.
    fn following_a_deposed_leader() -> Fixture {
        let mut fixture = Fixture::with(&[("min.insync.replicas", "1")]);
        fixture.append(1, 5).replicate_to_all().append(1, 2).replicate(3);
        fixture.commit_isr(&[2, 3], Some(2)).assign(2).assign(1);
        fixture.commit_isr(&[3], Some(3)).assign(3).claim_high_watermark(3, 7);
        assert_eq!(fixture.violated(), None);
        fixture
    }

    #[test]
    fn follower_of_a_deposed_leader_may_truncate_only_later_commits() {
        assert_eq!(following_a_deposed_leader().truncate(1, 5).violated(), None);
        // No check of the leader's log applies while the leader is down.
        let violated = following_a_deposed_leader().kill(2).truncate(1, 0).violated();
        assert_eq!(violated, Some(SAFE_TRUNCATION));
    }

    #[test]
    fn follower_of_the_committing_leader_may_not_truncate_its_commits() {
        let violated = following_a_deposed_leader().assign(1).kill(3).truncate(1, 5).violated();
        assert_eq!(violated, Some(SAFE_TRUNCATION));
    }

    #[test]
    fn truncation_of_records_that_the_leader_has_is_detected() {
        let mut fixture = Fixture::new();
        // KIP-101: the batch is above the high watermark, but must still be kept.
        fixture.append(1, 5).replicate(2);
        fixture.commit_isr(&[1, 2, 3], Some(2)).assign(2).assign(1).truncate(1, 0);
        assert_eq!(fixture.violated(), Some(SAFE_TRUNCATION));
    }

    #[test]
    fn follower_whose_log_starts_after_the_leaders_end_may_discard_it() {
        let mut fixture = Fixture::unclean_allowed();
        fixture.append(1, 5).replicate_to_all().commit_isr(&[1], None).assign(1);
        fixture.append(1, 3).claim_high_watermark(1, 8).delete_before(1, 8).append(1, 2);
        fixture.commit_isr(&[2], Some(2)).assign(2).assign(1).truncate(1, 0);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn truncation_by_a_leader_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).truncate(1, 0);
        assert_eq!(fixture.violated(), Some(SAFE_TRUNCATION));
    }
}
