//! The replica fetchers: for each leader that this broker follows, one task for the in-sync
//! replicas, and one for each [`Lane`] of replicas that catch up.

mod fetcher;
mod fetcher_partitions;
mod lane;
mod leader_connection;
mod pending_writes;
pub(crate) mod session;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, MutexGuard},
};

use base::{cluster::ClusterView, config::BrokerConfig, runtime::Supervisor};
use client::{connection::ResponseMemory, net::Net};
use metadata::{ClusterImage, Delta};
use protocol::{BrokerId, LeaderEpoch, sync::Mutex};
use tokio::task::JoinHandle;

use super::{Key, partition::Partition, throttle::Throttles};
use fetcher::ReplicaFetcher;
use fetcher_partitions::{FetcherPartitions, LeaderPartitions};
use lane::{CatchUpProgress, Lane, LanePolicy};

/// Assigns each follower partition to the fetcher for its leader.
#[derive(Debug)]
pub(crate) struct ReplicaFetcherManager {
    context: FetcherContext,
    supervisor: Supervisor,
    state: Mutex<ManagerState>,
}

/// The dependencies of a fetcher.
#[derive(Clone, Debug)]
pub(crate) struct FetcherContext {
    pub(crate) config: Arc<BrokerConfig>,
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) net: Arc<dyn Net>,
    pub(crate) throttles: Arc<Throttles>,
    /// For the large batches that all fetchers receive.
    pub(crate) fetched_memory: Arc<dyn ResponseMemory>,
}

/// A partition's leader and leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderAndEpoch {
    pub(crate) leader: BrokerId,
    pub(crate) epoch: LeaderEpoch,
}

/// A partition whose metadata has changed, and the leader to fetch it from.
#[derive(Debug)]
pub(crate) struct FetchAssignment {
    pub(crate) partition: Arc<Partition>,
    /// `None` if the partition has no leader to follow.
    pub(crate) followed: Option<LeaderAndEpoch>,
}

#[derive(Debug, Default)]
struct ManagerState {
    /// The leader of each follower partition.
    leaders: BTreeMap<Key, LeaderAndEpoch>,
    partitions_by_leader: BTreeMap<BrokerId, Arc<LeaderPartitions>>,
    /// The fetchers that have been started.
    lanes: BTreeSet<(BrokerId, Lane)>,
    fetchers: Vec<JoinHandle<()>>,
}

impl ReplicaFetcherManager {
    pub(crate) fn new(context: FetcherContext, supervisor: Supervisor) -> Self {
        Self { context, supervisor, state: Mutex::default() }
    }

    /// Moves each partition to a fetcher for its leader, or removes it if it has no leader to
    /// follow. `partitions` are those that `delta` changes.
    pub(crate) fn update_partitions(
        &self,
        partitions: Vec<FetchAssignment>,
        image: &ClusterImage,
        delta: &Delta,
    ) {
        let mut state = self.state();

        // A partition keeps its place only if both its leader and its leader epoch are unchanged.
        let mut added: BTreeMap<BrokerId, Vec<_>> = BTreeMap::new();
        let mut kept = Vec::new();
        for FetchAssignment { partition, followed } in partitions {
            let key = partition.key();
            if state.leaders.get(&key).copied() == followed {
                if let Some(followed) = followed {
                    kept.push((key, followed.leader));
                }
                continue;
            }

            state.remove(key);
            if let Some(followed) = followed {
                state.leaders.insert(key, followed);
                let policy = self.prepare_lanes(&mut state, key, followed.leader, image);
                added.entry(followed.leader).or_default().push((partition, followed.epoch, policy));
            }
        }

        // The lane of a kept partition depends on its ISR membership and on its throttle.
        let reconfigured = self.context.throttles.reconfigured_partitions(image, delta);
        let with_leader = |key: Key| Some((key, state.leaders.get(&key)?.leader));
        kept.extend(reconfigured.into_iter().filter_map(with_leader));
        for (key, leader) in kept {
            let policy = self.prepare_lanes(&mut state, key, leader, image);
            state.partitions_of(leader).set_policy(key, policy);
        }

        for (leader, partitions) in added {
            state.partitions_of(leader).add(partitions);
        }
    }

    /// Returns a partition's policy, and starts the fetchers that it may be assigned to.
    fn prepare_lanes(
        &self,
        state: &mut ManagerState,
        key: Key,
        leader: BrokerId,
        image: &ClusterImage,
    ) -> LanePolicy {
        let registration = image.topics().partition(key.0, key.1);
        let local = self.context.cluster.node_id;
        let policy = LanePolicy {
            is_in_isr: registration.is_some_and(|partition| partition.isr.contains(&local)),
            throttle: self.context.throttles.follower_kind(key),
        };
        for lane in [Lane::InSync, policy.lane(&CatchUpProgress::default())] {
            if state.lanes.insert((leader, lane)) {
                let assigned =
                    FetcherPartitions::new(Arc::clone(state.partitions_of(leader)), lane);
                state.fetchers.push(self.start_fetcher(leader, Arc::new(assigned)));
            }
        }
        policy
    }

    /// Removes a partition that this broker no longer hosts.
    pub(crate) fn remove_partition(&self, key: Key) {
        self.state().remove(key);
    }

    /// Completes at shutdown, once no fetcher can append to a log that is about to be closed.
    pub(crate) async fn join_at_shutdown(self: Arc<Self>) {
        self.supervisor.until.requested().await;
        let fetchers = std::mem::take(&mut self.state().fetchers);
        for fetcher in fetchers {
            fetcher.await.expect("the supervisor catches a fetcher's panics");
        }
    }

    fn start_fetcher(&self, leader: BrokerId, assigned: Arc<FetcherPartitions>) -> JoinHandle<()> {
        let context = self.context.clone();
        self.supervisor.spawn("replica fetcher", move || {
            ReplicaFetcher::new(context.clone(), leader, Arc::clone(&assigned)).run()
        })
    }

    fn state(&self) -> MutexGuard<'_, ManagerState> {
        self.state.lock()
    }
}

impl ManagerState {
    fn partitions_of(&mut self, leader: BrokerId) -> &Arc<LeaderPartitions> {
        self.partitions_by_leader.entry(leader).or_default()
    }

    fn remove(&mut self, key: Key) {
        if let Some(LeaderAndEpoch { leader, .. }) = self.leaders.remove(&key)
            && let Some(assigned) = self.partitions_by_leader.get(&leader)
        {
            assigned.remove(key);
        }
    }
}
