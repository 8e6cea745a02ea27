//! Publishes the applied metadata to the rest of the node: the current image and the recent
//! changes.
//!
//! The state machine is the only writer. Readers load the image without a lock. Tasks that wait for
//! the next change are woken in FIFO order.

use std::{
    collections::VecDeque,
    sync::{Arc, MutexGuard},
};

use arc_swap::ArcSwap;
use metadata::{ClusterImage, RecordBatch};
use protocol::{limit, sync::Mutex, variation::Limit};
use tokio::sync::Notify;

use crate::raft::{Position, VoterKey};

/// The limits on the number and the approximate size of retained changes. A reader that lags
/// further gets a snapshot.
const CHANGES_KEPT_MAX: Limit = limit!(4096, 1..=16);
const CHANGES_KEPT_BYTES_MAX: Limit = limit!(4 << 20, 256..=4096);

/// The image at one entry of the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppliedImage {
    /// The last entry applied.
    pub last: Option<Position>,
    /// The last entry that changed the image.
    pub changed: Option<Position>,
    /// The image after `last`.
    pub image: Arc<ClusterImage>,
    /// The voters of the first membership entry, which identify the quorum.
    pub initial_voters: Arc<[VoterKey]>,
}

impl AppliedImage {
    /// The last applied entry's index; -1 before the first.
    pub(crate) fn index(&self) -> i64 {
        self.last.map_or(-1, |position| signed(position.index))
    }
}

/// The records of one entry that changed the image.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub index: i64,
    pub batch: RecordBatch,
}

/// The update for a reader at a given index.
#[derive(Debug)]
pub(crate) enum Update {
    /// The changes after the reader's index, and the index that they lead to.
    Changes { changes: Vec<Change>, index: i64 },
    /// The whole image, because the changes are no longer retained.
    Snapshot(Arc<AppliedImage>),
}

#[derive(Debug, Default)]
pub(crate) struct Published {
    current: ArcSwap<AppliedImage>,
    recent: Mutex<Recent>,
    applied: Notify,
}

/// The most recent changes. Every change after index `floor` is retained.
#[derive(Debug)]
struct Recent {
    changes: VecDeque<Change>,
    bytes: usize,
    floor: i64,
}

impl Default for Recent {
    fn default() -> Self {
        Self { changes: VecDeque::new(), bytes: 0, floor: -1 }
    }
}

impl Published {
    /// The current image.
    pub(crate) fn current(&self) -> Arc<AppliedImage> {
        self.current.load_full()
    }

    /// Publishes the image and the changes of newly applied entries.
    pub(crate) fn advance(&self, applied: AppliedImage, changes: Vec<Change>) {
        let mut recent = self.recent.lock();
        changes.into_iter().for_each(|change| recent.push(change));
        self.publish(recent, applied);
    }

    /// Publishes an image from a snapshot, and drops the retained changes.
    pub(crate) fn reset(&self, applied: AppliedImage) {
        let mut recent = self.recent.lock();
        *recent = Recent { floor: applied.index(), ..Recent::default() };
        self.publish(recent, applied);
    }

    /// Swaps the image under the lock, so that [`Published::update_after`] sees a matching image
    /// and changes.
    fn publish(&self, recent: MutexGuard<'_, Recent>, applied: AppliedImage) {
        self.current.store(Arc::new(applied));
        drop(recent);
        self.applied.notify_waiters();
    }

    /// Waits until an entry after this index is applied.
    pub(crate) async fn wait_for_entry_after(&self, index: i64) {
        loop {
            let mut applied = std::pin::pin!(self.applied.notified());
            applied.as_mut().enable();
            if self.current.load().index() > index {
                return;
            }
            applied.await;
        }
    }

    /// The update for a reader at `index`, or `None` if it is current. Changes are limited to about
    /// `bytes_max` bytes, but the first is always included.
    pub(crate) fn update_after(&self, index: i64, bytes_max: usize) -> Option<Update> {
        let recent = self.recent.lock();
        let current = self.current();
        if current.index() <= index {
            return None;
        }
        if index < recent.floor {
            return Some(Update::Snapshot(current));
        }
        let (mut changes, mut bytes) = (Vec::new(), 0);
        for change in recent.changes.iter().filter(|change| change.index > index) {
            bytes += size(&change.batch);
            if bytes > bytes_max
                && let Some(last) = changes.last()
            {
                let Change { index, .. } = *last;
                return Some(Update::Changes { changes, index });
            }
            changes.push(change.clone());
        }
        Some(Update::Changes { changes, index: current.index() })
    }

    /// Whether all changes after an index are retained.
    pub(crate) fn has_changes_after(&self, index: i64) -> bool {
        index >= self.recent.lock().floor
    }
}

impl Recent {
    fn push(&mut self, change: Change) {
        self.bytes += size(&change.batch);
        self.changes.push_back(change);
        while self.changes.len() > CHANGES_KEPT_MAX.get()
            || self.bytes > CHANGES_KEPT_BYTES_MAX.get()
        {
            let Some(evicted) = self.changes.pop_front() else { break };
            self.bytes -= size(&evicted.batch);
            self.floor = evicted.index;
        }
    }
}

fn size(batch: &RecordBatch) -> usize {
    batch.records.iter().map(bytes::Bytes::len).sum()
}

/// Converts a log index to its signed wire form.
pub(crate) fn signed(index: u64) -> i64 {
    i64::try_from(index).expect("a log has fewer than 2^63 entries")
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn applied(index: u64) -> AppliedImage {
        AppliedImage { last: Some(Position { term: 1, index }), ..Default::default() }
    }

    fn change(index: i64, bytes: usize) -> Change {
        Change { index, batch: RecordBatch { records: vec![Bytes::from(vec![0; bytes])] } }
    }

    fn indexes(update: Option<Update>) -> (Vec<i64>, i64) {
        match update {
            Some(Update::Changes { changes, index }) => {
                (changes.iter().map(|change| change.index).collect(), index)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn update_has_the_changes_after_an_index() {
        let published = Published::default();
        assert!(published.update_after(-1, 100).is_none());
        published.advance(applied(3), vec![change(1, 1), change(3, 1)]);
        assert_eq!(indexes(published.update_after(-1, 100)), (vec![1, 3], 3));
        assert_eq!(indexes(published.update_after(1, 100)), (vec![3], 3));
        assert!(published.update_after(3, 100).is_none());
        assert!(published.update_after(7, 100).is_none());
    }

    #[test]
    fn entry_without_changes_advances_the_index() {
        let published = Published::default();
        published.advance(applied(4), vec![]);
        assert_eq!(indexes(published.update_after(3, 100)), (vec![], 4));
    }

    #[test]
    fn update_respects_the_size_limit_but_has_at_least_one_change() {
        let published = Published::default();
        published.advance(applied(9), vec![change(1, 60), change(2, 60), change(5, 60)]);
        assert_eq!(indexes(published.update_after(-1, 130)), (vec![1, 2], 2));
        assert_eq!(indexes(published.update_after(2, 10)), (vec![5], 9));
    }

    #[test]
    fn reader_behind_the_retained_changes_gets_a_snapshot() {
        let published = Published::default();
        let large = CHANGES_KEPT_BYTES_MAX.get() / 2;
        published.advance(applied(3), vec![change(1, large), change(2, large), change(3, large)]);
        assert!(matches!(published.update_after(0, 100), Some(Update::Snapshot(_))));
        assert_eq!(indexes(published.update_after(1, usize::MAX)), (vec![2, 3], 3));
    }

    #[test]
    fn snapshot_drops_earlier_changes() {
        let published = Published::default();
        published.advance(applied(3), vec![change(1, 1), change(3, 1)]);
        published.reset(applied(8));
        assert!(matches!(published.update_after(3, 100), Some(Update::Snapshot(_))));
        published.advance(applied(9), vec![change(9, 1)]);
        assert_eq!(indexes(published.update_after(8, 100)), (vec![9], 9));
    }

    #[tokio::test]
    async fn waiter_is_woken_by_the_next_entry() {
        let published = Arc::new(Published::default());
        let waiting = tokio::spawn({
            let published = published.clone();
            async move { published.wait_for_entry_after(1).await }
        });
        tokio::task::yield_now().await;
        published.advance(applied(1), vec![]);
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        published.advance(applied(2), vec![]);
        waiting.await.unwrap();
    }
}
