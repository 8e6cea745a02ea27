//! The consequences of a default `delete.retention.ms` that is longer than Kafka's.

const KEY: &str = "delete.retention.ms";

/// The key's default, and Kafka's.
const DEFAULT_MS: i64 = 35 * KAFKA_DEFAULT_MS;
const KAFKA_DEFAULT_MS: i64 = 24 * 60 * 60 * 1000;

/// How long compaction keeps a transaction marker after the last record of its transaction.
///
/// The default is long for the sake of paused groups, which need no marker: the aborted records are gone before it. And
/// a Streams application writes ten markers a second to each partition.
#[must_use]
pub fn marker_retention_ms(delete_retention_ms: i64) -> i64 {
    if delete_retention_ms == DEFAULT_MS { KAFKA_DEFAULT_MS } else { delete_retention_ms }
}

/// Whether the copy of a topic can take this cluster's `default` of a key, in place of the value that the topic has
/// `inherited` from its brokers. Otherwise it needs an override.
#[must_use]
pub fn default_replaces(key: &str, default: &str, inherited: &str) -> bool {
    let are_both_built_in = key == KEY
        && default.parse() == Ok(DEFAULT_MS)
        && inherited.parse() == Ok(KAFKA_DEFAULT_MS);
    default == inherited || are_both_built_in
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::TopicConfig;

    #[test]
    fn markers_stay_for_a_day_unless_the_retention_is_set() {
        let unset = TopicConfig::default().delete_retention_ms;
        assert_eq!(marker_retention_ms(unset), KAFKA_DEFAULT_MS);
        for explicit in [0, 7 * KAFKA_DEFAULT_MS, i64::MAX] {
            assert_eq!(marker_retention_ms(explicit), explicit);
        }
    }

    #[test]
    fn only_kafkas_default_needs_no_override() {
        assert!(default_replaces(KEY, "3024000000", "86400000"));
        assert!(!default_replaces(KEY, "3024000000", "1000"));
        assert!(!default_replaces(KEY, "1000", "86400000"));
        assert!(!default_replaces("retention.ms", "3024000000", "86400000"));
    }
}
