//! Translates the topic configs of other brokers into Kafka 4's, by their meaning, for mirrors and `ottla import`.
//!
//! The rules go by keys and values, since a source does not say which product it is. Confluent Platform and Amazon MSK
//! have the keys of their Kafka release. Their own keys, like Redpanda's, have no equivalent and stay as they are.

use std::collections::BTreeMap;

/// A topic's configs in another cluster, by key.
pub type SourceConfigs = BTreeMap<String, SourceValue>;

/// The value of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceValue {
    /// `None` if it is null or sensitive.
    pub value: Option<String>,
    /// Whether it is set on the topic, and not inherited from the broker.
    pub is_override: bool,
}

const UNLIMITED: &str = "9223372036854775807";

/// The limit on a record's timestamp before Kafka 3.6, and the two keys that replace it (KIP-937).
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";
const TIMESTAMP_LIMITS: [&str; 2] =
    ["message.timestamp.before.max.ms", "message.timestamp.after.max.ms"];

enum Values {
    Word(&'static str),
    Below(i128),
    Above(i128),
}

/// A key, its values that Kafka 4 refuses, and the value with the same or the nearest meaning.
const TRANSLATIONS: [(&str, Values, &str); 12] = [
    // Redpanda stores each batch as its producer compressed it, and turns a feature off with `none` or -1.
    ("compression.type", Values::Word("none"), "producer"),
    ("cleanup.policy", Values::Word("none"), ""),
    ("delete.retention.ms", Values::Below(0), UNLIMITED),
    ("max.compaction.lag.ms", Values::Below(0), UNLIMITED),
    ("min.cleanable.dirty.ratio", Values::Below(0), "0"),
    ("retention.ms", Values::Below(-1), "-1"),
    ("segment.ms", Values::Below(1), UNLIMITED),
    // Its sizes have more than 31 bits.
    ("max.message.bytes", Values::Above(0x7fff_ffff), "2147483647"),
    ("segment.bytes", Values::Above(0x7fff_ffff), "2147483647"),
    // Kafka 2 and 3 have lower minimums (KIP-1030).
    ("flush.messages", Values::Below(1), "1"),
    ("segment.bytes", Values::Below(1 << 20), "1048576"),
    ("segment.index.bytes", Values::Below(4), "4"),
];

/// The same configs in Kafka 4's keys and values.
#[must_use]
pub fn translate_configs(mut configs: SourceConfigs) -> SourceConfigs {
    for (key, values, replacement) in TRANSLATIONS {
        let Some(text) = configs.get_mut(key).and_then(|it| it.value.as_mut()) else { continue };
        let number = text.trim().parse::<i128>();
        let applies = match values {
            Values::Word(word) => text.trim() == word,
            Values::Below(limit) => number.is_ok_and(|it| it < limit),
            Values::Above(limit) => number.is_ok_and(|it| it > limit),
        };
        if applies {
            replacement.clone_into(text);
        }
    }
    translate_timestamp_limit(&mut configs);

    // A copy of a dead-letter topic derives this value from its own source.
    if configs.contains_key(crate::DEAD_LETTER_SOURCE) {
        configs.retain(|key, value| key != "retention.ms" || value.is_override);
    }
    configs
}

/// As in Kafka 3.6 to 3.9, the older key applies where a newer one has no limit. A broker that describes its defaults
/// without any of the three keys has no limit.
fn translate_timestamp_limit(configs: &mut SourceConfigs) {
    let has_defaults = configs.contains_key("message.timestamp.type")
        && configs.values().any(|it| !it.is_override);
    let unlimited =
        has_defaults.then(|| SourceValue { value: Some(UNLIMITED.to_owned()), is_override: false });
    let Some(older) = configs.remove(TIMESTAMP_DIFFERENCE).or(unlimited) else { return };
    let is_unlimited = |it: &SourceValue| it.value.as_deref() == Some(UNLIMITED);
    for key in TIMESTAMP_LIMITS {
        if configs.get(key).is_none_or(|newer| is_unlimited(newer) && !is_unlimited(&older)) {
            configs.insert(key.to_owned(), older.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::topic_key;

    fn translate(inherited: &[(&str, &str)], key: &str) -> Option<String> {
        let entry = |(key, text): &(&str, &str)| {
            ((*key).to_owned(), SourceValue { value: Some((*text).to_owned()), is_override: false })
        };
        translate_configs(inherited.iter().map(entry).collect()).remove(key)?.value
    }

    #[test]
    fn only_refused_values_are_replaced_and_by_valid_ones() {
        for (key, values, replacement) in TRANSLATIONS {
            let def = topic_key(key).unwrap();
            let refused = match values {
                Values::Word(word) => word.to_owned(),
                Values::Below(limit) => (limit - 1).to_string(),
                Values::Above(limit) => (limit + 1).to_string(),
            };
            assert!(def.parse(&refused).is_err() && def.parse(replacement).is_ok(), "{key}");
            assert_eq!(translate(&[(key, &refused)], key).as_deref(), Some(replacement));
            assert_eq!(translate(&[(key, def.default.unwrap())], key).as_deref(), def.default);
        }
    }

    #[test]
    fn dead_letter_topic_passes_on_no_derived_retention() {
        let described = [("retention.ms", "2592000000"), (crate::DEAD_LETTER_SOURCE, "jobs")];
        assert!(translate(&described[..1], "retention.ms").is_some());
        assert_eq!(translate(&described, "retention.ms"), None);
    }

    #[test]
    fn timestamp_limit_keeps_its_meaning() {
        let after = TIMESTAMP_LIMITS[1];
        let limit = |configs: &[(&str, &str)]| translate(configs, after).unwrap();
        assert_eq!(limit(&[(TIMESTAMP_DIFFERENCE, "5")]), "5", "Kafka 3.5");
        assert_eq!(limit(&[(TIMESTAMP_DIFFERENCE, "5"), (after, UNLIMITED)]), "5", "Kafka 3.6");
        assert_eq!(limit(&[(TIMESTAMP_DIFFERENCE, "5"), (after, "7")]), "7", "Kafka 3.6");
        assert_eq!(limit(&[("message.timestamp.type", "CreateTime")]), UNLIMITED, "Redpanda");
    }
}
