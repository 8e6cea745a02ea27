//! Loading the leader epoch checkpoint, and checking it against the batches if no checksum confirms it.

use protocol::{LeaderEpoch, Offset, records::crc32c};

use super::Log;
use crate::{
    Error,
    checksums::{self, Checksums},
    disk::read_file,
    leader_epoch_cache::{self, EpochEntry, LeaderEpochCache},
    scan::{Scan, Step},
};

impl Log {
    /// Loads the leader epoch cache, or rebuilds it from the batches if the checkpoint is missing or
    /// malformed. Returns whether it needs no [`Log::check_leader_epochs`].
    pub(super) fn load_leader_epochs(
        &mut self,
        checksums: Option<&Checksums>,
    ) -> Result<bool, Error> {
        let path = self.path.join(leader_epoch_cache::FILE_NAME);
        let bytes = self.dir.check(&path, read_file(self.dir.disk(), &path))?.unwrap_or_default();
        if let Ok(epochs) = LeaderEpochCache::parse(&path, &bytes) {
            self.epochs = epochs.clone();
            self.checkpointed_epochs = Some(epochs);
            return Ok(
                checksums.and_then(|it| checksums::decode(it.epochs_crc)) == Some(crc32c(&bytes))
            );
        }
        self.checkpointed_epochs = None;
        // This reads the headers of a torn tail too, which recovery has yet to remove.
        self.rebuild_leader_epochs(Offset(i64::MAX)).map(|()| false)
    }

    /// Rebuilds the cache unless the first and the last batch of each epoch's range have that epoch.
    /// Epochs only increase, so the batches in between then have it too.
    pub(super) fn check_leader_epochs(&mut self) -> Result<(), Error> {
        let (start, end) = (self.log_start_offset, self.log_end_offset);
        let boundaries =
            self.epochs.iter().flat_map(|it| [it.start_offset.plus(-1), it.start_offset]);
        let mut is_right = true;
        for offset in boundaries.chain([start, end.plus(-1)]).filter(|it| (start..end).contains(it))
        {
            is_right &= self.batch_epoch_from(offset)?.is_none_or(|(offset, epoch)| {
                epoch < LeaderEpoch(0) || self.epochs.epoch_for_offset(offset) == Some(epoch)
            });
        }
        self.checksum_changes.changed += u64::from(start < end);
        if is_right {
            return Ok(());
        }
        self.epochs.clear();
        self.checkpointed_epochs = None;
        self.rebuild_leader_epochs(end)
    }

    /// The last offset and the epoch of the first batch that ends at or after `offset`, in its segment.
    fn batch_epoch_from(&self, offset: Offset) -> Result<Option<(Offset, LeaderEpoch)>, Error> {
        let mut scan = self.segments[&self.floor_base_offset(offset)].scan_from(offset)?;
        while let Step::Batch(_, header) = scan.next()? {
            if header.last_offset() >= offset {
                return Ok(Some((header.last_offset(), header.partition_leader_epoch)));
            }
        }
        Ok(None)
    }

    /// Adds the leader epochs of the batches below `end` to the cache, which must already cover the
    /// rest.
    pub(super) fn rebuild_leader_epochs(&mut self, end: Offset) -> Result<(), Error> {
        let known = std::mem::take(&mut self.epochs);
        for segment in self.segments.range(..end).map(|(_, segment)| segment) {
            let mut scan = Scan::new(&segment.log, 0, segment.size);
            while let Step::Batch(_, header) = scan.next()?
                && header.base_offset < end
            {
                self.epochs.assign(header.partition_leader_epoch, header.base_offset);
            }
        }
        for EpochEntry { epoch, start_offset } in known.iter() {
            self.epochs.assign(epoch, start_offset);
        }
        Ok(())
    }
}
