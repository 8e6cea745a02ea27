//! Acquisition: which offsets a ShareFetch reads, and which of them its member gets.

use std::{ops::Range, time::Duration};

use protocol::{MemberId, Offset, api::share_fetch::AcquiredRecords, limit, variation::Limit};

use super::{
    partition::{DeliveryConfig, RecordState, SharePartition},
    range_map::len,
};

/// A read spans no longer range of offsets that it cannot acquire, since their batches are sent too.
const UNACQUIRABLE_RANGE_MAX: Limit<i64> = limit!(1000, 1..=20);

/// A batch that was read from the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogBatch {
    /// From the base offset to the offset after the last one.
    pub offsets: Range<Offset>,
    /// False for a marker, an empty batch, and an aborted one under `read_committed`.
    pub is_deliverable: bool,
}

/// The limits of a ShareFetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcquireLimits {
    /// The number of offsets to acquire.
    pub records_max: i64,
    /// Whether that number holds within a batch too (`record_limit`, KIP-1206).
    pub is_exact: bool,
    /// A range of this size in the result is not joined with the next batch.
    pub batch_size: i64,
    /// Whether the response has records of another partition. It then takes no suspect one.
    pub has_other_records: bool,
}

impl AcquireLimits {
    /// Lowers the limits by one partition's records, and returns their number. Suspect ones end the response.
    pub fn deduct(&mut self, acquired: &[AcquiredRecords], config: &DeliveryConfig) -> i64 {
        let count = acquired.iter().map(|it| len(&(it.first_offset..it.last_offset)) + 1).sum();
        let has_suspects = acquired.iter().any(|it| it.delivery_count > suspect_from(config));
        self.records_max = if has_suspects { 0 } else { self.records_max - count };
        self.has_other_records |= count > 0;
        count
    }
}

/// The delivery count of a record that can be acquired now.
fn acquirable(state: &RecordState) -> Option<i16> {
    match *state {
        RecordState::Available { deliveries, backoff_until: None } => Some(deliveries),
        _ => None,
    }
}

impl SharePartition {
    /// The offsets to read for `records_max` records, lowest first. They may lie beyond the log's end.
    /// `None` if nothing can be acquired, whichever records the log has.
    #[must_use]
    pub fn next_read(&self, records_max: i64, config: &DeliveryConfig) -> Option<Range<Offset>> {
        let end = self.records.end();
        let new = end..Offset(end.0.saturating_add(config.unfinished_max - self.unfinished()));
        let again = self.records.iter().filter(|(_, state)| acquirable(state).is_some());
        let mut ranges = again.map(|(range, _)| range).chain([new]).filter(|it| !it.is_empty());
        let mut read = ranges.next()?;
        let mut count = len(&read);
        for range in ranges {
            if count >= records_max || len(&(read.end..range.start)) > UNACQUIRABLE_RANGE_MAX.get()
            {
                break;
            }
            (read.end, count) = (range.end, count + len(&range));
        }
        Some(read.start..read.end.plus(-(count - records_max).max(0)))
    }

    /// Whether the next record to acquire needs a response of its own.
    pub fn is_next_suspect(&self, config: &DeliveryConfig) -> bool {
        self.records
            .iter()
            .find_map(|(_, state)| acquirable(state))
            .is_some_and(|it| it >= suspect_from(config))
    }

    /// Acquires records of `batches`, which a read from `from` has returned. Offsets without a
    /// deliverable record are finished on the way.
    pub fn acquire(
        &mut self,
        member: &MemberId,
        from: Offset,
        batches: &[LogBatch],
        mut limits: AcquireLimits,
        config: &DeliveryConfig,
        now: Duration,
    ) -> Vec<AcquiredRecords> {
        let (mut position, mut acquired) = (from, Vec::<AcquiredRecords>::new());

        let mut new_max = config.unfinished_max - self.unfinished();
        for LogBatch { offsets, is_deliverable } in batches {
            self.skip(position..if *is_deliverable { offsets.start } else { offsets.end });
            position = offsets.end;
            if !is_deliverable {
                continue;
            }
            if limits.records_max <= 0 {
                break;
            }

            for (mut range, deliveries) in self.candidates(offsets, new_max, limits, config) {
                let is_suspect = deliveries >= suspect_from(config);
                match acquired.first().map(|first| first.delivery_count - 1) {
                    None if is_suspect && limits.has_other_records => return acquired,
                    None if is_suspect => {
                        let size = self.isolated_size(&range, offsets, deliveries, config);
                        (limits.records_max, limits.is_exact) =
                            (limits.records_max.min(size), true);
                    }
                    Some(first)
                        if first != deliveries && (is_suspect || first >= suspect_from(config)) =>
                    {
                        return acquired;
                    }
                    _ => {}
                }
                if limits.is_exact {
                    range.end = range.end.min(range.start.plus(limits.records_max));
                }
                if range.is_empty() {
                    return acquired;
                }
                limits.records_max -= len(&range);
                new_max -= len(&(self.records.end()..range.end));
                let (deliveries, member) = (deliveries.saturating_add(1), member.clone());
                let expires_at = now + config.lock_duration;
                let is_last = deliveries >= config.delivery_count_limit;
                let state = RecordState::Acquired { deliveries, member, expires_at, is_last };
                self.records.update(range.clone(), |_| Some(state.clone()));
                self.records.extend_to(range.end, state);
                push(&mut acquired, &range, deliveries, limits.batch_size);
            }
        }
        acquired
    }

    /// The acquirable ranges of a batch, with their delivery counts. `new_max` more records may become
    /// unfinished.
    fn candidates(
        &self,
        batch: &Range<Offset>,
        new_max: i64,
        limits: AcquireLimits,
        config: &DeliveryConfig,
    ) -> Vec<(Range<Offset>, i16)> {
        let known = self.records.within(batch.clone());
        let again = known.filter_map(|(range, state)| Some((range, acquirable(state)?)));
        // The limit is rounded up to the end of a batch too, but at most doubled. That bounds the
        // number of ranges, and so the size of the stored state.
        let excess = if limits.is_exact { 0 } else { config.unfinished_max };
        let end = self.records.end();
        let new = (new_max > 0 && batch.contains(&end))
            .then(|| (end..batch.end.min(end.plus(new_max + excess)), 0));
        again.chain(new).collect()
    }

    /// How many suspect records are delivered together: half as many with each attempt, and only one
    /// in the last. A record that crashes its consumer then takes no other records with it.
    fn isolated_size(
        &self,
        range: &Range<Offset>,
        batch: &Range<Offset>,
        deliveries: i16,
        config: &DeliveryConfig,
    ) -> i64 {
        if deliveries >= config.delivery_count_limit - 1 {
            return 1;
        }
        let mut ranges = self.records.within(range.start..self.records.end());
        let failed_together = ranges.next().map_or(0, |(range, _)| len(&range));
        (failed_together.max(len(batch)) >> (deliveries - suspect_from(config) + 1)).max(1)
    }
}

/// The delivery count from which a record is not delivered together with healthy ones. The limit
/// is at least 2, so a record is never suspect in its first attempt, and always in its last.
fn suspect_from(config: &DeliveryConfig) -> i16 {
    (config.delivery_count_limit + 1) / 2
}

fn push(acquired: &mut Vec<AcquiredRecords>, range: &Range<Offset>, count: i16, batch_size: i64) {
    let (first_offset, last_offset) = (range.start, range.end.plus(-1));
    match acquired.last_mut() {
        Some(last)
            if (last.last_offset.plus(1), last.delivery_count) == (first_offset, count)
                && len(&(last.first_offset..first_offset)) < batch_size =>
        {
            last.last_offset = last_offset;
        }
        _ => acquired.push(AcquiredRecords { first_offset, last_offset, delivery_count: count }),
    }
}
