//! The keys of a group, most of which override a setting of the broker.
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
    /// The session timeout of a share group's members, in milliseconds.
    "share.session.timeout.ms": Int = "45000", at_least(1), from_broker(&[
        BrokerSynonym("group.share.session.timeout.ms", Unit::Same, Some("45000")),
    ]);
    /// The heartbeat interval of a share group's members, in milliseconds.
    "share.heartbeat.interval.ms": Int = "5000", at_least(1), from_broker(&[
        BrokerSynonym("group.share.heartbeat.interval.ms", Unit::Same, Some("5000")),
    ]);
    /// The shortest time between two target assignments of a share group, in milliseconds.
    "share.assignment.interval.ms": Int = "1000", at_least(0), from_broker(&[
        BrokerSynonym("group.share.assignment.interval.ms", Unit::Same, Some("1000")),
    ]);
    /// How long a member may hold an acquired record without renewing it, in milliseconds.
    "share.record.lock.duration.ms": Int = "30000", at_least(1000), from_broker(&[
        BrokerSynonym("group.share.record.lock.duration.ms", Unit::Same, Some("30000")),
    ]);
    /// The number of deliveries after which a record is archived.
    "share.delivery.count.limit": Int = "5", at_least(2), from_broker(&[
        BrokerSynonym("group.share.delivery.count.limit", Unit::Same, Some("5")),
    ]);
    /// The limit on a partition's records that were delivered and are not finished.
    "share.partition.max.record.locks": Int = "2000", at_least(100), from_broker(&[
        BrokerSynonym("group.share.partition.max.record.locks", Unit::Same, Some("2000")),
    ]);
    /// The start offset of a partition for which a share group has none: `latest`, `earliest`, or
    /// `by_duration:` with an ISO 8601 duration such as `PT1H`.
    "share.auto.offset.reset": String = "earliest", from_broker(&[
        BrokerSynonym("ottla.group.share.auto.offset.reset", Unit::Same, None),
    ]);
    /// Whether a share group gets the records of open and aborted transactions.
    "share.isolation.level": String = "read_committed", one_of(&["read_committed", "read_uncommitted"]), from_broker(&[
        BrokerSynonym("ottla.group.share.isolation.level", Unit::Same, None),
    ]);
    /// Whether members may renew the locks of their records.
    "share.renew.acknowledge.enable": Boolean = "true";
    /// Whether Kafka computes a share group's assignments on a background thread.
    "share.assignor.offload.enable": Boolean = "true",
        ignored("Ottla's group coordinator has no such setting"), internal;
    /// The topic for a share group's rejected and exhausted records. Empty = they are dropped. Unset =
    /// the automatic dead-letter topic of the record's topic.
    "errors.deadletterqueue.topic.name": String = null;
    /// Whether a dead letter has the record's key, value and headers, besides its origin. Unset = only in
    /// an automatic dead-letter topic, since a named one may have other readers.
    "errors.deadletterqueue.copy.record.enable": Boolean = null;
    /// The pause before a share group's record is delivered a second time, in milliseconds. It doubles
    /// with each further delivery.
    "ottla.share.redelivery.backoff.ms": Int = "1000", at_least(0), from_broker(&[
        BrokerSynonym("ottla.group.share.redelivery.backoff.ms", Unit::Same, None),
    ]);
    /// The longest pause before a record is delivered again, in milliseconds.
    "ottla.share.redelivery.backoff.max.ms": Int = "300000", at_least(0);
    /// The session timeout of a Streams group's members, in milliseconds.
    "streams.session.timeout.ms": Int = "45000", at_least(1), from_broker(&[
        BrokerSynonym("group.streams.session.timeout.ms", Unit::Same, Some("45000")),
    ]);
    /// The heartbeat interval of a Streams group's members, in milliseconds.
    "streams.heartbeat.interval.ms": Int = "5000", at_least(1), from_broker(&[
        BrokerSynonym("group.streams.heartbeat.interval.ms", Unit::Same, Some("5000")),
    ]);
    /// The number of standbys of each stateful task. A change starts a rebalance.
    "streams.num.standby.replicas": Int = "0", at_least(0), from_broker(&[
        BrokerSynonym("group.streams.num.standby.replicas", Unit::Same, Some("0")),
    ]);
    /// How long an empty Streams group waits for more members after the first, in milliseconds.
    "streams.initial.rebalance.delay.ms": Int = "3000", at_least(0), from_broker(&[
        BrokerSynonym("group.streams.initial.rebalance.delay.ms", Unit::Same, Some("3000")),
    ]);
    /// The shortest time between two target assignments of a Streams group, in milliseconds.
    "streams.assignment.interval.ms": Int = "1000", at_least(0), from_broker(&[
        BrokerSynonym("group.streams.assignment.interval.ms", Unit::Same, Some("1000")),
    ]);
    /// The client tags that members should have. A missing one is reported; the assignor ignores them.
    "streams.rack.aware.assignment.tags": List = "", low, from_broker(&[
        BrokerSynonym("group.streams.rack.aware.assignment.tags", Unit::Same, Some("")),
    ]);
    /// How often members report their tasks' offsets, in milliseconds.
    "streams.task.offset.interval.ms": Int = "60000", at_least(1), from_broker(&[
        BrokerSynonym("group.streams.task.offset.interval.ms", Unit::Same, Some("60000")),
    ]), internal;
    /// The lag up to which a member considers a warm-up task caught up, in offsets.
    "streams.acceptable.recovery.lag": Long = "10000", at_least(0), from_broker(&[
        BrokerSynonym("group.streams.acceptable.recovery.lag", Unit::Same, Some("10000")),
    ]), internal;
    /// The task assignor of a Streams group.
    "streams.assignor.name": String = null, one_of(&["sticky"]);
    /// How many warm-up tasks a Streams group may have.
    "streams.num.warmup.replicas": Int = "2",
        at_least(0), ignored("no warm-up tasks are assigned"), internal;
    /// Whether Kafka computes a Streams group's assignments on a background thread.
    "streams.assignor.offload.enable": Boolean = "true",
        ignored("Ottla's group coordinator has no such setting"), internal;
}

/// A key of [`GROUP_KEYS`].
pub(super) fn group_key(name: &str) -> &'static ConfigDef {
    GROUP_KEYS.iter().find(|def| def.name == name).expect("the key is in the table")
}

/// A group key, and the broker keys that bound it, each with its default.
pub(super) struct BoundedKey {
    pub(super) name: &'static str,
    pub(super) min: (&'static str, i64),
    pub(super) max: (&'static str, i64),
}

/// The key `TYPE.KEY`, between `group.TYPE.min.KEY` and `group.TYPE.max.KEY`.
macro_rules! bounded_key {
    ($type:literal, $key:literal, $min:literal, $max:literal) => {
        BoundedKey {
            name: concat!($type, ".", $key),
            min: (concat!("group.", $type, ".min.", $key), $min),
            max: (concat!("group.", $type, ".max.", $key), $max),
        }
    };
}
pub(super) use bounded_key;

const SESSION_TIMEOUT: BoundedKey = bounded_key!("consumer", "session.timeout.ms", 45_000, 60_000);
const HEARTBEAT_INTERVAL: BoundedKey =
    bounded_key!("consumer", "heartbeat.interval.ms", 5000, 15_000);
const ASSIGNMENT_INTERVAL: BoundedKey =
    bounded_key!("consumer", "assignment.interval.ms", 0, 15_000);

impl BoundedKey {
    fn bounds(&self, layers: &Layers<'_>) -> (i64, i64) {
        let bound = |(key, default): (&str, i64)| {
            layers.static_broker.get(key).and_then(|text| text.parse().ok()).unwrap_or(default)
        };
        (bound(self.min), bound(self.max))
    }

    /// The group's value, or else the broker's.
    fn value(&self, layers: &Layers<'_>) -> i64 {
        layers.topic_value(group_key(self.name)).expect("the key has a default").number()
    }

    /// The value, clamped unless it is the broker's static one.
    pub(super) fn effective(&self, layers: &Layers<'_>) -> i64 {
        if !self.is_overridden(layers) {
            return self.value(layers);
        }
        let (min, max) = self.bounds(layers);
        self.value(layers).max(min).min(max)
    }

    /// Whether the group or a dynamic broker key sets the value.
    fn is_overridden(&self, layers: &Layers<'_>) -> bool {
        let broker_key = group_key(self.name).synonyms[0].0;
        layers.topic.contains_key(self.name)
            || layers.dynamic_broker.contains_key(broker_key)
            || layers.dynamic_cluster.contains_key(broker_key)
    }

    pub(super) fn millis_override(&self, layers: &Layers<'_>) -> Option<Duration> {
        let ms = self.is_overridden(layers).then(|| self.effective(layers))?;
        u64::try_from(ms).ok().map(Duration::from_millis)
    }

    /// The overrides of a session timeout and its heartbeat interval. If the timeout would not exceed
    /// the interval on this broker, neither is overridden.
    pub(super) fn session_overrides(
        timeout: &Self,
        interval: &Self,
        layers: &Layers<'_>,
    ) -> (Option<Duration>, Option<Duration>) {
        let is_consistent = |_: &Duration| timeout.effective(layers) > interval.effective(layers);
        let value = |key: &Self| key.millis_override(layers).filter(is_consistent);
        (value(timeout), value(interval))
    }

    /// Checks the `changed` keys of one type of group against their bounds, and its session timeout
    /// against its heartbeat interval.
    pub(super) fn validate(
        timeout: &Self,
        interval: &Self,
        others: &[Self],
        layers: &Layers<'_>,
        changed: &[&str],
    ) -> Result<(), InvalidConfig> {
        let is_set = |key: &Self| layers.topic.contains_key(key.name);
        for key in [timeout, interval].into_iter().chain(others) {
            let (name, (min, max)) = (key.name, key.bounds(layers));
            if changed.contains(&name) && is_set(key) && !(min..=max).contains(&key.value(layers)) {
                return Err(InvalidConfig::OutOfBounds { name, min, max });
            }
        }
        if (is_set(timeout) || is_set(interval)) && timeout.value(layers) <= interval.value(layers)
        {
            return Err(InvalidConfig::SessionTimeout {
                timeout: timeout.name,
                interval: interval.name,
            });
        }
        Ok(())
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
    /// Resolves the overrides of the group whose own values are in `layers.topic`.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        let (session_timeout, heartbeat_interval) =
            BoundedKey::session_overrides(&SESSION_TIMEOUT, &HEARTBEAT_INTERVAL, layers);
        let assignment_interval = ASSIGNMENT_INTERVAL.millis_override(layers);
        Self { session_timeout, heartbeat_interval, assignment_interval }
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
            None => return Err(InvalidConfig::UnknownGroupConfig(name.clone())),
        }
    }
    let others = [ASSIGNMENT_INTERVAL];
    BoundedKey::validate(&SESSION_TIMEOUT, &HEARTBEAT_INTERVAL, &others, layers, changed)?;
    super::share::validate(layers, changed)?;
    super::streams::validate(layers, changed)
}

/// Describes a group's configuration for DescribeConfigs, sorted by key.
#[must_use]
pub fn describe_group(layers: &Layers<'_>) -> Vec<ConfigEntry> {
    let mut entries = layers.describe(GROUP_KEYS, ConfigSource::Group);
    super::share::describe_derived(layers, &mut entries);
    entries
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
        assert_eq!(check(SESSION, "5000"), format!("{SESSION} must be greater than {HEARTBEAT}"));
        assert!(check(HEARTBEAT, "4999").contains("5000 to 15000"));
        assert!(check(HEARTBEAT, "soon").contains("Not a number"));
        assert_eq!(check("colour", "red"), "Unknown group config name: colour");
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
