//! The history of the metadata log, by which a broker recognises a controller that lacks metadata
//! which the broker has applied.
//!
//! A controller that is restored from a snapshot of its disk writes other records at the indexes and
//! terms of the lost ones. So each active controller starts an epoch with a random id, like a
//! PostgreSQL timeline. A position in a lost part of the history then names an epoch that the restored
//! controller does not have, or lies beyond the end that the epoch has there.

use std::sync::Arc;

use protocol::Uuid;

use crate::{
    ClusterImage, MetadataVersion,
    record::{HistoryEpoch, HistoryRecord},
};

/// The number of epochs that an image retains.
const EPOCHS_MAX: usize = 100;

protocol::wire_struct! {
    /// The metadata that a broker has applied.
    #[derive(Copy, Eq)]
    HistoryPosition {
        /// The index in the metadata log.
        index: i64 { 0.. },
        /// The id of the latest epoch; zero if the metadata has no history.
        epoch: Uuid { 0.. },
        /// The length of the history.
        length: i64 { 0.. },
    }
}

/// The history in an image. It is empty until the first [`HistoryRecord`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    epochs: Arc<[HistoryEpoch]>,
    length: i64,
}

impl History {
    pub(crate) fn count_record(&mut self) {
        self.length += i64::from(!self.epochs.is_empty());
    }

    pub(crate) fn to_record(&self) -> Option<HistoryRecord> {
        let record = new_record(self.epochs.to_vec(), self.length);
        (!self.epochs.is_empty()).then_some(record)
    }
}

fn new_record(epochs: Vec<HistoryEpoch>, length: i64) -> HistoryRecord {
    HistoryRecord { epochs, length, writer_level: MetadataVersion::CURRENT.level() }
}

impl From<&HistoryRecord> for History {
    fn from(record: &HistoryRecord) -> Self {
        Self { epochs: record.epochs.as_slice().into(), length: record.length }
    }
}

impl ClusterImage {
    /// The position of this image, which is at `index` of the metadata log.
    #[must_use]
    pub fn position(&self, index: i64) -> HistoryPosition {
        let epoch = self.history.epochs.last().map_or(Uuid::ZERO, |epoch| epoch.id);
        HistoryPosition { index, epoch, length: self.history.length }
    }

    /// Whether this image, which is at `index`, includes all records up to `position`. Without a
    /// history of that time, only the indexes can be compared.
    #[must_use]
    pub fn includes(&self, index: i64, position: &HistoryPosition) -> bool {
        let History { epochs, length } = &self.history;
        let is_on_history = match epochs.iter().position(|epoch| epoch.id == position.epoch) {
            Some(at) => position.length <= epochs.get(at + 1).map_or(*length, |next| next.start),
            None if position.epoch == Uuid::ZERO => true,
            None => epochs.first().is_none_or(|first| position.index <= first.after_index),
        };
        position.index <= index && is_on_history
    }

    /// The record that starts an epoch with the changes from `before`, which is at `index`, to this
    /// image.
    #[must_use]
    pub fn start_history_epoch(&self, id: Uuid, before: &Self, index: i64) -> HistoryRecord {
        let History { epochs, length } = &self.history;
        let start = before.history.length.min(*length);
        let kept = epochs.iter().skip((epochs.len() + 1).saturating_sub(EPOCHS_MAX)).copied();
        let epochs = kept.chain([HistoryEpoch { id, start, after_index: index }]).collect();
        new_record(epochs, *length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::NoOpRecord;

    /// An image and its index.
    #[derive(Clone)]
    struct Log(ClusterImage, i64);

    impl Log {
        fn new() -> Self {
            let mut image = ClusterImage::default();
            ClusterImage::bootstrap_records().iter().for_each(|record| image.replay(record));
            Self(image, 0).elect(1)
        }

        fn write(mut self, entries: i64) -> Self {
            (0..entries).for_each(|_| self.0.replay(&NoOpRecord::default().into()));
            Self(self.0, self.1 + entries)
        }

        fn elect(self, id: u8) -> Self {
            let mut next = self.clone().write(1);
            let record = next.0.start_history_epoch(Uuid([id; 16]), &self.0, self.1);
            next.0.replay(&record.into());
            next
        }

        fn includes(&self, other: &Self) -> bool {
            self.0.includes(self.1, &other.0.position(other.1))
        }
    }

    #[test]
    fn later_images_include_earlier_positions() {
        let first = Log::new().write(3);
        let second = first.clone().elect(2).write(2);
        assert!(first.includes(&first) && second.includes(&first) && !first.includes(&second));
        let latest = (3..250).fold(second.clone(), Log::elect);
        assert_eq!(latest.0.history.epochs.len(), EPOCHS_MAX);
        assert!(latest.includes(&first) && latest.includes(&second));
    }

    #[test]
    fn restored_log_lacks_lost_records_after_it_has_outgrown_them() {
        let snapshot = Log::new().write(3);
        let restored = snapshot.clone().elect(9).write(50);
        assert!(restored.includes(&snapshot));
        assert!(!restored.includes(&snapshot.clone().write(1)));
        assert!(!restored.includes(&snapshot.elect(2)));
    }

    #[test]
    fn snapshot_keeps_the_history() {
        let Log(image, _) = Log::new().write(3).elect(2).write(1);
        let mut rebuilt = ClusterImage::default();
        image.to_records().iter().for_each(|record| rebuilt.replay(record));
        assert_eq!(rebuilt, image);
    }
}
