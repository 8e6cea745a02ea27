//! Decides which configs a topic gets, and what its retention would delete at the first start.
//!
//! A value that the topic inherited from Kafka's brokers becomes a topic config if the new brokers
//! would supply another. If their configuration sets that key, it wins, unless the key decides
//! which records are deleted.

use std::collections::{BTreeMap, BTreeSet};

use metadata::config::{
    ConfigDef, Effect, Layers, Overrides, TopicConfig, default_replaces, describe_topic, topic_key,
    translate_configs, validate_topic,
};
use protocol::{Timestamp, TopicName, TopicPartition};

use crate::{
    Problem, error::Findings, log_summary::Segment, replica_choice::ChosenLog,
    topic_configs::Entries,
};

const CLEANUP_POLICY: &str = "cleanup.policy";
const RETENTION_BYTES: &str = "retention.bytes";
const RETENTION_MS: &str = "retention.ms";

/// The keys that decide which records are deleted.
const DELETION_KEYS: [&str; 6] = [
    CLEANUP_POLICY,
    RETENTION_BYTES,
    RETENTION_MS,
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "min.compaction.lag.ms",
];

/// The keys that enable tiered storage, in Apache Kafka and in Confluent's distribution.
const TIERING_KEYS: [&str; 2] = ["remote.storage.enable", "confluent.tier.enable"];

/// The starts of the keys that only a tiered topic reads.
const TIERED_KEY_STARTS: [&str; 2] = ["local.retention.", "remote."];

/// The topic defaults of the new brokers.
#[derive(Debug)]
pub(crate) struct BrokerDefaults<'a> {
    configs: Vec<&'a Overrides>,
    /// The values that the brokers supply for each topic key.
    values: BTreeMap<String, BTreeSet<Option<String>>>,
}

impl<'a> BrokerDefaults<'a> {
    pub(crate) fn new(configs: Vec<&'a Overrides>) -> Self {
        let mut values: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for static_broker in configs.iter().copied() {
            // Kafka's default minimum ISR of 1 must not become an override, and a higher one must.
            let mut entries = describe_topic(&Layers { static_broker, ..Layers::default() });
            metadata::replication::describe_defaults(&mut entries, 1);

            for entry in entries {
                values.entry(entry.name).or_default().insert(entry.value);
            }
        }
        Self { configs, values }
    }

    /// Whether a topic needs an override to keep the `value` that it inherited.
    fn must_pin(&self, def: &ConfigDef, value: &str) -> bool {
        let supplied = self.values.get(def.name).into_iter().flatten();
        let differs = supplied.into_iter().any(|supplied| {
            supplied.as_deref().is_none_or(|default| !default_replaces(def.name, default, value))
        });
        let is_set = |config: &&Overrides| def.synonyms.iter().any(|it| config.contains_key(it.0));
        differs && (DELETION_KEYS.contains(&def.name) || !self.configs.iter().any(is_set))
    }

    /// The configs of the new topic.
    pub(crate) fn carry_over(
        &self,
        topic: &TopicName,
        described: &Entries,
        findings: &mut Findings,
    ) -> Overrides {
        let invalid = |reason| Problem::InvalidConfig { topic: topic.clone(), reason };
        let mut overrides = Overrides::new();
        for (key, entry) in &translate_configs(described.clone()) {
            let mut drop_key = |reason: &str| {
                if entry.is_override {
                    findings.notes.push(format!("topic {topic}: {key} is not imported: {reason}"));
                }
            };
            let text = entry.value.as_deref();
            if TIERING_KEYS.contains(&key.as_str())
                && text.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
            {
                findings.problems.push(Problem::Tiered(topic.clone()));
                continue;
            }
            let Some(def) = topic_key(key) else {
                drop_key("Ottla has no such key");
                continue;
            };
            if key.starts_with("confluent.") {
                drop_key("set it again once Ottla's schema registry is on");
                continue;
            }
            if TIERED_KEY_STARTS.iter().any(|start| key.starts_with(start)) {
                drop_key("the topic is not tiered");
                continue;
            }
            let value = text.ok_or_else(|| format!("the value of {key} is hidden"));
            let value = value.and_then(|text| def.parse(text).map_err(|error| error.to_string()));
            match (def.effect, value.map(|value| value.to_string())) {
                (Effect::Ignored(reason), _) => drop_key(reason),
                (_, Ok(value)) if entry.is_override || self.must_pin(def, &value) => {
                    overrides.insert(key.clone(), value);
                }
                (_, Ok(_)) => {}
                (_, Err(reason)) if DELETION_KEYS.contains(&def.name) => {
                    findings.problems.push(invalid(reason));
                }
                (_, Err(reason)) => drop_key(&reason),
            }
        }
        if let Some(error) = self.layers(&overrides).find_map(|it| validate_topic(&it).err()) {
            findings.problems.push(invalid(error.to_string()));
        }
        overrides
    }

    fn layers<'b>(&'b self, topic: &'b Overrides) -> impl Iterator<Item = Layers<'b>> {
        let layers = move |config: &&'b Overrides| Layers {
            topic,
            static_broker: config,
            ..Layers::default()
        };
        self.configs.iter().map(layers)
    }

    /// Checks a topic's logs against the configs with which the new brokers will treat them.
    pub(crate) fn check_logs(
        &self,
        topic: &TopicName,
        described: &Entries,
        overrides: &Overrides,
        logs: &[(TopicPartition, ChosenLog)],
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let configs: Vec<_> = self.layers(overrides).map(|it| TopicConfig::resolve(&it)).collect();
        let is_compacted =
            |log: &ChosenLog| log.summary.is_compacted || log.replica.cleaner_offset.is_some();
        let was_compacted = logs.iter().any(|(_, log)| is_compacted(log));
        let compacts = |config: &TopicConfig| config.cleanup_policy.compact;
        let unknown = |key, consequence: &str| Problem::UnknownDefault {
            topic: topic.clone(),
            key,
            consequence: consequence.into(),
        };
        if !described.contains_key(CLEANUP_POLICY) {
            if was_compacted && !configs.iter().all(compacts) {
                let consequence = "the new brokers would not compact it, although Kafka did";
                return findings.problems.push(unknown(CLEANUP_POLICY, consequence));
            }
            if !was_compacted && configs.iter().any(compacts) {
                let consequence = "the new brokers would compact it, although Kafka has not";
                return findings.problems.push(unknown(CLEANUP_POLICY, consequence));
            }
        }
        for (partition, log) in
            logs.iter().filter(|_| !was_compacted && !configs.iter().any(compacts))
        {
            if let Some(gap) = &log.summary.gap {
                let (partition, path) = (partition.clone(), log.replica.path.clone());
                let (from, to) = (gap.start, gap.end.plus(-1));
                findings.problems.push(Problem::MissingSegment { partition, path, from, to });
            }
        }
        let deleting = || configs.iter().filter(|config| config.cleanup_policy.delete);
        let segments = || logs.iter().map(|(_, log)| &log.summary.segments[..]);
        let by_age = deleting().filter_map(|config| config.retention_ms).min().map(|limit| {
            (
                RETENTION_MS,
                limit.to_string(),
                segments().map(|it| expired(it, limit, now)).sum::<u64>(),
            )
        });
        let by_size = deleting().filter_map(|config| config.retention_bytes).min().map(|limit| {
            (
                RETENTION_BYTES,
                limit.to_string(),
                segments().map(|it| excess(it, limit)).sum::<u64>(),
            )
        });
        for (key, limit, records) in by_age.into_iter().chain(by_size).filter(|it| it.2 > 0) {
            let deletion =
                format!("{key}={limit} deletes {records} of its records at the first start");
            match described.contains_key(key) {
                true => findings.notes.push(format!("topic {topic}: as in Kafka, {deletion}")),
                false => {
                    findings.problems.push(unknown(key, &format!("the new brokers' {deletion}")))
                }
            }
        }
    }
}

/// Whether the description lacks a value that the topic inherits, and that deletes records.
pub(crate) fn has_unknown_defaults(described: &Entries) -> bool {
    [CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS].iter().any(|key| !described.contains_key(*key))
}

/// The records of the oldest segments that are beyond `retention.ms`.
fn expired(segments: &[Segment], retention_ms: i64, now: Timestamp) -> u64 {
    let is_expired = |segment: &&Segment| {
        let has_timestamp = segment.max_timestamp >= Timestamp(0);
        let latest = if has_timestamp { segment.max_timestamp } else { segment.modified };
        segment.records == 0 || now.0.saturating_sub(latest.0) > retention_ms
    };
    segments.iter().take_while(is_expired).map(|segment| segment.records).sum()
}

/// The records of the oldest segments without which the log still has `retention.bytes`.
fn excess(segments: &[Segment], retention_bytes: u64) -> u64 {
    let mut left: u64 = segments.iter().map(|segment| segment.size).sum();
    let is_excess = |segment: &&Segment| {
        left -= segment.size;
        left >= retention_bytes
    };
    segments.iter().take_while(is_excess).map(|segment| segment.records).sum()
}

#[cfg(test)]
mod tests;
