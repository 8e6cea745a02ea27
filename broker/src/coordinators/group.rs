//! The group coordinator: runs the `coordinator` crate's groups on the coordinator runtime, with
//! `__consumer_offsets` as their log.

mod commit_order;
mod committed_offsets;
mod event_log;
mod group_configs;
mod known_topics;
mod moved_offsets;
mod offsets_copy;
mod offsets_export;
mod offsets_view;
mod pending_view;
mod shard;
mod share_state;
mod transactions;
mod uncommitted;

use std::{collections::BTreeSet, sync::Arc};

use arc_swap::ArcSwap;
use base::{cluster::ClusterView, config::BrokerConfig, runtime::Env};
use metadata::ClusterImage;
use protocol::{ErrorCode, GroupId, TopicId, TopicPartition};
use replica_manager::partition::Partition;

use super::{
    runtime::{CoordinatorRuntime, Shard, ShardContext},
    share::ShareCoordinator,
};
pub(crate) use commit_order::CommitTimes;
pub(crate) use committed_offsets::AppendedOffsets;
use group_configs::KnownGroupConfigs;
use known_topics::KnownTopics;
pub(crate) use offsets_export::ShardTerm;
pub(crate) use offsets_view::OffsetsView;
pub(crate) use shard::GroupShard;
use shard::GroupShardConfig;
use share_state::ShareStateSender;

/// The topic that holds committed offsets and group metadata.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The directory of the views' store, within each log directory.
const STORE_DIRECTORY: &str = "groups";

#[derive(Debug)]
pub(crate) struct GroupCoordinator {
    runtime: CoordinatorRuntime<GroupShard>,
    topics: Arc<ArcSwap<KnownTopics>>,
    configs: Arc<ArcSwap<KnownGroupConfigs>>,
    pub(crate) share_state: Arc<ShareStateSender>,
    pub(crate) rebalances: Arc<event_log::Rebalances>,
}

impl GroupCoordinator {
    pub(crate) fn new(
        config: &Arc<BrokerConfig>,
        env: &Env,
        cluster: Arc<ClusterView>,
        share_coordinator: Arc<ShareCoordinator>,
    ) -> Self {
        let active_controller = Arc::clone(&cluster.active_controller);
        let clock = Arc::clone(&cluster.clock);
        let share_state = Arc::new(ShareStateSender { cluster, coordinator: share_coordinator });
        let (topics, rebalances) = (Arc::default(), Arc::default());
        let configs = KnownGroupConfigs { node: Arc::clone(config), image: Arc::default() };
        let configs = Arc::new(ArcSwap::from_pointee(configs));

        let shard_config = GroupShardConfig {
            groups: config.groups,
            topics: Arc::clone(&topics),
            configs: Arc::clone(&configs),
            share_state: Arc::clone(&share_state),
            rebalances: Arc::clone(&rebalances),
        };
        let context = ShardContext {
            clock,
            active_controller,
            broker_session_timeout: config.broker_session_timeout,
            serves_without_quorum: true,
            commit_timeout: config.offsets_commit_timeout,
        };

        Self {
            runtime: CoordinatorRuntime::new(shard_config, context, Arc::clone(&env.stores)),
            topics,
            configs,
            share_state,
            rebalances,
        }
    }

    /// See [`CoordinatorRuntime::shard_for`].
    pub(crate) fn shard_for(
        &self,
        image: &ClusterImage,
        group: &GroupId,
    ) -> Result<Arc<Shard<GroupShard>>, ErrorCode> {
        self.runtime.shard_for(image, group.as_str())
    }

    pub(crate) fn shards(&self) -> Vec<Arc<Shard<GroupShard>>> {
        self.runtime.shards()
    }

    /// See [`CoordinatorRuntime::destroy_store_if_unused`].
    pub(crate) fn destroy_store_if_unused(&self, log_dir: &std::path::Path) {
        self.runtime.destroy_store_if_unused(log_dir);
    }

    /// See [`CoordinatorRuntime::update_partitions`].
    pub(crate) fn update_partitions(&self, hosted: &[Arc<Partition>]) {
        self.runtime.update_partitions(hosted);
    }

    /// Sets the image from which the groups resolve their subscriptions and configurations, at their
    /// next request.
    pub(crate) fn set_image(&self, image: Arc<ClusterImage>, index: i64) {
        let node = Arc::clone(&self.configs.load().node);
        self.configs.store(Arc::new(KnownGroupConfigs { node, image: Arc::clone(&image) }));
        self.topics.store(Arc::new(KnownTopics { image, index }));
    }

    /// Has the offsets follow the topics that the last image has deleted, undeleted or purged.
    pub(crate) fn deleted_topics_changed(&self, topics: &BTreeSet<TopicId>) {
        let topics = Arc::new(topics.clone());
        for shard in self.shards() {
            let topics = Arc::clone(&topics);
            shard.notify(move |shard, now| shard.groups().deleted_topics_changed(&topics, now));
        }
    }

    /// See [`CoordinatorRuntime::stop`].
    pub(crate) async fn stop(&self) {
        self.runtime.stop().await;
    }
}

/// The partition whose leader coordinates a group, if the offsets topic exists.
pub(crate) fn partition_for(image: &ClusterImage, group: &GroupId) -> Option<TopicPartition> {
    CoordinatorRuntime::<GroupShard>::partition_for(image, group.as_str())
}
