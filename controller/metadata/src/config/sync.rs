//! The key with which a topic opts out of syncing its records before they are committed.

use super::{BrokerSynonym, Unit::Same};
use crate::{ClusterImage, SCHEMAS_TOPIC, generation::reports::INTERNAL_TOPICS};

/// The name of the topic key.
pub const SYNC_ENABLE: &str = "ottla.sync.enable";

crate::config_keys! {
    /// Kafka lacks this key, so a topic describes it only where it is set.
    pub SYNC_KEYS;

    /// Whether a record is committed only once it is on the disk of every in-sync replica. With `false`,
    /// a power loss of all replicas can take acknowledged records. Transactions and internal topics are
    /// always synced.
    "ottla.sync.enable": Boolean = "true",
        from_broker(&[BrokerSynonym("ottla.log.sync.enable", Same, Some("true"))]);
}

impl ClusterImage {
    /// Whether the brokers write a topic for the sake of others, which may be synced.
    #[must_use]
    pub fn is_always_synced(&self, topic: &str) -> bool {
        INTERNAL_TOPICS.contains(&topic)
            || topic == SCHEMAS_TOPIC
            || self.dead_letter_source(topic).is_some()
    }
}
