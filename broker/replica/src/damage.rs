//! The records that a replica knows it lacks, and their place in the partition's metadata.
//!
//! A replica reports its holes, and the controller takes it out of the ISR. A replica that has lost
//! the end of its log also takes no role until the metadata shows that. The log itself lists the
//! holes.

use std::ops::Range;

use metadata::{
    DAMAGED_RANGES_MAX, Partition,
    record::{DamageKind, ReplicaDamage},
};
use protocol::{BrokerId, LeaderEpoch, Offset, bug};

use crate::WriteErrors;

type Offsets = Range<Offset>;

/// The records that the log has lost at its end, until it has them again or leads without them.
#[derive(Clone, Debug)]
enum LostTail {
    Unreported(Offsets),
    Reported(Offsets),
}

/// A replica's knowledge of its own damage, and of the damage that the metadata lists.
#[derive(Clone, Debug, Default)]
pub struct Damage {
    lost_tail: Option<LostTail>,
    /// The highest offset that was known to be committed when the log was opened.
    committed_end: Option<Offset>,
    /// The ranges that no other replica could supply.
    no_copy: Vec<Offsets>,
    /// The ranges that the operator has given up.
    discarded: Vec<Offsets>,
    /// The holes that the metadata lists from before the log was opened, until they are checked
    /// again.
    unchecked: Option<Vec<ReplicaDamage>>,
    damaged_replicas: Vec<BrokerId>,
    /// The damaged replicas that may not join the ISR even while it is below its minimum.
    barred_replicas: Vec<BrokerId>,
    /// The size of the ISR in the metadata; 0 while no replica is damaged.
    isr_size: usize,
    /// The committed records that the leader lacks, until the next leader.
    missing_on_leader: Option<Offsets>,
    /// Whether the log has intact batches after a torn write, which the other replicas may be able
    /// to fill in.
    is_undecided: bool,
    /// The free space that the repair waits for, in bytes.
    space_needed: Option<u64>,
    write_errors: WriteErrors,
    /// Whether the log has been scrubbed. `None` unless this is [`Partition::replica_to_verify`].
    is_verified: Option<bool>,
    /// See [`Partition::protected_from`].
    protected_from: LeaderEpoch,
    /// See [`Partition::set_aside_before`].
    set_aside_before: LeaderEpoch,
}

impl Damage {
    /// Records the findings of opening the log.
    pub fn opened(&mut self, lost_tail: Option<Offsets>, committed_end: Offset) {
        self.lost_tail =
            lost_tail.filter(|_| !bug!(ShortLogStaysEligible)).map(LostTail::Unreported);
        self.committed_end = Some(committed_end);
    }

    /// Applies the damage that the metadata lists. The first call returns the ranges to check
    /// again.
    pub(crate) fn apply_metadata(
        &mut self,
        local: BrokerId,
        listed: &Partition,
    ) -> Option<Vec<Offsets>> {
        self.damaged_replicas =
            listed.replicas.iter().copied().filter(|id| listed.is_damaged(*id)).collect();
        self.barred_replicas =
            listed.replicas.iter().copied().filter(|id| listed.is_barred_from_isr(*id)).collect();
        self.isr_size = if self.damaged_replicas.is_empty() { 0 } else { listed.isr.len() };

        self.set_aside_before = listed.set_aside_before();
        self.protected_from = listed.protected_from;

        // A finished scrub counts for as long as the reassignment waits for this replica.
        let must_verify = listed.replica_to_verify() == Some(local);
        self.is_verified = must_verify.then_some(self.is_verified());

        // A lost tail counts as reported only once the replica is outside the ISR and the ELR.
        // Until then it could be elected as a complete replica.
        let own_damage = || listed.damage.iter().filter(move |damage| damage.broker == local);
        let is_listed = own_damage().any(|damage| damage.kind == DamageKind::LostTail);
        let is_known = is_listed && !listed.is_electable(local);
        if is_known && let Some(LostTail::Unreported(offsets)) = &self.lost_tail {
            self.lost_tail = Some(LostTail::Reported(offsets.clone()));
        }

        // The holes in the first image were reported before the log was opened.
        if self.unchecked.is_some() {
            return None;
        }
        let holes: Vec<_> = own_damage().filter(|damage| damage.kind.is_hole()).copied().collect();
        let ranges = holes.iter().map(|hole| hole.start_offset..hole.end_offset).collect();
        self.unchecked = Some(holes);
        Some(ranges)
    }

    /// Whether the log has lost its end, and the controller does not know yet.
    pub fn is_unreported(&self) -> bool {
        matches!(self.lost_tail, Some(LostTail::Unreported(_)))
    }

    /// Whether a reassignment waits for a scrub of the whole log.
    pub fn needs_verification(&self) -> bool {
        self.is_verified == Some(false)
    }

    /// Whether the scrub that a reassignment waits for is complete.
    pub fn is_verified(&self) -> bool {
        self.is_verified == Some(true)
    }

    pub fn finish_verification(&mut self) {
        if self.needs_verification() {
            self.is_verified = Some(true);
        }
    }

    /// The replicas that the metadata lists as damaged.
    pub(crate) fn damaged_replicas(&self) -> &[BrokerId] {
        &self.damaged_replicas
    }

    /// The replicas that may not join the ISR. One with holes may, if writes need it.
    pub(crate) fn kept_out_of_isr(&self, min_insync_replicas: usize) -> &[BrokerId] {
        if self.isr_size < min_insync_replicas {
            &self.barred_replicas
        } else {
            &self.damaged_replicas
        }
    }

    /// Whether an election or a recovery may have left out committed records of this epoch.
    pub(crate) fn may_be_overruled(&self, epoch: LeaderEpoch) -> bool {
        epoch < self.protected_from
    }

    /// Stops following the leader, which lacks these committed records. The controller then
    /// compares the logs.
    pub fn refuse_leader(&mut self, missing: Offsets) {
        self.missing_on_leader = Some(missing);
    }

    #[must_use]
    pub fn refuses_leader(&self) -> bool {
        self.missing_on_leader.is_some()
    }

    /// Whether the log's end depends on the other replicas. The replica takes no role meanwhile.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.is_undecided
    }

    pub fn set_undecided(&mut self, is_undecided: bool) {
        self.is_undecided = is_undecided;
    }

    /// The free space that the repair waits for, in bytes.
    pub fn space_needed_mut(&mut self) -> &mut Option<u64> {
        &mut self.space_needed
    }

    pub fn write_errors_mut(&mut self) -> &mut WriteErrors {
        &mut self.write_errors
    }

    /// Whether a leader that may lack records was elected after this epoch.
    pub(crate) fn precedes_lossy_election(&self, epoch: LeaderEpoch) -> bool {
        epoch < self.set_aside_before
    }

    /// The highest offset that is known to be committed. It may exceed the high watermark, which
    /// was clamped to the log when that was opened.
    pub fn committed_end(&self, high_watermark: Offset) -> Offset {
        self.committed_end.map_or(high_watermark, |end| end.max(high_watermark))
    }

    /// Records that the partition has a leader, whose log defines the committed records from now
    /// on.
    pub(crate) fn leader_known(&mut self, is_new_epoch: bool) {
        if is_new_epoch {
            self.missing_on_leader = None;
        }
        self.committed_end = None;
    }

    /// Ends a reported loss, and returns it, if the log has its records up to `committed` again.
    pub(crate) fn end_lost_tail(&mut self, log_end: Offset, committed: Offset) -> Option<Offsets> {
        let Some(LostTail::Reported(lost)) = self.lost_tail.clone() else { return None };
        if log_end < committed.min(lost.end) {
            return None;
        }

        self.lost_tail = None;
        Some(lost)
    }

    /// The ranges for a ReportLogs request.
    pub fn report(&self, broker: BrokerId, holes: &[Offsets]) -> Vec<ReplicaDamage> {
        let damage = |offsets: &Offsets, kind: DamageKind| ReplicaDamage {
            broker,
            start_offset: offsets.start,
            end_offset: offsets.end,
            kind,
        };

        // The holes come last, so that the limit on ranges leaves out no other kind of damage.
        let mut ranges = Vec::new();
        if let Some(LostTail::Unreported(lost) | LostTail::Reported(lost)) = &self.lost_tail {
            ranges.push(damage(lost, DamageKind::LostTail));
        }
        if let Some(missing) = &self.missing_on_leader {
            ranges.push(damage(missing, DamageKind::MissingOnLeader));
        }
        if self.write_errors.retry_after().is_some() {
            ranges.push(damage(&(Offset(0)..Offset(0)), DamageKind::Unwritable));
        }
        let holes = join_excess(holes, DAMAGED_RANGES_MAX - ranges.len());
        ranges.extend(holes.iter().map(|hole| damage(hole, self.kind_of_hole(hole))));

        // An empty report would clear the listed holes before they have been checked again.
        if ranges.is_empty() { self.unchecked.clone().unwrap_or_default() } else { ranges }
    }

    fn kind_of_hole(&self, hole: &Offsets) -> DamageKind {
        if overlaps(&self.no_copy, hole) {
            DamageKind::NoCopy
        } else if self.space_needed.is_some() {
            DamageKind::NoSpace
        } else {
            DamageKind::Hole
        }
    }

    /// Stops reporting the holes that the metadata listed, after their check. Returns whether there
    /// were any.
    pub fn finish_checks(&mut self) -> bool {
        // The list stays `Some`, so that the next image does not count as the first.
        let Some(unchecked) = &mut self.unchecked else { return false };
        let checked = std::mem::take(unchecked);
        !checked.is_empty()
    }

    /// Records that all other replicas lack a range too. Returns whether that is new.
    pub fn set_no_copy(&mut self, offsets: &Offsets) -> bool {
        let is_new = !offsets.is_empty() && !overlaps(&self.no_copy, offsets);
        if is_new {
            self.no_copy.push(offsets.clone());
        }
        is_new
    }

    /// Whether the log has a hole that no repair can fill.
    pub fn has_no_copy(&self) -> bool {
        !self.no_copy.is_empty()
    }

    /// Gives up the holes within `offsets`. Returns whether there are any.
    pub fn discard(&mut self, offsets: &Offsets, mut holes: Vec<Offsets>) -> bool {
        holes.retain(|hole| contains(offsets, hole));
        self.discarded.retain(|range| !holes.contains(range));
        self.discarded.extend_from_slice(&holes);
        !holes.is_empty()
    }

    pub fn is_discarded(&self, offsets: &Offsets) -> bool {
        self.discarded.iter().any(|range| contains(range, offsets))
    }

    /// Forgets the decisions about the holes that are gone.
    pub fn holes_changed(&mut self, holes: &[Offsets]) {
        self.space_needed = None;
        self.no_copy.retain(|range| overlaps(holes, range));
        self.discarded.retain(|range| overlaps(holes, range));
    }
}

/// At most `count_max` ranges that cover all holes, because an operator can discard only those that are listed.
fn join_excess(holes: &[Offsets], count_max: usize) -> Vec<Offsets> {
    let mut ranges = holes[..holes.len().min(count_max)].to_vec();
    if let Some((range, last)) = ranges.last_mut().zip(holes.last()) {
        range.end = last.end;
    }
    ranges
}

fn overlaps(ranges: &[Offsets], offsets: &Offsets) -> bool {
    ranges.iter().any(|range| range.start < offsets.end && offsets.start < range.end)
}

fn contains(outer: &Offsets, inner: &Offsets) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}

#[cfg(test)]
mod tests {
    use metadata::record::PartitionRecord;

    use super::*;

    const LOCAL: BrokerId = BrokerId(1);
    const HOLES: [Offsets; 2] = [Offset(2)..Offset(4), Offset(6)..Offset(8)];

    fn listed(damage: Vec<ReplicaDamage>, elr: &[BrokerId]) -> Partition {
        Partition::from(&PartitionRecord { damage, elr: elr.to_vec(), ..Default::default() })
    }

    #[test]
    fn lost_tail_is_reported_then_fetched_again() {
        let mut damage = Damage::default();
        damage.opened(Some(Offset(5)..Offset(9)), Offset(7));
        let report = damage.report(LOCAL, &[]);
        for image in [listed(Vec::new(), &[]), listed(report.clone(), &[LOCAL])] {
            damage.apply_metadata(LOCAL, &image);
            assert!(damage.is_unreported());
        }
        damage.apply_metadata(LOCAL, &listed(report, &[]));
        assert_eq!(damage.committed_end(Offset(5)), Offset(7));
        assert_eq!(damage.end_lost_tail(Offset(8), Offset(20)), None);
        assert_eq!(damage.end_lost_tail(Offset(9), Offset(20)), Some(Offset(5)..Offset(9)));
        assert_eq!(damage.report(LOCAL, &[]), []);
    }

    #[test]
    fn holes_of_an_earlier_process_are_repeated_until_their_check() {
        let mut damage = Damage::default();
        let image = listed(damage.report(LOCAL, &HOLES), &[]);
        assert_eq!(
            [(); 2].map(|()| damage.apply_metadata(LOCAL, &image)),
            [Some(HOLES.to_vec()), None]
        );
        assert_eq!(damage.report(LOCAL, &[]), image.damage);
        assert!(damage.finish_checks() && damage.report(LOCAL, &[]).is_empty());
    }

    #[test]
    fn reported_ranges_cover_all_holes_of_a_log_with_too_many() {
        let holes = Vec::from_iter((0..40).map(|index| Offset(2 * index)..Offset(2 * index + 1)));
        let mut damage = Damage::default();
        let report = damage.report(LOCAL, &holes);
        assert_eq!(report.len(), DAMAGED_RANGES_MAX);

        for range in report {
            assert!(damage.discard(&(range.start_offset..range.end_offset), holes.clone()));
        }
        assert!(holes.iter().all(|hole| damage.is_discarded(hole)));
        assert!(!damage.is_discarded(&(Offset(33)..Offset(34))));
    }

    #[test]
    fn decisions_cover_whole_holes_and_end_with_them() {
        let mut damage = Damage::default();
        assert_eq!([(); 2].map(|()| damage.set_no_copy(&HOLES[0])), [true, false]);
        let kinds: Vec<_> = damage.report(LOCAL, &HOLES).iter().map(|it| it.kind).collect();
        assert_eq!(kinds, [DamageKind::NoCopy, DamageKind::Hole]);
        assert_eq!(
            [3, 2].map(|it| damage.discard(&(Offset(it)..Offset(7)), HOLES.to_vec())),
            [false, true]
        );
        assert_eq!(HOLES.map(|it| damage.is_discarded(&it)), [true, false]);
        damage.holes_changed(&HOLES[1..]);
        assert!(!damage.has_no_copy() && !damage.is_discarded(&HOLES[0]));
    }
}
