//! Every reason to drop records from a replica, and the records that each one drops. Compaction and
//! repair rewrite segments instead, and move neither end of the log.

use metadata::Partition;
use protocol::{LeaderEpoch, Offset, bug};
use storage::{EpochEnd, StartReason, trash::TrashReason};

use super::{FetchPosition, Operation, Refusal, Replica, Truncation};
use crate::{LogView, Term};

/// The reason to drop records. A `fetch` field is the fetch whose response gave the reason.
#[derive(Clone, Debug)]
pub enum DropReason {
    /// The segments before this offset exceed the topic's retention.
    Retention(Offset),
    /// A user has deleted the records before this offset.
    DeleteRecords(Offset),
    /// The leader's log starts here, for the reason that it has recorded.
    LeaderStart(Offset, StartReason),
    /// A mirror's source has deleted the records before its log start offset.
    SourceStart,
    /// A confirmed manifest has the records before this offset, or starts after them.
    Uploaded(Term, Offset),
    /// The first segments, up to this offset, are missing on all replicas, or the operator has
    /// given them up.
    DiscardedDamage(Offset, StartReason),
    /// No other replica can fill in the unsynced write that is torn at this offset.
    TornWrite(Offset),

    /// The leader has other records, or none, after this end of its last common epoch (KIP-595).
    Diverged { fetch: FetchPosition, leader_end: EpochEnd, leader_start: Offset },
    /// The fetch offset is outside the leader's log.
    OutOfRange { fetch: FetchPosition, leader_start: Offset },
    /// The leader's batch at the fetch offset starts before it.
    OverlappingBatch { fetch: FetchPosition, base_offset: Offset, leader_start: Offset },
    /// The leader has removed a tombstone or a marker that this replica has not fetched. The
    /// records that it deletes would stay forever, and spread if this replica led.
    MissedTombstones { fetch: FetchPosition, leader_start: Offset },
    /// A follower is new, or behind its leader's local log. It restarts at the end of the remote
    /// log.
    MovedToTier { fetch: FetchPosition, tiered_end: EpochEnd },
    /// An elected replica lacks tiered records. It restarts at the end of the remote log.
    ElectedBehindTier { term: Term, tiered_end: EpochEnd },

    /// The topic is deleted, and may be undeleted.
    TopicDeleted,
    /// The topic is deleted for good: it was purged, has expired, or skips the trash.
    TopicPurged,
    /// Another topic takes this one's name: an undeleted one, or one that a disaster recovery adopts.
    Replaced,
    /// A reassignment has removed the replica.
    Unassigned(RemainingReplicas),
}

/// The metadata of a partition after a replica was removed, as far as it shows that the others have
/// that replica's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemainingReplicas {
    /// Whether the partition has a leader that reports no damage.
    has_intact_leader: bool,
    /// The leader has all committed records from this leader epoch on.
    complete_from: LeaderEpoch,
}

impl From<&Partition> for RemainingReplicas {
    fn from(partition: &Partition) -> Self {
        // This includes a hole that no remaining replica can fill: the removed one may have its records.
        let is_intact = |leader| partition.damage.iter().all(|damage| damage.broker != leader);
        Self {
            has_intact_leader: partition.leader.is_some_and(is_intact),
            // Some lossy elections from before `metadata.version` 7 have moved only `protected_from`.
            complete_from: partition.set_aside_before().max(partition.protected_from),
        }
    }
}

impl RemainingReplicas {
    /// The reason to move a removed replica's log into the trash; `None` if the leader is known to
    /// have its committed records. `last_epoch` is that of the log's last record, and `None` if it is
    /// unknown because the log is not open.
    ///
    /// A log with a record from after the last lossy election has matched a later leader's log.
    #[must_use]
    pub fn trash_reason(self, last_epoch: Option<LeaderEpoch>) -> Option<TrashReason> {
        let has_matched = last_epoch.unwrap_or(LeaderEpoch(0)) >= self.complete_from
            || bug!(RemovedReplicaSkipsTrash);
        (!(self.has_intact_leader && has_matched)).then_some(TrashReason::ReplicaRemoved)
    }
}

/// The records to drop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    /// The local log's records before this offset.
    Before(Offset, StartReason),
    /// The remote log's records before this offset. The local log follows once the manifest is
    /// confirmed.
    RemoteBefore(Offset),
    Truncated(TruncationPlan),
    /// The whole replica. Its log goes to the trash for this reason, or else is deleted.
    All(Option<TrashReason>),
}

/// A truncation, and its consequences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TruncationPlan {
    pub truncation: Truncation,
    /// The leader epoch that an emptied log continues from.
    pub last_epoch: LeaderEpoch,
    /// The records that may have been acknowledged.
    pub trashed: Option<TrashedTail>,
    /// See [`Truncation::first_lost_offset`].
    pub first_lost: Option<Offset>,
}

/// The records of a truncation that go to the trash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrashedTail {
    pub from: Offset,
    pub reason: TrashReason,
    /// See [`storage::trash::Tail::may_refetch`].
    pub may_refetch: bool,
}

impl Replica {
    /// Decides which records a reason drops now.
    pub fn decide_drop(&self, reason: &DropReason, log: &LogView<'_>) -> Result<Dropped, Refusal> {
        use DropReason::*;
        self.admit_drop(reason)?;

        let committed = self.high_watermark;
        let in_all_tiers = |offset, reason| {
            if self.tier.is_some() {
                Dropped::RemoteBefore(offset)
            } else {
                Dropped::Before(offset, reason)
            }
        };
        let truncate = |requested: Option<Truncation>| {
            let requested = requested.ok_or(Refusal::UnknownDivergence)?;
            self.plan_truncation(reason, requested, log).map(Dropped::Truncated)
        };

        match *reason {
            // The log start offset must not pass the high watermark.
            DeleteRecords(offset) | DiscardedDamage(offset, _)
                if !(Offset(0)..=committed).contains(&offset) =>
            {
                Err(Refusal::MustKeep)
            }
            // Dropping the first local segments would leave a gap after the remote records.
            DiscardedDamage(..) if self.tier.is_some() => Err(Refusal::MustKeep),
            DiscardedDamage(offset, reason) => Ok(Dropped::Before(offset, reason)),
            Retention(offset) => Ok(Dropped::Before(offset, StartReason::Retention)),
            DeleteRecords(offset) => Ok(in_all_tiers(offset, StartReason::DeleteRecords)),
            SourceStart => self
                .due_source_start()
                .map(|offset| in_all_tiers(offset, StartReason::MirrorSource))
                .ok_or(Refusal::Obsolete),

            // The leader has no reason for its start, so this may be the last copy of the records.
            LeaderStart(offset, StartReason::Missing) if offset > self.log.log_start_offset => {
                Err(Refusal::MustKeep)
            }
            LeaderStart(offset, StartReason::Missing) => {
                Ok(Dropped::Before(offset.min(committed), StartReason::Checkpoint))
            }
            // The high watermark of a follower or of a new leader may be behind.
            LeaderStart(offset, reason) => Ok(Dropped::Before(offset.min(committed), reason)),
            Uploaded(_, offset) => Ok(Dropped::Before(offset.min(committed), StartReason::Upload)),

            TornWrite(offset) => Ok(Dropped::Truncated(TruncationPlan {
                truncation: Truncation::To(offset),
                last_epoch: log.epochs.epoch_for_offset(offset).unwrap_or_default(),
                trashed: Some(TrashedTail {
                    from: offset,
                    reason: TrashReason::TornTail,
                    // No leader is known to have the records before the tail.
                    may_refetch: false,
                }),
                first_lost: None,
            })),

            Diverged { leader_end, leader_start, .. } => {
                let own_end = log.epochs.end_offset_for(leader_end.epoch, self.log.log_end_offset);
                truncate(Truncation::for_diverging_epoch(
                    self.log,
                    leader_end,
                    own_end,
                    leader_start,
                ))
            }
            OutOfRange { leader_start, .. } => {
                truncate(Truncation::for_out_of_range(self.log, leader_start))
            }
            OverlappingBatch { base_offset, leader_start, .. } => {
                let restart =
                    Truncation::for_overlapping_batch(self.log, base_offset, leader_start);
                // Two leaders of a mirror may have skipped different offsets in one source epoch.
                let is_replaceable = self.mirror.is_some() && base_offset >= committed;
                let replacement = is_replaceable.then_some(Truncation::To(base_offset));
                truncate(restart.or(replacement))
            }

            // A damaged leader may need this log for its repair.
            MissedTombstones { fetch, .. }
                if self.damage.damaged_replicas().contains(&fetch.leader)
                    || self.electable.contains(&self.local) =>
            {
                Err(Refusal::MustKeep)
            }
            MissedTombstones { leader_start: offset, .. }
            | MovedToTier { tiered_end: EpochEnd { end_offset: offset, .. }, .. }
            | ElectedBehindTier { tiered_end: EpochEnd { end_offset: offset, .. }, .. } => {
                truncate(Some(Truncation::FullyAndStartAt(offset)))
            }

            TopicDeleted if bug!(DeletedTopicSkipsTrash) => Ok(Dropped::All(None)),
            TopicDeleted => Ok(Dropped::All(Some(TrashReason::TopicDeleted))),
            TopicPurged => Ok(Dropped::All(None)),
            Replaced => Ok(Dropped::All(Some(TrashReason::TopicReplaced))),
            Unassigned(remaining) => {
                let has_records = self.log.log_start_offset < self.log.log_end_offset;
                Ok(Dropped::All(remaining.trash_reason(log.last_epoch).filter(|_| has_records)))
            }
        }
    }

    /// Checks the phase and the role, and that the reason still holds.
    fn admit_drop(&self, reason: &DropReason) -> Result<(), Refusal> {
        use DropReason::*;
        let (operation, is_current) = match reason {
            Retention(_) => (Operation::Maintain, true),
            DeleteRecords(_) => (Operation::DeleteRecords, true),
            LeaderStart(..) => (Operation::Replicate, true),
            SourceStart => (Operation::Maintain, self.leader().is_ok()),
            Uploaded(term, _) => (Operation::Upload, self.tier_in(term).is_ok()),
            DiscardedDamage(..) => (Operation::Inspect, true),
            TornWrite(_) => (Operation::Truncate, self.damage.is_undecided()),
            Diverged { fetch, .. }
            | OutOfRange { fetch, .. }
            | OverlappingBatch { fetch, .. }
            | MissedTombstones { fetch, .. }
            | MovedToTier { fetch, .. } => {
                (Operation::Truncate, self.can_apply_fetch_response(fetch))
            }
            ElectedBehindTier { term, .. } => (Operation::Truncate, self.tier_in(term).is_ok()),
            TopicDeleted | TopicPurged | Replaced | Unassigned(_) => (Operation::Delete, true),
        };

        if is_current { self.admit(operation) } else { Err(Refusal::Obsolete) }
    }

    /// Refuses a truncation that would lose committed records without a recorded reason. Otherwise
    /// decides its extent, and which records go to the trash or are reported as lost.
    fn plan_truncation(
        &self,
        reason: &DropReason,
        requested: Truncation,
        log: &LogView<'_>,
    ) -> Result<TruncationPlan, Refusal> {
        let (Truncation::To(offset) | Truncation::FullyAndStartAt(offset)) = requested;
        let is_divergence = matches!(reason, DropReason::Diverged { .. });
        let is_electable = self.electable.contains(&self.local);

        // Only a lossy election, a disaster recovery or an upgrade excuses a leader that lacks
        // committed records. A lossy election empties the ISR and the ELR, so their members have
        // matched its leader since.
        let drops_committed =
            is_divergence && offset.max(self.log.log_start_offset) < self.high_watermark;
        let last_committed_epoch =
            log.epochs.epoch_for_offset(self.high_watermark.plus(-1)).unwrap_or_default();
        let may_drop_committed =
            !is_electable && self.damage.may_be_overruled(last_committed_epoch);
        if drops_committed && !may_drop_committed {
            return Err(Refusal::Committed(offset));
        }

        // A truncation within a hole removes all of it, and so perhaps committed records.
        if is_electable && log.holes.iter().any(|hole| hole.start < offset && offset <= hole.end) {
            return Err(Refusal::MustKeep);
        }

        // A log that restarts could not be compared with the leader's, so any of its records may
        // diverge, also those below the leader's start.
        let from = match requested {
            Truncation::To(_) => offset,
            Truncation::FullyAndStartAt(_) => self.log.log_start_offset,
        };

        // Records from before a lossy election may have been acknowledged. Only a follower whose log
        // matches the leader's learns of missed tombstones.
        let has_matched = matches!(reason, DropReason::MissedTombstones { .. });
        let precedes_lossy_election =
            log.last_epoch.is_some_and(|epoch| self.damage.precedes_lossy_election(epoch));
        // So may those of a log that was rolled back, which the bucket may no longer have.
        let is_behind_tier = matches!(reason, DropReason::ElectedBehindTier { .. });
        let may_be_acknowledged = !has_matched
            && from < self.log.log_end_offset
            && (precedes_lossy_election || is_behind_tier);

        let first_lost = if has_matched {
            // Nothing is lost: the leader has all records that still count.
            None
        } else {
            let is_recovering =
                self.assignment().is_some_and(|assignment| assignment.is_recovering);
            requested.first_lost_offset(self.log, self.high_watermark, is_recovering)
        };

        let is_compacted = log.tombstone_retention_ms.is_some();
        let truncation = if is_compacted {
            requested.of_compacted_log(self.log.log_start_offset, self.high_watermark)
        } else {
            requested
        };

        Ok(TruncationPlan {
            truncation,
            last_epoch: self.epoch_of_emptied_log(reason, requested),
            trashed: (may_be_acknowledged || drops_committed).then_some(TrashedTail {
                from,
                reason: TrashReason::LossyTruncation,
                // An election counts on the records of a member of the ISR or the ELR.
                may_refetch: !is_electable,
            }),
            first_lost,
        })
    }

    /// The leader epoch that the log continues from, if the truncation empties it.
    ///
    /// A read-only mirror must not continue from a local epoch. It takes the epoch that the leader
    /// has just before the log's end: with an earlier one the log would diverge again, and end
    /// below the high watermark.
    fn epoch_of_emptied_log(&self, reason: &DropReason, requested: Truncation) -> LeaderEpoch {
        let current = self.elected_in().unwrap_or(self.leader_epoch);
        let by_preference = match *reason {
            DropReason::Diverged { leader_end, .. }
                if requested == Truncation::To(leader_end.end_offset) =>
            {
                [current, leader_end.epoch]
            }
            DropReason::MovedToTier { tiered_end, .. }
            | DropReason::ElectedBehindTier { tiered_end, .. } => [tiered_end.epoch, current],
            _ => [current; 2],
        };

        let is_allowed = |epoch: &LeaderEpoch| {
            epoch.0 >= 0 && (!self.is_read_only() || *epoch < self.config.first_local_epoch)
        };
        by_preference.into_iter().find(is_allowed).unwrap_or(LeaderEpoch(0))
    }

    /// Always `None`, except with a planted bug that truncates to the high watermark, as Kafka did
    /// before KIP-101. A new follower keeps the records above its high watermark, which may lag,
    /// and the leader's epochs determine which of them diverge.
    pub fn truncation_for_new_leader(&self) -> Option<DropReason> {
        let fetch = self.fetch_position()?;
        if !bug!(TruncateToHighWatermark) || fetch.high_watermark >= fetch.offset {
            return None;
        }

        Some(DropReason::Diverged {
            fetch,
            leader_end: EpochEnd { epoch: fetch.leader_epoch, end_offset: fetch.high_watermark },
            leader_start: Offset(0),
        })
    }
}
