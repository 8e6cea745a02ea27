//! The share session with one leader: its epoch, its partitions, and the choice of its next
//! request. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, PartitionIndex, TopicId, TopicPartition,
    api::share_fetch::{SESSION_EPOCH_FINAL, SESSION_EPOCH_INITIAL},
};

use super::acknowledgements::Pending;

/// A partition as the share APIs name it. A re-created topic has a new id.
pub(super) type PartitionKey = (TopicId, PartitionIndex);

/// Partitions with their names.
pub(super) type Partitions = BTreeMap<PartitionKey, TopicPartition>;

/// Identifies a session, so that a record is only acknowledged in the session that acquired it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SessionId {
    pub(super) leader: BrokerId,
    /// The number of earlier sessions with this leader.
    pub(super) generation: u64,
}

/// A ShareFetch if `fetch` has partitions, and otherwise a ShareAcknowledge.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) session: SessionId,
    pub(super) epoch: i32,
    pub(super) fetch: Partitions,
    pub(super) forgotten: Vec<PartitionKey>,
    pub(super) acknowledgements: BTreeMap<PartitionKey, Pending>,
}

/// The purpose of a session's next request.
#[derive(Debug)]
pub(super) enum Goal {
    Fetch(Partitions),
    Acknowledge,
    Close,
}

#[derive(Debug)]
pub(super) struct Session {
    pub(super) id: SessionId,
    /// The epoch of the next request.
    epoch: i32,
    is_busy: bool,
    /// The partitions that the leader has in the session.
    partitions: BTreeSet<PartitionKey>,
    pending: BTreeMap<PartitionKey, Pending>,
}

impl Session {
    pub(super) fn new(id: SessionId) -> Self {
        let (partitions, pending) = Default::default();
        Self { id, epoch: SESSION_EPOCH_INITIAL, is_busy: false, partitions, pending }
    }

    pub(super) fn pending(&mut self, key: PartitionKey, name: &TopicPartition) -> &mut Pending {
        self.pending.entry(key).or_insert_with(|| Pending::new(name))
    }

    /// Whether any acknowledgement waits to be sent.
    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The next request, unless one is in flight or there is nothing to send.
    pub(super) fn next(&mut self, goal: Goal) -> Option<Request> {
        if self.is_busy {
            return None;
        }
        let (mut epoch, mut fetch, mut forgotten) = (self.epoch, Partitions::new(), Vec::new());
        // A ShareFetch with a renewal may not fetch, and one that names a partition fetches it.
        let can_carry = |wanted: &Partitions| {
            self.pending.iter().all(|(key, it)| wanted.contains_key(key) && !it.has_renewal())
        };
        match goal {
            Goal::Fetch(wanted) if !wanted.is_empty() && can_carry(&wanted) => {
                forgotten.extend(self.partitions.iter().filter(|key| !wanted.contains_key(key)));
                self.partitions = wanted.keys().copied().collect();
                fetch = wanted;
            }
            Goal::Close if epoch != SESSION_EPOCH_INITIAL => epoch = SESSION_EPOCH_FINAL,
            _ if self.has_pending() => {}
            _ => return None,
        }
        self.is_busy = true;
        let acknowledgements = std::mem::take(&mut self.pending);
        Some(Request { session: self.id, epoch, fetch, forgotten, acknowledgements })
    }

    /// Handles a response without a top-level error.
    pub(super) fn on_response(&mut self) {
        (self.is_busy, self.epoch) = (false, self.epoch.checked_add(1).unwrap_or(1));
    }

    /// Replaces the session by an unopened one. Returns the acknowledgements that were not sent.
    pub(super) fn reset(&mut self) -> BTreeMap<PartitionKey, Pending> {
        let next = Self::new(SessionId { generation: self.id.generation + 1, ..self.id });
        std::mem::replace(self, next).pending
    }
}
