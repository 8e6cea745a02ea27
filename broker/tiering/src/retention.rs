//! The rules by which a leader copies segments, and deletes them from each tier.

use protocol::{Offset, Timestamp, bug};
use storage::SegmentSummary;

use crate::{Manifest, Page};

/// The age below which a short `local.retention.ms` closes no segment.
const ROLL_AGE_MS_MIN: i64 = 1_000;

/// A pair of retention limits. `None` is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The age limit.
    pub ms: Option<i64>,
    /// The size to retain.
    pub bytes: Option<u64>,
}

/// The age, or the size of the later segments, at which a segment is copied (KIP-1241). `None` never triggers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyLag {
    /// `remote.copy.lag.ms`.
    pub ms: Option<i64>,
    /// `remote.copy.lag.bytes`.
    pub bytes: Option<u64>,
}

/// Records that retention deletes together.
#[derive(Clone, Copy, Debug)]
struct Span {
    end_offset: Offset,
    size: u64,
    timestamp: Timestamp,
}

impl Retention {
    /// The limits that apply at `now`. In a topic that was restored from a backup, no record is older than the restore.
    #[must_use]
    pub fn after_restore(self, restored_at: Option<Timestamp>, now: Timestamp) -> Self {
        match restored_at {
            Some(restored_at) if !self.is_expired(restored_at, now) => Self { ms: None, ..self },
            _ => self,
        }
    }

    /// The log start offset that these limits call for, over both tiers.
    ///
    /// Without `first_page`, or if a later page is partly due, the result may be too low. The caller loads the
    /// new first page, and asks again.
    #[must_use]
    pub fn log_start(
        self,
        manifest: &Manifest,
        first_page: Option<&Page>,
        local: &[SegmentSummary],
        last_stable_offset: Offset,
        now: Timestamp,
    ) -> Offset {
        let remote = manifest.live_entries(first_page).map(|entry| Span {
            end_offset: entry.end_offset,
            size: entry.size,
            timestamp: entry.retention_timestamp,
        });
        let counts_twice = bug!(SizeRetentionCountsCopiesTwice);
        let copied_end = if counts_twice { manifest.start_offset } else { manifest.end_offset };
        let uncopied = local.iter().filter(|it| it.offsets.end > copied_end).map(|segment| Span {
            end_offset: segment.offsets.end,
            // Another leader has copied part of this segment. Counting that twice would delete too much.
            size: if segment.offsets.start < copied_end && !counts_twice {
                0
            } else {
                segment.size
            },
            timestamp: segment.retention_timestamp.max(segment.arrived_at),
        });
        let end = self.deleted_end(remote.chain(uncopied), last_stable_offset, now);
        end.max(manifest.start_offset)
    }

    /// The end of the oldest spans that exceed a limit, by Kafka's rules, and at most `limit`.
    fn deleted_end(
        self,
        spans: impl Iterator<Item = Span> + Clone,
        limit: Offset,
        now: Timestamp,
    ) -> Offset {
        let mut left = spans.clone().fold(0, |sum: u64, span| sum.saturating_add(span.size));
        let mut end = Offset(0);
        for span in spans.take_while(|span| span.end_offset <= limit) {
            left = left.saturating_sub(span.size);
            let is_excess = self.bytes.is_some_and(|bytes| left >= bytes);
            if !is_excess && !self.is_expired(span.timestamp, now) {
                break;
            }
            end = span.end_offset;
        }
        end
    }

    fn is_expired(self, timestamp: Timestamp, now: Timestamp) -> bool {
        self.ms.is_some_and(|ms| now.0.saturating_sub(timestamp.0) > ms)
    }
}

/// The time from which local retention counts. A record from the future must not keep a copied segment on the
/// disk (KAFKA-20609).
fn local_timestamp(segment: &SegmentSummary, now: Timestamp) -> Timestamp {
    if segment.retention_timestamp > now { segment.created } else { segment.retention_timestamp }
}

/// The offset from which the local log has to keep its records, by a confirmed manifest.
#[must_use]
pub fn local_start(
    confirmed: &Manifest,
    local: &[SegmentSummary],
    local_retention: Retention,
    now: Timestamp,
) -> Offset {
    let spans = local.iter().map(|segment| Span {
        end_offset: segment.offsets.end,
        size: segment.size,
        timestamp: local_timestamp(segment, now),
    });
    let limit = if bug!(LocalRetentionIgnoresTieredOffset) {
        Offset(i64::MAX)
    } else {
        confirmed.end_offset
    };
    local_retention.deleted_end(spans, limit, now).max(confirmed.start_offset)
}

/// Whether the active segment has to be closed, so that it can be copied. An append does that too, but an idle
/// partition's last records would stay out of the bucket.
///
/// The records of a backfill are past the local retention on arrival. As in Kafka, they close one segment for each
/// `log.retention.check.interval.ms`.
#[must_use]
pub fn is_roll_due(
    local: &[SegmentSummary],
    local_retention: Retention,
    segment_ms: i64,
    check_interval_ms: i64,
    now: Timestamp,
) -> bool {
    local.last().filter(|it| it.is_active && it.size > 0).is_some_and(|active| {
        let age_ms = now.0.saturating_sub(active.created.0);
        let is_expired = local_retention.is_expired(local_timestamp(active, now), now)
            || local_retention.bytes == Some(0);
        let age_ms_min = local_retention
            .ms
            .map_or(check_interval_ms, |ms| ms.max(ROLL_AGE_MS_MIN).min(check_interval_ms));
        age_ms > segment_ms || (is_expired && age_ms >= age_ms_min)
    })
}

/// The closed segments that are due for a copy, oldest first. The first may start below the tiered offset.
pub fn copy_backlog(
    tiered_offset: Offset,
    local: &[SegmentSummary],
    last_stable_offset: Offset,
    lag: CopyLag,
    now: Timestamp,
) -> impl Iterator<Item = &SegmentSummary> {
    let uncopied = &local[local.partition_point(|it| it.offsets.end <= tiered_offset)..];
    let mut newer_bytes: u64 = uncopied.iter().map(|segment| segment.size).sum();
    uncopied.iter().take_while(move |segment| {
        newer_bytes -= segment.size;
        let age_ms = now.0.saturating_sub(segment.retention_timestamp.0);
        let is_due = lag.ms.is_some_and(|ms| age_ms < 0 || age_ms >= ms)
            || lag.bytes.is_some_and(|bytes| newer_bytes >= bytes);
        let is_stable =
            segment.offsets.end <= last_stable_offset || bug!(CopyPassesLastStableOffset);
        !segment.is_active && is_stable && is_due
    })
}

/// The segment to copy now. It has to be synced, so that no power loss leaves the leader behind its bucket.
#[must_use]
pub fn next_to_copy<'a>(
    mut backlog: impl Iterator<Item = &'a SegmentSummary>,
) -> Option<&'a SegmentSummary> {
    backlog.next().filter(|segment| segment.is_durable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_data::{local, manifest, paged};

    const ALL_STABLE: Offset = Offset(1000);

    fn by_size(bytes: u64) -> Retention {
        Retention { ms: None, bytes: Some(bytes) }
    }

    fn by_age(ms: i64) -> Retention {
        Retention { ms: Some(ms), bytes: None }
    }

    #[test]
    fn size_retention_counts_a_copied_segment_once() {
        let start = |bytes| {
            by_size(bytes).log_start(&manifest(4), None, &local(2..6), ALL_STABLE, Timestamp(0))
        };
        assert_eq!([600, 501, 500, 100].map(|bytes| start(bytes).0), [0, 0, 10, 50]);
    }

    #[test]
    fn partly_copied_segment_does_not_count() {
        let mut local = local(3..6);
        local[0].offsets.end = Offset(45);
        local[1].offsets.start = Offset(45);
        let start = by_size(600).log_start(&manifest(4), None, &local, ALL_STABLE, Timestamp(0));
        assert_eq!(start, Offset(0));
    }

    #[test]
    fn age_retention_waits_for_its_own_length_after_a_restore() {
        let limits = Retention { ms: Some(100), bytes: Some(7) };
        let at = |now| limits.after_restore(Some(Timestamp(1000)), Timestamp(now));

        assert_eq!([at(1100), at(1101)], [by_size(7), limits]);
        assert_eq!(limits.after_restore(None, Timestamp(0)), limits);
    }

    #[test]
    fn age_retention_ends_at_the_last_stable_offset() {
        let start = |ms, stable| {
            by_age(ms)
                .log_start(&manifest(2), None, &local(2..5), Offset(stable), Timestamp(9000))
                .0
        };
        assert_eq!(
            [start(8000, 50), start(7999, 50), start(0, 35), start(i64::MAX, 50)],
            [0, 10, 30, 0]
        );
    }

    #[test]
    fn backfill_counts_from_its_arrival_except_on_the_disk() {
        let mut local = local(0..3);
        local[1].arrived_at = Timestamp(9000);

        let start = by_age(100).log_start(&manifest(0), None, &local, ALL_STABLE, Timestamp(9000));
        assert_eq!(start, Offset(10));
        assert_eq!(local_start(&manifest(2), &local, by_age(100), Timestamp(9000)), Offset(20));
    }

    #[test]
    fn retention_reaches_into_a_page_once_it_is_loaded() {
        let (mut manifest, pages) = paged(9, 4);
        let start = |manifest: &Manifest, page| {
            by_size(300).log_start(manifest, page, &[], ALL_STABLE, Timestamp(0))
        };
        assert_eq!(start(&manifest, Some(&pages[0])), Offset(40));
        manifest.advance_start(Offset(40), None);
        assert_eq!(start(&manifest, Some(&pages[1])), Offset(60));
    }

    #[test]
    fn local_retention_deletes_only_copied_segments() {
        let start =
            |copied| local_start(&manifest(copied), &local(0..6), by_size(200), Timestamp(9000)).0;
        assert_eq!([0, 3, 5].map(start), [0, 30, 40]);
    }

    #[test]
    fn future_timestamp_does_not_keep_a_copied_segment() {
        let mut local = local(0..2);
        local[0].retention_timestamp = Timestamp(i64::MAX);
        assert_eq!(local_start(&manifest(1), &local, by_age(8500), Timestamp(9000)), Offset(10));
    }

    #[test]
    fn idle_active_segment_rolls_by_either_age() {
        let is_due = |retention, segment_ms| {
            is_roll_due(&local(0..2), retention, segment_ms, 300_000, Timestamp(5000))
        };
        assert!(!is_due(by_age(3000), 4000));
        assert!(is_due(by_age(2999), 4000) && is_due(by_age(3000), 3999));
    }

    #[test]
    fn backfill_closes_one_segment_for_each_retention_check() {
        let active = [SegmentSummary { created: Timestamp(90_000), ..local(0..1).remove(0) }];
        let is_due = |now| is_roll_due(&active, by_age(50_000), i64::MAX, 3_000, Timestamp(now));
        assert_eq!([92_999, 93_000].map(is_due), [false, true]);
    }

    #[test]
    fn size_retention_passes_a_segment_that_the_log_starts_in() {
        let (mut manifest, retention) = (manifest(0), Retention { ms: None, bytes: Some(200) });
        manifest.advance_start(Offset(5), None);
        assert_eq!(
            retention.log_start(&manifest, None, &local(0..5), Offset(50), Timestamp(0)),
            Offset(30)
        );
    }

    #[test]
    fn segments_are_copied_when_stable_and_past_a_lag() {
        let local = local(0..6);
        let count = |stable, ms, bytes| {
            copy_backlog(Offset(15), &local, Offset(stable), CopyLag { ms, bytes }, Timestamp(6000))
                .count()
        };
        assert_eq!(count(60, Some(0), None), 4, "all but the active one");
        assert_eq!(count(39, Some(0), None), 2);
        assert_eq!(count(60, Some(3000), None), 2);
        assert_eq!(count(60, Some(9000), Some(200)), 3);
        assert_eq!(count(60, None, None), 0);
    }
}
