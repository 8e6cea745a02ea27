//! Loading the leader epoch checkpoint, and checking it against the batches if no checksum confirms it.

use std::ops::Range;

use protocol::{LeaderEpoch, Offset, records::BatchHeader, records::crc32c};

use super::Log;
use crate::{
    Error,
    checksums::{self, Checksums},
    leader_epoch_cache::{self, EpochEntry, LeaderEpochCache, differ_in_one_bit},
    scan::Step,
    walk::{EndGap, Found, Walk},
};

/// Checks the leader epochs of consecutive batches, which no CRC covers. Damage changes one batch, so two neighbours
/// with the same epoch confirm each other.
#[derive(Clone, Copy, Debug)]
pub(super) struct EpochValidator {
    previous: LeaderEpoch,
    /// The partition's epoch in the metadata.
    max: LeaderEpoch,
}

impl EpochValidator {
    /// For the batches from `offset` on.
    pub(super) fn new(log: &Log, offset: Offset) -> Self {
        let previous =
            log.epochs.epoch_for_offset(offset.plus(-1)).filter(|_| offset > log.log_start_offset);
        Self {
            previous: previous.unwrap_or_default(),
            max: log.config.recovery.leader_epoch.unwrap_or(LeaderEpoch(i32::MAX)),
        }
    }

    /// Whether the next batch's epoch counts. `successor` reads that of the batch after it.
    pub(super) fn accepts(
        &mut self,
        epoch: LeaderEpoch,
        successor: impl FnOnce() -> Result<Option<LeaderEpoch>, Error>,
    ) -> Result<bool, Error> {
        if epoch == self.previous || epoch == LeaderEpoch::default() {
            return Ok(true);
        }
        let successor = successor()?;
        // A log that is ahead of the metadata was copied here, or the metadata is stale.
        let is_unelected = self.previous <= self.max && self.max < epoch;
        let is_peak =
            successor.is_some_and(|it| (self.previous.max(LeaderEpoch(0))..epoch).contains(&it));
        let is_valid =
            successor == Some(epoch) || (epoch > self.previous && !is_unelected && !is_peak);
        if is_valid {
            self.previous = epoch;
        }
        Ok(is_valid)
    }
}

impl Log {
    /// The offsets of the last batch, if its leader epoch may be damaged. No later batch confirms that epoch, so it
    /// is in doubt if the checkpoint is lost, or if the checkpoint lacks it and one flipped bit would explain it.
    pub(super) fn unconfirmed_last_batch(
        &self,
        checksums: Option<&Checksums>,
    ) -> Result<Option<Range<Offset>>, Error> {
        let Some(last) = self.epochs.latest() else { return Ok(None) };
        let previous = self.epochs.epoch_for_offset(last.start_offset.plus(-1));
        let in_doubt = match &self.checkpointed_epochs {
            Some(known) => (known.iter().all(|it| it != last)
                && previous.is_some_and(|it| differ_in_one_bit(it, last.epoch)))
            .then_some(last.start_offset),
            None => (!confirms(checksums, self.epochs.format().as_bytes()))
                .then(|| self.log_end_offset.plus(-1)),
        };
        let Some(offset) = in_doubt.filter(|it| self.is_readable(*it)) else { return Ok(None) };
        let batch = self.header_from(offset)?.map(|it| it.base_offset..it.next_offset());
        Ok(batch.filter(|it| it.end == self.log_end_offset))
    }

    /// Loads the leader epoch cache, or rebuilds it from the batches if the checkpoint is missing or
    /// malformed. Returns whether it needs no [`Log::check_leader_epochs`].
    pub(super) fn load_leader_epochs(
        &mut self,
        checksums: Option<&Checksums>,
    ) -> Result<bool, Error> {
        let path = self.path.join(leader_epoch_cache::FILE_NAME);
        let bytes = self.dir.read_derived(&path)?;
        if let Ok(epochs) = LeaderEpochCache::parse(&path, &bytes) {
            self.epochs = epochs.clone();
            self.checkpointed_epochs = Some(epochs);
            return Ok(confirms(checksums, &bytes));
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
        for offset in boundaries.chain([start, end.plus(-1)]).filter(|it| self.is_readable(*it)) {
            is_right &= self.header_from(offset)?.is_none_or(|header| {
                let (offset, epoch) = (header.last_offset(), header.partition_leader_epoch);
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

    /// Whether the checkpoint and its checksum are both older than the segments. Damage changes only one batch's epoch.
    pub(super) fn has_outgrown_epochs(
        &self,
        checksums: Option<&Checksums>,
        recovery_point: Offset,
    ) -> Result<bool, Error> {
        let mut end = recovery_point.min(self.log_end_offset);
        let described = checksums.and_then(|it| it.segments.last()).map(|it| it.end_offset);
        for _ in 0..2 {
            let last = end.plus(-1);
            if last < self.first_base_offset().max(described.unwrap_or_default()) {
                return Ok(false);
            }
            match self.header_from(last)? {
                Some(header) if super::check_epoch(&self.epochs, &header).is_err() => {
                    end = header.base_offset
                }
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    fn is_readable(&self, offset: Offset) -> bool {
        (self.log_start_offset..self.log_end_offset).contains(&offset)
            && self.holes().all(|it| !it.offsets.contains(&offset))
    }

    /// The first batch that ends at or after `offset`, in its segment.
    fn header_from(&self, offset: Offset) -> Result<Option<BatchHeader>, Error> {
        let mut scan = self.segments[&self.floor_base_offset(offset)].scan_from(offset)?;
        while let Step::Batch(_, header) = scan.next()? {
            if header.last_offset() >= offset {
                return Ok(Some(header));
            }
        }
        Ok(None)
    }

    /// Adds the leader epochs of the batches below `end` to the cache, which must already cover the
    /// rest.
    pub(super) fn rebuild_leader_epochs(&mut self, end: Offset) -> Result<(), Error> {
        let known = std::mem::take(&mut self.epochs);
        let mut validator = EpochValidator::new(self, Offset(0));
        for segment in self.segments.range(..end).map(|(_, segment)| segment) {
            let mut walk = Walk::new(segment, &segment.log, Offset(i64::MAX), EndGap::Accepted)
                .skipping_large_batches();
            loop {
                match walk.next()? {
                    Found::Batch(_, header) if header.base_offset >= end => break,
                    Found::Batch(position, header) => {
                        if validator.accepts(header.partition_leader_epoch, || walk.peek_epoch())? {
                            self.epochs.assign(header.partition_leader_epoch, header.base_offset);
                        } else {
                            self.damage.suspects.insert(segment.base_offset, Some(position));
                        }
                    }
                    Found::Hole(_) => {}
                    Found::End => break,
                }
            }
        }
        for EpochEntry { epoch, start_offset } in known.iter() {
            self.epochs.assign(epoch, start_offset);
        }
        Ok(())
    }
}

/// Whether the checksums are those of this leader epoch checkpoint.
fn confirms(checksums: Option<&Checksums>, checkpoint: &[u8]) -> bool {
    checksums.and_then(|it| checksums::decode(it.epochs_crc)) == Some(crc32c(checkpoint))
}
