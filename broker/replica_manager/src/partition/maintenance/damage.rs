//! The records that a replica knows it lacks, and their place in the partition's metadata.
//!
//! A replica reports its holes, and the controller takes it out of the ISR. A replica that has lost the
//! end of its log also takes no role until the metadata shows that: as a leader that counts as complete,
//! it would make the others truncate their copies.

use std::{ops::Range, sync::Arc};

use base::runtime::log::{error, info, warn};
use metadata::{
    DAMAGED_RANGES_MAX, Partition as PartitionRegistration,
    record::{DamageKind, ReplicaDamage},
};
use protocol::{BrokerId, DirectoryId, ErrorCode, LeaderEpoch, Offset, bug, sometimes};
use storage::Hole;

use crate::partition::{ActiveBrokers, Partition, PartitionState};

#[derive(Debug, Default)]
pub(crate) struct DamageState {
    /// The records that the log has lost at its end, until it has them again or leads without them.
    lost_tail: Option<Range<Offset>>,
    /// Whether the controller has yet to learn of that loss.
    is_unreported: bool,
    /// The highest offset that was known to be committed when the log was opened.
    pub(crate) committed_end: Offset,
    /// The ranges that no other replica could supply.
    no_copy: Vec<Range<Offset>>,
    /// The ranges that the operator has given up.
    discarded: Vec<Range<Offset>>,
    /// The holes that the metadata lists from before the log was opened, until they are checked again.
    unchecked: Option<Vec<ReplicaDamage>>,
    /// The replicas that the metadata lists as damaged.
    pub(crate) damaged_replicas: Vec<BrokerId>,
    /// See [`PartitionRegistration::lossy_epoch`].
    pub(crate) lossy_epoch: LeaderEpoch,
}

impl DamageState {
    pub(crate) fn is_unreported(&self) -> bool {
        self.is_unreported
    }

    fn has_no_copy(&self, offsets: &Range<Offset>) -> bool {
        self.no_copy.iter().any(|range| range.start < offsets.end && offsets.start < range.end)
    }
}

impl PartitionState {
    /// Whether this replica is in the ISR or the ELR.
    pub(crate) fn is_electable(&self) -> bool {
        self.electable.contains(&self.observer.replica_id.broker)
    }

    /// The brokers whose replica may join the ISR: the active ones, without the damaged.
    pub(crate) fn eligible(&self, active: &Arc<ActiveBrokers>) -> Arc<ActiveBrokers> {
        let mut eligible = Arc::clone(active);
        for broker in &self.damage.damaged_replicas {
            Arc::make_mut(&mut eligible).remove(broker);
        }
        eligible
    }
}

impl Partition {
    /// Takes in the findings of opening the log. `lost_tail` is set for a log that is missing.
    pub(crate) fn report_opened(&self, lost_tail: Option<Range<Offset>>, committed_end: Offset) {
        let mut state = self.state();
        // A broker that stops before it has applied a topic's creation can enter the ELR without a log.
        // A log that was lost with its checkpoints looks the same, so the replica still leaves the ELR.
        let may_be_new =
            lost_tail.as_ref().is_some_and(Range::is_empty) && committed_end == Offset(0);
        let lost_tail =
            lost_tail.or_else(|| state.log.lost_tail()).filter(|_| !bug!(ShortLogStaysEligible));
        state.damage.committed_end = committed_end;
        if let Some(offsets) = &lost_tail {
            if may_be_new {
                warn!(
                    partition = %self.name,
                    "the log is missing or was never created; it leads only if no replica has more"
                );
            } else {
                error!(
                    partition = %self.name,
                    log_end_offset = %offsets.start,
                    synced_end_offset = %offsets.end,
                    "the log has lost synced records; it leads only if no replica has more"
                );
                self.metrics.damage_found.increment();
            }
            sometimes!("a log opens without its end");
            self.log_dir.signals().set_unreported(self.key(), true);
            self.log_dir.signals().report_damage(self.key());
        }
        (state.damage.is_unreported, state.damage.lost_tail) = (lost_tail.is_some(), lost_tail);
        self.report_holes(&state, &state.log.holes().collect::<Vec<_>>());
    }

    /// Logs new holes, and has them reported and repaired.
    pub(crate) fn report_holes(&self, state: &PartitionState, holes: &[Hole]) {
        for Hole { offsets, reason, .. } in holes {
            error!(partition = %self.name, from = %offsets.start, to = %offsets.end, reason, "the log is damaged");
            self.metrics.damage_found.increment();
        }
        if state.log.needs_repair() {
            self.log_dir.signals().report_damage(self.key());
            self.log_dir.signals().request_work(self.key());
        }
    }

    /// Takes in the damage that the metadata lists. Returns whether the replica may take its role.
    pub(crate) fn apply_listed_damage(
        &self,
        state: &mut PartitionState,
        listed: &PartitionRegistration,
        compares_logs: bool,
    ) -> bool {
        let (local, signals) = (state.observer.replica_id.broker, self.log_dir.signals());
        let own = || listed.damage.iter().filter(move |it| it.broker == local);
        if state.damage.unchecked.is_none() {
            let holes: Vec<_> =
                own().filter(|it| it.kind != DamageKind::LostTail).copied().collect();
            holes
                .iter()
                .for_each(|it| state.log.suspect_offsets(&(it.start_offset..it.end_offset)));
            // The partition was not hosted yet when opening it found damage.
            if !holes.is_empty() || state.log.needs_repair() {
                signals.request_work(self.key());
            }
            state.damage.unchecked = Some(holes);
        }
        if own().next().is_some() || state.damage.is_unreported {
            signals.report_damage(self.key());
        }
        let damage = &mut state.damage;
        damage.damaged_replicas =
            listed.replicas.iter().copied().filter(|id| listed.is_damaged(*id)).collect();
        damage.lossy_epoch = listed.lossy_epoch;
        let is_known = match compares_logs {
            true => own().any(|it| it.kind == DamageKind::LostTail),
            // A lower `metadata.version` has only the report of a lost directory.
            false => listed.directory(local) == Some(DirectoryId::LOST),
        };
        if damage.is_unreported && is_known && !state.is_electable() {
            state.damage.is_unreported = false;
            signals.set_unreported(self.key(), false);
        }
        !state.damage.is_unreported
    }

    /// Whether the log has lost its end, and the controller does not know yet.
    pub(crate) fn has_unreported_loss(&self) -> bool {
        self.state().damage.is_unreported
    }

    /// Ends the loss of the log's end, once the replica has fetched those records again, or leads.
    pub(crate) fn check_lost_tail(&self, state: &mut PartitionState) {
        let Some(lost) = state.damage.lost_tail.clone() else { return };
        let end = state.log.log_end_offset();
        if state.replica.leader().is_ok() {
            if !lost.is_empty() {
                error!(
                    name: base::runtime::log_levels::DATA_LOSS,
                    partition = %self.name,
                    from = %lost.start,
                    to = %lost.end,
                    "leading without the records that the log has lost: no available replica has them"
                );
            }
        } else if state
            .leader_high_watermark
            .is_some_and(|committed| end >= committed.min(lost.end))
        {
            info!(partition = %self.name, "fetched the lost records again");
            self.metrics.repairs.increment();
        } else {
            return;
        }
        state.damage.lost_tail = None;
        self.log_dir.signals().report_damage(self.key());
    }

    /// The ranges for a ReportLogs request.
    pub(crate) fn damage_report(&self) -> Vec<ReplicaDamage> {
        let state = self.state();
        let (broker, damage) = (state.observer.replica_id.broker, &state.damage);
        let range = |offsets: Range<Offset>, kind| ReplicaDamage {
            broker,
            start_offset: offsets.start,
            end_offset: offsets.end,
            kind,
        };
        let holes = state.log.holes().map(|hole| {
            let kind = if damage.has_no_copy(&hole.offsets) {
                DamageKind::NoCopy
            } else {
                DamageKind::Hole
            };
            range(hole.offsets, kind)
        });
        let lost_tail =
            damage.lost_tail.clone().map(|offsets| range(offsets, DamageKind::LostTail));
        let mut ranges: Vec<_> =
            lost_tail.into_iter().chain(holes).take(DAMAGED_RANGES_MAX).collect();
        if ranges.is_empty() {
            ranges.extend(damage.unchecked.iter().flatten());
        }
        ranges
    }

    /// Ends the repetition of the holes that the metadata listed, once no check is due.
    pub(crate) fn finish_checks(&self) {
        let mut state = self.state();
        if !state.log.has_suspects()
            && state.damage.unchecked.as_mut().is_some_and(|it| !std::mem::take(it).is_empty())
        {
            self.log_dir.signals().report_damage(self.key());
        }
    }

    /// Records that all other replicas lack a range too.
    pub(crate) fn set_no_copy(&self, offsets: &Range<Offset>) {
        let mut state = self.state();
        // A follower's uncommitted records may be its own, which it is about to truncate.
        let may_diverge =
            state.replica.leader().is_err() && offsets.start >= state.replica.high_watermark();
        if offsets.is_empty() || may_diverge || state.damage.has_no_copy(offsets) {
            return;
        }
        state.damage.no_copy.push(offsets.clone());
        // The operator needs to know all holes of the segment.
        state.log.suspect_offsets(offsets);
        error!(
            partition = %self.name,
            from = %offsets.start,
            to = %offsets.end,
            "no replica has the damaged records; restore a segment, or give them up with \
             `ottla topic discard-damage`"
        );
        self.log_dir.signals().request_work(self.key());
        self.log_dir.signals().report_damage(self.key());
    }

    /// Allows the repair to leave out the records in `offsets` that no replica has.
    ///
    /// Errors: OFFSET_OUT_OF_RANGE if the log has no hole there.
    pub fn discard_damage(&self, offsets: Range<Offset>) -> Result<(), ErrorCode> {
        let mut state = self.state();
        let is_within =
            |hole: &Hole| offsets.start <= hole.offsets.start && hole.offsets.end <= offsets.end;
        let holes: Vec<_> = state.log.holes().filter(is_within).map(|hole| hole.offsets).collect();
        if holes.is_empty() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        state.damage.discarded.retain(|range| !holes.contains(range));
        state.damage.discarded.extend(holes);
        self.log_dir.signals().request_work(self.key());
        Ok(())
    }

    /// Whether the operator has given up a range.
    pub(crate) fn is_discarded(&self, offsets: &Range<Offset>) -> bool {
        self.state()
            .damage
            .discarded
            .iter()
            .any(|it| it.start <= offsets.start && offsets.end <= it.end)
    }

    /// Forgets the decisions about the holes that are gone, and has the rest reported.
    pub(crate) fn holes_changed(&self, state: &mut PartitionState) {
        let holes: Vec<_> = state.log.holes().map(|hole| hole.offsets).collect();
        let is_hole = |range: &Range<Offset>| {
            holes.iter().any(|it| it.start < range.end && range.start < it.end)
        };
        state.damage.no_copy.retain(is_hole);
        state.damage.discarded.retain(is_hole);
        self.log_dir.signals().report_damage(self.key());
    }

    /// Has the segment of a damaged file checked. Returns the error code for the reader, or `None` if
    /// the error is of another kind. The code is retriable as long as a repair may succeed.
    pub(crate) fn handle_damage(
        &self,
        state: &mut PartitionState,
        error: &storage::Error,
    ) -> Option<ErrorCode> {
        if !state.log.suspect(error) {
            return None;
        }
        if state.log.has_suspects() {
            self.log_dir.signals().request_work(self.key());
        }
        let has_peers = state.assignment.as_ref().is_some_and(|it| it.replicas.len() > 1);
        let is_in_batches = matches!(error, storage::Error::Corrupt { path, .. } if path.extension().is_some_and(|it| it == "log"));
        let is_final = !state.damage.no_copy.is_empty() || (!has_peers && !error.is_gap());
        Some(if is_in_batches && is_final {
            ErrorCode::CorruptMessage
        } else {
            ErrorCode::KafkaStorageError
        })
    }
}
