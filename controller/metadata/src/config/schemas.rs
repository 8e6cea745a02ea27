//! The topic keys of validation on produce, which are Confluent's.

use super::ConfigValue;

const TOPIC_NAME: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const RECORD_NAME: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
const TOPIC_RECORD_NAME: &str = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
const STRATEGIES: &[&str] = &[TOPIC_NAME, RECORD_NAME, TOPIC_RECORD_NAME];

crate::config_keys! {
    /// Kafka lacks these keys, so a topic describes them only where they are set.
    pub SCHEMA_KEYS;

    /// Whether each key must name a schema of its subject in the cluster's registry.
    "confluent.key.schema.validation": Boolean = "false";
    /// The rule for the subject of the keys.
    "confluent.key.subject.name.strategy": String = TOPIC_NAME, one_of(STRATEGIES);
    /// Whether each value must name a schema of its subject in the cluster's registry.
    "confluent.value.schema.validation": Boolean = "false";
    /// The rule for the subject of the values.
    "confluent.value.subject.name.strategy": String = TOPIC_NAME, one_of(STRATEGIES);
}

/// The subject under which a record's schema must be registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    Topic,
    /// The full name of the record's type.
    Record,
    /// `TOPIC-` and that name.
    TopicRecord,
}

/// The strategies of the keys and of the values, where they are validated.
pub(super) fn resolve(value: &impl Fn(&str) -> ConfigValue) -> [Option<SubjectStrategy>; 2] {
    [
        ("confluent.key.schema.validation", "confluent.key.subject.name.strategy"),
        ("confluent.value.schema.validation", "confluent.value.subject.name.strategy"),
    ]
    .map(|(switch, strategy)| {
        value(switch).boolean().then(|| match value(strategy).text() {
            RECORD_NAME => SubjectStrategy::Record,
            TOPIC_RECORD_NAME => SubjectStrategy::TopicRecord,
            _ => SubjectStrategy::Topic,
        })
    })
}
