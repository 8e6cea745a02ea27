//! Appending: a page-cache write to the active segment.

use protocol::{ProducerStateEntry, Timestamp, records::BatchHeader};

use super::Log;
use crate::Error;

impl Log {
    /// Appends one batch, whose base offset and leader epoch are set already: a leader's append.
    ///
    /// Unless [`Log::can_append`], it first rolls the log, and blocks. Only then is `producers`
    /// called, for the producer state before this batch.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. The log is then what it was before.
    ///
    /// # Panics
    /// If the batch doesn't start at the log's end, or isn't as long as its header says.
    pub fn append(
        &mut self,
        batch: &[u8],
        header: &BatchHeader,
        now: Timestamp,
        producers: impl FnOnce() -> Vec<ProducerStateEntry>,
    ) -> Result<(), Error> {
        assert_eq!(header.base_offset, self.log_end_offset, "a leader's log has no gaps");
        self.append_fetched(batch, std::slice::from_ref(header), now, producers)
    }

    /// Appends batches as they were fetched from the leader, all or none. Between them there may be
    /// gaps, where the leader's log is compacted.
    ///
    /// # Errors
    /// As [`Log::append`].
    ///
    /// # Panics
    /// If a batch starts before the end of the one before, or the bytes are not as long as the
    /// headers say, or a roll or a truncation is in progress.
    pub fn append_fetched(
        &mut self,
        batches: &[u8],
        headers: &[BatchHeader],
        now: Timestamp,
        producers: impl FnOnce() -> Vec<ProducerStateEntry>,
    ) -> Result<(), Error> {
        let mut end = self.log_end_offset;
        let mut len = 0;
        for header in headers {
            assert!(header.base_offset >= end, "{} is before {end}", header.base_offset);
            end = header.next_offset();
            len += header.size_in_bytes();
        }
        assert_eq!(len, batches.len(), "the headers are those of the bytes");
        if headers.is_empty() {
            return Ok(());
        }

        assert!(!self.is_rolling && !self.is_truncating, "another job is changing the log");
        self.dir.before_write()?;
        if let Some(job) = self.begin_roll_for(headers, now, producers) {
            self.run_roll(job)?;
        }
        let index_interval_bytes = self.config.index_interval_bytes;
        let active = self.active_mut();
        active.append(batches, headers, index_interval_bytes)?;
        active.set_modified(now);
        for header in headers {
            self.epochs.assign(header.partition_leader_epoch, header.base_offset);
        }
        self.log_end_offset = end;
        Ok(())
    }
}
