//! Protecting the leader epoch of the last batch with [`RecentEpochs`]: updating that file before
//! an append, and comparing the batch with it when the log is opened.
//!
//! A batch that the file contradicts is treated like one with a wrong CRC. Above the recovery point
//! it is truncated, and below it, it is repaired.

use protocol::{LeaderEpoch, Offset, Timestamp, bug, records::BatchHeader, sometimes};

use super::Log;
use crate::{
    Error,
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
        Some(self.recent_epochs_update(RecentEpochs::of(&epochs)))
    }

    fn recent_epochs_update(&self, next: RecentEpochs) -> RecentEpochsUpdate {
        RecentEpochsUpdate { path: self.path.clone(), former: self.recent_epochs.clone(), next }
    }

    /// Whether the file has the same epoch for the last record as the leader epoch cache.
    pub(super) fn is_last_epoch_recorded(&self) -> bool {
        let last = self.log_end_offset.plus(-1);
        let recorded = self.recent_epochs.as_ref().and_then(|recent| recent.epoch_for_offset(last));
        recorded.is_some() && recorded == self.epochs.epoch_for_offset(last)
    }

    /// Updates a file that lacks the epoch of the last record, after a recovery or a truncation.
    /// The next recovery would otherwise take that record for damaged. Blocks.
    pub(super) fn refresh_recent_epochs(&mut self) -> Result<(), Error> {
        let has_last_epoch = self.epochs.epoch_for_offset(self.log_end_offset.plus(-1)).is_some();
        if self.recent_epochs.is_none() || !has_last_epoch || self.is_last_epoch_recorded() {
            return Ok(());
        }

        let update = self.recent_epochs_update(RecentEpochs::of(&self.epochs));
        update.run(&self.dir)?;
        self.recent_epochs = Some(update.next);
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
        self.damage.undecided_from.take_if(|from| *from >= end);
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

    /// The last batch with its epoch in the file, if both the batch and the cache have another.
    fn contradicted_last_batch(&self) -> Result<Option<(BatchHeader, LeaderEpoch)>, Error> {
        let Some(recent) = &self.recent_epochs else { return Ok(None) };
        let last = self.log_end_offset.plus(-1);
        if self.is_last_epoch_recorded() || !self.is_readable(last) {
            return Ok(None);
        }
        let Some(header) = self.header_from(last)? else { return Ok(None) };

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
