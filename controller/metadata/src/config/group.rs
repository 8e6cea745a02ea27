//! The keys of a group, which override the broker's settings for the consumer protocol (KIP-848).
//!
//! The controller checks a value against the bounds in its own configuration. A coordinator clamps
//! it to the bounds in its own, since those may differ or may have changed since.

use std::time::Duration;

use super::{BrokerSynonym, ConfigDef, ConfigEntry, ConfigSource, InvalidConfig, Layers, Unit};

crate::config_keys! {
    /// The keys of a group.
    pub GROUP_KEYS;

    /// The session timeout of the group's members, in milliseconds.
    "consumer.session.timeout.ms": Int = "45000", at_least(1), from_broker(&[
        BrokerSynonym("group.consumer.session.timeout.ms", Unit::Same, Some("45000")),
    ]);
    /// The heartbeat interval of the group's members, in milliseconds.
    "consumer.heartbeat.interval.ms": Int = "5000", at_least(1), from_broker(&[
        BrokerSynonym("group.consumer.heartbeat.interval.ms", Unit::Same, Some("5000")),
    ]);
    /// The shortest time between two target assignments of the group, in milliseconds. Members that
    /// join or leave within it cause one new assignment.
    "consumer.assignment.interval.ms": Int = "0", at_least(0), from_broker(&[
        BrokerSynonym("group.consumer.assignment.interval.ms", Unit::Same, Some("0")),
    ]);
    /// Whether Kafka computes the group's assignments on a background thread.
    "consumer.assignor.offload.enable": Boolean = "true",
        ignored("Ottla's group coordinator has no such setting"), internal;
}

/// The prefixes of Kafka's keys for the group types that Ottla lacks.
const UNSUPPORTED_PREFIXES: [&str; 3] = ["share.", "streams.", "errors.deadletterqueue."];

/// A group key, and the broker keys that bound it, each with its default.
struct BoundedKey {
    def: &'static ConfigDef,
    min: (&'static str, i64),
    max: (&'static str, i64),
}

const SESSION_TIMEOUT: BoundedKey = BoundedKey {
    def: &GROUP_KEYS[0],
    min: ("group.consumer.min.session.timeout.ms", 45_000),
    max: ("group.consumer.max.session.timeout.ms", 60_000),
};

const HEARTBEAT_INTERVAL: BoundedKey = BoundedKey {
    def: &GROUP_KEYS[1],
    min: ("group.consumer.min.heartbeat.interval.ms", 5000),
    max: ("group.consumer.max.heartbeat.interval.ms", 15_000),
};

const ASSIGNMENT_INTERVAL: BoundedKey = BoundedKey {
    def: &GROUP_KEYS[2],
    min: ("group.consumer.min.assignment.interval.ms", 0),
    max: ("group.consumer.max.assignment.interval.ms", 15_000),
};

impl BoundedKey {
    fn bounds(&self, layers: &Layers<'_>) -> (i64, i64) {
        let bound = |(key, default): (&str, i64)| {
            layers.static_broker.get(key).and_then(|text| text.parse().ok()).unwrap_or(default)
        };
        (bound(self.min), bound(self.max))
    }

    /// The group's value, or else the broker's.
    fn value(&self, layers: &Layers<'_>) -> i64 {
        layers.topic_value(self.def).expect("the key has a default").number()
    }

    fn clamped(&self, layers: &Layers<'_>) -> i64 {
        let (min, max) = self.bounds(layers);
        self.value(layers).max(min).min(max)
    }

    /// Whether the group or a dynamic broker key sets the value.
    fn is_overridden(&self, layers: &Layers<'_>) -> bool {
        let broker_key = self.def.synonyms[0].0;
        layers.topic.contains_key(self.def.name)
            || layers.dynamic_broker.contains_key(broker_key)
            || layers.dynamic_cluster.contains_key(broker_key)
    }
}

/// The settings in which a group differs from a broker's static configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupOverrides {
    /// `consumer.session.timeout.ms`.
    pub session_timeout: Option<Duration>,
    /// `consumer.heartbeat.interval.ms`.
    pub heartbeat_interval: Option<Duration>,
    /// `consumer.assignment.interval.ms`.
    pub assignment_interval: Option<Duration>,
}

impl GroupOverrides {
    /// Resolves the overrides of the group whose own values are in `layers.topic`. If the session
    /// timeout would not exceed the heartbeat interval on this broker, neither is overridden.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        let value = |key: &BoundedKey| {
            let ms = key.is_overridden(layers).then(|| key.clamped(layers))?;
            u64::try_from(ms).ok().map(Duration::from_millis)
        };
        let is_consistent =
            |_: &Duration| SESSION_TIMEOUT.clamped(layers) > HEARTBEAT_INTERVAL.clamped(layers);
        Self {
            session_timeout: value(&SESSION_TIMEOUT).filter(is_consistent),
            heartbeat_interval: value(&HEARTBEAT_INTERVAL).filter(is_consistent),
            assignment_interval: value(&ASSIGNMENT_INTERVAL),
        }
    }
}

/// Validates the keys that are `changed` in a group's overrides, which are in `layers.topic`.
///
/// # Errors
/// The first unknown key or invalid value.
pub fn validate_group(layers: &Layers<'_>, changed: &[&str]) -> Result<(), InvalidConfig> {
    for (name, text) in changed.iter().filter_map(|name| layers.topic.get_key_value(*name)) {
        match GROUP_KEYS.iter().find(|def| def.name == name) {
            Some(def) => drop(def.parse(text)?),
            None if UNSUPPORTED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) => {
                return Err(InvalidConfig::UnsupportedGroupType(name.clone()));
            }
            None => return Err(InvalidConfig::UnknownGroupConfig(name.clone())),
        }
    }
    let is_set = |key: &BoundedKey| layers.topic.contains_key(key.def.name);
    for key in [SESSION_TIMEOUT, HEARTBEAT_INTERVAL, ASSIGNMENT_INTERVAL] {
        let (name, (min, max)) = (key.def.name, key.bounds(layers));
        if changed.contains(&name) && is_set(&key) && !(min..=max).contains(&key.value(layers)) {
            return Err(InvalidConfig::OutOfBounds { name, min, max });
        }
    }
    if (is_set(&SESSION_TIMEOUT) || is_set(&HEARTBEAT_INTERVAL))
        && SESSION_TIMEOUT.value(layers) <= HEARTBEAT_INTERVAL.value(layers)
    {
        return Err(InvalidConfig::SessionTimeout);
    }
    Ok(())
}

/// Describes a group's configuration for DescribeConfigs, sorted by key.
#[must_use]
pub fn describe_group(layers: &Layers<'_>) -> Vec<ConfigEntry> {
    layers.describe(GROUP_KEYS, ConfigSource::Group)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Overrides;

    const SESSION: &str = "consumer.session.timeout.ms";
    const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";

    fn overrides(pairs: &[(&str, &str)]) -> Overrides {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn values_are_checked_against_the_bounds_and_each_other() {
        let static_broker = &overrides(&[("group.consumer.min.session.timeout.ms", "1000")]);
        let check = |key, value| {
            let topic = &overrides(&[(key, value)]);
            let layers = Layers { topic, static_broker, ..Layers::default() };
            validate_group(&layers, &[key]).err().map(|error| error.to_string()).unwrap_or_default()
        };
        assert_eq!(check(SESSION, "5001"), "");
        assert_eq!(
            check(SESSION, "60001"),
            "consumer.session.timeout.ms must be in the range 1000 to 60000 inclusive."
        );
        assert_eq!(check(SESSION, "5000"), InvalidConfig::SessionTimeout.to_string());
        assert!(check(HEARTBEAT, "4999").contains("5000 to 15000"));
        assert!(check(HEARTBEAT, "soon").contains("Not a number"));
        assert_eq!(check("colour", "red"), "Unknown group config name: colour");
        assert!(check("share.isolation.level", "read_committed").contains("no share groups"));
    }

    #[test]
    fn coordinator_clamps_values_to_its_own_bounds() {
        let topic = &overrides(&[(SESSION, "10000"), (HEARTBEAT, "99000")]);
        let dynamic_cluster = &overrides(&[("group.consumer.assignment.interval.ms", "2000")]);
        let layers = Layers { topic, dynamic_cluster, ..Layers::default() };
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        let expected = GroupOverrides {
            session_timeout: seconds(45),
            heartbeat_interval: seconds(15),
            assignment_interval: seconds(2),
        };
        assert_eq!(GroupOverrides::resolve(&layers), expected);

        let static_broker = &overrides(&[("group.consumer.min.session.timeout.ms", "1000")]);
        let resolved = GroupOverrides::resolve(&Layers { static_broker, ..layers });
        assert_eq!((resolved.session_timeout, resolved.heartbeat_interval), (None, None));
        assert_eq!(GroupOverrides::resolve(&Layers::default()), GroupOverrides::default());
    }
}
