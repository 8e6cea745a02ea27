//! The file `partition.checksums`, which describes the other files of a partition. Kafka's formats have
//! no checksum for indexes and the leader epoch checkpoint, and no record of which segments exist.
//!
//! If the file is missing, damaged or stale, as after a rollback to a build that does not write it, the
//! files that it does not confirm are checked against the log. In a compacted log, a stale file
//! can hide a missing segment.

use std::path::Path;

use bytes::Bytes;
use protocol::{Offset, Stored as _, Timestamp, TopicId, records::crc32c};

use crate::{
    Error, LogDir, disk::write_temporary, error::is_resource_exhausted,
    retention_record::RetentionRecord,
};

pub(crate) const FILE_NAME: &str = "partition.checksums";

protocol::stored! {
    /// The content of the file. A CRC-32C of it follows.
    type 1, versions 0..=0;
    Checksums {
        topic_id: TopicId { 0.. },
        /// The log started at or below this offset, so a first segment above it reveals a missing one.
        log_start_offset: Offset { 0.. },
        /// The offset after the last tombstone or transaction marker that compaction has removed.
        tombstones_removed_before: Offset { 0.. },
        /// The CRC of `leader-epoch-checkpoint`; -1 if it is unknown.
        epochs_crc: i64 { 0.. },
        /// The segments that are known to be complete, in ascending order.
        segments: Vec<SegmentChecksums> { 0.. },
        /// Whether the owner acknowledges only synced records, and has all that it has acknowledged.
        is_synced_before_acks: bool { 0.., tag 0 },
        /// Null if neither arrival times nor the trash apply to the log.
        retention: Option<RetentionRecord> { 0.., tag 1 },
    }
}

protocol::wire_struct! {
    /// One segment. A checksum is -1 if it is unknown.
    #[derive(Copy)]
    SegmentChecksums {
        base_offset: Offset { 0.. },
        /// The next segment's base offset, or the log end offset.
        end_offset: Offset { 0.. },
        size: u64 { 0.. },
        /// One CRC over the offset index and the time index.
        indexes_crc: i64 { 0.. },
        txn_index_checksum: i64 { 0.. },
        /// The largest timestamp. It is valid if `max_timestamp_offset` is not -1.
        max_timestamp: Timestamp { 0.. },
        max_timestamp_offset: Offset { 0.. },
        /// When the batches were written or last verified.
        verified_at: Timestamp { 0.. },
    }
}

impl SegmentChecksums {
    /// An entry that every closed segment at this offset contradicts, so that each start reads it.
    pub(crate) fn contradicting(base_offset: Offset) -> Self {
        let mut entry = Self { base_offset, end_offset: base_offset, size: 0, ..Self::default() };
        entry.forget_content();
        entry
    }

    /// Keeps only the offsets and the size, so that the entry confirms no file.
    pub(crate) fn forget_content(&mut self) {
        (self.indexes_crc, self.txn_index_checksum) = (encode(None), encode(None));
        (self.max_timestamp_offset, self.verified_at) = (Offset(-1), Timestamp::default());
    }
}

impl Checksums {
    /// Reads the file in a partition directory. `None` if it is missing or damaged. Blocks.
    pub(crate) fn read(dir: &LogDir, path: &Path) -> Result<Option<Self>, Error> {
        let path = path.join(FILE_NAME);
        let bytes = dir.read_derived(&path)?;
        let valid = bytes
            .split_last_chunk()
            .filter(|(body, crc)| crc32c(body) == u32::from_be_bytes(**crc));
        Ok(valid.and_then(|(body, _)| Self::from_bytes(Bytes::copy_from_slice(body)).ok()))
    }

    /// Replaces the file; the caller syncs the directory. Returns false if the disk is full. The old file
    /// then stays: it still shows which segments exist. Blocks.
    pub(crate) fn write(&self, dir: &LogDir, path: &Path) -> Result<bool, Error> {
        let (path, body) = (path.join(FILE_NAME), self.to_bytes());
        let bytes = [&body[..], &crc32c(&body).to_be_bytes()].concat();
        // Without closed segments, checking the log costs less than a sync for every partition. Closed
        // segments that are missing or being replaced have no entry, and only this file shows the former.
        let has_closed_segments = self.segments.len() > 1
            || self.segments.iter().any(|segment| segment.base_offset > self.log_start_offset);
        let needs_sync = has_closed_segments
            || self.is_synced_before_acks
            || self.tombstones_removed_before > Offset(0);
        let replaced = write_temporary(dir.disk(), &path, &bytes).and_then(|(temporary, file)| {
            if needs_sync {
                file.sync_data()?;
            }
            dir.disk().rename(&temporary, &path)
        });
        match replaced {
            Err(error) if is_resource_exhausted(&error) => Ok(false),
            replaced => dir.check(&path, replaced).map(|()| true),
        }
    }

    pub(crate) fn segment(&self, base_offset: Offset) -> Option<&SegmentChecksums> {
        let at = self.segments.binary_search_by_key(&base_offset, |segment| segment.base_offset);
        self.segments.get(at.ok()?)
    }
}

/// A checksum as the file stores it.
pub(crate) fn encode(checksum: Option<u32>) -> i64 {
    checksum.map_or(-1, i64::from)
}

pub(crate) fn decode(checksum: i64) -> Option<u32> {
    u32::try_from(checksum).ok()
}
