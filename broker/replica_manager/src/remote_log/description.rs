//! The description of a topic in its manifests, from which a restore creates it again.

use base::config::{BrokerConfig, topic_config};
use metadata::{
    ClusterImage,
    config::{Layers, Overrides, TopicConfig},
};
use tiering::{ConfigEntry, TopicDescription};

use crate::Key;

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

/// The topic's overrides, and the retention that it inherits from this cluster. Under another cluster's defaults,
/// the restored records could expire at once.
fn restored_overrides(layers: &Layers<'_>) -> Overrides {
    let retention = |config: TopicConfig| {
        let unlimited = || "-1".to_owned();
        [
            ("cleanup.policy", if config.cleanup_policy.delete { "delete" } else { "" }.to_owned()),
            ("retention.bytes", config.retention_bytes.map_or_else(unlimited, |it| it.to_string())),
            ("retention.ms", config.retention_ms.map_or_else(unlimited, |it| it.to_string())),
        ]
    };
    let (built_in, mut overrides) = (retention(TopicConfig::default()), layers.topic.clone());
    for (name, value) in
        retention(TopicConfig::resolve(layers)).into_iter().filter(|it| !built_in.contains(it))
    {
        overrides.entry(name.to_owned()).or_insert(value);
    }
    overrides
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inherited_retention_becomes_an_override() {
        let overrides = |pairs: &[(&str, &str)]| -> Overrides {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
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
