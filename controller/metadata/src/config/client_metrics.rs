//! The keys of a client metrics subscription (KIP-714): which clients push which metrics, how often.

use std::collections::BTreeMap;

use regex::bytes::Regex;

use super::{
    ConfigDef, ConfigEntry, ConfigSource, InvalidConfig, Layers, Overrides, name_pattern::compile,
};

/// The push interval of a client that no subscription gives a shorter one.
pub const PUSH_INTERVAL_MS_DEFAULT: i32 = 300_000;

/// The memory limit of a compiled pattern, and of its matching cache.
const PATTERN_BYTES_MAX: usize = 64 << 10;

crate::config_keys! {
    /// The keys of a client metrics subscription.
    pub CLIENT_METRICS_KEYS;

    /// Prefixes of the metric names to push, or `*` for all metrics.
    "metrics": List = "";
    /// The time between two pushes, in milliseconds. A client uses the shortest interval of its
    /// subscriptions, and at most the default.
    "interval.ms": Int = "300000", between(100, 3_600_000);
    /// The clients that the subscription applies to, as `selector=regex` items that must all match.
    /// The selectors are `client_id`, `client_instance_id`, `client_software_name`,
    /// `client_software_version`, `client_source_address` and `client_source_port`.
    "match": List = "";
}

/// The facts about a client that a subscription can match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientAttributes {
    /// The id that a broker gave the client, in Kafka's text form.
    pub instance_id: String,
    /// `client.id`.
    pub client_id: String,
    /// The library's name, from ApiVersions.
    pub software_name: String,
    /// The library's version, from ApiVersions.
    pub software_version: String,
    /// The IP address of the connection.
    pub source_address: String,
    /// The port of the connection.
    pub source_port: String,
}

type Selector = fn(&ClientAttributes) -> &str;

const SELECTORS: [(&str, Selector); 6] = [
    ("client_instance_id", |client| &client.instance_id),
    ("client_id", |client| &client.client_id),
    ("client_software_name", |client| &client.software_name),
    ("client_software_version", |client| &client.software_version),
    ("client_source_address", |client| &client.source_address),
    ("client_source_port", |client| &client.source_port),
];

/// A parsed subscription.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// `metrics`.
    pub metrics: Vec<String>,
    /// `interval.ms`.
    pub interval_ms: i32,
    patterns: Vec<(Selector, Regex)>,
}

impl Subscription {
    /// Parses a subscription. Keys that this build does not know are skipped.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn parse(values: &Overrides) -> Result<Self, InvalidConfig> {
        let value = |def: &ConfigDef| {
            def.parse(values.get(def.name).map(String::as_str).or(def.default).unwrap_or_default())
        };
        let [metrics, interval, patterns] = [0, 1, 2].map(|at| value(&CLIENT_METRICS_KEYS[at]));
        Ok(Self {
            metrics: metrics?.list().to_vec(),
            interval_ms: i32::try_from(interval?.number()).expect("the key's type is int"),
            patterns: parse_patterns(patterns?.list())?,
        })
    }

    /// Whether every pattern matches the whole of its attribute.
    #[must_use]
    pub fn matches(&self, client: &ClientAttributes) -> bool {
        self.patterns.iter().all(|(select, pattern)| pattern.is_match(select(client).as_bytes()))
    }
}

/// As in Kafka, the last item of a selector counts.
fn parse_patterns(items: &[String]) -> Result<Vec<(Selector, Regex)>, InvalidConfig> {
    let illegal = |item: &String| InvalidConfig::MatchPattern(item.clone());
    let mut last = BTreeMap::new();
    for item in items {
        let (name, pattern) = item.split_once('=').ok_or_else(|| illegal(item))?;
        let known = SELECTORS.iter().find(|(known, _)| *known == name.trim());
        let (name, selector) =
            known.filter(|_| !pattern.is_empty()).ok_or_else(|| illegal(item))?;
        last.insert(*name, (item, *selector, pattern.trim()));
    }
    let compiled = last.into_values().map(|(item, selector, pattern)| {
        Ok((selector, compile(pattern, PATTERN_BYTES_MAX).map_err(|_| illegal(item))?))
    });
    compiled.collect()
}

/// Describes a subscription for DescribeConfigs, sorted by key.
#[must_use]
pub fn describe_subscription(values: &Overrides) -> Vec<ConfigEntry> {
    let layers = Layers { topic: values, ..Layers::default() };
    layers.describe(CLIENT_METRICS_KEYS, ConfigSource::ClientMetrics)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matching(patterns: &str) -> Result<Subscription, InvalidConfig> {
        Subscription::parse(&[("match".to_owned(), patterns.to_owned())].into())
    }

    #[test]
    fn all_patterns_must_match_whole_attributes() {
        let client = ClientAttributes {
            client_id: "billing-7".to_owned(),
            source_address: "10.0.0.1".to_owned(),
            ..ClientAttributes::default()
        };
        for (patterns, expected) in [
            ("", true),
            (r"client_id=billing-\d+", true),
            ("client_id=billing", false),
            ("client_id=billing|other", false),
            (r"client_id = billing.*, client_source_address=10\..*", true),
            ("client_id=billing.*,client_software_name=.+", false),
            ("client_id=other,client_id=.*", true),
        ] {
            assert_eq!(matching(patterns).unwrap().matches(&client), expected, "{patterns}");
        }
    }

    #[test]
    fn illegal_patterns_are_refused() {
        for item in
            ["client_id", "client_id=", "rack=a", "client_id=a)(b", "client_id=(a{999}){999}"]
        {
            assert_eq!(matching(item).err(), Some(InvalidConfig::MatchPattern(item.to_owned())));
        }
    }

    #[test]
    fn defaults_subscribe_to_nothing() {
        let subscription = Subscription::parse(&Overrides::new()).unwrap();
        assert!(subscription.metrics.is_empty());
        assert_eq!(subscription.interval_ms, PUSH_INTERVAL_MS_DEFAULT);
    }
}
