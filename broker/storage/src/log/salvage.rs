//! Finding the damage while a log is opened.
//!
//! Truncating at the damage would turn one bad batch into the loss of all later ones. So the log
//! opens with holes, and only damage with nothing readable after it shortens the log.
//!
//! A hole in unsynced data may be a write that a power loss has torn, and that no replica has. The
//! log's tail is then undecided: its owner repairs the hole, or truncates the tail into the trash.

use std::{ops::Range, sync::Arc};

use protocol::{Offset, Timestamp, sometimes};

use super::{
    Log, checksum_job::SyncPromise, damage::HOLES_MAX, epoch_check::EpochValidator,
    recovery::RecoveredSegment,
};
use crate::{
    Error, Hole,
    checksums::{self, Checksums, SegmentChecksums},
    offset_index::OffsetEntry,
    segment::{BatchEnd, Segment},
    time_index::TimeEntry,
    walk::{EndGap, Found, MISSING, Walk},
};

impl Log {
    /// Takes over the checksums that match their segments. Called before recovery.
    pub(super) fn apply_checksums(&mut self, checksums: Option<&Checksums>) {
        // Without checksums, assume that the cleaner has removed tombstones as far as it has come.
        let cleaner_offset = self.dir.cleaner_offset(&self.topic_partition).unwrap_or_default();
        self.tombstones_removed_before =
            checksums.map_or(cleaner_offset, |checksums| checksums.tombstones_removed_before);
        self.damage.lacks_checksums = checksums.is_none() && self.config.recovery.is_protected;
        if checksums.is_some_and(|checksums| checksums.is_synced_before_acks) {
            self.synced_before_acks = SyncPromise::Kept;
        }

        // Each segment ends where the next starts. The end of the last one is not known yet.
        let ends: Vec<_> = self.segments.keys().skip(1).copied().map(Some).chain([None]).collect();
        for (segment, end_offset) in self.segments.values_mut().zip(ends) {
            let Some(entry) =
                checksums.and_then(|checksums| checksums.segment(segment.base_offset))
            else {
                segment.end_gap = EndGap::Unexplained;
                segment.verified_at = Timestamp::default();
                continue;
            };
            segment.verified_at = entry.verified_at;

            let contradicts_entry =
                entry.size != segment.size || end_offset.is_some_and(|end| end != entry.end_offset);
            if contradicts_entry {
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

    /// Records the meaning of a gap after the last batch of the segment at `base_offset`.
    pub(super) fn set_end_gap(&mut self, base_offset: Offset, end_gap: EndGap) {
        if let Some(segment) = self.segments.get_mut(&base_offset) {
            segment.end_gap = end_gap;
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

    /// Looks for the holes of the closed segments that are empty, contradict their checksums or
    /// were waiting for them, and for missing segments before the first. Called after recovery.
    pub(super) fn find_holes(
        &mut self,
        checksums: Option<&Checksums>,
        expected_start: Option<Offset>,
    ) -> Result<(), Error> {
        let first = self.first_base_offset();
        if let Some(start) = expected_start.filter(|start| *start < first) {
            self.log_start_offset = start;
            self.add_holes([uncertain_hole(start..first, None, MISSING)]);
        }
        self.active_mut().end_gap = EndGap::Accepted;

        // Without checksums, any segment may have lost its end. A compacted log is checked now,
        // because the next start would take a gap for the work of compaction. Others can wait.
        let checks_all = self.damage.lacks_checksums && self.config.compact;
        if self.damage.lacks_checksums && !checks_all {
            let unexplained =
                self.segments.values().filter(|segment| segment.end_gap == EndGap::Unexplained);
            self.damage.suspects.extend(unexplained.map(|segment| (segment.base_offset, None)));
        }

        // A gap after such a segment is certain damage, which no repair may skip by itself.
        let postponed = self.postponed_segments(checksums);
        for base_offset in &postponed {
            self.set_end_gap(*base_offset, EndGap::Lost);
        }

        let is_in_doubt = |segment: &&Segment| match segment.end_gap {
            EndGap::Lost => true,
            EndGap::Unexplained => segment.size == 0 || checks_all,
            EndGap::Accepted => false,
        };
        let in_doubt: Vec<_> =
            self.all_segments().filter(is_in_doubt).map(|segment| segment.base_offset).collect();

        for base_offset in in_doubt {
            let segment = &self.segments[&base_offset];
            let end_offset = self.segment_end_offset(base_offset);
            let mut walk = Walk::new(segment, &segment.log, end_offset, self.end_gap_of(segment));
            let mut holes = Vec::new();
            loop {
                match walk.next()? {
                    Found::Batch(..) => {}
                    Found::Hole(hole) => holes.push(hole),
                    Found::End => break,
                }
            }

            // Compaction only shrinks and merges segments. So one that ends earlier than recorded,
            // or is larger, is a version from before it was cleaned. Without checksums that cannot
            // be ruled out. One hole suffices then: its repair copies the whole cleaned part again.
            let entry = checksums.and_then(|checksums| checksums.segment(base_offset));
            let predates_entry = entry.is_some_and(|entry| {
                end_offset < entry.end_offset
                    || (end_offset == entry.end_offset && segment.size > entry.size)
            });
            let may_be_older = predates_entry || (checks_all && base_offset == first);
            if may_be_older && holes.is_empty() && base_offset < self.cleaned_end() {
                let reason = "the segment may be an older version";
                holes.push(uncertain_hole(base_offset..end_offset, Some(base_offset), reason));
            }

            if holes.is_empty() {
                self.set_end_gap(base_offset, EndGap::Accepted);
            } else {
                // The entry stays in `partition.checksums`, as the evidence of the damage.
                self.damage.recorded.extend(entry);
                if postponed.binary_search(&base_offset).is_ok() {
                    self.damage.recorded.push(SegmentChecksums::contradicting(base_offset));
                }
            }
            self.checksum_changes.changed += 1;
            self.add_holes(holes);
        }
        Ok(())
    }

    /// Recovers a damaged segment: verifies all its batches, and rebuilds its indexes. Truncates it
    /// only if nothing follows the damage, or an unprotected log has the damage in unsynced data.
    ///
    /// `index` is the segment's offset index before recovery. The leader epoch checkpoint covers
    /// the batches below `epochs_end`.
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
        let is_last_segment = next.is_none();
        let recovery_point = self.dir.recovery_point(&self.topic_partition).unwrap_or_default();

        let segment = &self.segments[&base_offset];
        let end_gap = if is_last_segment { EndGap::Accepted } else { self.end_gap_of(segment) };
        let mut walk = Walk::new(segment, &segment.log, next.unwrap_or(Offset(i64::MAX)), end_gap)
            .with_index(index);

        let first_assigned = base_offset.max(epochs_end);
        let mut epochs = EpochValidator::new(self, first_assigned);
        let is_protected = self.config.recovery.is_protected;
        let has_later_segments = self.keeps_segments_after(base_offset);
        let size = segment.size;
        let has_last_batch =
            self.segments.range(base_offset.plus(1)..).all(|(_, later)| later.size == 0);

        // A first pass may have emptied the indexes, which this one would take for never written.
        let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
        segment.sync_indexes()?;
        segment.begin_recovery(base_offset, now)?;

        let mut holes = Vec::new();
        let mut end = base_offset;
        let truncate_at = loop {
            match walk.next()? {
                Found::Batch(position, header) => {
                    let is_last_batch = has_last_batch && walk.position() == size;

                    // No successor can show that the base offset of the last batch was raised.
                    if is_last_batch && is_last_segment && header.base_offset > end {
                        let is_raised = if self.config.compact {
                            // Compaction leaves gaps, but a batch ends at the recovery point.
                            (end.plus(1)..header.next_offset()).contains(&recovery_point)
                        } else {
                            header.next_offset() != durable_end
                        };
                        if is_raised {
                            break Some(position);
                        }
                    }

                    if header.base_offset >= first_assigned {
                        let epoch = header.partition_leader_epoch;
                        let successor = || self.successor_epoch(base_offset, walk.peek_epoch()?);
                        let is_epoch_valid = epochs.accepts(&header, successor)?;
                        if is_epoch_valid {
                            self.epochs.assign(epoch, header.base_offset);
                        } else if is_last_batch {
                            // Elections rank a log by this epoch, and nothing shows the true one.
                            self.damage.has_truncated_for_epoch = true;
                            break Some(position);
                        } else {
                            self.damage.suspects.insert(base_offset, Some(position));
                        }
                    }

                    let segment =
                        self.segments.get_mut(&base_offset).expect("the base offset is a key");
                    segment.index_batch(position, &header, self.config.index_interval_bytes)?;
                    end = header.next_offset();
                }
                Found::Hole(hole) => {
                    // Nothing readable follows the damage.
                    if is_last_segment && hole.resume.is_none() {
                        break Some(hole.position);
                    }

                    // In unsynced data the hole may be a torn write. Only a protected log keeps the
                    // batches after it, and only if the hole can be tracked until it is decided.
                    if end >= durable_end {
                        let is_followed =
                            is_protected && (hole.resume.is_some() || has_later_segments);
                        let is_torn = !is_followed || walk.may_be_torn(&hole)?;
                        let is_tracked = end >= self.log_start_offset
                            && self.damage.holes.len() + holes.len() < HOLES_MAX.get();
                        if is_torn && !(is_followed && is_tracked) {
                            break Some(hole.position);
                        }

                        sometimes!("recovery keeps the batches after a torn write", is_torn);
                        if is_torn && self.damage.undecided_from.is_none() {
                            self.damage.undecided_from = Some(Box::new(end));
                        }
                    }

                    end = hole.offsets.end;
                    holes.push(hole);
                }
                Found::End => {
                    // The walk has accepted any gap before the next segment. In unsynced data, the
                    // caller decides whether that segment may follow.
                    if end < durable_end {
                        end = next.unwrap_or(end);
                    }
                    break None;
                }
            }
        };
        self.add_holes(holes);

        let Some(position) = truncate_at else {
            return Ok(RecoveredSegment { end, is_truncated: false });
        };

        let start = BatchEnd { position, next_offset: end };
        self.truncate_damaged_tail(base_offset, start, durable_end, now)?;
        Ok(RecoveredSegment { end, is_truncated: true })
    }

    /// Truncates a recovered segment at `start`. The caller drops the later segments.
    pub(super) fn truncate_damaged_tail(
        &mut self,
        base_offset: Offset,
        start: BatchEnd,
        durable_end: Offset,
        now: Timestamp,
    ) -> Result<(), Error> {
        let BatchEnd { position, next_offset: end } = start;

        // This may be the only replica with the records that are truncated, so they go to the trash.
        if end < durable_end || self.config.recovery.is_protected {
            match self.trash_torn_tail(base_offset, start, now) {
                Ok(()) => {}
                // Only an open log can free space, so a full disk does without the unsynced bytes.
                Err(error) if error.is_resource_exhausted() && end >= durable_end => {}
                Err(error) => return Err(error),
            }
        }

        // The directory entries may not be durable yet, and this decision rests on them.
        self.dir.sync_dir(&self.path)?;
        let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
        segment.truncate_to(position, end)
    }
}

/// A hole that no damaged bytes show, and whose offsets may never have had records. `segment` is
/// `None` before the first segment.
fn uncertain_hole(offsets: Range<Offset>, segment: Option<Offset>, reason: &str) -> Hole {
    Hole {
        offsets,
        is_certain: false,
        reason: reason.to_owned(),
        segment,
        position: 0,
        resume: None,
        batch_bytes: None,
        has_only_records: false,
        flipped_epoch_bytes: None,
        unlisted_end: None,
    }
}
