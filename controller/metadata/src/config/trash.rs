//! The key that sets how long a deleted topic can be undeleted.

use protocol::Timestamp;

use super::Overrides;
use crate::{ClusterImage, ConfigResource};

/// The key's name.
pub const DELETED_TOPIC_RETENTION_MS: &str = "ottla.deleted.topic.retention.ms";

crate::config_keys! {
    /// The broker keys of deleted topics, which the controller and the brokers read.
    pub TRASH_KEYS;

    /// How long a deleted topic stays in the trash, from which `ottla topic undelete` brings it
    /// back, in milliseconds. With 0, a deletion erases the records at once. A change also applies
    /// to the topics that are in the trash already. A value for a single broker has no effect.
    "ottla.deleted.topic.retention.ms": Long = "86400000", at_least(0), cluster_wide;
}

impl ClusterImage {
    /// How long a deleted topic can be undeleted, in milliseconds: the cluster's dynamic value, or
    /// else its static one.
    #[must_use]
    pub fn deleted_topic_retention_ms(&self, static_config: &Overrides) -> i64 {
        let values = [
            self.configs().get(&ConfigResource::every_broker(), DELETED_TOPIC_RETENTION_MS),
            self.configs().static_value(DELETED_TOPIC_RETENTION_MS, static_config),
            TRASH_KEYS[0].default,
        ];
        // A build that did not know the key may have stored any text for it.
        let parse = |text: &str| text.trim().parse().ok().filter(|ms: &i64| *ms >= 0);
        values.into_iter().flatten().find_map(parse).expect("the key has a valid default")
    }

    /// The time at which a topic that was deleted at `deleted_at` is purged.
    #[must_use]
    pub fn deleted_topic_expiry(
        &self,
        deleted_at: Timestamp,
        static_config: &Overrides,
    ) -> Timestamp {
        Timestamp(deleted_at.0.saturating_add(self.deleted_topic_retention_ms(static_config)))
    }
}
