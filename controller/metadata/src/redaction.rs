//! Snapshot records for operators: the image in parts, without sensitive configuration values.

use crate::{
    ClusterImage, ConfigResource, MetadataRecord, ResourceType, Topic,
    config::{CLIENT_METRICS_KEYS, ConfigDef, GROUP_KEYS, topic_key},
    record::{ConfigRecord, FeatureLevelRecord, ProducerIdsRecord},
};

impl ClusterImage {
    /// The records of everything but the topics. A configuration value is null unless `broker_key`
    /// knows its key as not sensitive: as in Kafka, an unknown key may hold a password.
    #[must_use]
    pub fn redacted_cluster_records<'k>(
        &self,
        broker_key: impl Fn(&str) -> Option<&'k ConfigDef>,
    ) -> Vec<MetadataRecord> {
        let mut records: Vec<MetadataRecord> = Vec::new();
        for (name, level) in self.features().iter() {
            records.push(FeatureLevelRecord::new(name, level).into());
        }
        records.extend(self.life().cloned().map(MetadataRecord::from));
        records.extend(self.brokers().iter().map(|broker| broker.to_record().into()));
        records.extend(self.controller_records().cloned().map(MetadataRecord::from));

        let own_key =
            |name: &str| GROUP_KEYS.iter().chain(CLIENT_METRICS_KEYS).find(|def| def.name == name);
        for resource in self.configs().resources() {
            match resource.kind {
                ResourceType::Topic => {}
                ResourceType::Broker => {
                    records.extend(self.redacted_configs(resource, &broker_key))
                }
                ResourceType::Group | ResourceType::ClientMetrics => {
                    records.extend(self.redacted_configs(resource, &own_key));
                }
            }
        }

        records.extend(self.redacted_scram_records());
        records.extend(self.acl_records());
        records.extend(self.client_quotas().to_records().map(MetadataRecord::from));
        records.extend(self.remote_logs().to_records());
        let next_producer_id = self.next_producer_id();
        records.push(ProducerIdsRecord { next_producer_id, ..Default::default() }.into());
        records
    }

    /// The records of a topic, its partitions and its configuration. The value of a key that this
    /// build does not know is null.
    #[must_use]
    pub fn redacted_topic_records(&self, topic: &Topic) -> Vec<MetadataRecord> {
        let mut records = vec![MetadataRecord::from(topic.to_record())];
        records.extend(topic.partition_records().map(MetadataRecord::from));
        let resource = ConfigResource::topic(topic.name.as_str());
        records.extend(self.redacted_configs(&resource, &topic_key));
        records
    }

    fn redacted_configs<'k>(
        &self,
        resource: &ConfigResource,
        key: &impl Fn(&str) -> Option<&'k ConfigDef>,
    ) -> Vec<MetadataRecord> {
        let record = |(name, value): (&String, &String)| ConfigRecord {
            resource_type: resource.kind.code(),
            resource_name: resource.name.clone(),
            name: name.clone(),
            value: key(name).is_some_and(|def| !def.is_sensitive()).then(|| value.clone()),
        };
        self.configs().of(resource).iter().map(record).map(MetadataRecord::from).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        config::{ConfigType, TOPIC_KEYS},
        test_cluster::TestCluster,
    };

    #[test]
    fn only_values_of_known_keys_that_are_not_passwords_remain() {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.create_on("t", &[&[1]]);
        let mut image = cluster.image.clone();
        let settings =
            [(4, "1", "plain"), (4, "", "password"), (4, "1", "unknown"), (2, "t", "unknown")];
        for (resource_type, resource, name) in settings.into_iter().chain([(2, "t", "flush.ms")]) {
            let (resource_name, name) = (resource.to_owned(), name.to_owned());
            let value = Some("7".to_owned());
            image.replay(&ConfigRecord { resource_type, resource_name, name, value }.into());
        }
        let (plain, mut password) = (TOPIC_KEYS[0], TOPIC_KEYS[0]);
        password.kind = ConfigType::Password;
        let mut records = image.redacted_cluster_records(|name| match name {
            "plain" => Some(&plain),
            "password" => Some(&password),
            _ => None,
        });
        records.extend(image.redacted_topic_records(image.topics().get("t").unwrap()));
        let value = |resource: &str, name: &str| {
            records.iter().find_map(|record| match record {
                MetadataRecord::Config(it) if it.resource_name == resource && it.name == name => {
                    Some(it.value.as_deref())
                }
                _ => None,
            })
        };
        assert_eq!([value("1", "plain"), value("t", "flush.ms")], [Some(Some("7")); 2]);
        let hidden = [value("", "password"), value("1", "unknown"), value("t", "unknown")];
        assert_eq!(hidden, [Some(None); 3]);
    }
}
