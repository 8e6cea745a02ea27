//! Finding the damage while a log is opened.
//!
//! Truncating at the damage would turn one bad batch into the loss of all later ones. So the log opens
//! with holes, and only damage with nothing readable after it shortens the log.
//!
//! A hole in unsynced data may be a write that a power loss has torn, and that no replica has. The log's tail is then
//! undecided: its owner repairs the hole, or sets the tail aside and truncates it.

use std::sync::Arc;

use protocol::{Offset, Timestamp, sometimes};

use super::{
    Log, checksum_job::SyncPromise, damage::HOLES_MAX, epoch_check::EpochValidator,
    recovery::RecoveredSegment,
};
use crate::{
    Error, Hole,
    checksums::{self, Checksums},
    offset_index::OffsetEntry,
    segment::Segment,
    time_index::TimeEntry,
    walk::{EndGap, Found, MISSING, Walk},
};

impl Log {
    /// Takes over the checksums that match their segments. Called before recovery.
    pub(super) fn apply_checksums(&mut self, checksums: Option<&Checksums>) {
        let cleaner_offset = self.dir.cleaner_offset(&self.topic_partition).unwrap_or_default();
        self.tombstones_removed_before =
            checksums.map_or(cleaner_offset, |it| it.tombstones_removed_before);
        self.damage.lacks_checksums = checksums.is_none() && self.config.recovery.is_protected;
        if checksums.is_some_and(|it| it.is_synced_before_acks) {
            self.synced_before_acks = SyncPromise::Kept;
        }
        let ends: Vec<_> = self.segments.keys().skip(1).copied().map(Some).chain([None]).collect();
        for (segment, end_offset) in self.segments.values_mut().zip(ends) {
            (segment.end_gap, segment.verified_at) = (EndGap::Unexplained, Timestamp::default());
            let Some(entry) = checksums.and_then(|it| it.segment(segment.base_offset)) else {
                continue;
            };
            segment.verified_at = entry.verified_at;
            if entry.size != segment.size || end_offset.is_some_and(|end| end != entry.end_offset) {
                segment.end_gap = EndGap::Lost;
                continue;
            }
            segment.end_gap = EndGap::Accepted;
            segment.indexes_crc = checksums::decode(entry.indexes_crc);
            segment.are_indexes_compared = segment.indexes_crc.map(|_| Arc::default());
            if entry.max_timestamp_offset >= Offset(0) {
                segment.set_max_timestamp(TimeEntry {
                    timestamp: entry.max_timestamp,
                    offset: entry.max_timestamp_offset,
                });
            }
        }
    }

    /// The meaning of a gap after a segment's last batch. Only Kafka's cleaner leaves one there.
    pub(super) fn end_gap_of(&self, segment: &Segment) -> EndGap {
        let may_be_cleaned = || self.config.compact || self.cleaned_end() > segment.base_offset;
        match segment.end_gap {
            EndGap::Unexplained if may_be_cleaned() && !self.damage.lacks_checksums => {
                EndGap::Accepted
            }
            end_gap => end_gap,
        }
    }

    /// Looks for the holes of the closed segments that are empty or contradict their checksums, and for
    /// missing segments before the first. Called after recovery.
    pub(super) fn find_holes(
        &mut self,
        checksums: Option<&Checksums>,
        expected_start: Option<Offset>,
    ) -> Result<(), Error> {
        let first = self.first_base_offset();
        if let Some(start) = expected_start.filter(|start| *start < first) {
            self.log_start_offset = start;
            let (offsets, reason) = (start..first, MISSING.to_owned());
            self.add_holes([Hole {
                offsets,
                is_certain: false,
                reason,
                segment: None,
                position: 0,
                resume: None,
                batch_bytes: None,
                has_only_records: false,
                flipped_epoch_bytes: None,
            }]);
        }
        self.active_mut().end_gap = EndGap::Accepted;
        // The next start would take a gap for the work of compaction.
        let checks_all = self.damage.lacks_checksums && self.config.compact;
        if self.damage.lacks_checksums && !checks_all {
            let unexplained = self.segments.values().filter(|it| it.end_gap == EndGap::Unexplained);
            self.damage.suspects.extend(unexplained.map(|it| (it.base_offset, None)));
        }
        let is_in_doubt = |it: &&Segment| {
            it.end_gap == EndGap::Lost
                || ((it.size == 0 || checks_all) && it.end_gap != EndGap::Accepted)
        };
        for base_offset in
            self.all_segments().filter(is_in_doubt).map(|it| it.base_offset).collect::<Vec<_>>()
        {
            let (segment, end_offset) =
                (&self.segments[&base_offset], self.segment_end_offset(base_offset));
            let (mut walk, mut holes) = (
                Walk::new(segment, &segment.log, end_offset, self.end_gap_of(segment)),
                Vec::new(),
            );
            loop {
                match walk.next()? {
                    Found::Batch(..) => {}
                    Found::Hole(hole) => holes.push(hole),
                    Found::End => break,
                }
            }
            let entry = checksums.and_then(|it| it.segment(base_offset));
            // Compaction only shrinks and merges segments, so this one is back from before it was cleaned.
            // Without checksums that cannot be ruled out, and one hole has the whole cleaned part copied again.
            let may_be_older = entry
                .is_some_and(|it| (end_offset, it.size) < (it.end_offset, segment.size))
                || (checks_all && base_offset == first);
            if may_be_older && holes.is_empty() && base_offset < self.cleaned_end() {
                let (offsets, reason) =
                    (base_offset..end_offset, "the segment may be an older version".to_owned());
                holes.push(Hole {
                    offsets,
                    is_certain: false,
                    reason,
                    segment: Some(base_offset),
                    position: 0,
                    resume: None,
                    batch_bytes: None,
                    has_only_records: false,
                    flipped_epoch_bytes: None,
                });
            }
            if holes.is_empty() {
                self.segments.entry(base_offset).and_modify(|it| it.end_gap = EndGap::Accepted);
            } else {
                self.damage.recorded.extend(entry);
            }
            self.checksum_changes.changed += 1;
            self.add_holes(holes);
        }
        Ok(())
    }

    /// Recovers a damaged segment, whose offset index was `index`: verifies all its batches, rebuilds its
    /// indexes, and truncates it only if nothing follows the damage, or an unprotected log has it in unsynced data.
    /// The leader epoch checkpoint covers the batches below `epochs_end`.
    pub(super) fn salvage_segment(
        &mut self,
        base_offset: Offset,
        index: Vec<OffsetEntry>,
        epochs_end: Offset,
        durable_end: Offset,
        now: Timestamp,
    ) -> Result<RecoveredSegment, Error> {
        sometimes!("recovery finds damage below the recovery point");
        self.dir.before_write()?;
        let next = self.segments.range(base_offset.plus(1)..).next().map(|(next, _)| *next);
        let recovery_point = self.dir.recovery_point(&self.topic_partition).unwrap_or_default();
        let segment = &self.segments[&base_offset];
        let end_gap = if next.is_some() { self.end_gap_of(segment) } else { EndGap::Accepted };
        let mut walk = Walk::new(segment, &segment.log, next.unwrap_or(Offset(i64::MAX)), end_gap)
            .with_index(index);
        let first_assigned = base_offset.max(epochs_end);
        let mut epochs = EpochValidator::new(self, first_assigned);
        let (is_protected, has_later_segments) =
            (self.config.recovery.is_protected, self.keeps_segments_after(base_offset));
        let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
        // A first pass may have emptied the indexes, which this one would take for never written.
        segment.sync_indexes()?;
        segment.begin_recovery(base_offset, now)?;
        let (mut holes, mut end, mut tail) = (Vec::new(), base_offset, None);
        while tail.is_none() {
            match walk.next()? {
                // Nothing after the last batch can show that its base offset was raised.
                Found::Batch(position, header)
                    if next.is_none()
                        && header.base_offset > end
                        && walk.position() == segment.size
                        && match self.config.compact {
                            // Compaction leaves gaps, but a batch ends at the recovery point.
                            true => (end.plus(1)..header.next_offset()).contains(&recovery_point),
                            false => header.next_offset() != durable_end,
                        } =>
                {
                    tail = Some(position);
                }
                Found::Batch(position, header) => {
                    let is_checkpointed = header.base_offset < first_assigned;
                    if !is_checkpointed
                        && epochs.accepts(header.partition_leader_epoch, || walk.peek_epoch())?
                    {
                        self.epochs.assign(header.partition_leader_epoch, header.base_offset);
                    } else if !is_checkpointed && next.is_none() && walk.position() == segment.size
                    {
                        // Elections rank a log by this epoch, and nothing shows the true one.
                        tail = Some(position);
                        break;
                    } else if !is_checkpointed {
                        self.damage.suspects.insert(base_offset, Some(position));
                    }
                    segment.index_batch(position, &header, self.config.index_interval_bytes)?;
                    end = header.next_offset();
                }
                Found::Hole(hole) if next.is_none() && hole.resume.is_none() => {
                    tail = Some(hole.position)
                }
                Found::Hole(hole) if end >= durable_end => {
                    let is_followed = is_protected && (hole.resume.is_some() || has_later_segments);
                    let is_torn = !is_followed || walk.may_be_torn(&hole)?;
                    let is_tracked = end >= self.log_start_offset
                        && self.damage.holes.len() + holes.len() < HOLES_MAX.get();
                    if is_torn && !(is_followed && is_tracked) {
                        tail = Some(hole.position);
                        break;
                    }
                    sometimes!("recovery keeps the batches after a torn write", is_torn);
                    self.damage.undecided_from =
                        self.damage.undecided_from.or_else(|| is_torn.then_some(end));
                    end = hole.offsets.end;
                    holes.push(hole);
                }
                Found::Hole(hole) => {
                    end = hole.offsets.end;
                    holes.push(hole);
                }
                Found::End => {
                    end = next.filter(|_| end < durable_end).unwrap_or(end);
                    break;
                }
            }
        }
        self.add_holes(holes);
        let Some(position) = tail else { return Ok(RecoveredSegment { end, is_truncated: false }) };
        if end < durable_end || is_protected {
            match self.set_aside_from(base_offset, position, end, now) {
                // Only an open log can free space.
                Err(error) if error.is_resource_exhausted() && end >= durable_end => {}
                copied => drop(copied?),
            }
        }
        // The directory entries may not be durable yet, and this decision rests on them.
        self.dir.sync_dir(&self.path)?;
        self.segments
            .get_mut(&base_offset)
            .expect("the base offset is a key")
            .truncate_to(position, end)?;
        Ok(RecoveredSegment { end, is_truncated: true })
    }
}
