//! Appending: a page-cache write to the active segment.
//!
//! An append syncs nothing. Its records become durable with a later sync of the log (`sync`), or of
//! the journal (`journaling`).

use protocol::{Timestamp, records::BatchHeader};

use super::Log;
use crate::{Error, ProducerState};

impl Log {
    /// Appends one batch as the leader. Its base offset and leader epoch must already be set.
    ///
    /// If [`Log::can_append`] is false, this first rolls the log, which blocks. `producers` is
    /// called only for a roll, and returns the producer state before this batch.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. The log's records are then unchanged.
    ///
    /// # Panics
    /// If the batch does not start at the log end offset, or its length differs from the header's.
    pub fn append<P: ProducerState>(
        &mut self,
        batch: &[u8],
        header: &BatchHeader,
        now: Timestamp,
        producers: impl FnOnce() -> P,
    ) -> Result<(), Error> {
        assert_eq!(
            header.base_offset, self.log_end_offset,
            "a leader must append at the log end offset"
        );
        self.append_fetched(batch, std::slice::from_ref(header), now, producers)
    }

    /// Appends batches fetched from the leader, all or none. They may have offset gaps if the
    /// leader's log is compacted.
    ///
    /// # Errors
    /// As [`Log::append`].
    ///
    /// # Panics
    /// If a batch overlaps the previous one, the length of `batches` differs from the headers'
    /// total, or a roll or a truncation is in progress.
    pub fn append_fetched<P: ProducerState>(
        &mut self,
        batches: &[u8],
        headers: &[BatchHeader],
        now: Timestamp,
        producers: impl FnOnce() -> P,
    ) -> Result<(), Error> {
        // The caller has validated the batches, so a mismatch here is a bug.
        let mut end = self.log_end_offset;
        let mut len = 0;
        for header in headers {
            assert!(
                header.base_offset >= end,
                "base offset {} is below the previous end offset {end}",
                header.base_offset
            );
            end = header.next_offset();
            len += header.size_in_bytes();
        }
        assert_eq!(len, batches.len(), "the headers must match the batch bytes");

        if headers.is_empty() {
            return Ok(());
        }

        assert!(self.job.is_none(), "a roll or truncation is in progress");
        self.dir.before_write()?;

        // A roll blocks. An owner with a lock checks `can_append` first, and rolls outside the lock.
        if let Some(job) = self.begin_roll_for(headers, now, producers) {
            self.run_roll(job)?;
        }

        let index_interval_bytes = self.config.index_interval_bytes;
        let active = self.active_mut();
        active.append(batches, headers, index_interval_bytes)?;
        active.set_modified(now);

        // A follower learns from the batches where each leader epoch starts (KIP-101).
        for header in headers {
            self.epochs.assign(header.partition_leader_epoch, header.base_offset);
        }

        // The journal needs the old log end offset to detect gaps, so that offset moves last.
        self.journal_append(batches, headers, end);
        self.log_end_offset = end;
        Ok(())
    }
}
