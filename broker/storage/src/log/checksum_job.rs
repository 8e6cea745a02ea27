//! Writing `partition.checksums`. A sync does that too, so the job runs alone only after a check.

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use protocol::{Offset, records::crc32c};

use super::Log;
use crate::{
    Error, LogDir,
    checksums::{self, Checksums, SegmentChecksums},
    leader_epoch_cache::LeaderEpochCache,
    segment::Segment,
    time_index::TimeEntry,
    walk::EndGap,
};

/// The owner's promise to acknowledge only synced records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncPromise {
    /// The promise is not made, or is withdrawn.
    None,
    /// The promise is made, and holds once the earlier records are synced.
    AfterSync,
    /// The promise holds for all records.
    Kept,
}

/// One write of the file. No sync, deletion, swap or truncation of the log may overlap with it.
#[derive(Debug)]
#[must_use = "nothing is written before this is run and passed to `Log::finish_checksums`"]
pub struct ChecksumJob {
    dir: Arc<LogDir>,
    path: PathBuf,
    pub(super) checksums: Checksums,
    /// The closed segments whose index CRC and largest timestamp the job has to read.
    unread: Vec<Segment>,
    /// The log's count of checksum changes when the job was prepared.
    changes: u64,
    follows_sync: bool,
    /// The index CRCs of `unread`, once the file is written.
    written: OnceLock<Vec<u32>>,
}

impl ChecksumJob {
    /// Writes the file, unless the disk is full. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn run(&self) -> Result<(), Error> {
        self.dir.before_write()?;

        let mut checksums = self.checksums.clone();
        let mut crcs = Vec::new();
        for segment in &self.unread {
            let read =
                segment.read_indexes_crc().and_then(|crc| Ok((crc, segment.max_timestamp()?)));
            let (crc, max) = match read {
                // A read or a check reports the missing file.
                Err(error) if error.is_not_found() => return Ok(()),
                read => read?,
            };
            crcs.push(crc);

            let index =
                checksums.segments.partition_point(|entry| entry.base_offset < segment.base_offset);
            let entry = &mut checksums.segments[index];
            entry.indexes_crc = crc.into();
            entry.max_timestamp = max.timestamp;
            entry.max_timestamp_offset = max.offset;
        }

        let is_written = checksums.write(&self.dir, &self.path)?;
        if is_written {
            self.written.get_or_init(|| crcs);
        }
        Ok(())
    }
}

impl Log {
    /// Whether the owner has synced each record before acknowledging it, and no synced record is
    /// known to be lost.
    #[must_use]
    pub fn is_synced_before_acks(&self) -> bool {
        self.synced_before_acks == SyncPromise::Kept
    }

    /// Makes or withdraws the owner's promise to acknowledge only synced records. Returns whether a
    /// sync has to store the change.
    pub fn set_synced_before_acks(&mut self, is_promised: bool) -> bool {
        let was_promised = self.synced_before_acks != SyncPromise::None;
        if is_promised == was_promised {
            return false;
        }

        self.synced_before_acks =
            if is_promised { SyncPromise::AfterSync } else { SyncPromise::None };
        self.checksum_changes.changed += 1;
        true
    }

    /// Prepares the write of the checksums; `None` if the file is up to date.
    pub fn begin_checksums(&self) -> Option<ChecksumJob> {
        if !self.has_unwritten_checksums() {
            return None;
        }
        Some(self.checksum_job(None))
    }

    pub(super) fn has_unwritten_checksums(&self) -> bool {
        self.checksum_changes.changed != self.checksum_changes.synced
    }

    /// Prepares a write of the checksums. `synced_epochs` is set if the job follows a sync, which
    /// makes all segments durable.
    pub(super) fn checksum_job(&self, synced_epochs: Option<&LeaderEpochCache>) -> ChecksumJob {
        let follows_sync = synced_epochs.is_some();
        let active = self.active().base_offset;

        // The file lists the segments that are known to be complete. A closed one must be durable.
        let is_recorded = |segment: &&Segment| {
            segment.end_gap == EndGap::Accepted
                && (follows_sync || segment.is_durable() || segment.base_offset == active)
        };
        let mut segments = Vec::new();
        for segment in self.all_segments() {
            let former =
                self.damage.recorded.iter().find(|entry| entry.base_offset == segment.base_offset);
            if let Some(former) = former {
                // The former entry is the evidence of the damage.
                segments.push(*former);
            } else if is_recorded(&segment) {
                segments.push(self.checksums_of(segment));
            }
        }

        // Likewise, a log start offset below the first segment is the evidence of missing ones.
        let has_lost_start = self.damage.holes.first().is_some_and(|hole| hole.segment.is_none());
        let log_start_offset = if has_lost_start {
            self.log_start_offset
        } else {
            self.log_start_offset.max(self.first_base_offset())
        };

        let epochs = synced_epochs.or(self.checkpointed_epochs.as_ref());
        let checksums = Checksums {
            topic_id: self.topic_id.unwrap_or_default(),
            log_start_offset,
            tombstones_removed_before: self.tombstones_removed_before,
            epochs_crc: checksums::encode(epochs.map(|epochs| crc32c(epochs.format().as_bytes()))),
            segments,
            is_synced_before_acks: self.is_synced_before_acks()
                || (self.synced_before_acks == SyncPromise::AfterSync && follows_sync),
            retention: self.retention_record(),
        };

        // Reading indexes blocks, so the job does that outside the partition lock.
        let is_unread = |segment: &&Segment| {
            segment.indexes_crc.is_none()
                && segment.base_offset != active
                && !self.has_holes_in(segment.base_offset)
        };
        ChecksumJob {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            checksums,
            unread: self.all_segments().filter(is_recorded).filter(is_unread).cloned().collect(),
            changes: self.checksum_changes.changed,
            follows_sync,
            written: OnceLock::new(),
        }
    }

    /// The checksums as they are known without any read.
    pub(super) fn known_checksums(&self) -> Checksums {
        self.checksum_job(None).checksums
    }

    fn checksums_of(&self, segment: &Segment) -> SegmentChecksums {
        let unknown = TimeEntry { timestamp: protocol::Timestamp::default(), offset: Offset(-1) };
        let max = segment.cached_max_timestamp().unwrap_or(unknown);
        let txn_index = &segment.txn_index;
        let txn_index_checksum =
            if txn_index.is_verified { Some(txn_index.checksum()) } else { None };

        SegmentChecksums {
            base_offset: segment.base_offset,
            end_offset: self.segment_end_offset(segment.base_offset),
            size: segment.size,
            indexes_crc: checksums::encode(segment.indexes_crc),
            txn_index_checksum: checksums::encode(txn_index_checksum),
            max_timestamp: max.timestamp,
            max_timestamp_offset: max.offset,
            verified_at: segment.verified_at,
        }
    }

    /// Applies a job that has run.
    pub fn finish_checksums(&mut self, job: &ChecksumJob) {
        let Some(crcs) = job.written.get() else { return };
        self.checksum_changes.synced = self.checksum_changes.synced.max(job.changes);
        self.retention_record_stored(&job.checksums);
        if !job.follows_sync {
            self.schedule_postponed_checksums();
        }

        // A pending promise holds once the file records it. Until then, the file stays out of date.
        match (self.synced_before_acks, job.checksums.is_synced_before_acks) {
            (SyncPromise::AfterSync, true) => self.synced_before_acks = SyncPromise::Kept,
            (SyncPromise::AfterSync, false) => self.checksum_changes.changed += 1,
            _ => {}
        }

        // Keep the values that the job has read, unless their segment has changed meanwhile.
        for (read, crc) in job.unread.iter().zip(crcs) {
            let segment = self.segments.get_mut_keeping_size(read.base_offset);
            if let Some(segment) = segment.filter(|segment| segment.content == read.content) {
                segment.indexes_crc = Some(*crc);
                segment.adopt_timestamps(read);
            }
        }
    }
}
