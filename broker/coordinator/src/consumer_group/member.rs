//! One member of a consumer group.

use std::time::Duration;

use protocol::{
    GroupInstanceId,
    group_record::{ClassicMemberMetadata, ConsumerGroupMemberMetadataValue},
};

use super::assignment::Partition;
use crate::{
    GroupConfig,
    membership::{self, MemberMetadata},
    subscriptions::Subscription,
};

pub(super) type Member = membership::Member<ConsumerGroupMemberMetadataValue>;
pub(super) type Sender = membership::Sender<ConsumerGroupMemberMetadataValue>;

impl MemberMetadata for ConsumerGroupMemberMetadataValue {
    type Partition = Partition;

    fn instance_id(&self) -> Option<&GroupInstanceId> {
        self.instance_id.as_ref()
    }

    fn rebalance_timeout_ms(&self) -> i32 {
        self.rebalance_timeout_ms
    }

    fn session_timeout(&self, config: &GroupConfig) -> Duration {
        let classic = self.classic_member_metadata.as_ref();
        let timeout = classic.and_then(|classic| u64::try_from(classic.session_timeout_ms).ok());
        timeout.map_or(config.consumer_session_timeout, Duration::from_millis)
    }

    fn is_classic(&self) -> bool {
        self.classic_member_metadata.is_some()
    }
}

impl Member {
    pub(super) fn subscription(&self) -> Subscription {
        subscription_of(&self.metadata)
    }

    /// The classic protocol metadata, if the member uses that protocol.
    pub(super) fn classic(&self) -> Option<&ClassicMemberMetadata> {
        self.metadata.classic_member_metadata.as_ref()
    }
}

pub(super) fn subscription_of(metadata: &ConsumerGroupMemberMetadataValue) -> Subscription {
    Subscription {
        names: metadata.subscribed_topic_names.clone(),
        pattern: metadata.subscribed_topic_regex.clone(),
    }
}

pub(super) fn protocol_names(classic: &ClassicMemberMetadata) -> impl Iterator<Item = &str> {
    classic.supported_protocols.iter().map(|protocol| protocol.name.as_str())
}
