//! The log's side of its [`RetentionRecord`]: the arrival of its records, and the choice between
//! erasing what it removes and moving that to the trash.
//!
//! The record is stored with the checksums: after a roll, by a deletion, at a shutdown, and by the
//! retention check once the appends pause. After a crash, the later records count as arriving then,
//! by the log directory's bound.

use std::ops::Range;

use protocol::{Offset, Timestamp, api::fetch::RetentionChange};

use super::{Log, StartReason, SwapJob};
use crate::{
    Error, LogConfig,
    checksums::Checksums,
    retention_record::{Limits, RetentionRecord},
    segment::Segment,
    trash::{Removed, TrashReason},
};

/// A log that has had no append for this long stores its last arrival. While appends go on, the time
/// of a crash is as good.
const PAUSE_MS: i64 = 1000;

/// The record, and its state on disk.
#[derive(Clone, Debug)]
pub(super) struct RetentionHistory {
    pub(super) record: RetentionRecord,
    has_unstored_arrival: bool,
    has_unstored_change: bool,
    start_at_last_check: Offset,
}

impl RetentionHistory {
    pub(super) fn new(config: &LogConfig) -> Box<Self> {
        let record = RetentionRecord::new(Limits::of(config));
        Box::new(Self {
            record,
            has_unstored_arrival: false,
            has_unstored_change: true,
            start_at_last_check: Offset(0),
        })
    }
}

impl Log {
    /// Records when the batches that were just appended arrived at the partition's leader; -1 if that
    /// is unknown.
    pub fn record_arrival(&mut self, time: Timestamp) {
        let base_offset = self.active().base_offset;
        self.history.record.add_arrival(base_offset, self.log_end_offset, time);
        self.history.has_unstored_arrival = true;
    }

    /// The time by which the records with these offsets had arrived at the leader; -1 if only their
    /// timestamps count.
    #[must_use]
    pub fn arrival_of(&self, offsets: &Range<Offset>) -> Timestamp {
        if !self.config.ages_from_arrival {
            return Timestamp::default();
        }
        self.history.record.arrival_of(offsets)
    }

    /// The time from which a segment's age counts.
    pub(super) fn age_of(&self, segment: &Segment) -> Result<Timestamp, Error> {
        Ok(segment.retention_timestamp(&self.dir)?.max(self.arrival_of_segment(segment)))
    }

    pub(super) fn arrival_of_segment(&self, segment: &Segment) -> Timestamp {
        self.arrival_of(&(segment.base_offset..self.segment_end_offset(segment.base_offset)))
    }

    /// Whether the records that retention removes now go to the trash.
    #[must_use]
    pub fn is_retention_lowered(&self) -> bool {
        self.config.trash_ms > 0 && self.history.record.is_lowered()
    }

    /// The offsets that a lowered retention has removed last.
    #[must_use]
    pub fn trashed_offsets(&self) -> Range<Offset> {
        self.history.record.trashed()
    }

    /// Notes a retention check. Returns the offset from which segments have to await the next one: a mirror
    /// follows its source's log start at once, but learns only later whether a lowered retention moved it.
    pub fn check_source_start(&mut self) -> Option<Offset> {
        let checked =
            std::mem::replace(&mut self.history.start_at_last_check, self.log_start_offset);
        let has_followed = self.start_reason == StartReason::MirrorSource;
        (has_followed && self.config.trash_ms > 0 && checked < self.log_start_offset)
            .then_some(checked)
    }

    /// Sends the segments with these offsets to the trash, once the log start offset has passed them.
    pub fn keep_in_trash(&mut self, offsets: Range<Offset>) {
        let start =
            offsets.start.max(self.log_start_offset).max(self.history.record.deleted_before);
        if self.config.trash_ms == 0 || start >= offsets.end {
            return;
        }

        // The records between two ranges were due anyway. In a tiered log they were only uploaded, so
        // the earlier range must not be forgotten before its segments have left.
        let earlier = self.trashed_offsets();
        let is_pending = self.config.is_tiered && earlier.end > self.first_base_offset();
        let is_continued = !earlier.is_empty() && (start <= earlier.end || is_pending);

        let record = &mut self.history.record;
        if is_continued {
            record.trashed_until = earlier.end.max(offsets.end);
        } else {
            record.trashed_from = start;
            record.trashed_until = offsets.end;
        }
        if record.trashed() != earlier {
            self.retention_record_changed();
        }
    }

    /// The offset before which a user has deleted the records, and the log has dropped them.
    #[must_use]
    pub fn deleted_before(&self) -> Offset {
        match self.start_reason {
            StartReason::DeleteRecords => self.log_start_offset,
            _ => self.history.record.deleted_before.min(self.log_start_offset),
        }
    }

    /// Keeps the records before `offset` out of the trash, because a user has deleted them.
    pub fn exclude_from_trash(&mut self, offset: Offset) {
        let record = &mut self.history.record;
        record.deleted_before = record.deleted_before.max(offset);

        if !record.trashed().is_empty() && offset > record.trashed_from {
            record.trashed_from = offset;
            self.retention_record_changed();
        }
    }

    /// The recent change of the settings, for the followers; the default if there is none.
    #[must_use]
    pub fn retention_change(&self) -> RetentionChange {
        if self.config.trash_ms == 0 {
            return RetentionChange::default();
        }
        self.history.record.change()
    }

    /// Takes over the leader's [`Log::retention_change`], which this log may be too young to have seen.
    pub fn follow_retention_change(&mut self, change: &RetentionChange) {
        let (before, cleaned_end) = (self.history.record.change(), self.cleaned_end());
        self.history.record.adopt_change(change, cleaned_end);
        if self.history.record.change() != before {
            self.retention_record_changed();
        }
    }

    /// Notes that compaction has replaced the segments with these offsets.
    pub(super) fn segments_compacted(&mut self, offsets: &Range<Offset>) {
        let record = &mut self.history.record;
        record.join_arrivals(offsets);
        if offsets.end >= record.uncompacted_end {
            record.uncompacted_end = Offset(0);
        }
    }

    /// Makes the swap of a cleaned segment move its originals to the trash, if the log was not
    /// compacted until recently, or they are from that time.
    pub fn keep_originals(&self, job: SwapJob, now: Timestamp) -> SwapJob {
        let record = &self.history.record;
        let is_protected =
            record.is_newly_compacted() || job.offsets.start < record.uncompacted_end;
        if self.config.trash_ms == 0 || !is_protected {
            return job;
        }

        let reason = TrashReason::NewlyCompacted;
        let removed = self.removed(reason, &job.originals, self.log_start_offset, now);
        SwapJob { removed, ..job }
    }

    /// The part of `segments` that a lowered retention has removed.
    pub(super) fn removed_by_lowered_retention(
        &self,
        segments: &[Segment],
        now: Timestamp,
    ) -> Option<Removed> {
        let trashed = self.trashed_offsets();
        if self.config.trash_ms == 0 || trashed.is_empty() {
            return None;
        }

        let first = segments.partition_point(|segment| {
            self.segment_end_offset(segment.base_offset) <= trashed.start
        });
        let end = segments.partition_point(|segment| segment.base_offset < trashed.end);
        self.removed(TrashReason::RetentionLowered, segments.get(first..end)?, trashed.start, now)
    }

    fn removed(
        &self,
        reason: TrashReason,
        segments: &[Segment],
        first_offset: Offset,
        time: Timestamp,
    ) -> Option<Removed> {
        Some(Removed {
            partition: self.topic_partition.clone(),
            topic_id: self.topic_id.unwrap_or_default(),
            reason,
            time,
            trash_ms: self.config.trash_ms,
            base_offsets: segments.iter().map(|segment| segment.base_offset).collect(),
            first_offset: first_offset.max(segments.first()?.base_offset),
            end_offset: self.segment_end_offset(segments.last()?.base_offset),
            cleaned_end: self.cleaned_end(),
        })
    }

    /// Ends the protection of a change that is old enough, and corrects the times from a clock that was
    /// ahead. `now` is the cluster's time. Returns whether [`Log::begin_checksums`] has to store the result.
    pub fn review_retention(&mut self, now: Timestamp, expiry_time: Timestamp) -> bool {
        if self.history.record.review(now, expiry_time, self.config.trash_ms) {
            self.retention_record_changed();
        }

        let last_arrival = self.history.record.arrivals.last().map(|arrival| arrival.time);
        let has_paused = last_arrival.is_none_or(|time| now.0.saturating_sub(time.0) >= PAUSE_MS);
        (has_paused || self.history.has_unstored_change) && self.schedule_retention_record()
    }

    /// Makes the next write of the checksums due if they lack a part of the record. Returns whether they do.
    pub(super) fn schedule_retention_record(&mut self) -> bool {
        let is_unstored = self.history.has_unstored_change || self.history.has_unstored_arrival;
        let is_due =
            is_unstored && self.stores_retention_record() && self.log_end_offset > Offset(0);
        if is_due {
            self.checksum_changes.changed += 1;
        }
        is_due
    }

    fn stores_retention_record(&self) -> bool {
        self.config.trash_ms > 0 || self.config.ages_from_arrival
    }

    /// The record, for a write of the checksums.
    pub(super) fn retention_record(&self) -> Option<RetentionRecord> {
        self.stores_retention_record().then(|| self.history.record.clone())
    }

    /// Notes a write of the checksums.
    pub(super) fn retention_record_stored(&mut self, checksums: &Checksums) {
        let history = &mut *self.history;
        let Some(stored) = &checksums.retention else {
            history.has_unstored_change = true;
            return;
        };

        let settings =
            |record: &RetentionRecord| (record.limits, record.change(), record.trashed());
        history.has_unstored_change = settings(stored) != settings(&history.record);
        history.has_unstored_arrival = stored.recorded_end != history.record.recorded_end
            || stored.arrivals.last() != history.record.arrivals.last();
    }

    fn retention_record_changed(&mut self) {
        self.history.has_unstored_change = true;
        self.schedule_retention_record();
    }

    /// Compares the configuration with the settings that the record has.
    pub(super) fn record_limits(&mut self) {
        let was_compacted = self.history.record.limits.is_compacted;
        if !self.history.record.set_limits(Limits::of(&self.config)) {
            return;
        }

        if self.config.compact != was_compacted {
            let end = if self.config.compact { self.log_end_offset } else { Offset(0) };
            self.history.record.uncompacted_end = end;
        }

        // A mirror may learn of its source's new retention only after it has followed the log start.
        let first = self.first_base_offset();
        let has_followed = self.start_reason == StartReason::MirrorSource;
        if has_followed && self.is_retention_lowered() && self.trashed_offsets().end <= first {
            self.history.record.trashed_from = first;
            self.history.record.trashed_until = self.log_start_offset;
        }
        self.retention_record_changed();
    }

    /// Forgets the records that the log no longer has.
    pub(super) fn restrict_retention_record(&mut self) {
        let offsets = self.first_base_offset().min(self.log_start_offset)..self.log_end_offset;
        self.history.has_unstored_arrival |= self.history.record.recorded_end > offsets.end;
        self.history.record.restrict_to(&offsets);
    }

    /// Takes over the record of the log that this working copy replaces, and that has not been truncated.
    pub(super) fn adopt_retention_record(&mut self, original: &Self) {
        self.history.clone_from(&original.history);
    }

    /// Starts from the stored record, before recovery can write the checksums again.
    pub(super) fn load_retention_record(&mut self, checksums: Option<&Checksums>) {
        if let Some(record) = checksums.and_then(|checksums| checksums.retention.as_ref()) {
            self.history.record = record.clone();
            self.history.has_unstored_change = !self.stores_retention_record();
        }
    }

    /// Completes the record of a log that is opened. `recovered_from` is its recovery point after a crash.
    /// The records without a stored arrival have arrived by `arrived_by`.
    pub(super) fn recover_retention_record(
        &mut self,
        checksums: Option<&Checksums>,
        recovered_from: Option<Offset>,
        arrived_by: Timestamp,
    ) {
        let end = self.log_end_offset;
        if checksums.is_none_or(|checksums| checksums.retention.is_none()) {
            if self.config.trash_ms > 0 && end > Offset(0) {
                let limits = Limits::of(&self.config);
                self.history.record = RetentionRecord::after_unknown_retention(limits);
            }

            // An earlier release has written the log, or the crash came before the first sync.
            let active = self.active().base_offset;
            self.history.record.recorded_end = recovered_from.map_or(end, |from| from.min(active));
        }
        self.record_limits();
        self.restrict_retention_record();

        let recorded_end = self.history.record.recorded_end;
        if recorded_end < end {
            let base_offset = self.floor_base_offset(recorded_end);
            let time =
                if self.config.ages_from_arrival { arrived_by } else { Timestamp::default() };
            self.history.record.add_arrival(base_offset, end, time);
            self.history.has_unstored_arrival = true;
        }
    }
}
