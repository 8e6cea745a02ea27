//! Adapts a metadata image to the `GroupConfigs` trait, through which a group gets its own settings.

use std::sync::Arc;

use coordinator::{GroupConfig, GroupConfigs, ShareGroupConfig};
use metadata::{
    ClusterImage,
    config::{GroupOverrides, ShareOverrides},
};
use protocol::GroupId;

use crate::config::{BrokerConfig, group_layers};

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
            ..broker
        }
    }
}
