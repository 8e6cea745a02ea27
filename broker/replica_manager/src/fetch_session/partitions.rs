//! The partitions of one fetch session.
//!
//! A partition is *watched* once a read has found nothing more to send, and *due* otherwise. A fetch
//! reads only the due partitions. A watched one becomes due when it changes or a request lists it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::time::Instant;

use super::{ANY_HIGH_WATERMARK, CachedOffsets, FetchKey, FetchPartition};
use crate::{
    partition::{FetchWaiter, Reader},
    purgatory::session_watch::{PartitionWatch, SessionWatcher},
};

/// The facts that the reads of all partitions depend on. When they change, all partitions are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadScope {
    pub reader: Reader,
    /// The metadata index, if the reads need rights on their topics.
    pub acls_index: Option<i64>,
    /// Whether a consumer may be sent to another replica (KIP-392).
    pub may_redirect: bool,
}

/// A session's entry for one partition.
#[derive(Debug)]
struct CachedPartition {
    params: FetchPartition,
    offsets: Option<CachedOffsets>,
    /// `None` while the partition is due.
    watch: Option<PartitionWatch>,
}

/// The partitions of one session. Each has a position in the read order, which is also the id of its
/// watch.
#[derive(Debug, Default)]
pub struct SessionPartitions {
    positions: BTreeMap<FetchKey, u64>,
    by_position: BTreeMap<u64, CachedPartition>,
    due: BTreeSet<u64>,
    next_position: u64,
    /// The number of requests so far. Only the latest one may use the session.
    requests: u64,
    /// When the latest request arrived, until its first pass.
    arrived_at: Option<Instant>,
    scope: Option<ReadScope>,
    watcher: Arc<SessionWatcher>,
}

impl SessionPartitions {
    pub(super) fn len(&self) -> usize {
        self.positions.len()
    }

    /// Applies the partitions that a request lists and forgets. Returns the request's number.
    pub(super) fn begin_request(
        &mut self,
        listed: Vec<FetchPartition>,
        forgotten: &[FetchKey],
        now: Instant,
    ) -> u64 {
        listed.into_iter().for_each(|params| self.upsert(params));
        for key in forgotten {
            if let Some(position) = self.positions.remove(key) {
                self.by_position.remove(&position);
                self.due.remove(&position);
            }
        }
        self.arrived_at = Some(now);
        self.requests += 1;
        self.requests
    }

    pub(super) fn is_latest(&self, request: u64) -> bool {
        self.requests == request
    }

    fn upsert(&mut self, params: FetchPartition) {
        let Some(&position) = self.positions.get(&params.key()) else {
            return self.push(CachedPartition { params, offsets: None, watch: None });
        };
        let cached = self.by_position.get_mut(&position).expect("each position has a partition");
        if cached.params.current_leader_epoch != params.current_leader_epoch {
            // The client may have discarded the response for the previous leader epoch.
            cached.offsets = None;
        }
        cached.params = params;
        self.make_due(position);
    }

    /// Puts a due partition at the end of the read order.
    fn push(&mut self, cached: CachedPartition) {
        let position = self.next_position;
        self.next_position += 1;
        self.positions.insert(cached.params.key(), position);
        self.by_position.insert(position, cached);
        self.due.insert(position);
    }

    fn make_due(&mut self, position: u64) {
        // A watch may be marked just before its partition is forgotten.
        if let Some(cached) = self.by_position.get_mut(&position) {
            cached.watch = None;
            self.due.insert(position);
        }
    }

    /// The due partitions, in read order. Later changes of the others count towards `waiter`.
    pub(super) fn begin_pass(
        &mut self,
        scope: ReadScope,
        waiter: &Arc<FetchWaiter>,
    ) -> Vec<FetchPartition> {
        let mut changed = self.watcher.take_changed(waiter);
        if self.scope.replace(scope).is_some_and(|before| before != scope) {
            changed = self.by_position.keys().copied().collect();
        }
        changed.into_iter().for_each(|position| self.make_due(position));
        if let Some(arrived_at) = self.arrived_at.take() {
            self.watcher.record_fetch(arrived_at);
        }
        self.due.iter().map(|position| self.by_position[position].params.clone()).collect()
    }

    /// Caches the offsets that the response will carry for a due partition; `offsets` is `None` for an
    /// error. Returns whether an incremental response must include the partition: it has records, an
    /// error, or offsets that are new to the client.
    pub fn update_response(
        &mut self,
        key: &FetchKey,
        offsets: Option<CachedOffsets>,
        has_records: bool,
    ) -> bool {
        let position = self.positions[key];
        let cached = self.by_position.get_mut(&position).expect("each position has a partition");
        // An error clears the cached offsets, so the next response includes the partition.
        let has_changed = offsets.is_none_or(|offsets| {
            // A follower that had to truncate ignored the high watermark in that response.
            let known = cached.params.high_watermark;
            cached.offsets != Some(offsets)
                || known != ANY_HIGH_WATERMARK && offsets.high_watermark > known
        });
        cached.offsets = offsets;
        if let Some(offsets) = offsets
            && cached.params.high_watermark != ANY_HIGH_WATERMARK
        {
            cached.params.high_watermark = offsets.high_watermark;
        }
        // Move it to the end of the read order, so that a busy partition cannot starve the others.
        if has_records && let Some(cached) = self.by_position.remove(&position) {
            self.due.remove(&position);
            self.push(cached);
        }
        has_changed || has_records
    }

    /// Stops reading a due partition, if `register` hands the new watch to it.
    pub fn watch(&mut self, key: &FetchKey, register: impl FnOnce(&PartitionWatch) -> bool) {
        let position = self.positions[key];
        let watch = self.watcher.watch(position);
        if register(&watch)
            && let Some(cached) = self.by_position.get_mut(&position)
        {
            cached.watch = Some(watch);
            self.due.remove(&position);
        }
    }
}
