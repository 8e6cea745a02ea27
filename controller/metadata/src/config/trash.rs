//! The keys that keep records through a slip: the deletion of a topic, a wrong retention, or old timestamps.

use protocol::Timestamp;

use super::Overrides;
use crate::{ClusterImage, ConfigResource, MetadataVersion};

/// The key's name.
pub const DELETED_TOPIC_RETENTION_MS: &str = "ottla.deleted.topic.retention.ms";

/// The name of the key for how long the trash has the records that a changed setting has removed.
pub const RETENTION_TRASH_MS: &str = "ottla.retention.trash.ms";

/// The name of the key that makes a segment's age count from its arrival.
pub const RETENTION_FROM_ARRIVAL: &str = "ottla.retention.from.arrival";

crate::config_keys! {
    /// The broker keys of the trash and of retention, which the controller and the brokers read.
    pub TRASH_KEYS;

    /// How long a deleted topic stays in the trash, from which `ottla topic undelete` brings it
    /// back, in milliseconds. With 0, a deletion erases the records at once. A change also applies
    /// to the topics that are in the trash already. A value for a single broker has no effect.
    "ottla.deleted.topic.retention.ms": Long = "86400000", at_least(0), cluster_wide;
    /// For this long after a topic's retention was lowered or its cleanup policy was changed, the
    /// records that it removes go to the trash, and they stay there for as long, in milliseconds. With
    /// 0 they are erased, as in Kafka. A change also applies to the entries that are in the trash
    /// already. A value for a single broker has no effect.
    "ottla.retention.trash.ms": Long = "86400000", at_least(0), cluster_wide;
    /// Whether a segment's age counts from the arrival of its records at the partition's leader, if that
    /// is later than their timestamps. With `false` only the timestamps count, as in Kafka, so old
    /// records expire as soon as they are written. A value for a single broker has no effect.
    "ottla.retention.from.arrival": Boolean = "true", cluster_wide;
}

impl ClusterImage {
    /// How long a deleted topic can be undeleted, in milliseconds: the cluster's dynamic value, or
    /// else its static one.
    #[must_use]
    pub fn deleted_topic_retention_ms(&self, static_config: &Overrides) -> i64 {
        self.trash_key_value(DELETED_TOPIC_RETENTION_MS, static_config, parse_ms)
    }

    /// How long the trash has the records that a changed setting has removed, in milliseconds. It is 0
    /// while nodes of the last release may run, which would never erase such entries.
    #[must_use]
    pub fn retention_trash_ms(&self, static_config: &Overrides) -> i64 {
        if self.metadata_version() < MetadataVersion::CURRENT {
            return 0;
        }
        self.trash_key_value(RETENTION_TRASH_MS, static_config, parse_ms)
    }

    /// Whether a segment's age counts from its arrival. Nodes of the last release do not record that.
    #[must_use]
    pub fn ages_from_arrival(&self, static_config: &Overrides) -> bool {
        let parse = |text: &str| text.trim().to_ascii_lowercase().parse().ok();
        self.metadata_version() >= MetadataVersion::CURRENT
            && self.trash_key_value(RETENTION_FROM_ARRIVAL, static_config, parse)
    }

    /// The cluster's dynamic value of one of [`TRASH_KEYS`], or else its static one, or the default.
    fn trash_key_value<T>(
        &self,
        key: &str,
        static_config: &Overrides,
        parse: fn(&str) -> Option<T>,
    ) -> T {
        let values = [
            self.configs().get(&ConfigResource::every_broker(), key),
            self.configs().static_value(key, static_config),
            TRASH_KEYS.iter().find(|def| def.name == key).and_then(|def| def.default),
        ];
        // A build that did not know the key may have stored any text for it.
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

fn parse_ms(text: &str) -> Option<i64> {
    text.trim().parse().ok().filter(|ms| *ms >= 0)
}
