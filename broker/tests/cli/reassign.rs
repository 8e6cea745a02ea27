//! `ottla topic reassign` and `ottla cluster reassignments`, against four brokers.

use std::{fs, path::Path};

use serde_json::json;

use crate::{explain::Cluster, node::Node, session::Session};

/// The error output of a command that must fail.
fn refusal(cluster: &Cluster, line: &str) -> String {
    let line = format!("ottla {line} --timeout 60 -b {}", cluster.first.address());
    let output = cluster.shell(&line, "");
    assert!(!output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn partitions_are_moved_resized_listed_and_cancelled() {
    let mut cluster = Cluster::start();
    cluster.run("topic create orders --replica-assignment 2,2", "");
    cluster.produce(100, "");
    let moved = cluster.json("topic reassign orders --partition 1 --replicas 3 --wait");
    let expected =
        json!([{"topic": "orders", "partition": 1, "from": [2], "to": [3], "state": "completed"}]);
    assert_eq!(moved, expected);
    let planned = cluster.json("topic reassign orders --replication-factor 2 --dry-run");
    assert_eq!((&planned[0]["to"], &planned[1]["to"]), (&json!([2, 1]), &json!([3, 4])));
    let resized = cluster.json("topic reassign orders --replication-factor 2 --wait");
    assert_eq!((&resized[1]["to"], &resized[1]["state"]), (&json!([3, 4]), &json!("completed")));

    cluster.kill(4);
    let file = json!({"version": 1, "partitions": [
        {"topic": "orders", "partition": 1, "replicas": [3]},
        {"topic": "orders", "partition": 0, "replicas": [2, 4]},
    ]});
    fs::write(cluster.directory.path().join("moves.json"), file.to_string()).unwrap();
    for (line, reason) in [
        ("--file moves.json", "orders-0: broker 4 is fenced"),
        ("orders --replicas 1,1", "broker 1 is listed more than once"),
        ("orders --replicas 1,9", "broker 9 is not registered"),
        ("orders --replication-factor 4", "only 3 brokers"),
        ("orders --partition 2 --replicas 1", "no partition 2"),
    ] {
        let printed = refusal(&cluster, &format!("topic reassign {line}"));
        assert!(printed.contains(reason), "{line}: {printed}");
    }

    // Broker 4 is down, so it cannot become the only replica.
    assert_eq!(cluster.json("topic reassign orders -p 1 --replicas 4")[0]["from"], json!([3, 4]));
    let listed = cluster.json("cluster reassignments");
    assert_eq!(listed.as_array().unwrap().len(), 1);
    assert_eq!(
        (&listed[0]["removing_replicas"], &listed[0]["waiting_for"]),
        (&json!([3]), &json!([4]))
    );
    assert!(cluster.run("topic describe orders", "").contains(" 4,-3 "));
    assert_eq!(cluster.json("cluster status")["reassigning_partitions"], 1);
    assert_eq!(cluster.run("cluster reassignments --cancel", ""), "orders-1: cancelled\n");
    assert_eq!(
        cluster.json("topic describe orders")[0]["partitions"][1]["replicas"],
        json!([3, 4])
    );
    let events = cluster.run("cluster events", "");
    assert!(events.contains("reassignment cancelled: orders-1 from 3,4 to 4"), "{events}");
    let consumed = cluster.run("consume orders --from-beginning --max-messages 100", "");
    assert_eq!(consumed.lines().count(), 100);
}

#[test]
fn rollback_file_of_kafkas_tool_is_read_in_the_encodings_of_windows() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session.run("topic create orders --partitions 1");
    let (file, own) = (node.directory().join("plan.json"), node.directory().join("data"));
    let plan = |dir: &Path| {
        let entry = json!({"topic": "orders", "partition": 0, "replicas": [1], "log_dirs": [dir]});
        format!("\u{feff}{}", json!({"version": 1, "partitions": [entry]}))
    };
    let mut reassign = |bytes: Vec<u8>| {
        fs::write(&file, bytes).unwrap();
        session.run(&format!("topic reassign --dry-run --file {}", file.display())).transcript()
    };
    reassign(plan(&own).into_bytes());
    let transcript = reassign(plan(&own).encode_utf16().flat_map(u16::to_le_bytes).collect());
    assert!(!transcript.contains("exit code"), "{transcript}");
    let transcript = reassign(plan(Path::new("/other")).into_bytes());
    assert!(transcript.contains("broker 1 has no log directory /other"), "{transcript}");
}

#[test]
fn topic_that_is_created_during_a_cordon_grows_afterwards() {
    let cluster = Cluster::start();
    for id in [3, 4] {
        cluster.run(&format!("config set broker {id} 'cordoned.log.dirs=*'"), "");
    }
    cluster
        .wait("cluster status", |status| status["balancer"]["cordoned_brokers"] == json!([3, 4]));
    assert_eq!(cluster.run("topic create orders", ""), "topic orders created with 2 replicas\n");
    cluster.run("topic create chosen --replication-factor 2", "");

    cluster.run("config unset broker 3 cordoned.log.dirs", "");
    let replicas = |topic: &str| format!("cluster metadata /topics/{topic}/partitions/0/replicas");
    cluster.wait(&replicas("orders"), |ids| ids.as_array().is_some_and(|ids| ids.len() == 3));
    assert_eq!(cluster.json(&replicas("chosen")).as_array().unwrap().len(), 2);
}
