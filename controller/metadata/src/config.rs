//! Configuration keys: one typed table drives parsing, defaults, validation, documentation and
//! DescribeConfigs.
//!
//! This module has the table notation ([`config_keys!`](crate::config_keys)), the keys of topics,
//! groups and client metrics, and the precedence rules that resolve their effective values.
//! The broker keys use the same
//! notation and live in the broker crate. Nothing here reads a file or the environment.

mod client_metrics;
mod connection_limits;
mod def;
mod foreign;
mod group;
mod layers;
mod mirror;
mod name_pattern;
mod remote;
mod sasl_keys;
mod schemas;
mod share;
mod shared;
mod streams;
mod sync;
mod tls_keys;
mod tombstones;
mod topic;
mod topic_keys;
mod trash;
mod value;

#[cfg(test)]
mod tests;

pub use client_metrics::{
    CLIENT_METRICS_KEYS, ClientAttributes, PUSH_INTERVAL_MS_DEFAULT, Subscription,
    describe_subscription,
};
pub use connection_limits::{listener_limit_key, parse_host_limits};
pub use def::{BrokerSynonym, ConfigDef, ConfigType, Effect, Importance, Unit, Update, Valid};
pub use foreign::{SourceConfigs, SourceValue, translate_configs};
pub use group::{GROUP_KEYS, GroupOverrides, describe_group, validate_group};
pub use layers::{ConfigEntry, ConfigSource, Layers, Overrides, SynonymEntry};
pub use mirror::{
    INHERITED_KEYS, MIRROR_KEYS, MirrorConfig, TOPICS_EXCLUDE, is_mirror_connection_key, names_file,
};
pub(crate) use mirror::{check_mirror_entries, is_public_mirror_key};
pub use name_pattern::NamePattern;
pub use remote::{REMOTE_STORAGE_ENABLE, RemoteConfig};
pub(crate) use remote::{affects_remote_limits, validate_remote_limits};
pub use sasl_keys::is_sasl_key;
pub use schemas::{SCHEMA_KEYS, SubjectStrategy};
pub use share::{DeadLetterTopic, ShareDelivery, ShareOffsetReset, ShareOverrides};
pub use shared::{MIN_INSYNC_REPLICAS, SHARED_KEYS, parse_shared_feature, shared_value_features};
pub(crate) use shared::{caution, shared_values};
pub use streams::StreamsOverrides;
pub use sync::{SYNC_ENABLE, SYNC_KEYS};
pub(crate) use tls_keys::dynamic_tls_refusal;
pub use tls_keys::{TLS_STORE_KEYS, listener_tls_key};
pub use tombstones::{default_replaces, marker_retention_ms};
pub use topic::{
    CleanupPolicy, CompressionType, TimestampType, TopicConfig, describe_topic, validate_topic,
};
pub use topic_keys::{TOPIC_KEYS, topic_key};
pub use trash::{
    DELETED_TOPIC_RETENTION_MS, RETENTION_FROM_ARRIVAL, RETENTION_TRASH_MS, TRASH_KEYS,
};
pub use value::{ConfigValue, InvalidConfig};
