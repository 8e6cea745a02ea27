//! The topics that brokers create for the dead letters of share groups: one for each source topic.
//!
//! Such a topic has one of its source's [names](protocol::dead_letter_topic), and the key
//! `ottla.dead.letter.source`. Without both, a topic is a user's. The key is among the topic's configs,
//! so that it comes along through the trash, a backup and a mirror. The topic outlives its source, and
//! serves a later one of the same name, as the ACLs do.

use protocol::{
    ErrorCode, TopicName,
    acl::{CLUSTER_NAME, Operation, ResourceType},
    api::create_topics::{CreatableTopic, CreatableTopicConfig},
    dead_letter_topic::{names, spelled_source},
};

use crate::{
    ClusterImage, ConfigResource, Refusal, Topic,
    config::{Layers, MIN_INSYNC_REPLICAS, Overrides, TopicConfig},
    topic_name::collision_key,
};

/// The topic key that marks a dead-letter topic, and names its source.
pub const DEAD_LETTER_SOURCE: &str = "ottla.dead.letter.source";

crate::config_keys! {
    /// Kafka lacks this key, so a topic describes it only where it is set.
    pub(crate) DEAD_LETTER_KEYS;

    /// The topic whose dead letters this one has. It is set at the creation, and never changes.
    "ottla.dead.letter.source": String = null;
}

/// Thirty days, which outlast a holiday.
const RETENTION_MS_MIN: i64 = 30 * 24 * 3_600_000;

/// The settings under which no default of the brokers refuses or removes a letter. A letter is larger
/// than its record, and the source's limits may rise at any time.
const FIXED_CONFIGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    ("max.decompressed.message.bytes", "2147483639"),
    ("max.message.bytes", "2147483647"),
    ("retention.bytes", "-1"),
    ("segment.bytes", "1073741824"),
];

fn source_in<'a>(topic: &str, configs: &'a Overrides) -> Option<&'a str> {
    let source = configs.get(DEAD_LETTER_SOURCE)?;
    names(source).any(|name| name.as_str() == topic).then_some(source.as_str())
}

/// The retention of a dead-letter topic that sets none. `None` is unlimited.
#[must_use]
pub fn dead_letter_retention_ms(source: &TopicConfig) -> Option<i64> {
    source.retention_ms.map(|ms| ms.max(RETENTION_MS_MIN))
}

/// Refuses a change of configs that would put a topic's records under other ACLs.
pub(crate) fn check_source_unchanged(
    topic: &str,
    current: &Overrides,
    desired: &Overrides,
) -> Result<(), Refusal> {
    if source_in(topic, current) == source_in(topic, desired) {
        return Ok(());
    }
    let message =
        format!("{DEAD_LETTER_SOURCE} cannot be changed: it decides who may read the topic.");
    Err(Refusal::new(ErrorCode::InvalidConfig, message))
}

impl ClusterImage {
    /// The topic whose dead letters `topic` has. `None` for any other topic.
    #[must_use]
    pub fn dead_letter_source(&self, topic: &str) -> Option<&str> {
        spelled_source(topic)?;
        source_in(topic, self.configs().of(&ConfigResource::topic(topic)))
    }

    /// The access that decides an operation on a dead-letter topic: the same operation on its source,
    /// except that only brokers create it and write to it. `None` for any other topic.
    ///
    /// A name without a topic counts too, so that a consumer can wait for the first letter.
    #[must_use]
    pub fn dead_letter_access<'a>(
        &'a self,
        operation: Operation,
        topic: &'a str,
    ) -> Option<(Operation, ResourceType, &'a str)> {
        let spelled = spelled_source(topic)?;
        let source = match self.topics().get(topic) {
            Some(_) => self.dead_letter_source(topic)?,
            None => spelled,
        };

        Some(match operation {
            Operation::Create | Operation::Write => {
                (Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME)
            }
            _ => (operation, ResourceType::Topic, source),
        })
    }

    /// The topic that takes the dead letters of `source`. A mirror's read-only copy takes none.
    #[must_use]
    pub fn dead_letter_topic(&self, source: &str) -> Option<&Topic> {
        let is_writable =
            |topic: &&Topic| self.mirrors().topic(topic.id).is_none_or(|state| state.is_stopped);

        names(source)
            .filter(|name| self.dead_letter_source(name.as_str()) == Some(source))
            .filter_map(|name| self.topics().get(name.as_str()))
            .find(is_writable)
    }

    /// The dead-letter topic to create for `source`, whose configuration is in `layers`. `None` if
    /// other topics have all of its names.
    #[must_use]
    pub fn new_dead_letter_topic(
        &self,
        source: &Topic,
        layers: &Layers<'_>,
    ) -> Option<CreatableTopic> {
        // A topic with the very name has its collision key too.
        let is_free = |name: &TopicName| {
            collision_key(name.as_str())
                .is_none_or(|key| self.topics().with_collision_key(&key).is_none())
        };
        let name = names(source.name.as_str()).find(is_free)?;

        // The source may still list replicas on brokers that have left or are cordoned.
        let replicas = source.replication_factor_max().min(self.usable_brokers());

        let own = [(DEAD_LETTER_SOURCE, source.name.as_str())];
        let min_isr = layers.topic.get(MIN_INSYNC_REPLICAS);
        let inherited = min_isr.map(|value| (MIN_INSYNC_REPLICAS, value.as_str()));
        let configs = own.into_iter().chain(FIXED_CONFIGS).chain(inherited).map(|(key, value)| {
            CreatableTopicConfig { name: key.to_owned(), value: Some(value.to_owned()) }
        });

        Some(CreatableTopic {
            name,
            num_partitions: 1,
            replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            configs: configs.collect(),
            ..CreatableTopic::default()
        })
    }
}

#[cfg(test)]
mod tests;
