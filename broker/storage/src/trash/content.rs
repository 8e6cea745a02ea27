//! Reads the offsets, leader epoch and open transactions of an entry from its batches.
//!
//! That takes as long as a log's recovery, so it happens only on request, and once. Unlike a
//! recovery, it changes no file, and works on a full disk.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, ProducerId, Uuid, records::BatchHeader};

use super::{
    Certainty, LogExtent, OpenTransaction, TrashEntry,
    description::{Description, or_default, read_in_entry},
    index::segment_base_offsets,
    new_entry::copy_segment,
};
use crate::{
    EncodedSnapshot, Error, LeaderEpochCache, LogDir, ProducerState as _,
    disk::Mode,
    leader_epoch_cache,
    replay::is_marker,
    scan::{Scan, Step},
    segment::{LOG, SNAPSHOT, file_name, parse_file_name},
    segment_file::SegmentFile,
};

/// The batches of one segment. Like a recovery, it steps over damage only by length fields.
struct Batches {
    scan: Scan,
    /// The offset after the last intact batch.
    next_offset: Offset,
    /// The batches below it were synced, so their CRC is not verified.
    recovery_point: Offset,
}

enum Found {
    Intact { position: u64, header: BatchHeader },
    Damage,
}

impl Batches {
    fn of(
        dir: &Arc<LogDir>,
        entry: &Path,
        base_offset: Offset,
        recovery_point: Offset,
    ) -> Result<Self, Error> {
        let file = SegmentFile::readable(dir, entry.join(file_name(base_offset, LOG)));
        let scan = Scan::new(&file, 0, file.len()?);
        Ok(Self { scan, next_offset: base_offset, recovery_point })
    }

    fn read(&mut self) -> Result<Option<Found>, Error> {
        let position = self.scan.position();
        let step = self.scan.next()?;
        if matches!(step, Step::End) {
            return Ok(None);
        }

        if let Step::Batch(_, header) = step
            && header.base_offset >= self.next_offset
            && (header.next_offset() <= self.recovery_point
                || self.scan.validate(position, &header)?.is_ok())
        {
            self.next_offset = header.next_offset();
            return Ok(Some(Found::Intact { position, header }));
        }

        self.scan.seek(position);
        if !self.scan.skip_damaged()? {
            self.scan.seek(u64::MAX);
        }
        Ok(Some(Found::Damage))
    }
}

/// The facts that the batches show so far.
#[derive(Default)]
struct Content {
    /// The offset of the first intact batch.
    first_offset: Option<Offset>,
    end_offset: Offset,
    /// Whether damage ends the records that a restore is sure to serve.
    has_ended: bool,
    /// The highest leader epoch, also of the batches after that damage.
    last_epoch: LeaderEpoch,
    last_epoch_start: Offset,
    /// The offset of the producer snapshot that `open` starts from.
    snapshot_offset: Offset,
    open: BTreeMap<ProducerId, OpenTransaction>,
}

impl Content {
    fn add(&mut self, header: &BatchHeader) {
        if header.partition_leader_epoch > self.last_epoch {
            self.last_epoch = header.partition_leader_epoch;
            self.last_epoch_start = header.base_offset;
        }
        if self.has_ended {
            return;
        }

        self.first_offset.get_or_insert(header.base_offset);
        self.end_offset = header.next_offset();
        if header.base_offset < self.snapshot_offset {
            return;
        }

        let (producer_id, producer_epoch) = (header.producer_id, header.producer_epoch);
        if is_marker(header) {
            self.open.remove(&producer_id);
        } else if header.attributes.is_transactional() {
            let first_offset = header.base_offset;
            let begun = OpenTransaction { producer_id, producer_epoch, first_offset };
            self.open.entry(producer_id).or_insert(begun);
        }
    }
}

impl LogDir {
    /// Reads an [unverified](Certainty::Unverified) entry's batches, and lists it with the result
    /// from then on. An entry that is gone or not readable stays as it is. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`], [`Error::LogDirOffline`].
    pub fn scan_trash_entry(self: &Arc<Self>, id: Uuid) -> Result<(), Error> {
        // The claim keeps further segments out during the scan.
        let is_growing = self.trash_entry(id)?.is_some_and(|entry| entry.reason.is_growing());
        let claim = if is_growing { self.trash().claim(id) } else { None };
        if is_growing && claim.is_none() {
            return Ok(());
        }

        let entry = self.trash_entry(id)?.filter(|entry| entry.certainty == Certainty::Unverified);
        let Some(mut entry) = entry else { return Ok(()) };
        let description = Description::read(self, &entry.path, id)?.unwrap_or_default();
        let Some(content) = self.read_content(&entry, description.recovery_point)? else {
            return Ok(());
        };

        // The description of a growing entry has no leader epoch and no transactions.
        let has_all =
            entry.extent.is_some_and(|extent| extent.log_end_offset <= content.end_offset);
        if has_all && !is_growing {
            entry.certainty = Certainty::Recorded;
        } else {
            let described = description.extent;
            let first_offset = content.first_offset.unwrap_or(content.end_offset);
            let log_start_offset = first_offset.max(described.log_start_offset);
            entry.extent = Some(LogExtent {
                log_start_offset,
                log_end_offset: content.end_offset.max(log_start_offset),
                high_watermark: described.high_watermark,
                last_epoch: content.last_epoch,
                last_epoch_start: content.last_epoch_start.max(log_start_offset),
                is_undecided: described.is_undecided,
            });
            entry.open_transactions = content.open.into_values().collect();
            entry.certainty = Certainty::Scanned;
        }

        self.trash().update(entry);
        Ok(())
    }

    /// `None` if a segment cannot be opened.
    fn read_content(
        self: &Arc<Self>,
        entry: &TrashEntry,
        recovery_point: Offset,
    ) -> Result<Option<Content>, Error> {
        let path = &entry.path;
        let Some(files) = or_default(self, path, self.disk().list(path).map(Some))? else {
            return Ok(None);
        };
        let base_offsets: Vec<_> = segment_base_offsets(&files).collect();
        for base_offset in &base_offsets {
            let path = path.join(file_name(*base_offset, LOG));
            if or_default(self, &path, self.disk().open(&path, Mode::Read).map(Some))?.is_none() {
                return Ok(None);
            }
        }

        // A snapshot above the recovery point may know of records that a power loss has taken.
        let names = files.iter().filter_map(|file| parse_file_name(&file.name));
        let snapshots = names.filter(|(_, extension)| *extension == SNAPSHOT);
        let snapshot = snapshots.map(|(offset, _)| offset).filter(|at| *at <= recovery_point).max();
        let mut content = match snapshot {
            Some(offset) => self.read_snapshot(path, offset)?,
            None => Content::default(),
        };

        // The batch before the snapshot may be the last, which has the leader epoch.
        let before_snapshot = base_offsets.partition_point(|base| *base < content.snapshot_offset);
        let scanned = &base_offsets[before_snapshot.saturating_sub(1)..];
        content.end_offset = scanned.first().copied().unwrap_or_default();

        // A tail may start with the damage for which it was truncated.
        let is_partial = entry.reason.is_partial();
        if !is_partial {
            content.first_offset = base_offsets.first().copied();
        }
        for base_offset in scanned {
            self.read_segment(path, *base_offset, recovery_point, &mut content)?;
        }

        // The offset index of a whole log leads a recovery to batches that no length field does.
        if content.has_ended && !is_partial {
            let path = path.join(leader_epoch_cache::FILE_NAME);
            let epochs = LeaderEpochCache::parse(&path, &read_in_entry(self, &path)?);
            let latest = epochs.unwrap_or_default().iter().map(|entry| entry.epoch).max();
            content.last_epoch = content.last_epoch.max(latest.unwrap_or_default());
        }
        Ok(Some(content))
    }

    /// The open transactions as of a producer snapshot; nothing if that is damaged.
    fn read_snapshot(&self, entry: &Path, offset: Offset) -> Result<Content, Error> {
        let bytes = read_in_entry(self, &entry.join(file_name(offset, SNAPSHOT)))?;
        let Some(snapshot) = EncodedSnapshot::verify(Bytes::from(bytes)) else {
            return Ok(Content::default());
        };

        let mut content = Content { snapshot_offset: offset, ..Content::default() };
        for producer in snapshot.entries() {
            if let Some(first_offset) = producer.current_txn_first_offset {
                let (producer_id, producer_epoch) = (producer.producer_id, producer.producer_epoch);
                let open = OpenTransaction { producer_id, producer_epoch, first_offset };
                content.open.insert(producer_id, open);
            }
        }
        Ok(content)
    }

    fn read_segment(
        self: &Arc<Self>,
        entry: &Path,
        base_offset: Offset,
        recovery_point: Offset,
        content: &mut Content,
    ) -> Result<(), Error> {
        // Only compaction leaves gaps, and only among synced records.
        let is_unsynced = |content: &Content| {
            content.first_offset.is_some() && content.end_offset >= recovery_point
        };
        content.has_ended |= base_offset > content.end_offset && is_unsynced(content);

        let mut batches = Batches::of(self, entry, base_offset, recovery_point)?;
        while let Some(found) = batches.read()? {
            match found {
                Found::Intact { header, .. } => content.add(&header),
                Found::Damage => content.has_ended |= is_unsynced(content),
            }
        }
        Ok(())
    }

    /// Removes the damaged bytes before a tail's first intact batch, durably. A recovery would take
    /// them for a torn write, and truncate the whole tail again. Copies at most one segment. Blocks.
    pub(super) fn drop_leading_damage(self: &Arc<Self>, entry: &Path) -> Result<(), Error> {
        let files = self.check(entry, self.disk().list(entry))?;
        let base_offsets: Vec<_> = segment_base_offsets(&files).collect();
        let segment_path = |base_offset| entry.join(file_name(base_offset, LOG));

        for base_offset in &base_offsets {
            let mut batches = Batches::of(self, entry, *base_offset, Offset(-1))?;
            while let Some(found) = batches.read()? {
                let Found::Intact { position, header } = found else { continue };

                let first = if position == 0 { *base_offset } else { header.base_offset };
                if position > 0 {
                    let damaged = SegmentFile::readable(self, segment_path(*base_offset));
                    copy_segment(self, entry, &damaged, position, first)?;
                }
                for earlier in base_offsets.iter().filter(|base| **base < first) {
                    self.remove_if_exists(&segment_path(*earlier))?;
                }
                return self.sync_dir(entry);
            }
        }
        Ok(())
    }
}
