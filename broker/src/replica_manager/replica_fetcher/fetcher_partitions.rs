//! The partitions that this broker fetches from one leader, divided among that leader's fetchers.
//!
//! A partition changes its lane between two fetches of the old lane. Within a leader epoch it
//! therefore has one fetch in flight, on which the leader's view of its followers relies.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures_util::FutureExt as _;
use protocol::{LeaderEpoch, Offset, api::fetch::PartitionData};
use tokio::sync::Notify;

use super::{
    Key,
    lane::{CatchUpProgress, Lane, LanePolicy},
};
use crate::replica_manager::{
    partition::Partition,
    throttle::{ProduceMeter, Side, ThrottleKind, Throttles},
};

/// The partitions of one leader. Updated when the metadata changes.
#[derive(Debug, Default)]
pub(super) struct LeaderPartitions {
    entries: Mutex<BTreeMap<Key, Entry>>,
    /// By lane.
    added: [Notify; Lane::COUNT],
}

#[derive(Debug)]
struct Entry {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// The lane that fetches the partition now.
    lane: Lane,
    policy: LanePolicy,
    progress: CatchUpProgress,
    meter: ProduceMeter,
}

impl LeaderPartitions {
    /// Adds partitions that are new or have a new leader epoch, and wakes their fetchers.
    pub(super) fn add(&self, added: Vec<(Arc<Partition>, LeaderEpoch, LanePolicy)>) {
        let mut entries = self.entries();
        let mut woken = [false; Lane::COUNT];
        for (partition, leader_epoch, policy) in added {
            let (progress, meter) = (CatchUpProgress::default(), ProduceMeter::default());
            let (key, lane) = (partition.key(), policy.lane(&progress));
            entries.insert(key, Entry { partition, leader_epoch, lane, policy, progress, meter });
            woken[lane.index()] = true;
        }
        self.wake(woken);
    }

    /// Updates the policy of a partition within its leader epoch.
    pub(super) fn set_policy(&self, key: Key, policy: LanePolicy) {
        if let Some(entry) = self.entries().get_mut(&key) {
            if entry.policy.is_in_isr && !policy.is_in_isr {
                entry.progress = CatchUpProgress::default();
            }
            entry.policy = policy;
        }
    }

    /// Removes a partition. A fetch in flight may still return data for it, which is then
    /// discarded.
    pub(super) fn remove(&self, key: Key) {
        self.entries().remove(&key);
    }

    /// Called with the entries locked, so that a fetcher that sees an addition clears its wakeup.
    fn wake(&self, lanes: [bool; Lane::COUNT]) {
        for (added, _) in self.added.iter().zip(lanes).filter(|(_, is_woken)| *is_woken) {
            added.notify_one();
        }
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<Key, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The fields of a partition's response that decide its lane and count against its throttle.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseSummary {
    high_watermark: Offset,
    bytes: usize,
    produced_total: Option<u64>,
}

impl ResponseSummary {
    /// `None` for an error.
    pub(super) fn of(data: &PartitionData) -> Option<Self> {
        data.error_code.is_none().then(|| Self {
            high_watermark: data.high_watermark,
            bytes: data.records.as_ref().map_or(0, |records| records.len()),
            produced_total: u64::try_from(data.produced_bytes).ok(),
        })
    }
}

/// One fetcher's view of its leader's partitions, read before each fetch.
#[derive(Debug)]
pub(super) struct FetcherPartitions {
    shared: Arc<LeaderPartitions>,
    lane: Lane,
}

impl FetcherPartitions {
    pub(super) fn new(shared: Arc<LeaderPartitions>, lane: Lane) -> Self {
        Self { shared, lane }
    }

    pub(super) fn lane(&self) -> Lane {
        self.lane
    }

    /// The current partitions, after handing over those that belong to another lane now. Clears
    /// the pending wakeup, since the result includes all additions.
    pub(super) fn all(&self) -> Vec<(Key, Arc<Partition>)> {
        let mut entries = self.shared.entries();
        let _cleared = self.wait_for_added().now_or_never();
        let (mut kept, mut woken) = (Vec::with_capacity(entries.len()), [false; Lane::COUNT]);
        for (key, entry) in entries.iter_mut().filter(|(_, entry)| entry.lane == self.lane) {
            entry.lane = entry.policy.lane(&entry.progress);
            if entry.lane == self.lane {
                kept.push((*key, Arc::clone(&entry.partition)));
            } else {
                woken[entry.lane.index()] = true;
            }
        }
        self.shared.wake(woken);
        kept
    }

    /// Records a response of `leader_epoch` that was applied, and charges it to its throttle.
    pub(super) fn record_response(
        &self,
        key: Key,
        leader_epoch: LeaderEpoch,
        response: ResponseSummary,
        throttles: &Throttles,
    ) {
        let mut entries = self.shared.entries();
        let Some(entry) = entries.get_mut(&key) else { return };
        if let Some(kind) = entry.policy.throttle {
            let throttle = throttles.get(Side::Follower, kind);
            if self.lane == Lane::Throttled(ThrottleKind::Reassignment)
                && let Some(produced_total) = response.produced_total
            {
                throttle.credit(&mut entry.meter, produced_total);
            }
            throttle.charge(response.bytes, self.lane == Lane::InSync);
        }
        if !entry.policy.is_in_isr && entry.leader_epoch == leader_epoch {
            let log_end_offset = entry.partition.state().replica.log().log_end_offset;
            entry.progress.record(response.high_watermark, log_end_offset);
        }
    }

    /// Whether this fetcher may pause for a partition's sync. ISR members must not wait for that of
    /// a replica outside the ISR, which may cover a whole segment.
    pub(super) fn may_wait_for_sync(&self, key: Key) -> bool {
        self.lane != Lane::InSync
            || self.shared.entries().get(&key).is_some_and(|entry| entry.policy.is_in_isr)
    }

    /// Waits until a partition is added after the last call of this method or
    /// [`FetcherPartitions::all`].
    pub(super) async fn wait_for_added(&self) {
        self.shared.added[self.lane.index()].notified().await;
    }
}
