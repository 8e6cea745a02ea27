use protocol::Offset;

use super::*;
use crate::{
    fixture::{batch, partition, summary},
    log_summary::LogSummary,
    topic_configs::Entry,
};

const MONTH_LATER: Timestamp = Timestamp(30 * 24 * 3_600_000);

fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    let pair = |word: &str| word.split_once('=').map(|(key, value)| (key.into(), value.into()));
    text.split_whitespace().filter_map(pair)
}

/// Plans a topic with `set` and `inherited` configs for a broker with the `broker` keys.
fn plan(set: &str, inherited: &str, broker: &str, log: LogSummary) -> (String, Findings) {
    let entry = |is_override| move |(key, value)| (key, Entry { value: Some(value), is_override });
    let described = pairs(set).map(entry(true)).chain(pairs(inherited).map(entry(false))).collect();
    let broker = pairs(broker).collect();
    let (defaults, mut findings) = (BrokerDefaults::new(vec![&broker]), Findings::default());
    let overrides = defaults.carry_over(&"t".into(), &described, &mut findings);
    let logs = [(partition(), ChosenLog { summary: log, ..ChosenLog::default() })];
    defaults.check_logs(&"t".into(), &described, &overrides, &logs, MONTH_LATER, &mut findings);
    let overrides: Vec<_> = overrides.iter().map(|(key, value)| format!("{key}={value}")).collect();
    (overrides.join(" "), findings)
}

fn overrides(set: &str, inherited: &str, broker: &str) -> String {
    let (overrides, findings) = plan(set, inherited, broker, LogSummary::default());
    assert_eq!(findings.problems, []);
    overrides
}

/// Ten records from the start of time, in two segments of 100 bytes, the second from `second`.
fn old_log(second: i64) -> LogSummary {
    let mut log = summary(0, &[batch(0..5, 0)]);
    log.begin_segment(Offset(second), Timestamp(0)).unwrap();
    log.add(&batch(second..second + 5, 0), false).unwrap();
    log
}

#[track_caller]
fn assert_problem(findings: &Findings, part: &str) {
    let problems: Vec<_> = findings.problems.iter().map(Problem::to_string).collect();
    assert!(matches!(&problems[..], [only] if only.contains(part)), "{problems:?}");
}

#[test]
fn inherited_value_is_pinned_if_the_new_brokers_would_change_it() {
    assert_eq!(overrides("flush.ms=5", "retention.ms=604800000", ""), "flush.ms=5");
    assert_eq!(overrides("", "retention.ms=-1", ""), "retention.ms=-1");
    assert_eq!(overrides("", "retention.ms=-1", "log.retention.hours=-1"), "");
    assert_eq!(overrides("", "max.message.bytes=5", ""), "max.message.bytes=5");
}

#[test]
fn inherited_minimum_isr_is_pinned_only_above_kafkas_default() {
    assert_eq!(overrides("", "min.insync.replicas=1", ""), "");
    assert_eq!(overrides("", "min.insync.replicas=2", ""), "min.insync.replicas=2");
}

#[test]
fn new_brokers_keys_win_unless_they_delete_records() {
    assert_eq!(overrides("", "min.insync.replicas=1", "min.insync.replicas=2"), "");
    let week = "retention.ms=604800000";
    assert_eq!(overrides("", week, "log.retention.hours=1"), week);
}

#[test]
fn keys_without_an_effect_are_reported() {
    let set = "message.format.version=2.8 preallocate=true min.cleanable.dirty.ratio=7";
    let (overrides, findings) = plan(set, "confluent.x=1", "", LogSummary::default());
    assert_eq!((overrides.as_str(), findings.notes.len()), ("", 3), "{:?}", findings.notes);
    assert_eq!(findings.problems, []);
}

#[test]
fn tiered_topic_and_invalid_retention_are_refused() {
    let findings = |set| plan(set, "", "", LogSummary::default()).1;
    assert_problem(&findings("remote.storage.enable=TRUE"), "tiered storage");
    assert_problem(&findings("retention.ms=soon"), "retention.ms");
    assert_problem(&findings("min.compaction.lag.ms=9 max.compaction.lag.ms=1"), "compaction.lag");
}

#[test]
fn new_brokers_with_tiered_storage_import_no_topic_as_tiered() {
    let broker = "remote.log.storage.system.enable=true";
    let plan = |set, inherited| plan(set, inherited, broker, LogSummary::default());
    assert_problem(&plan("remote.storage.enable=true", "").1, "tiered storage");
    let set = "local.retention.ms=5 remote.log.delete.on.disable=true";
    let (overrides, findings) = plan(set, "local.retention.bytes=7");
    assert_eq!((overrides.as_str(), findings.notes.len()), ("", 2), "{:?}", findings.notes);
    assert_eq!(findings.problems, []);
}

#[test]
fn guessed_retention_must_not_delete_records() {
    assert_problem(&plan("", "", "", old_log(5)).1, "retention.ms=604800000 deletes 10 of");
    let by_size = "log.retention.ms=-1 log.retention.bytes=100";
    assert_problem(&plan("", "", by_size, old_log(5)).1, "retention.bytes=100 deletes 5 of");
    assert_eq!(plan("", "", "log.retention.ms=-1", old_log(5)).1.problems, []);
    assert_eq!(plan("cleanup.policy=compact", "", "", old_log(5)).1.problems, []);
}

#[test]
fn known_retention_that_deletes_records_is_reported() {
    let findings = plan("", "retention.ms=1000", "", old_log(5)).1;
    assert_eq!(findings.problems, []);
    assert!(findings.notes[0].contains("deletes 10 of its records"), "{:?}", findings.notes);
}

#[test]
fn guessed_policy_must_match_the_log() {
    let compacted = summary(0, &[batch(3..5, 0)]);
    assert_problem(&plan("", "", "log.retention.ms=-1", compacted).1, "would not compact it");
    assert_problem(&plan("", "", "log.cleanup.policy=compact", old_log(5)).1, "would compact it");
}

#[test]
fn gap_between_segments_is_refused_unless_the_topic_is_compacted() {
    assert_problem(&plan("retention.ms=-1", "", "", old_log(9)).1, "offsets 5 to 8");
    assert_eq!(plan("cleanup.policy=compact", "", "", old_log(9)).1.problems, []);
}

#[test]
fn timestamp_limit_of_older_kafka_becomes_the_two_newer_keys() {
    let (before, after) = ("message.timestamp.before.max.ms", "message.timestamp.after.max.ms");
    let unlimited = format!("message.timestamp.difference.max.ms={}", i64::MAX);
    assert_eq!(overrides("", &unlimited, ""), format!("{after}={}", i64::MAX));
    let set = format!("message.timestamp.difference.max.ms=5 {after}=7");
    let inherited = format!("{before}={}", i64::MAX);
    assert_eq!(overrides(&set, &inherited, ""), format!("{after}=7 {before}=5"));
}

#[test]
fn deprecation_warning_of_kafka_2_is_skipped() {
    let listing = "Warning: --zookeeper is deprecated and will be removed in a future version of Kafka.\n\
                   Use --bootstrap-server instead to specify a broker to connect to.\n\
                   Configs for topic 't' are retention.ms=-1\n";
    assert_eq!(crate::TopicConfigs::parse(listing.as_bytes()).unwrap().0.len(), 1);
}
