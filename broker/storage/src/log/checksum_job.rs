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
    None,
    /// It holds once the earlier records are synced.
    AfterSync,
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
    changes: u64,
    /// Those CRCs, once the file is written.
    written: OnceLock<Vec<u32>>,
}

impl ChecksumJob {
    /// Writes the file, unless the disk is full. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn run(&self) -> Result<(), Error> {
        self.dir.before_write()?;
        let (mut checksums, mut crcs) = (self.checksums.clone(), Vec::new());
        for segment in &self.unread {
            let (crc, max) = match segment
                .read_indexes_crc()
                .and_then(|crc| Ok((crc, segment.max_timestamp()?)))
            {
                // A read or a check reports the missing file.
                Err(error) if error.is_not_found() => return Ok(()),
                read => read?,
            };
            crcs.push(crc);
            let at = checksums.segments.partition_point(|it| it.base_offset < segment.base_offset);
            let entry = &mut checksums.segments[at];
            (entry.indexes_crc, entry.max_timestamp, entry.max_timestamp_offset) =
                (crc.into(), max.timestamp, max.offset);
        }
        if checksums.write(&self.dir, &self.path)? {
            self.written.get_or_init(|| crcs);
        }
        Ok(())
    }
}

impl Log {
    /// Whether the owner has synced each record before acknowledging it, and no synced record is known to be lost.
    #[must_use]
    pub fn is_synced_before_acks(&self) -> bool {
        self.synced_before_acks == SyncPromise::Kept
    }

    /// Makes or withdraws that promise. Returns whether a sync has to store the change.
    pub fn set_synced_before_acks(&mut self, is_promised: bool) -> bool {
        let changes = is_promised == (self.synced_before_acks == SyncPromise::None);
        if changes {
            self.synced_before_acks =
                if is_promised { SyncPromise::AfterSync } else { SyncPromise::None };
            self.checksum_changes.changed += 1;
        }
        changes
    }

    /// Prepares the write of the checksums; `None` if the file is up to date.
    pub fn begin_checksums(&self) -> Option<ChecksumJob> {
        self.has_unwritten_checksums().then(|| self.checksum_job(None))
    }

    pub(super) fn has_unwritten_checksums(&self) -> bool {
        self.checksum_changes.changed != self.checksum_changes.synced
    }

    /// `synced_epochs` is set if the job follows a sync, which makes all segments durable.
    pub(super) fn checksum_job(&self, synced_epochs: Option<&LeaderEpochCache>) -> ChecksumJob {
        let active = self.active().base_offset;
        let is_recorded = |segment: &&Segment| {
            segment.end_gap == EndGap::Accepted
                && (synced_epochs.is_some()
                    || segment.is_durable()
                    || segment.base_offset == active)
        };
        let mut segments = Vec::new();
        for segment in self.all_segments() {
            match self.damage.recorded.iter().find(|it| it.base_offset == segment.base_offset) {
                // The former entry is the evidence of the damage.
                Some(former) => segments.push(*former),
                None => segments
                    .extend(Some(segment).filter(is_recorded).map(|it| self.checksums_of(it))),
            }
        }
        let is_unread = |it: &&Segment| {
            it.indexes_crc.is_none()
                && it.base_offset != active
                && !self.has_holes_in(it.base_offset)
        };
        let epochs = synced_epochs.or(self.checkpointed_epochs.as_ref());
        let has_lost_start = self.damage.holes.first().is_some_and(|hole| hole.segment.is_none());
        let checksums = Checksums {
            topic_id: self.topic_id.unwrap_or_default(),
            log_start_offset: match has_lost_start {
                true => self.log_start_offset,
                false => self.log_start_offset.max(self.first_base_offset()),
            },
            tombstones_removed_before: self.tombstones_removed_before,
            epochs_crc: checksums::encode(epochs.map(|epochs| crc32c(epochs.format().as_bytes()))),
            segments,
            is_synced_before_acks: self.is_synced_before_acks()
                || (self.synced_before_acks == SyncPromise::AfterSync && synced_epochs.is_some()),
        };
        ChecksumJob {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            checksums,
            unread: self.all_segments().filter(is_recorded).filter(is_unread).cloned().collect(),
            changes: self.checksum_changes.changed,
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
        SegmentChecksums {
            base_offset: segment.base_offset,
            end_offset: self.segment_end_offset(segment.base_offset),
            size: segment.size,
            indexes_crc: checksums::encode(segment.indexes_crc),
            txn_index_checksum: checksums::encode(
                txn_index.is_verified.then(|| txn_index.checksum()),
            ),
            max_timestamp: max.timestamp,
            max_timestamp_offset: max.offset,
            verified_at: segment.verified_at,
        }
    }

    /// Applies a job that has run.
    pub fn finish_checksums(&mut self, job: &ChecksumJob) {
        let Some(crcs) = job.written.get() else { return };
        self.checksum_changes.synced = self.checksum_changes.synced.max(job.changes);
        match (self.synced_before_acks, job.checksums.is_synced_before_acks) {
            (SyncPromise::AfterSync, true) => self.synced_before_acks = SyncPromise::Kept,
            (SyncPromise::AfterSync, false) => self.checksum_changes.changed += 1,
            _ => {}
        }
        for (read, crc) in job.unread.iter().zip(crcs) {
            let segment = self.segments.get_mut(&read.base_offset);
            if let Some(segment) = segment.filter(|segment| segment.content == read.content) {
                segment.indexes_crc = Some(*crc);
                segment.adopt_timestamps(read);
            }
        }
    }
}
