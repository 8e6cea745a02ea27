//! Finding the damage to synced data while a log is opened.
//!
//! Truncating at the damage would turn one bad batch into the loss of all later ones. So the log opens
//! with holes, and only damage with nothing readable after it shortens the log.

use std::sync::Arc;

use protocol::{Offset, Timestamp, sometimes};

use super::{Log, recovery::RecoveredSegment};
use crate::{
    Error, Hole,
    checksums::{self, Checksums},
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
            EndGap::Unexplained if may_be_cleaned() => EndGap::Accepted,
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
            }]);
        }
        self.active_mut().end_gap = EndGap::Accepted;
        let is_in_doubt = |it: &&Segment| {
            it.end_gap == EndGap::Lost || (it.size == 0 && it.end_gap != EndGap::Accepted)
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
            // Compaction only shrinks a segment, so this one is back from before it was cleaned.
            let has_grown =
                entry.is_some_and(|it| it.end_offset == end_offset && it.size < segment.size);
            if has_grown && holes.is_empty() && base_offset < self.cleaned_end() {
                let (offsets, reason) =
                    (base_offset..end_offset, "the segment is an older version".to_owned());
                holes.push(Hole {
                    offsets,
                    is_certain: false,
                    reason,
                    segment: Some(base_offset),
                    position: 0,
                    resume: None,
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

    /// Recovers a segment that is damaged below `durable_end`: verifies all its batches, rebuilds its
    /// indexes, and truncates it only if nothing follows the damage or the damage is not below that.
    /// The leader epoch checkpoint covers the batches below `epochs_end`.
    pub(super) fn salvage_segment(
        &mut self,
        base_offset: Offset,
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
        let mut walk = Walk::new(segment, &segment.log, next.unwrap_or(Offset(i64::MAX)), end_gap);
        walk.load_index()?;
        let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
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
                    segment.index_batch(position, &header, self.config.index_interval_bytes)?;
                    if header.base_offset >= epochs_end {
                        self.epochs.assign(header.partition_leader_epoch, header.base_offset);
                    }
                    end = header.next_offset();
                }
                Found::Hole(hole)
                    if end >= durable_end || (next.is_none() && hole.resume.is_none()) =>
                {
                    tail = Some(hole.position)
                }
                Found::Hole(hole) => {
                    end = hole.offsets.end;
                    holes.push(hole);
                }
                Found::End => {
                    end = next.unwrap_or(end);
                    break;
                }
            }
        }
        self.add_holes(holes);
        let Some(position) = tail else { return Ok(RecoveredSegment { end, is_truncated: false }) };
        if end < durable_end {
            self.set_aside_from(base_offset, position, end)?;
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
