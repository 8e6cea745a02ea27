//! The relations between a log's offsets, segments, leader epochs and snapshots.

use super::Log;

impl Log {
    /// Checks a log whose last change has succeeded, or can be retried. Only the first and the last
    /// segment are checked, because the log changes at its ends. The cost does not grow with the log.
    ///
    /// # Panics
    /// If the log is inconsistent.
    pub fn assert_invariants(&self) {
        let end = self.log_end_offset;
        assert!(self.log_start_offset <= end, "the log starts after its end");
        // A follower rolls to a fetched batch that lies beyond a large gap, and appends it later.
        assert!(
            self.active().base_offset <= end || self.active().size == 0,
            "the active segment starts after the log's end"
        );
        assert!(self.recovery_point <= self.durable_end() && self.durable_end() <= end);

        assert!(self.snapshots.last() <= Some(&end), "a producer snapshot is ahead of the log");
        assert!(
            self.epochs.latest().is_none_or(|latest| latest.start_offset <= end),
            "a leader epoch starts after the log's end"
        );

        for changes in [self.dir_changes, self.checksum_changes] {
            assert!(changes.synced <= changes.changed);
        }

        let ends = [self.segments.first_key_value(), self.segments.last_key_value()];
        for (base_offset, segment) in ends.into_iter().flatten() {
            assert_eq!(*base_offset, segment.base_offset);
            assert!(
                segment.synced_size <= Some(segment.size),
                "a segment is synced beyond its end"
            );
        }
    }
}
