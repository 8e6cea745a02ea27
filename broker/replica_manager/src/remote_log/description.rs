//! The description of a topic in its manifests, from which a restore creates it again.

use base::config::{BrokerConfig, topic_config};
use metadata::{
    ClusterImage,
    config::{Layers, Overrides, TimestampType, TopicConfig},
};
use tiering::{ConfigEntry, Retention, TopicDescription};

use crate::{Key, partition::retention};

/// `None` if the topic is deleted.
pub(super) fn describe(
    config: &BrokerConfig,
    image: &ClusterImage,
    (id, index): Key,
) -> Option<TopicDescription> {
    let topic = image.topics().by_id(id)?;
    let partition = topic.partition(index)?;
    // A reassignment in progress has both the old and the new replicas.
    let replicas = partition.replicas.len() - partition.adding_replicas.len();
    let configs = topic_config::with_layers(config, image, topic.name.as_str(), restored_overrides);
    Some(TopicDescription {
        id,
        name: topic.name.clone(),
        partition_count: i32::try_from(topic.partitions().count()).unwrap_or(i32::MAX),
        replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
        configs: configs.into_iter().map(|(name, value)| ConfigEntry { name, value }).collect(),
    })
}

/// The retention that the topic had when it was described.
pub(super) fn described_retention(topic: &TopicDescription) -> Retention {
    let overrides: Overrides =
        topic.configs.iter().map(|entry| (entry.name.clone(), entry.value.clone())).collect();
    retention(&TopicConfig::resolve(&Layers { topic: &overrides, ..Layers::default() }))
}

/// The topic's overrides, and those of [`protective_configs`] that it inherits from this cluster. A built-in default
/// is left out, so that a stricter default of the new cluster applies.
fn restored_overrides(layers: &Layers<'_>) -> Overrides {
    let built_in = protective_configs(&TopicConfig::default());
    let effective = protective_configs(&TopicConfig::resolve(layers));

    let mut overrides = layers.topic.clone();
    for (name, value) in effective.into_iter().filter(|config| !built_in.contains(config)) {
        overrides.entry(name.to_owned()).or_insert(value);
    }
    overrides
}

/// The configs that protect records. Under another cluster's defaults, the restored records could expire at once, and
/// new ones could be refused, be acknowledged with fewer copies, or wait longer for the bucket.
fn protective_configs(config: &TopicConfig) -> [(&'static str, String); 12] {
    let (unlimited, never) = (|| "-1".to_owned(), || i64::MAX.to_string());
    let cleanup_policy = if config.cleanup_policy.delete { "delete" } else { "" };
    let timestamp_type = match config.message_timestamp_type {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    };

    [
        ("cleanup.policy", cleanup_policy.to_owned()),
        ("flush.messages", config.flush_messages.map_or_else(never, |count| count.to_string())),
        ("flush.ms", config.flush_interval.map_or_else(never, |time| time.as_millis().to_string())),
        ("max.decompressed.message.bytes", config.max_decompressed_message_bytes.to_string()),
        ("max.message.bytes", config.max_message_bytes.to_string()),
        ("message.timestamp.after.max.ms", config.message_timestamp_after_max_ms.to_string()),
        ("message.timestamp.before.max.ms", config.message_timestamp_before_max_ms.to_string()),
        ("message.timestamp.type", timestamp_type.to_owned()),
        ("min.insync.replicas", config.min_insync_replicas.unwrap_or(1).to_string()),
        ("retention.bytes", config.retention_bytes.map_or_else(unlimited, |size| size.to_string())),
        ("retention.ms", config.retention_ms.map_or_else(unlimited, |ms| ms.to_string())),
        ("segment.ms", config.segment_ms.to_string()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overrides(pairs: &[(&str, &str)]) -> Overrides {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn inherited_configs_that_protect_records_resolve_alike_under_other_defaults() {
        let cluster = overrides(&[("min.insync.replicas", "2"), ("message.max.bytes", "8000000")]);
        let broker = overrides(&[
            ("log.cleanup.policy", ""),
            ("log.flush.interval.messages", "1"),
            ("log.flush.interval.ms", "100"),
            ("log.message.timestamp.after.max.ms", "5"),
            ("log.message.timestamp.before.max.ms", "6"),
            ("log.message.timestamp.type", "LogAppendTime"),
            ("log.retention.bytes", "7"),
            ("log.roll.hours", "1"),
            ("max.decompressed.message.bytes", "9000000"),
        ]);
        let old = Layers { dynamic_cluster: &cluster, static_broker: &broker, ..Layers::default() };

        let restored = restored_overrides(&old);
        let new = Layers { topic: &restored, ..Layers::default() };
        assert_eq!(metadata::config::validate_topic(&new), Ok(()));
        assert_eq!(TopicConfig::resolve(&new), TopicConfig::resolve(&old));
    }

    #[test]
    fn built_in_and_harmful_values_leave_the_new_clusters_defaults_in_force() {
        let cluster =
            overrides(&[("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")]);
        let old = Layers { dynamic_cluster: &cluster, ..Layers::default() };
        assert_eq!(restored_overrides(&old), Overrides::new());
    }

    #[test]
    fn inherited_retention_becomes_an_override() {
        let (topic, broker) =
            (overrides(&[("segment.ms", "5")]), overrides(&[("log.retention.ms", "-1")]));
        assert_eq!(restored_overrides(&Layers { topic: &topic, ..Layers::default() }), topic);
        let inherited = restored_overrides(&Layers {
            topic: &topic,
            static_broker: &broker,
            ..Layers::default()
        });
        assert_eq!(inherited, overrides(&[("retention.ms", "-1"), ("segment.ms", "5")]));
    }
}
