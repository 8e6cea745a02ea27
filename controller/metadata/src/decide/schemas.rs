//! Whether the cluster has a schema registry, and the changes that would cost it schemas.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, ErrorCode, TopicName, Uuid};

use super::Refusal;
use crate::{
    BrokerRegistration, ClusterImage, ConfigResource, Topic,
    config::{Layers, Overrides, TopicConfig},
    generation::reports::INTERNAL_TOPICS,
};

/// The registry's topic.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// A broker with `ottla.registry.listener` offers this feature. It is never finalized.
pub const REGISTRY_FEATURE: &str = "ottla.registry";

impl ClusterImage {
    /// Whether the registry is on. A broker that is down still counts, so that its outage admits no second writer.
    #[must_use]
    pub fn has_registry(&self) -> bool {
        self.registry_broker().is_some()
    }

    /// The first of the brokers that turn the registry on.
    #[must_use]
    pub fn registry_broker(&self) -> Option<BrokerId> {
        let offers_registry = |broker: &&BrokerRegistration| {
            broker.features.iter().any(|feature| feature.name == REGISTRY_FEATURE)
        };
        self.brokers().iter().find(offers_registry).map(|broker| broker.id)
    }

    /// The reason why the registry cannot write to its topic, which another program may have created.
    #[must_use]
    pub fn schemas_topic_defect(&self) -> Option<String> {
        let topic = self.topics().get(SCHEMAS_TOPIC)?;
        if self.mirrors().is_restoring(topic.id) {
            Some(format!(
                "{SCHEMAS_TOPIC} is being restored from a backup; wait for the end of the restore"
            ))
        } else if self.mirrors().is_read_only(topic.id) {
            Some(format!(
                "{SCHEMAS_TOPIC} is a read-only mirror topic; use the source's registry until the whole mirror is promoted"
            ))
        } else if topic.partition_count() != 1 {
            Some(format!(
                "{SCHEMAS_TOPIC} has {} partitions instead of 1; if it holds no schemas, delete it",
                topic.partition_count()
            ))
        } else if !keeps_records(self.configs().of(&ConfigResource::topic(SCHEMAS_TOPIC))) {
            Some(format!(
                "retention could delete records of {SCHEMAS_TOPIC}; set its cleanup.policy to compact"
            ))
        } else {
            None
        }
    }

    /// An id for each other cluster, or earlier life of this one, whose records this cluster has taken over. Their
    /// schema ids need not be in `_schemas`, however intact that is.
    #[must_use]
    pub fn takeovers(&self) -> BTreeSet<Uuid> {
        let stopped = self.mirrors().topics().filter(|topic| topic.is_stopped);
        let mut takeovers: BTreeSet<_> = stopped.map(|topic| topic.mirror_id).collect();

        // One of its topics stands for a restore.
        let mut restores = BTreeMap::new();
        for log in self.remote_logs().all_active() {
            if let Some((cluster, _)) =
                log.source.as_deref().and_then(|prefix| prefix.split_once('/'))
            {
                restores.entry(cluster).or_insert(log.topic_id);
            }
        }
        takeovers.extend(restores.into_values());

        let generation = self.generation();
        takeovers.extend(generation.is_recovered().then_some(generation.id));
        takeovers
    }

    /// Refuses to delete the registry's topic, or to add partitions to it.
    pub(super) fn check_unused_by_registry(&self, topic: &Topic) -> Result<(), Refusal> {
        let is_usable = topic.name.as_str() == SCHEMAS_TOPIC
            && topic.partition_count() == 1
            && !self.mirrors().is_read_only(topic.id);
        match is_usable.then(|| self.registry_broker()).flatten() {
            Some(id) => Err(Refusal::new(
                ErrorCode::PolicyViolation,
                format!(
                    "{SCHEMAS_TOPIC} holds the schemas of the registry, which is on while a broker such as {id} has ottla.registry.listener. \
                     To replace it with a mirror's copy, run `ottla mirror replace-schemas NAME`."
                ),
            )),
            None => Ok(()),
        }
    }

    /// Checks the new overrides of a topic, which have passed `validate_topic`.
    pub(super) fn check_schema_configs(
        &self,
        name: &TopicName,
        desired: &Overrides,
    ) -> Result<(), Refusal> {
        let (current, is_schemas) = (
            self.configs().of(&ConfigResource::topic(name.as_str())),
            name.as_str() == SCHEMAS_TOPIC,
        );

        let message = if is_schemas
            && self.has_registry()
            && keeps_records(current)
            && !keeps_records(desired)
        {
            format!(
                "The schema registry needs all records of {name}, so it must keep cleanup.policy=compact."
            )
        } else if !validates(desired) || validates(current) {
            return Ok(());
        } else if is_schemas || INTERNAL_TOPICS.contains(&name.as_str()) {
            format!("The records of {name} have no schemas to validate.")
        } else if !self.has_registry() {
            "Schema validation needs the cluster's registry: ottla.registry.listener on a broker."
                .to_owned()
        } else {
            return Ok(());
        };
        Err(Refusal::new(ErrorCode::InvalidConfig, message))
    }
}

fn validates(topic: &Overrides) -> bool {
    resolve(topic).schema_validation != [None; 2]
}

fn resolve(topic: &Overrides) -> TopicConfig {
    TopicConfig::resolve(&Layers { topic, ..Layers::default() })
}

/// Whether each key's last record stays in the local log, whatever the brokers' defaults become.
fn keeps_records(overrides: &Overrides) -> bool {
    let config = resolve(overrides);
    let is_unlimited = config.retention_ms.is_none()
        && config.retention_bytes.is_none()
        && overrides.contains_key("retention.bytes");
    (!config.cleanup_policy.delete || is_unlimited) && !config.remote.is_enabled
}
