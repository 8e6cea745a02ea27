//! The broker keys that apply to the whole cluster, whichever node's static configuration sets them.
//!
//! The active controller reads these keys, but operators set them where Kafka's manual lists them:
//! on the brokers. So every node's values are in the metadata, and the most cautious one applies.

use super::Overrides;

/// The name of the key, for topics and for brokers.
pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The shared keys. If nodes differ, the highest number applies, and `false` before `true`.
pub const SHARED_KEYS: [&str; 14] = [
    "auto.leader.rebalance.enable",
    "default.replication.factor",
    "delete.topic.enable",
    MIN_INSYNC_REPLICAS,
    "num.partitions",
    "offsets.topic.replication.factor",
    "ottla.balancer.broker.gone.ms",
    "ottla.balancer.enable",
    "ottla.balancer.moves.per.broker.max",
    "ottla.balancer.settle.ms",
    "ottla.deleted.topic.retention.ms",
    "share.coordinator.state.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "unclean.leader.election.enable",
];

/// A broker registers each value as a feature named `ottla.static:KEY=VALUE`. Release 0.4.0 stores
/// features too, so the values are known at the moment at which `metadata.version` rises.
const FEATURE_PREFIX: &str = "ottla.static:";

/// The well-formed values of the shared keys among `values`, in their canonical spelling.
pub(crate) fn shared_values<'a>(values: impl Iterator<Item = (&'a str, &'a str)>) -> Overrides {
    let shared = values.filter(|(key, _)| SHARED_KEYS.contains(key));
    let canonical = shared.map(|(key, text)| (key.to_owned(), text.trim().to_ascii_lowercase()));
    canonical.filter(|(_, value)| caution(value).is_some()).collect()
}

/// The names of the features with which a broker registers its values of the shared keys.
#[must_use]
pub fn shared_value_features(static_config: &Overrides) -> Vec<String> {
    let values = static_config.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let feature = |(key, value)| format!("{FEATURE_PREFIX}{key}={value}");
    shared_values(values).into_iter().map(feature).collect()
}

/// The key and the value in the name of one of [`shared_value_features`].
#[must_use]
pub fn parse_shared_feature(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix(FEATURE_PREFIX)?.split_once('=')
}

/// Ranks the values of a shared key; the highest applies. `None` for a malformed one.
pub(crate) fn caution(text: &str) -> Option<u64> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" => Some(0),
        "false" => Some(1),
        // A negative time means never.
        number => number.parse::<i64>().ok().map(|number| number.try_into().unwrap_or(u64::MAX)),
    }
}
