//! Configuration keys: one typed table drives parsing, defaults, validation, documentation and
//! DescribeConfigs.
//!
//! This module has the table notation ([`config_keys!`](crate::config_keys)), the topic keys, and
//! the precedence rules that resolve a topic's effective values. The broker keys use the same
//! notation and live in the broker crate. Nothing here reads a file or the environment.

mod def;
mod layers;
mod topic;
mod topic_keys;
mod value;

#[cfg(test)]
mod tests;

pub use def::{BrokerSynonym, ConfigDef, ConfigType, Effect, Importance, Unit, Update, Valid};
pub use layers::{ConfigEntry, ConfigSource, Layers, Overrides, SynonymEntry};
pub use topic::{
    CleanupPolicy, CompressionType, TimestampType, TopicConfig, describe_topic, validate_topic,
};
pub use topic_keys::{TOPIC_KEYS, topic_key};
pub use value::{ConfigValue, InvalidConfig};
