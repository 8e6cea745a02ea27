//! The requested moves between log directories (KIP-113). [`super::mover`] carries them out.

use std::collections::{BTreeMap, btree_map::Entry};

use base::runtime::Shutdown;
use protocol::{Offset, TopicPartition, sync::Mutex};
use tokio::sync::Notify;

use crate::Key;

/// The partitions that are moving, or whose last move has left a directory to remove.
#[derive(Debug, Default)]
pub struct Moves {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    by_key: BTreeMap<Key, Move>,
    /// The entries of `by_key` that have no task yet. Each has one task until it is removed.
    unstarted: Vec<Key>,
    /// The directory index for each replica that is not on this broker yet. Only partitions of the
    /// image are kept, which bounds it.
    preferred: BTreeMap<Key, usize>,
}

/// The latest request for one partition.
#[derive(Clone, Debug)]
pub struct Move {
    pub(crate) name: TopicPartition,
    /// The index of the target directory. `None` if only leftovers remain.
    pub target: Option<usize>,
    pub copied_bytes: u64,
    /// The offset that the copy has reached, once it has started.
    pub copied_end: Option<Offset>,
    /// Requested when a later request replaces this one.
    pub(super) replaced: Shutdown,
}

impl Move {
    fn new(name: &TopicPartition, target: Option<usize>) -> Self {
        let (name, replaced) = (name.clone(), Shutdown::default());
        Self { name, target, copied_bytes: 0, copied_end: None, replaced }
    }
}

impl Moves {
    /// Sets a partition's target. Repeating a request does not restart its copy.
    pub(super) fn set(&self, key: Key, name: &TopicPartition, target: Option<usize>) {
        let state = &mut *self.state.lock();
        state.preferred.remove(&key);
        match state.by_key.entry(key) {
            Entry::Occupied(mut entry) => replace(entry.get_mut(), target),
            Entry::Vacant(entry) => {
                entry.insert(Move::new(name, target));
                state.unstarted.push(key);
                self.added.notify_one();
            }
        }
    }

    /// Changes the target of a partition that has an entry. `None` cancels its move.
    pub(super) fn redirect(&self, key: Key, target: Option<usize>) {
        if let Some(current) = self.state.lock().by_key.get_mut(&key) {
            replace(current, target);
        }
    }

    /// All entries.
    pub fn all(&self) -> BTreeMap<Key, Move> {
        self.state.lock().by_key.clone()
    }

    pub(super) fn get(&self, key: Key) -> Option<Move> {
        self.state.lock().by_key.get(&key).cloned()
    }

    /// Waits for entries that need a task. Cancel safe.
    pub(super) async fn take_unstarted(&self) -> Vec<Key> {
        self.added.notified().await;
        std::mem::take(&mut self.state.lock().unstarted)
    }

    /// Records the progress of a request, unless it was replaced.
    pub(super) fn report(&self, key: Key, request: &Move, copied_bytes: u64, copied_end: Offset) {
        let mut state = self.state.lock();
        if let Some(current) = state.by_key.get_mut(&key)
            && !request.replaced.is_requested()
        {
            (current.copied_bytes, current.copied_end) = (copied_bytes, Some(copied_end));
        }
    }

    /// Ends a request, unless it was replaced. A move leaves an entry for its leftovers. Returns
    /// whether the entry is gone, so that its task must end.
    pub(super) fn finish(&self, key: Key, request: &Move) -> bool {
        let mut state = self.state.lock();
        if request.replaced.is_requested() {
            return false;
        }
        match request.target {
            Some(_) => _ = state.by_key.insert(key, Move::new(&request.name, None)),
            None => _ = state.by_key.remove(&key),
        }
        request.target.is_none()
    }

    /// Records the directory for a replica that this broker does not have yet.
    pub(super) fn prefer(&self, key: Key, target: usize) {
        self.state.lock().preferred.insert(key, target);
    }

    pub(super) fn preferred(&self, key: Key) -> Option<usize> {
        self.state.lock().preferred.get(&key).copied()
    }

    /// Forgets the preferred directory of a replica that was created or deleted.
    pub(super) fn forget_preferred(&self, key: Key) {
        self.state.lock().preferred.remove(&key);
    }

    pub(super) fn retain_preferred(&self, keep: impl Fn(&Key) -> bool) {
        self.state.lock().preferred.retain(|key, _| keep(key));
    }
}

fn replace(current: &mut Move, target: Option<usize>) {
    if current.target != target {
        current.replaced.request();
        *current = Move::new(&current.name, target);
    }
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, TopicId};

    use super::*;

    const KEY: Key = (TopicId::ZERO, PartitionIndex(0));

    fn request(moves: &Moves, target: usize) -> Move {
        moves.set(KEY, &TopicPartition { topic: "t".into(), partition: KEY.1 }, Some(target));
        moves.get(KEY).unwrap()
    }

    #[test]
    fn repeated_request_keeps_its_progress_and_its_task() {
        let moves = Moves::default();
        let first = request(&moves, 1);
        moves.report(KEY, &first, 100, Offset(5));
        assert_eq!(request(&moves, 1).copied_bytes, 100);
        assert_eq!(moves.state.lock().unstarted, [KEY]);
    }

    #[test]
    fn replaced_request_cannot_end_its_successor() {
        let moves = Moves::default();
        let (first, second) = (request(&moves, 1), request(&moves, 2));
        assert!(!moves.finish(KEY, &first));
        assert_eq!(moves.get(KEY).unwrap().target, Some(2));
        assert!(!moves.finish(KEY, &second), "its leftovers are removed first");
        assert!(moves.finish(KEY, &moves.get(KEY).unwrap()));
        assert!(moves.all().is_empty());
    }
}
