//! Lowers the end of a manifest, for a restore from a bucket that lacks its last segments, and for a fork.

use protocol::Offset;

use crate::{Entry, Manifest, Page};

impl Manifest {
    /// The page with the record before `offset`, which [`Manifest::truncate`] needs.
    #[must_use]
    pub fn page_before(&self, offset: Offset) -> Option<&Entry> {
        let is_live = offset > self.start_offset;
        self.pages
            .iter()
            .find(|page| is_live && page.start_offset < offset && offset <= page.end_offset)
    }

    /// Drops the segments that start at or above `offset`. `last_page` is that of [`Manifest::page_before`]: its
    /// segments return to the manifest, because the last segment is never in a page.
    pub fn truncate(&mut self, offset: Offset, last_page: Option<&Page>) {
        if offset >= self.end_offset {
            return;
        }

        if let Some(page) = last_page {
            self.segments = page.segments_from(self.start_offset).to_vec();
        }
        let is_empty = offset <= self.start_offset;
        self.pages.retain(|page| !is_empty && page.end_offset < offset);
        self.segments.retain(|segment| !is_empty && segment.start_offset < offset);

        let end = self.segments.last().map_or(self.start_offset, |last| last.end_offset);
        self.end_offset = end;
        self.last_batch.take_if(|batch| batch.last_offset >= end);
        self.batches_end = self.batches_end.min(end);
        if self.restarted_at > end {
            self.restarted_at = Offset(0);
        }
        self.epochs.retain(|epoch| epoch.start_offset < end);
        self.cut_transactions.retain(|transaction| transaction.last_offset <= end);
    }
}

#[cfg(test)]
mod tests {
    use protocol::{LeaderEpoch, ProducerId};

    use super::*;
    use crate::{
        AbortedRange,
        test_data::{manifest, paged},
    };

    #[test]
    fn truncated_manifest_equals_the_one_before_the_dropped_segments() {
        for count in 0..=9 {
            let (mut truncated, pages) = paged(9, 4);
            let end = Offset(10 * i64::from(count));
            let entry = truncated.page_before(end).copied();
            let last_page = entry.and_then(|entry| pages.iter().find(|page| page.id == entry.id));

            truncated.truncate(end, last_page);
            assert_eq!(truncated, paged(count, 4).0, "{count} segments");
        }
    }

    #[test]
    fn offset_within_a_segment_keeps_the_segment() {
        let mut truncated = manifest(5);
        truncated.truncate(Offset(21), None);
        assert_eq!(truncated, manifest(3));
    }

    #[test]
    fn offset_below_the_log_start_leaves_an_empty_log() {
        let (mut truncated, _) = paged(9, 4);
        truncated.advance_start(Offset(55), None);
        assert_eq!(truncated.page_before(Offset(50)), None);

        truncated.truncate(Offset(50), None);
        assert_eq!((truncated.start_offset, truncated.end_offset), (Offset(55), Offset(55)));
        assert_eq!(truncated.live_entries(None).count(), 0);
        assert_eq!(truncated.epoch_for_offset(Offset(54)), Some(LeaderEpoch(10)));
    }

    #[test]
    fn abort_by_an_earlier_restore_goes_with_its_offset() {
        let aborted_at = |last_offset| AbortedRange {
            producer_id: ProducerId(7),
            first_offset: Offset(5),
            last_offset: Offset(last_offset),
        };
        let mut truncated = manifest(5);
        truncated.cut_transactions = vec![aborted_at(20), aborted_at(40)];

        truncated.truncate(Offset(20), None);
        assert_eq!(truncated.cut_transactions, [aborted_at(20)]);
    }
}
