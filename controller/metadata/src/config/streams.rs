//! The effective settings of a Streams group (KIP-1071) on one broker.

use std::time::Duration;

use super::{
    InvalidConfig, Layers,
    group::{BoundedKey, bounded_key, group_key},
};

const SESSION_TIMEOUT: BoundedKey = bounded_key!("streams", "session.timeout.ms", 45_000, 60_000);
const HEARTBEAT_INTERVAL: BoundedKey =
    bounded_key!("streams", "heartbeat.interval.ms", 5000, 15_000);
const ASSIGNMENT_INTERVAL: BoundedKey =
    bounded_key!("streams", "assignment.interval.ms", 0, 15_000);

/// The bounds for which the broker has no key.
const NO_MIN: (&str, i64) = ("", 0);
const NO_MAX: (&str, i64) = ("", i32::MAX as i64);

const STANDBY_REPLICAS: BoundedKey = BoundedKey {
    name: "streams.num.standby.replicas",
    min: NO_MIN,
    max: ("group.streams.max.standby.replicas", 2),
};
const TASK_OFFSET_INTERVAL: BoundedKey = BoundedKey {
    name: "streams.task.offset.interval.ms",
    min: ("group.streams.min.task.offset.interval.ms", 15_000),
    max: NO_MAX,
};
const INITIAL_DELAY: BoundedKey =
    BoundedKey { name: "streams.initial.rebalance.delay.ms", min: NO_MIN, max: NO_MAX };
const RECOVERY_LAG: BoundedKey =
    BoundedKey { name: "streams.acceptable.recovery.lag", min: NO_MIN, max: ("", i64::MAX) };

/// The settings of a Streams group that differ from a broker's static configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsOverrides {
    /// `streams.session.timeout.ms` and `streams.heartbeat.interval.ms`.
    pub session: (Option<Duration>, Option<Duration>),
    /// `streams.assignment.interval.ms`.
    pub assignment_interval: Option<Duration>,
    /// `streams.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Option<Duration>,
    /// `streams.task.offset.interval.ms`.
    pub task_offset_interval: Option<Duration>,
    /// `streams.num.standby.replicas`.
    pub standby_replicas: Option<usize>,
    /// `streams.acceptable.recovery.lag`.
    pub acceptable_recovery_lag: Option<i64>,
}

impl StreamsOverrides {
    /// Resolves the overrides of the group whose own values are in `layers.topic`.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        let own =
            |key: &BoundedKey| layers.topic.contains_key(key.name).then(|| key.effective(layers));
        Self {
            session: BoundedKey::session_overrides(&SESSION_TIMEOUT, &HEARTBEAT_INTERVAL, layers),
            assignment_interval: ASSIGNMENT_INTERVAL.millis_override(layers),
            initial_rebalance_delay: INITIAL_DELAY.millis_override(layers),
            task_offset_interval: TASK_OFFSET_INTERVAL.millis_override(layers),
            standby_replicas: own(&STANDBY_REPLICAS).and_then(|count| count.try_into().ok()),
            acceptable_recovery_lag: own(&RECOVERY_LAG),
        }
    }

    /// The group's `streams.rack.aware.assignment.tags`, or else the broker's.
    #[must_use]
    pub fn required_client_tags(layers: &Layers<'_>) -> Vec<String> {
        let tags = layers.topic_value(group_key("streams.rack.aware.assignment.tags"));
        tags.map(|tags| tags.list().to_vec()).unwrap_or_default()
    }
}

/// The part of [`super::validate_group`] for Streams groups.
pub(super) fn validate(layers: &Layers<'_>, changed: &[&str]) -> Result<(), InvalidConfig> {
    let others = [ASSIGNMENT_INTERVAL, STANDBY_REPLICAS, TASK_OFFSET_INTERVAL];
    BoundedKey::validate(&SESSION_TIMEOUT, &HEARTBEAT_INTERVAL, &others, layers, changed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Overrides, validate_group};

    fn one(key: &str, value: &str) -> Overrides {
        Overrides::from([(key.to_owned(), value.to_owned())])
    }

    fn check(key: &str, value: &str) -> Result<StreamsOverrides, String> {
        let layers = Layers { topic: &one(key, value), ..Layers::default() };
        validate_group(&layers, &[key]).map_err(|error| error.to_string())?;
        Ok(StreamsOverrides::resolve(&layers))
    }

    #[test]
    fn values_outside_of_their_bounds_are_refused() {
        assert_eq!(check(STANDBY_REPLICAS.name, "2").unwrap().standby_replicas, Some(2));
        assert!(check(STANDBY_REPLICAS.name, "3").unwrap_err().contains("0 to 2"));
        assert!(check(SESSION_TIMEOUT.name, "1000").unwrap_err().contains("45000 to 60000"));
        assert!(check(TASK_OFFSET_INTERVAL.name, "1000").unwrap_err().contains("15000 to"));
        let delay = check(INITIAL_DELAY.name, "0").unwrap().initial_rebalance_delay;
        assert_eq!(delay, Some(Duration::ZERO));
        assert_eq!(check("streams.assignor.name", "sticky"), Ok(StreamsOverrides::default()));
        assert!(check("streams.assignor.name", "range").is_err());
    }

    #[test]
    fn required_tags_default_to_those_of_the_broker() {
        let static_broker = &one("group.streams.rack.aware.assignment.tags", "zone, rack");
        let layers = Layers { static_broker, ..Layers::default() };
        assert_eq!(StreamsOverrides::required_client_tags(&layers), ["zone", "rack"]);
        let topic = &one("streams.rack.aware.assignment.tags", "");
        assert!(StreamsOverrides::required_client_tags(&Layers { topic, ..layers }).is_empty());
    }
}
