//! Protecting the leader epochs that no checkpoint has with [`RecentEpochs`]: updating that file
//! before an append, and comparing the batches with it when the log is opened.
//!
//! A batch that the file contradicts is treated like one with a wrong CRC. A last batch above the
//! recovery point is truncated, and any other is repaired.

use protocol::{LeaderEpoch, Offset, Timestamp, bug, records::BatchHeader, sometimes};

use super::Log;
use crate::{
    Error,
    leader_epoch_cache::LeaderEpochCache,
    recent_epochs::{RecentEpochs, RecentEpochsUpdate},
};

impl Log {
    /// Whether the file must be updated before an append that ends with this batch.
    pub(super) fn lacks_recent_epoch_of(&self, last: &BatchHeader) -> bool {
        last.partition_leader_epoch >= LeaderEpoch(0)
            && self.recent_epochs.as_ref().is_none_or(|recent| !recent.ends_with(last))
    }

    /// The update that must precede the append of these batches, if any.
    pub(super) fn recent_epochs_update_for(
        &self,
        headers: &[BatchHeader],
    ) -> Option<RecentEpochsUpdate> {
        if !self.lacks_recent_epoch_of(headers.last()?) {
            return None;
        }

        let mut epochs = self.epochs.clone();
        for header in headers {
            epochs.assign(header.partition_leader_epoch, header.base_offset);
        }
        Some(self.recent_epochs_update(epochs))
    }

    fn recent_epochs_update(&self, mut epochs: LeaderEpochCache) -> RecentEpochsUpdate {
        // The epochs in a hole may be guesses, which would contradict the repaired batches.
        if let Some(hole) = self.holes().last() {
            epochs.truncate_from_start(hole.offsets.end.min(self.log_end_offset.plus(-1)));
        }

        let next = RecentEpochs::of(&epochs);
        RecentEpochsUpdate { path: self.path.clone(), former: self.recent_epochs.clone(), next }
    }

    /// Whether the file has the same epoch for the last record as the leader epoch cache.
    pub(super) fn is_last_epoch_recorded(&self) -> bool {
        let last = self.log_end_offset.plus(-1);
        let recorded = self.recent_epochs.as_ref().and_then(|recent| recent.epoch_for_offset(last));
        recorded.is_some() && recorded == self.epochs.epoch_for_offset(last)
    }

    /// Updates a file that lacks the epoch of the last record, or has one beyond it, after a
    /// recovery or a truncation. The next recovery could otherwise take that record for damaged, or
    /// a later one whose update a power loss has undone. Blocks.
    pub(super) fn refresh_recent_epochs(&mut self) -> Result<(), Error> {
        let Some(recent) = &self.recent_epochs else { return Ok(()) };
        let end = self.log_end_offset;
        let has_last_epoch = self.epochs.epoch_for_offset(end.plus(-1)).is_some();
        let is_ahead = recent.start_offsets().any(|start| start >= end);
        let is_behind = has_last_epoch && !self.is_last_epoch_recorded();
        if !is_ahead && !is_behind {
            return Ok(());
        }

        if has_last_epoch {
            let update = self.recent_epochs_update(self.epochs.clone());
            update.run(&self.dir)?;
            self.recent_epochs = Some(update.next);
        } else {
            self.dir.before_write()?;
            self.dir.remove_if_exists(&self.path.join(recent.file_name()))?;
            self.recent_epochs = None;
        }
        self.dir_changes.changed += 1;
        Ok(())
    }

    /// Truncates the last batch of a recovered log, if it is above the recovery point and the file
    /// contradicts it.
    ///
    /// Its epoch cannot be corrected instead: the batch may be right, and a power loss may have
    /// undone the file's update. Such a batch was never durable, so that power loss could have
    /// taken it too.
    pub(super) fn truncate_contradicted_batch(
        &mut self,
        durable_end: Offset,
        now: Timestamp,
    ) -> Result<(), Error> {
        if self.log_end_offset <= self.recovery_point {
            return Ok(());
        }
        let Some((header, _)) = self.contradicted_last_batch()? else { return Ok(()) };
        sometimes!("recovery truncates a last batch with another leader epoch");

        let base_offset = self.floor_base_offset(header.base_offset);
        let start = self.truncation_point(header.base_offset)?;
        let end = start.next_offset;
        self.truncate_damaged_tail(base_offset, start, durable_end, now)?;
        self.drop_segments_from(base_offset.plus(1))?;

        self.log_end_offset = end;
        self.recovery_point = self.recovery_point.min(end);
        self.epochs.truncate_from_end(end);
        self.damage.has_truncated_for_epoch = true;

        // The checkpointed recovery point lags, so the batch may have been synced and acknowledged.
        self.set_synced_before_acks(false);

        // A hole right before the batch is truncated with it.
        self.forget_damage(|_| false);
        self.damage.undecided_from.take_if(|from| **from >= end);
        Ok(())
    }

    /// Corrects a leader epoch cache that was rebuilt from a synced last batch which the file
    /// contradicts. A check then finds the batch damaged, and a repair replaces it.
    pub(super) fn correct_rebuilt_last_epoch(&mut self) -> Result<(), Error> {
        // A batch that the checkpoint confirms is right, whatever the file says.
        if self.checkpointed_epochs.is_some() || self.log_end_offset > self.recovery_point {
            return Ok(());
        }
        let Some((header, recorded)) = self.contradicted_last_batch()? else { return Ok(()) };

        self.epochs.truncate_from_end(header.base_offset);
        self.epochs.assign(recorded, header.base_offset);
        self.suspect_offsets(&(header.base_offset..header.next_offset()));
        Ok(())
    }

    /// Corrects the leader epoch cache where it was rebuilt from a batch that the file contradicts,
    /// if the file confirms the next batch. A check then finds the batch damaged, and a repair
    /// replaces it. Nothing is truncated.
    ///
    /// An outdated file cannot cause this: histories with the same epoch at one offset are the same
    /// up to it (KIP-101).
    pub(super) fn correct_rebuilt_epochs(&mut self) -> Result<(), Error> {
        let Some(recent) = self.recent_epochs.clone() else { return Ok(()) };
        let rebuilt_from = match self.checkpointed_epochs {
            Some(_) => self.recovery_point.max(self.log_start_offset),
            None => self.log_start_offset,
        };

        // The two can only begin to differ where one of them starts an epoch.
        let cached = self.epochs.clone();
        let starts = cached.iter().map(|entry| entry.start_offset).chain(recent.start_offsets());
        for offset in starts.filter(|start| *start > rebuilt_from).chain([rebuilt_from]) {
            let Some(recorded) = recent.epoch_for_offset(offset) else { continue };
            if self.epochs.epoch_for_offset(offset) == Some(recorded) {
                continue;
            }

            let Some(header) = self.readable_header_from(offset)? else { continue };
            let Some(next) = self.readable_header_from(header.next_offset())? else { continue };
            let next_epoch = next.partition_leader_epoch;
            let is_next_confirmed = recent.epoch_for_offset(next.base_offset) == Some(next_epoch);
            let is_at_offset = header.base_offset <= offset;
            if !is_at_offset || !recent.contradicts(&header) || !is_next_confirmed {
                continue;
            }

            let mut corrected = LeaderEpochCache::default();
            corrected.assign(recorded, header.base_offset);
            corrected.assign(next_epoch, next.base_offset);

            let offsets = header.base_offset..next.base_offset;
            self.epochs = self.epochs.spliced(&corrected, &offsets);
            self.suspect_offsets(&offsets);
        }
        Ok(())
    }

    fn readable_header_from(&self, offset: Offset) -> Result<Option<BatchHeader>, Error> {
        if self.is_readable(offset) { self.header_from(offset) } else { Ok(None) }
    }

    /// The last batch with its epoch in the file, if both the batch and the cache have another.
    fn contradicted_last_batch(&self) -> Result<Option<(BatchHeader, LeaderEpoch)>, Error> {
        let Some(recent) = &self.recent_epochs else { return Ok(None) };
        let last = self.log_end_offset.plus(-1);
        if self.is_last_epoch_recorded() {
            return Ok(None);
        }
        let Some(header) = self.readable_header_from(last)? else { return Ok(None) };

        // Damage changes one batch. If the file contradicts the previous one too, it is outdated.
        let previous = header.base_offset.plus(-1);
        let previous_epochs =
            recent.epoch_for_offset(previous).zip(self.epochs.epoch_for_offset(previous));
        let is_outdated = previous_epochs.is_some_and(|(recorded, cached)| recorded != cached);
        if is_outdated || !recent.contradicts(&header) || bug!(RecoveryTrustsLastBatchEpoch) {
            return Ok(None);
        }

        Ok(recent.epoch_for_offset(header.base_offset).map(|recorded| (header, recorded)))
    }
}
