//! Adapts a metadata image to the `GroupConfigs` trait, through which a group gets its own settings.

use std::{sync::Arc, time::Duration};

use base::config::{BrokerConfig, group_layers, topic_config::with_layers};
use coordinator::{
    GroupConfig, GroupConfigs, ShareGroupConfig, StreamsGroupConfig, TopicRetention,
};
use metadata::{
    ClusterImage,
    config::{GroupOverrides, ShareOverrides, StreamsOverrides, TopicConfig},
};
use protocol::{GroupId, TopicName};

/// The group configurations of one image, on this node.
#[derive(Debug)]
pub(super) struct KnownGroupConfigs {
    pub(super) node: Arc<BrokerConfig>,
    pub(super) image: Arc<ClusterImage>,
}

impl GroupConfigs for KnownGroupConfigs {
    fn of(&self, group_id: &GroupId, broker: GroupConfig) -> GroupConfig {
        let layers = group_layers(&self.node, &self.image, group_id.as_str());
        let (own, share) = (GroupOverrides::resolve(&layers), ShareOverrides::resolve(&layers));
        GroupConfig {
            consumer_session_timeout: own
                .session_timeout
                .unwrap_or(broker.consumer_session_timeout),
            consumer_heartbeat_interval: own
                .heartbeat_interval
                .unwrap_or(broker.consumer_heartbeat_interval),
            consumer_assignment_interval: own
                .assignment_interval
                .unwrap_or(broker.consumer_assignment_interval),
            share: ShareGroupConfig {
                session_timeout: share.session.0.unwrap_or(broker.share.session_timeout),
                heartbeat_interval: share.session.1.unwrap_or(broker.share.heartbeat_interval),
                assignment_interval: share
                    .assignment_interval
                    .unwrap_or(broker.share.assignment_interval),
                ..broker.share
            },
            streams: streams_config(StreamsOverrides::resolve(&layers), broker.streams),
            ..broker
        }
    }

    fn required_client_tags(&self, group_id: &GroupId) -> Vec<String> {
        let layers = group_layers(&self.node, &self.image, group_id.as_str());
        StreamsOverrides::required_client_tags(&layers)
    }

    fn topic_retention(&self, topic: &TopicName) -> TopicRetention {
        let config = with_layers(&self.node, &self.image, topic.as_str(), TopicConfig::resolve);
        let duration = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        if config.cleanup_policy.compact {
            return TopicRetention::Tombstones(duration(config.delete_retention_ms));
        }

        let limit_ms = config.retention_ms.filter(|_| config.cleanup_policy.delete);
        TopicRetention::Records(limit_ms.map_or(Duration::MAX, duration))
    }
}

fn streams_config(own: StreamsOverrides, broker: StreamsGroupConfig) -> StreamsGroupConfig {
    StreamsGroupConfig {
        session_timeout: own.session.0.unwrap_or(broker.session_timeout),
        heartbeat_interval: own.session.1.unwrap_or(broker.heartbeat_interval),
        assignment_interval: own.assignment_interval.unwrap_or(broker.assignment_interval),
        initial_rebalance_delay: own
            .initial_rebalance_delay
            .unwrap_or(broker.initial_rebalance_delay),
        standby_replicas: own.standby_replicas.unwrap_or(broker.standby_replicas),
        task_offset_interval: own.task_offset_interval.unwrap_or(broker.task_offset_interval),
        acceptable_recovery_lag: own
            .acceptable_recovery_lag
            .unwrap_or(broker.acceptable_recovery_lag),
        ..broker
    }
}
