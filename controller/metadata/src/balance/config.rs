//! The keys of automatic balancing.

use std::{str::FromStr, time::Duration};

use protocol::BrokerId;

use crate::{ClusterImage, config::Overrides};

crate::config_keys! {
    /// The broker keys of automatic balancing. Only the active controller reads them.
    pub BALANCER_KEYS;

    /// Whether the active controller moves replicas by itself. Unless it is set, the controller only
    /// rebuilds the replicas of brokers that are gone. `true` also evens out the brokers and fills
    /// new ones, and `false` does neither. Topics grow with the cluster regardless.
    "ottla.balancer.enable": Boolean = null, high, cluster_wide;
    /// How long a broker must be fenced or unregistered before the balancer rebuilds its replicas
    /// on other brokers, in milliseconds; -1 for never. It must exceed the longest restart.
    "ottla.balancer.broker.gone.ms": Long = "1800000", time_or_forever, cluster_wide;
    /// How long no broker must have started or stopped, and no operator's reassignment run, before
    /// the balancer evens out the brokers, in milliseconds. It also checks the balance this often.
    "ottla.balancer.settle.ms": Long = "60000", at_least(1), cluster_wide;
    /// The maximum number of partitions that the balancer has a broker copy at the same time.
    "ottla.balancer.moves.per.broker.max": Int = "8", at_least(1), cluster_wide, low;
}

/// The moves that the balancer makes by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BalancerMode {
    /// None: `ottla.balancer.enable` is false.
    Off,
    /// Those that rebuild the replicas of brokers that are gone: the key is not set.
    Repair,
    /// Also those that even out the brokers: the key is true.
    Full,
}

/// The settings of automatic balancing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerConfig {
    /// `ottla.balancer.enable`.
    pub mode: BalancerMode,
    /// `ottla.balancer.broker.gone.ms`; `None` for never.
    pub gone_after: Option<Duration>,
    /// `ottla.balancer.settle.ms`.
    pub settle_time: Duration,
    /// `ottla.balancer.moves.per.broker.max`.
    pub moves_per_broker_max: usize,
}

impl BalancerConfig {
    /// The settings of the controller `node`: dynamic values, then static ones, then defaults.
    #[must_use]
    pub fn resolve(image: &ClusterImage, node: BrokerId, static_config: &Overrides) -> Self {
        let values = |key: &str| {
            let default = BALANCER_KEYS.iter().find(|def| def.name == key);
            let given = image.configs().static_value(key, static_config);
            [image.configs().broker_value(node, key), given, default.and_then(|def| def.default)]
        };
        let number = |key: &str| -> i64 {
            first_valid(values(key)).expect("every numeric key has a valid default")
        };
        let time = |key: &str| u64::try_from(number(key)).ok().map(Duration::from_millis);

        let mode = match first_valid(values("ottla.balancer.enable")) {
            Some(false) => BalancerMode::Off,
            None => BalancerMode::Repair,
            Some(true) => BalancerMode::Full,
        };
        let moves = number("ottla.balancer.moves.per.broker.max");
        Self {
            mode,
            gone_after: time("ottla.balancer.broker.gone.ms"),
            settle_time: time("ottla.balancer.settle.ms").unwrap_or_default(),
            moves_per_broker_max: usize::try_from(moves).unwrap_or(0).max(1),
        }
    }
}

/// A build that did not know a key may have stored any text for it.
fn first_valid<T: FromStr>(values: [Option<&str>; 3]) -> Option<T> {
    values.into_iter().flatten().find_map(|text| text.trim().to_ascii_lowercase().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ResourceType, record::ConfigRecord};

    #[test]
    fn valid_dynamic_value_overrides_static_value_and_default() {
        let mut image = ClusterImage::default();
        let defaults = BalancerConfig::resolve(&image, BrokerId(1), &Overrides::new());
        assert_eq!(defaults.mode, BalancerMode::Repair);
        assert_eq!(defaults.gone_after, Some(Duration::from_mins(30)));

        for (key, value) in [("enable", " TRUE"), ("broker.gone.ms", "-1"), ("settle.ms", "soon")] {
            let record = ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                resource_name: String::new(),
                name: format!("ottla.balancer.{key}"),
                value: Some(value.to_owned()),
            };
            image.replay(&record.into());
        }
        let given = [("enable", "false"), ("settle.ms", "5")];
        let given = given.map(|(key, value)| (format!("ottla.balancer.{key}"), value.to_owned()));
        let config = BalancerConfig::resolve(&image, BrokerId(1), &given.into());
        let settle_time = Duration::from_millis(5);
        let expected =
            BalancerConfig { mode: BalancerMode::Full, gone_after: None, settle_time, ..defaults };
        assert_eq!(config, expected);
    }

    #[test]
    fn explicit_false_turns_repairs_off() {
        let given = [("ottla.balancer.enable".to_owned(), "false".to_owned())].into();
        let config = BalancerConfig::resolve(&ClusterImage::default(), BrokerId(1), &given);
        assert_eq!(config.mode, BalancerMode::Off);
    }
}
