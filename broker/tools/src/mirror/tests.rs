//! Tests of the reports of `ottla mirror`, and of the keys that its flags give.

use std::{future::pending, io, io::Write as _};

use clap::Parser;
use controller::events::ClusterEvent;
use protocol::{
    BrokerId, Offset, PartitionIndex,
    api::{
        describe_mirrors::{
            BLOCKING, MirrorDifference, MirrorPartition, MirrorProblem, MirrorTopic,
        },
        manage_mirror::MirrorConfigEntry,
    },
};
use serde_json::json;

use super::{
    promote::history::{Ending, History},
    selection::Selection,
    view::MirrorView,
    *,
};

/// A partition whose leader has copied up to `copied` of the source's 100 offsets.
fn partition(index: i32, copied: i64) -> MirrorPartition {
    MirrorPartition {
        partition_index: PartitionIndex(index),
        leader_id: BrokerId(1),
        high_watermark: Offset(copied),
        copied_end_offset: Offset(copied),
        source_end_offset: Offset(100),
        contact_age_ms: 1250,
        lag_records: 100 - copied,
        lag_ms: (100 - copied) * 100,
        quiet_ms: 9000,
        ..MirrorPartition::default()
    }
}

fn leaderless(index: i32) -> MirrorPartition {
    let problem = MirrorProblem { topic: None, cause: "offline\x1b".into(), remedy: "wait".into() };
    MirrorPartition { leader_id: BrokerId(-1), problem: Some(problem), ..partition(index, 0) }
}

fn mirror(partitions: Vec<MirrorPartition>) -> DescribedMirror {
    let source = MirrorConfigEntry { name: "bootstrap.servers".into(), value: Some("a:1".into()) };
    DescribedMirror {
        name: "m".into(),
        source_cluster_id: "c".into(),
        configs: vec![source],
        offsets_age_ms: 2000,
        topics: vec![MirrorTopic { name: "t".into(), partitions, ..MirrorTopic::default() }],
        ..DescribedMirror::default()
    }
}

#[test]
fn status_sums_the_lag_and_shows_skipped_offsets_and_waits() {
    let overtaken = MirrorPartition { skipped_offsets: 7, ..partition(1, 70) };
    let mut mirror = mirror(vec![partition(0, 90), overtaken]);
    (mirror.promotion, mirror.promotion_waits) = (Some(".*".into()), vec!["t lags".into()]);
    let expected = "\
mirror m: promoting, source a:1 (cluster c)
lag: 40 records; in one partition at most 30, and 3.0 s
group offsets: copied 2.0 s ago

TOPIC  STATE      PARTITIONS  LAG  MAX LAG  MAX TIME  SKIPPED
t      read-only  2           40   30       3.0 s     7

skipped: the source's retention deleted 7 offsets before they were copied
promoting the topics that match .*
waiting: t lags
";
    assert_eq!(status::text(&MirrorView::of(&mirror), false), expected);
}

#[test]
fn status_groups_equal_problems_and_never_counts_an_unknown_lag_as_zero() {
    let view = MirrorView::of(&mirror(vec![partition(0, 90), leaderless(1), leaderless(2)]));
    let text = status::text(&view, true);
    assert!(text.contains("lag: at least 10 records;") && !text.contains('\x1b'), "{text}");
    assert!(text.ends_with("\nproblem: t-1, t-2: offline\\u{1b}\n  remedy: wait\n"), "{text}");
    let json = serde_json::to_value(&view).unwrap();
    assert!(json["lag_records"].is_null() && json["max_lag_ms"].is_null());
    assert!(json["topics"][0]["partitions"][1]["source_end_offset"].is_null());
    assert_eq!(json["problems"][0]["affects"], json!(["t-1", "t-2"]));
}

#[test]
fn dry_run_lists_the_obstacles_of_the_selected_topics() {
    let busy = MirrorPartition { open_transactions: 1, quiet_ms: 10, ..partition(1, 100) };
    let mirror = mirror(vec![partition(0, 90), busy, partition(2, 100), leaderless(3)]);
    let obstacles = |topics| promote::obstacles(&Selection::new(topics, &mirror).unwrap(), &mirror);
    let expected = [
        "t-3: offline\\u{1b}",
        "t-3: the lag is unknown",
        "t-0: the copy lags",
        "t-1: a transaction is open",
        "t-1: the source has not been quiet for 5.0 s",
    ];
    assert_eq!(obstacles(None), expected);
    assert!(obstacles(Some("other")).is_empty());
}

#[test]
fn failover_report_keeps_the_facts_that_a_new_leader_lacks() {
    let open = MirrorPartition { open_transactions: 2, ..partition(0, 90) };
    let before = mirror(vec![open, leaderless(1)]);
    let elected = MirrorPartition {
        leader_id: BrokerId(2),
        copied_end_offset: Offset(88),
        ..MirrorPartition::default()
    };
    let mut after = mirror(vec![MirrorPartition { partition_index: PartitionIndex(0), ..elected }]);
    after.topics[0].partitions.push(leaderless(1));
    after.topics[0].is_stopped = true;
    let selection = Selection::new(None, &before).unwrap();
    assert_eq!(selection.unwritable(&after), ["t-1"]);

    let report = failover::Report::new("failed-over", &selection, &before, &after);
    let json = serde_json::to_value(&report).unwrap();
    let expected = json!({
        "topic": "t", "partition": 0, "writable": true, "copied_end_offset": 88,
        "source_end_offset": 100, "missing_records": 12, "contact_age_ms": 1250,
        "aborted_transactions": 2, "problem": null,
    });
    assert_eq!(json["partitions"][0], expected);
    assert!(json["missing_records"].is_null());
    let text = report.text();
    for words in ["missing: 12 records", "an unknown number in 1 partition", "copied 2.0 s earlier"]
    {
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn failover_report_names_the_selected_topics_without_a_valid_copy() {
    let blocking = |name: &str, cause: &str| MirrorDifference {
        name: name.into(),
        severity: BLOCKING,
        cause: cause.into(),
        remedy: String::new(),
    };
    let report = |mirror: &DescribedMirror, topics| {
        let selection = Selection::new(topics, mirror).unwrap();
        let report = failover::Report::new("dry-run", &selection, mirror, mirror);
        (serde_json::to_value(&report).unwrap(), report.text())
    };
    let mut mirror = mirror(vec![partition(0, 100)]);
    assert!(report(&mirror, None).1.contains("\nnot compared: "));

    mirror.stored_differences = Some(vec![blocking("topic:payments", "taken")]);
    let (json, text) = report(&mirror, None);
    assert_eq!(json["uncopied_topics"], json!(["payments"]));
    assert!(json["missing_records"].is_null() && !text.contains("not compared"), "{text}");
    assert!(text.contains("an unknown number in 1 topic without a copy."), "{text}");
    assert!(text.contains("\n  topic:payments: taken\n"), "{text}");
    assert_eq!(report(&mirror, Some("t")).0["missing_records"], 0);

    mirror.comparison.differences = vec![blocking("failed-copy:t", "created again")];
    let (json, _) = report(&mirror, Some("t"));
    assert_eq!(json["differences"], json!([{ "name": "failed-copy:t", "cause": "created again" }]));
    assert_eq!(json["partitions"][0]["problem"], "created again");
    assert!(json["missing_records"].is_null());
}

#[test]
fn events_tell_a_promotion_from_a_cancellation_and_a_failover() {
    let ending = |events: &[(i64, &str, &str)]| {
        let mut history = History::default();
        for &(index, kind, reason) in events {
            let (kind, reason) = (format!("mirror-{kind}"), Some(reason.to_owned()));
            history.apply(&ClusterEvent { index, kind, reason, ..Default::default() }, "m");
        }
        history.ending
    };
    let (some, cancelled) = ("m: some topics", (2, "promotion-cancelled", "m: some topics"));
    assert_eq!(ending(&[(1, "failed-over", some), (2, "promoted", some)]), Some(Ending::Promoted));
    assert_eq!(ending(&[cancelled, (2, "failed-over", some)]), Some(Ending::FailedOver));
    assert_eq!(ending(&[cancelled, (3, "failed-over", some)]), Some(Ending::Cancelled(2)));
    assert_eq!(ending(&[(1, "failed-over", "m: all topics")]), Some(Ending::FailedOver));
    assert_eq!(ending(&[cancelled, (3, "promotion-started", some)]), None);
    assert_eq!(ending(&[(1, "promoted", "m2: all topics")]), None);
}

/// The `key=value` pairs of `create` with these flags, and a `--source-config` with this content.
fn created(flags: &str, properties: &str) -> Result<Vec<String>, String> {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        create: settings::Create,
    }
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(properties.as_bytes()).unwrap();
    let start = ["create", "m", "--source-config", file.path().to_str().unwrap()];
    let line = Line::try_parse_from(start.into_iter().chain(flags.split_whitespace())).unwrap();
    let mut context = Context::new(Box::pin(pending()), Box::new(io::sink()), Box::new(io::sink()));
    let configs = line.create.configs(&mut context).map_err(|error| error.to_string())?;
    Ok(configs.into_iter().map(|it| format!("{}={}", it.name, it.value.unwrap())).collect())
}

#[test]
fn flags_win_over_the_file_whose_other_client_keys_are_ignored() {
    let file = "\u{feff}bootstrap.servers = SASL_PLAINTEXT://a:1, b \r\ngroup.id=g\r\n\
                security.protocol=SASL_PLAINTEXT\r\nsasl.mechanisms=PLAIN\r\nsasl.username=u\r\n\
                sasl.password=p\r\nmirror.topics.include=x\r\nmirror.groups.exclude=y \r\n";
    let expected = [
        "bootstrap.servers=a:1,b:9092",
        "mirror.groups.exclude=y",
        "mirror.throttle.bytes.per.second=1000",
        "mirror.topic.config.retention.ms=5",
        "mirror.topics.include=z",
        "sasl.mechanisms=PLAIN",
        "sasl.password=p",
        "sasl.username=u",
        "security.protocol=SASL_PLAINTEXT",
    ];
    let flags = "--topics z --throttle 1kB --topic-config retention.ms=5";
    assert_eq!(created(flags, file).unwrap(), expected);
    assert_eq!(created("--source c:3", file).unwrap()[0], "bootstrap.servers=c:3");
}

#[test]
fn secrets_are_refused_on_the_command_line_and_never_quoted() {
    for (flags, expected) in [
        ("", "the source's address is missing"),
        ("--source a:1 --config sasl.password=hunter2", "--config takes only mirror.* keys"),
        ("--source u:hunter2@a:1", "the source's address is not a list"),
    ] {
        let message = created(flags, "acks=all").unwrap_err();
        assert!(message.starts_with(expected) && !message.contains("hunter2"), "{message}");
    }
}
