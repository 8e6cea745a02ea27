//! The share coordinator: stores the state of share-partitions in `__share_group_state`, and passes
//! requests to the broker that coordinates a share-partition.

mod dead_letters;
mod remote;
mod shard;
mod starts;

use std::{sync::Arc, time::Duration};

use base::{
    cluster::{BrokerChannel, ClusterView},
    config::BrokerConfig,
    runtime::Env,
};
use coordinator::share::{Refusal, StateRequest};
use dead_letters::Leaders;
use metadata::{ClusterImage, Feature};
use protocol::{
    ErrorCode, TopicPartition,
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
};
use replica_manager::partition::Partition;
use shard::ShareShard;
use tokio::time::timeout;

use super::runtime::{CoordinatorRuntime, ShardContext, Work};

/// The topic that holds the state of share-partitions.
pub(crate) const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// A share-partition's value after a request. `None` if it has no state.
pub(crate) type StateResult = Result<Option<ShareSnapshotValue>, Refusal>;

#[derive(Debug)]
pub(crate) struct ShareCoordinator {
    runtime: CoordinatorRuntime<ShareShard>,
    cluster: Arc<ClusterView>,
    channel: Arc<BrokerChannel>,
    write_timeout: Duration,
}

impl ShareCoordinator {
    /// `env` has the network for connections to other brokers.
    pub(crate) fn new(config: &BrokerConfig, env: &Env, cluster: Arc<ClusterView>) -> Self {
        let context = ShardContext {
            clock: Arc::clone(&cluster.clock),
            active_controller: Arc::clone(&cluster.active_controller),
            broker_session_timeout: config.broker_session_timeout,
            serves_without_quorum: true,
            commit_timeout: config.share.write_timeout,
        };
        let net = Arc::clone(&env.net);
        let channel =
            Arc::new(BrokerChannel::new(config, Arc::clone(&cluster), net, "share-state"));
        let leaders = Leaders { cluster: Arc::clone(&cluster), channel: Arc::clone(&channel) };
        Self {
            runtime: CoordinatorRuntime::new(leaders, context, Arc::clone(&env.stores)),
            channel,
            cluster,
            write_timeout: config.share.write_timeout,
        }
    }

    /// Serves a request, if this broker is the share-partition's coordinator.
    pub(crate) async fn serve(
        &self,
        key: &ShareSnapshotKey,
        request: &StateRequest,
    ) -> StateResult {
        let shard =
            self.runtime.shard_for(&self.cluster.metadata.image(), &coordinator_key(key))?;
        let value = shard
            .submit(Work::Short, |shard, request_id, now| {
                shard.decide(request_id, key, request, now)
            })
            .await??;
        Ok(value)
    }

    /// Sends a request once to the share-partition's coordinator, which may be this broker. After an
    /// error other than those of [`StateRequest::decide`], it may have taken effect.
    pub(crate) async fn call(&self, key: &ShareSnapshotKey, request: StateRequest) -> StateResult {
        let coordinator = {
            let image = self.cluster.metadata.image();
            partition_for(&image, &coordinator_key(key)).and_then(|name| {
                image.topics().get(SHARE_STATE_TOPIC)?.partition(name.partition)?.leader
            })
        };
        let unavailable = Refusal::from(ErrorCode::CoordinatorNotAvailable);
        match coordinator.ok_or(unavailable)? {
            own if own == self.cluster.node_id => self.serve(key, &request).await,
            other => {
                let calling = remote::call(&self.channel, other, key, request);
                timeout(self.write_timeout, calling).await.ok().flatten().ok_or(unavailable)?
            }
        }
    }

    /// See [`CoordinatorRuntime::update_partitions`].
    pub(crate) fn update_partitions(&self, hosted: &[Arc<Partition>]) {
        self.runtime.update_partitions(hosted);
    }

    /// See [`CoordinatorRuntime::destroy_store_if_unused`].
    pub(crate) fn destroy_store_if_unused(&self, log_dir: &std::path::Path) {
        self.runtime.destroy_store_if_unused(log_dir);
    }

    /// See [`CoordinatorRuntime::stop`].
    pub(crate) async fn stop(&self) {
        self.runtime.stop().await;
    }
}

/// The finalized `share.version`. At 0 share groups are refused, because the cluster may have nodes
/// that skip their records.
pub(crate) fn share_version(image: &ClusterImage) -> i16 {
    image.features().level(Feature::SHARE_VERSION.name)
}

/// The key of FindCoordinator for a share-partition.
fn coordinator_key(
    ShareSnapshotKey { group_id, topic_id, partition }: &ShareSnapshotKey,
) -> String {
    format!("{group_id}:{topic_id}:{partition}")
}

/// Whether a key of FindCoordinator has the form `group:topic id:partition`. A group id may have
/// colons (KAFKA-20183).
pub(crate) fn is_coordinator_key(key: &str) -> bool {
    match key.rsplitn(3, ':').collect::<Vec<_>>()[..] {
        [partition, topic_id, group] => {
            partition.parse::<i32>().is_ok()
                && topic_id.parse::<protocol::TopicId>().is_ok()
                && !group.trim().is_empty()
        }
        _ => false,
    }
}

/// The partition whose leader coordinates a key, if the state topic exists.
pub(crate) fn partition_for(image: &ClusterImage, key: &str) -> Option<TopicPartition> {
    CoordinatorRuntime::<ShareShard>::partition_for(image, key)
}
