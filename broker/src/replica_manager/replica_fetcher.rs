//! The replica fetchers: one task for each leader that this broker follows.

mod fetcher;
mod fetcher_partitions;
mod pending_writes;
mod session;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use client::{env::Clock, net::Net};
use protocol::{BrokerId, LeaderEpoch};
use tokio::task::JoinHandle;

use super::{Key, partition::Partition};
use crate::{cluster::ClusterView, config::BrokerConfig, runtime::Supervisor};
use fetcher::ReplicaFetcher;
use fetcher_partitions::FetcherPartitions;

/// Assigns each follower partition to the fetcher for its leader.
#[derive(Debug)]
pub(super) struct ReplicaFetcherManager {
    context: FetcherContext,
    supervisor: Supervisor,
    state: Mutex<ManagerState>,
}

/// The dependencies of a fetcher.
#[derive(Clone, Debug)]
pub(super) struct FetcherContext {
    pub(super) config: Arc<BrokerConfig>,
    pub(super) cluster: Arc<ClusterView>,
    pub(super) net: Arc<dyn Net>,
    pub(super) clock: Arc<dyn Clock>,
}

/// A partition's leader and leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LeaderAndEpoch {
    pub(super) leader: BrokerId,
    pub(super) epoch: LeaderEpoch,
}

#[derive(Debug, Default)]
struct ManagerState {
    /// The leader of each follower partition.
    leaders: BTreeMap<Key, LeaderAndEpoch>,
    partitions_by_leader: BTreeMap<BrokerId, Arc<FetcherPartitions>>,
    fetchers: Vec<JoinHandle<()>>,
}

impl ReplicaFetcherManager {
    pub(super) fn new(context: FetcherContext, supervisor: Supervisor) -> Self {
        Self { context, supervisor, state: Mutex::default() }
    }

    /// Moves each partition to the fetcher for its leader, or removes it if it has no leader to
    /// follow.
    pub(super) fn update_partitions(
        &self,
        partitions: Vec<(Arc<Partition>, Option<LeaderAndEpoch>)>,
    ) {
        let mut state = self.state();
        let mut added: BTreeMap<BrokerId, Vec<Arc<Partition>>> = BTreeMap::new();
        for (partition, followed) in partitions {
            let key = partition.key();
            if state.leaders.get(&key).copied() == followed {
                continue;
            }
            state.remove(key);
            if let Some(followed) = followed {
                state.leaders.insert(key, followed);
                added.entry(followed.leader).or_default().push(partition);
            }
        }
        for (leader, partitions) in added {
            let ManagerState { partitions_by_leader, fetchers, .. } = &mut *state;
            let assigned = partitions_by_leader.entry(leader).or_insert_with(|| {
                let assigned = Arc::<FetcherPartitions>::default();
                fetchers.push(self.start_fetcher(leader, Arc::clone(&assigned)));
                assigned
            });
            assigned.add(partitions);
        }
    }

    /// Removes a partition that this broker no longer hosts.
    pub(super) fn remove_partition(&self, key: Key) {
        self.state().remove(key);
    }

    /// Completes at shutdown, once no fetcher can append to a log that is about to be closed.
    pub(super) async fn join_at_shutdown(self: Arc<Self>) {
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
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ManagerState {
    fn remove(&mut self, key: Key) {
        if let Some(LeaderAndEpoch { leader, .. }) = self.leaders.remove(&key)
            && let Some(assigned) = self.partitions_by_leader.get(&leader)
        {
            assigned.remove(key);
        }
    }
}
