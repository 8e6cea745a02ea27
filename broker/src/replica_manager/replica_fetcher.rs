//! The replica fetchers: one task for each leader that this broker follows.

mod fetcher;
mod pending_writes;
mod roster;
mod session;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use client::{door::Clock, net::Net};
use protocol::{BrokerId, LeaderEpoch};
use tokio::task::JoinHandle;

use super::{Key, partition::Partition};
use crate::{cluster::ClusterView, config::BrokerConfig, runtime::Supervisor};
use fetcher::Fetcher;
use roster::Roster;

/// Assigns each follower partition to the fetcher for its leader.
#[derive(Debug)]
pub(super) struct ReplicaFetcherManager {
    context: FetcherContext,
    supervisor: Supervisor,
    following: Mutex<Following>,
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
pub(super) struct Leadership {
    pub(super) leader: BrokerId,
    pub(super) epoch: LeaderEpoch,
}

#[derive(Debug, Default)]
struct Following {
    /// The leader of each follower partition.
    leaders: BTreeMap<Key, Leadership>,
    rosters: BTreeMap<BrokerId, Arc<Roster>>,
    fetchers: Vec<JoinHandle<()>>,
}

impl ReplicaFetcherManager {
    pub(super) fn new(context: FetcherContext, supervisor: Supervisor) -> Self {
        Self { context, supervisor, following: Mutex::default() }
    }

    /// Moves each partition to the fetcher for its leader, or removes it if it has no leader to
    /// follow.
    pub(super) fn follow(&self, partitions: Vec<(Arc<Partition>, Option<Leadership>)>) {
        let mut following = self.following();
        let mut joining: BTreeMap<BrokerId, Vec<Arc<Partition>>> = BTreeMap::new();
        for (partition, followed) in partitions {
            let key = partition.key();
            if following.leaders.get(&key).copied() == followed {
                continue;
            }
            following.leave(key);
            if let Some(followed) = followed {
                following.leaders.insert(key, followed);
                joining.entry(followed.leader).or_default().push(partition);
            }
        }
        for (leader, partitions) in joining {
            let Following { rosters, fetchers, .. } = &mut *following;
            let roster = rosters.entry(leader).or_insert_with(|| {
                let roster = Arc::<Roster>::default();
                fetchers.push(self.start_fetcher(leader, Arc::clone(&roster)));
                roster
            });
            roster.join(partitions);
        }
    }

    /// Removes a partition that this broker no longer hosts.
    pub(super) fn unfollow(&self, key: Key) {
        self.following().leave(key);
    }

    /// Completes at shutdown, once no fetcher can append to a log that is about to be closed.
    pub(super) async fn join_at_shutdown(self: Arc<Self>) {
        self.supervisor.until.requested().await;
        let fetchers = std::mem::take(&mut self.following().fetchers);
        for fetcher in fetchers {
            fetcher.await.expect("the supervisor catches a fetcher's panics");
        }
    }

    fn start_fetcher(&self, leader: BrokerId, roster: Arc<Roster>) -> JoinHandle<()> {
        let context = self.context.clone();
        self.supervisor.spawn("replica fetcher", move || {
            Fetcher::new(context.clone(), leader, Arc::clone(&roster)).run()
        })
    }

    fn following(&self) -> MutexGuard<'_, Following> {
        self.following.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Following {
    fn leave(&mut self, key: Key) {
        if let Some(Leadership { leader, .. }) = self.leaders.remove(&key)
            && let Some(roster) = self.rosters.get(&leader)
        {
            roster.leave(key);
        }
    }
}
