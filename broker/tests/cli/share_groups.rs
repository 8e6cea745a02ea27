//! `ottla consume --share-group`, the share consumer behind it, and `ottla group` for share groups
//! and Streams groups.

use std::{
    io::{BufRead as _, BufReader},
    process::Stdio,
    time::Duration,
};

use client::{
    Acknowledgement, AcknowledgementOutcome, AcknowledgementResult, Admin, Cluster, ClusterOptions,
    Endpoint, Env, ShareConsumer, ShareConsumerOptions, ShareRecord,
};
use protocol::{
    ErrorCode,
    api::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, Topology},
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::{
    node::{Node, interrupt, ottla},
    session::Session,
};

/// How long a group may take to reach the expected state.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// A node with four records in the topic `jobs`, which the share group `workers` reads from the start.
fn node_with_jobs() -> Node {
    let node = Node::start_with(&[
        "group.initial.rebalance.delay.ms=0",
        "group.streams.initial.rebalance.delay.ms=0",
        "share.coordinator.state.topic.num.partitions=1",
    ]);
    let mut session = Session::with(&node);
    session
        .run("topic create jobs --partitions 1")
        .run_with_input("produce jobs", "one\ntwo\nthree\nfour\n");
    assert!(!session.transcript().contains("exit code"), "{}", session.transcript());
    node
}

/// Runs a command whose arguments have no spaces. Returns its exit code, output and errors.
fn run(node: &Node, line: &str) -> (Option<i32>, String, String) {
    let done =
        ottla().args(line.split(' ')).env("OTTLA_BOOTSTRAP", node.address()).output().unwrap();
    let [output, errors] = [done.stdout, done.stderr].map(|it| String::from_utf8(it).unwrap());
    (done.status.code(), output, errors)
}

#[track_caller]
fn output(node: &Node, line: &str) -> String {
    let (code, output, errors) = run(node, line);
    assert_eq!(code, Some(0), "{line}: {errors}");
    output
}

#[track_caller]
fn json_of(node: &Node, line: &str) -> Value {
    serde_json::from_str(&output(node, &format!("{line} -o json"))).unwrap()
}

#[track_caller]
fn assert_fails(node: &Node, line: &str, code: i32, words: &str) {
    let (actual, _, errors) = run(node, line);
    assert!(actual == Some(code) && errors.contains(words), "{line}: {actual:?}, {errors}");
}

async fn connect(node: &Node) -> Cluster {
    let bootstrap = Endpoint::parse_list(node.address()).unwrap();
    Cluster::connect(Env::system(), bootstrap, ClusterOptions::default()).await.unwrap()
}

#[test]
fn share_group_is_consumed_described_reset_and_deleted() {
    let node = node_with_jobs();
    assert_eq!(output(&node, "consume jobs --share-group workers -n 1"), "one\n");
    // The first run acquired no more than it printed.
    assert_eq!(
        output(&node, "consume jobs --share-group workers -n 2 -f %s:%d,"),
        "two:1,three:1,"
    );

    let listed = &json_of(&node, "group list")[0];
    assert_eq!([&listed["group"], &listed["protocol"]], ["workers", "share"]);
    assert_eq!([&listed["members"], &listed["lag"]], [0, 1]);
    let described = output(&node, "group describe");
    assert!(
        described.starts_with("workers: Empty, 0 members, lag 1 (share group)\n"),
        "{described}"
    );

    let reset = "group reset-offsets workers --all-topics --to-offset 1";
    assert_eq!(json_of(&node, reset)[0]["new_offset"], 1);
    assert_eq!(json_of(&node, "group describe workers")[0]["lag"], 1, "a dry run changes nothing");
    output(&node, &format!("{reset} --execute"));
    let partition = &json_of(&node, "group describe workers")[0]["partitions"][0];
    assert_eq!([&partition["offset"], &partition["end"], &partition["lag"]], [1, 4, 3]);
    let record = json_of(&node, "consume jobs --share-group workers -n 1");
    assert_eq!((&record["value"], &record["delivery_count"]), (&json!("two"), &json!(1)));

    assert_fails(&node, "group delete-offsets workers --topic jobs:0", 2, "whole topics");
    assert_eq!(json_of(&node, "group delete-offsets workers --topic jobs")[0]["offset"], 2);
    assert_eq!(json_of(&node, "group describe workers")[0]["partitions"], json!([]));
    output(&node, "group delete workers");
    assert_fails(&node, "group describe workers", 3, "group workers does not exist");

    output(&node, "group reset-offsets late --share --topic jobs --to-offset 3 --execute");
    assert_eq!(output(&node, "consume jobs --share-group late -n 1"), "four\n");
    assert_eq!(output(&node, "consume jobs --share-group late --timeout-ms 100"), "");
}

#[test]
fn share_member_is_described_and_blocks_delete_and_reset() {
    let node = node_with_jobs();
    let mut member = ottla()
        .args(["consume", "jobs", "--share-group", "workers", "-b", node.address()])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(member.stdout.take().unwrap()).lines();
    let printed: Vec<_> = lines.by_ref().take(4).map(Result::unwrap).collect();
    let described = json_of(&node, "group describe workers");
    let listed = json_of(&node, "group list");
    let refusals = [
        "group delete workers",
        "group delete-offsets workers --topic jobs",
        "group reset-offsets workers --all-topics --to-latest --execute",
    ]
    .map(|line| run(&node, line).2);
    assert_eq!(interrupt(member), Some(0));

    assert_eq!(printed, ["one", "two", "three", "four"]);
    assert_eq!([&described[0]["state"], &described[0]["purpose"]], ["Stable", "share"]);
    assert_eq!(listed[0]["members"], 1);
    let member = &described[0]["members"][0]["member"];
    assert_eq!(described[0]["partitions"][0]["members"], json!([member]));
    assert!(refusals.iter().all(|it| it.contains("stop its members first")), "{refusals:?}");
    let described = output(&node, "group describe workers");
    assert!(described.starts_with("workers: Empty, 0 members, lag 0 "), "{described}");
}

#[test]
fn unprinted_records_are_released() {
    let node = node_with_jobs();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let words = ["consume", "jobs", "--share-group", "workers", "-b", node.address()];
    assert_eq!(ottla().args(words).stdout(writer).status().unwrap().code(), Some(0));
    assert_eq!(output(&node, "consume jobs --share-group workers -n 1 -f %s:%d"), "one:2");
}

#[test]
fn share_group_errors_have_tips() {
    let node = node_with_jobs();
    output(&node, "consume jobs --group billing --from-beginning -n 1");
    for (flags, words) in [
        ("--share-group workers --from-beginning", "share.auto.offset.reset=earliest"),
        ("--share-group workers --read-committed", "share.isolation.level=read_committed"),
        ("--share-group workers --offset 1", "cannot be used with"),
        ("--share-group workers --group billing", "cannot be used with"),
        ("--share-group billing", "is not a share group"),
        ("-f %d", "needs --share-group"),
    ] {
        assert_fails(&node, &format!("consume jobs {flags}"), 2, words);
    }
    assert_fails(&node, "consume jbos --share-group workers", 3, "did you mean jobs?");
    let reset = "group reset-offsets billing --share --topic jobs --to-earliest";
    assert_fails(&node, reset, 2, "is not a share group");
}

async fn poll_records(consumer: &mut ShareConsumer, count: usize) -> Vec<ShareRecord> {
    let mut records = Vec::new();
    while records.len() < count {
        let polled = consumer.poll(WAIT_MAX).await.unwrap();
        assert!(!polled.is_empty(), "only {} of {count} records arrived", records.len());
        records.extend(polled);
    }
    records
}

/// The offsets of the results, all of which must be confirmed.
#[track_caller]
fn confirmed(results: &[AcknowledgementResult]) -> Vec<i64> {
    assert!(results.iter().all(|it| it.outcome.error().is_none()), "{results:?}");
    results.iter().flat_map(|it| &it.acknowledgements).map(|(offset, _)| offset.0).collect()
}

#[tokio::test]
async fn share_consumer_reports_each_acknowledgement() {
    use Acknowledgement::{Accept, Reject, Release, Renew};
    let node = node_with_jobs();
    let cluster = connect(&node).await;
    let join = || {
        ShareConsumer::new(cluster.clone(), "workers", ["jobs"], ShareConsumerOptions::default())
    };
    let deliveries = |records: &[ShareRecord]| -> Vec<_> {
        records.iter().map(|it| (it.offset.0, it.delivery_count)).collect()
    };
    let mut consumer = join();
    let records = poll_records(&mut consumer, 4).await;
    assert_eq!(deliveries(&records), [(0, 1), (1, 1), (2, 1), (3, 1)]);
    consumer.acknowledge(&records[3], Renew);
    assert_eq!(confirmed(&consumer.commit().await), [3]);

    // These ride on the fetch, and the next commit returns their result.
    for (record, acknowledgement) in records.iter().zip([Accept, Release, Reject]) {
        consumer.acknowledge(record, acknowledgement);
    }
    let again = poll_records(&mut consumer, 1).await;
    assert_eq!(deliveries(&again), [(1, 2)]);
    assert_eq!(confirmed(&consumer.commit().await), [0, 1, 2]);

    consumer.acknowledge(&records[2], Accept);
    let results = consumer.commit().await;
    let is_refused = matches!(&results[0].outcome, AcknowledgementOutcome::Refused(error)
        if error.code() == Some(ErrorCode::InvalidRecordState));
    assert!(is_refused, "{results:?}");

    // Closing accepts nothing implicitly.
    consumer.acknowledge(&again[0], Accept);
    assert_eq!(confirmed(&consumer.close().await), [1]);
    let mut consumer = join();
    assert_eq!(deliveries(&poll_records(&mut consumer, 1).await), [(3, 2)]);
    assert!(consumer.close().await.is_empty());

    let (admin, group) = (Admin::new(cluster.clone()), "workers".into());
    let offsets = admin.list_share_group_offsets(&group).await.unwrap();
    assert_eq!(offsets.values().map(|it| it.lag).collect::<Vec<_>>(), [Some(1)]);
    let deleted = admin.delete_share_group_offsets(&group, &["jobs".into()]).await.unwrap();
    assert!(deleted.values().all(Result::is_ok), "{deleted:?}");
    assert!(admin.list_share_group_offsets(&group).await.unwrap().is_empty());
}

#[tokio::test]
async fn dead_letters_are_described_queued_again_and_restored() {
    let node = node_with_jobs();
    let options = ShareConsumerOptions::default();
    let mut consumer = ShareConsumer::new(connect(&node).await, "workers", ["jobs"], options);
    let records = poll_records(&mut consumer, 4).await;
    consumer.acknowledge(&records[0], Acknowledgement::Reject);
    for record in &records[1..] {
        consumer.acknowledge(record, Acknowledgement::Accept);
    }
    assert_eq!(confirmed(&consumer.close().await), [0, 1, 2, 3]);

    let finished = async {
        while json_of(&node, "group describe workers")[0]["lag"] != 0 {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(WAIT_MAX, finished).await.unwrap();
    let described = output(&node, "group describe workers");
    assert!(described.contains("dead letters of jobs are in __jobs.dead-letters."), "{described}");

    let read = "consume __jobs.dead-letters --from-beginning --exit -o json";
    Session::with(&node).run_with_input("produce jobs --replay", &output(&node, read));
    assert_eq!(output(&node, "consume jobs --share-group workers -n 1"), "one\n");

    // A restore of the topic brings its letters along, unless the cluster still has them.
    let store = tempfile::tempdir().unwrap();
    let url = format!("file://{}", store.path().display());
    output(&node, &format!("backup create {url}"));
    let (restore, empty) = (format!("backup restore {url} --topic jobs"), Node::start_with(&[]));
    output(&empty, &restore);
    assert_eq!(
        json_of(&empty, "consume __jobs.dead-letters --from-beginning --exit")["value"],
        "one"
    );

    output(&node, "topic delete jobs");
    let restored = output(&node, &restore);
    assert!(
        restored.contains("left-out") && restored.contains("__jobs.dead-letters"),
        "{restored}"
    );
}

#[tokio::test]
async fn streams_group_is_described_reset_and_deleted() {
    let node = node_with_jobs();
    // Creates the offsets topic.
    assert_fails(&node, "group describe counter", 3, "does not exist");
    let connection = connect(&node).await.any().await.unwrap();
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec!["jobs".into()],
        ..Default::default()
    };
    let member = StreamsGroupHeartbeatRequest {
        group_id: "counter".into(),
        member_id: "thread-1".into(),
        ..Default::default()
    };
    let join = StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 30_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        process_id: Some("process-1".to_owned()),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..member.clone()
    };
    let assignment = async {
        loop {
            let response = connection.call(&join).await.unwrap();
            assert!(
                response.error_code.is_none() || response.error_code.is_retriable(),
                "{response:?}"
            );
            if response.active_tasks.is_some_and(|tasks| !tasks.is_empty()) {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(WAIT_MAX, assignment).await.unwrap();
    let described = &json_of(&node, "group describe counter")[0];
    assert_eq!(
        [&described["purpose"], &described["partitions"][0]["member"]],
        ["streams", "thread-1"]
    );
    let tasks = json!({"process": "process-1", "active": ["0_0"], "standby": [], "warmup": []});
    assert_eq!(described["members"][0]["tasks"], tasks);
    let reset = "group reset-offsets counter --topic jobs --to-offset 1 --execute";
    assert_fails(&node, reset, 1, "stop its members first");
    assert_eq!(json_of(&node, "group list")[0]["members"], 1);

    let leave = StreamsGroupHeartbeatRequest { member_epoch: protocol::MemberEpoch(-1), ..member };
    assert_eq!(connection.call(&leave).await.unwrap().error_code, ErrorCode::None);
    output(&node, reset);
    let described = output(&node, "group describe counter");
    assert!(
        described.starts_with("counter: Empty, 0 members, lag 3 (Streams group)\n"),
        "{described}"
    );
    assert_eq!(json_of(&node, "group list")[0]["lag"], 3);
    output(&node, "group delete-offsets counter --topic jobs");
    assert_eq!(json_of(&node, "group describe counter")[0]["partitions"], json!([]));
    output(&node, "group delete counter");
    assert_eq!(json_of(&node, "group list"), json!([]));
}
