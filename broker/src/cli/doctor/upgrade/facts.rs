//! The parts of a cluster's metadata that decide which changes concern it.

use std::collections::BTreeMap;

use base::config::BrokerConfig;
use metadata::{
    MetadataRecord, MetadataVersion, ResourceType,
    config::{MIN_INSYNC_REPLICAS, Overrides},
    record::ConfigRecord,
};
use protocol::BrokerId;

#[derive(Debug, Default)]
pub(super) struct Facts {
    /// The level of `metadata.version`.
    pub(super) level: i16,
    pub(super) brokers: usize,
    /// Whether the checked broker has yet to restart with this release.
    pub(super) runs_older_release: bool,
    pub(super) has_acls: bool,
    /// The dynamic values that apply to the checked broker.
    pub(super) dynamic: Overrides,
    pub(super) topics: BTreeMap<String, TopicFacts>,
}

#[derive(Debug, Default)]
pub(super) struct TopicFacts {
    pub(super) replication_factor: usize,
    pub(super) overrides: Overrides,
}

impl Facts {
    /// Takes the records of DescribeMetadata, in which partitions follow their topic.
    pub(super) fn new(own_id: BrokerId, records: &[MetadataRecord]) -> Self {
        let mut facts = Self::default();
        let mut last_topic = "";

        for record in records {
            match record {
                MetadataRecord::FeatureLevel(feature)
                    if feature.name == MetadataVersion::FEATURE =>
                {
                    facts.level = feature.level;
                }
                MetadataRecord::RegisterBroker(broker) => {
                    facts.brokers += 1;
                    if broker.broker_id == own_id {
                        facts.runs_older_release =
                            !metadata::auto_upgrade::supports_current(&broker.features);
                    }
                }
                MetadataRecord::Acl(_) => facts.has_acls = true,
                MetadataRecord::Topic(topic) => last_topic = topic.name.as_str(),
                MetadataRecord::Partition(partition) => {
                    let topic = facts.topics.entry(last_topic.to_owned()).or_default();
                    topic.replication_factor =
                        topic.replication_factor.max(partition.replicas.len());
                }
                MetadataRecord::Config(config) => facts.add_config(own_id, config),
                _ => {}
            }
        }
        facts
    }

    fn add_config(&mut self, own_id: BrokerId, config: &ConfigRecord) {
        let value = config.value.clone().unwrap_or_default();
        let name = &config.resource_name;

        // Release 0.4.0 stores this default by itself, and the next level removes it.
        let is_stored_default = config.name == MIN_INSYNC_REPLICAS && value == "1";
        let applies_here = name.is_empty() || name.parse() == Ok(own_id.0);

        let overrides = match ResourceType::from_code(config.resource_type) {
            Some(ResourceType::Topic) => {
                &mut self.topics.entry(name.clone()).or_default().overrides
            }
            Some(ResourceType::Broker) if applies_here && !is_stored_default => &mut self.dynamic,
            _ => return,
        };
        overrides.insert(config.name.clone(), value);
    }

    pub(super) fn has_topic(&self, name: &str) -> bool {
        self.topics.contains_key(name)
    }

    /// The value of a broker key, if the cluster or the node's file sets it.
    pub(super) fn value<'a>(&'a self, config: &'a BrokerConfig, key: &str) -> Option<&'a str> {
        self.dynamic.get(key).or_else(|| config.static_overrides.get(key)).map(String::as_str)
    }
}
