//! The commands that give up records say how many, and their dry runs say it first.

use serde_json::{Value, json};

use crate::{explain::Cluster, node::Node, session::Session};

/// Runs a command that must succeed, and returns its standard output and its standard error.
#[track_caller]
fn run(session: &Session, line: &str, input: &str) -> (String, String) {
    let output = session.output(&format!("{line} --timeout 60"), input);
    assert!(output.status.success(), "{line}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[track_caller]
fn expect_warning(session: &Session, line: &str, part: &str) {
    let (_, warnings) = run(session, line, "");
    assert!(warnings.contains(part), "{line}: {warnings}");
}

#[test]
fn lower_retention_counts_the_records_beyond_it() {
    let node = Node::start_with(&["log.retention.ms=-1"]);
    let session = Session::with(&node);
    run(&session, "topic create orders --partitions 1", "");
    run(&session, "topic create audit --partitions 1 --config retention.ms=-1", "");
    for topic in ["orders", "audit"] {
        run(&session, &format!("produce {topic} --timestamp 1700000000000"), "a\nb\nc\n");
        run(&session, &format!("produce {topic}"), "d\ne\n");
    }

    for (line, loss) in [
        ("topic alter orders --config retention.ms=1d", "3 records"),
        ("config set topic orders retention.bytes=0", "about 5 records"),
        ("config set topic orders cleanup.policy=compact", "up to 5 records"),
        ("config set broker 1 log.retention.ms=1d", "3 records"),
    ] {
        let warning = format!("topic orders would lose {loss}");
        expect_warning(&session, &format!("{line} --dry-run"), &warning);
    }
    let all = "topic alter --pattern '.*' --config retention.ms=1d";
    expect_warning(&session, all, "would lose 6 records of 2 topics");
    let (outcomes, _) = run(&session, &format!("{all} -o json"), "");
    assert_eq!(
        serde_json::from_str::<Value>(&outcomes).unwrap()[0]["records"],
        json!({"count": 3, "precision": "exact", "uncounted_partitions": 0})
    );

    // The dry runs have changed nothing, and a default spares the topic that overrides it.
    let (_, warnings) = run(&session, "config set cluster log.retention.ms=1d", "");
    assert!(warnings.contains("topic orders loses 3 records"), "{warnings}");
    assert!(!warnings.contains("audit"), "{warnings}");
    expect_warning(
        &session,
        "config unset topic audit retention.ms",
        "topic audit loses 3 records",
    );

    let (_, warnings) = run(&session, "topic alter audit --config retention.ms=2d", "");
    assert!(!warnings.contains("lose"), "{warnings}");
}

#[test]
fn unregistered_last_copy_is_named_and_given_up_only_by_an_unclean_election() {
    let mut cluster = Cluster::start();
    let session = Session::with(&cluster.first);
    cluster.run("topic create orders --replica-assignment 2", "");
    cluster.produce(10, "");
    cluster.kill(2);

    let (_, warnings) = run(&session, "cluster unregister 3 --dry-run", "");
    assert!(!warnings.contains("orders"), "{warnings}");
    let warning = "all records of 1 partition: orders-0";
    expect_warning(&session, "cluster unregister 2 --dry-run", warning);
    expect_warning(&session, "cluster unregister 2", warning);
    assert_eq!(session.output("cluster status --check", "").status.code(), Some(1));

    // These are the manual's steps for a broker that cannot return.
    assert!(cluster.run("topic explain orders", "").contains("reassign"));
    cluster.run("topic reassign orders --partition 0 --replicas 3", "");
    cluster.wait("topic explain orders", |report| {
        report["problems"][0]["partitions"][0]["unclean_election"]["winner"] == 3
    });
    cluster.run("topic elect orders --unclean --execute", "");
    cluster.wait("topic explain orders", |report| report["healthy_partitions"] == 1);
}
