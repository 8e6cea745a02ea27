//! `ottla import`, on log directories that are built by hand.

mod source;

use std::{
    fs::{self, File},
    net::TcpListener,
};

use protocol::records::Batches;
use rustix::fs::{FlockOperation, fcntl_lock};

use self::source::{PRODUCER, Source, WRITTEN_AT, abort_marker, commit, record, transactional};
use crate::node::{Node, ottla};

fn two_records() -> Vec<u8> {
    [record(0, 0, "a"), record(1, 0, "b")].concat()
}

/// Asserts that the import reports a problem with this text, and writes nothing.
#[track_caller]
fn assert_refused(source: &Source, flags: &str, text: &str) {
    let (code, output) = source.import(flags);
    let problem = output["problems"][0].as_str().unwrap_or_default();
    assert!(code == Some(1) && problem.contains(text), "{code:?} {output}");
    assert!(!source.path("data").exists());
}

/// The end offset of `orders-0` in the plan.
#[track_caller]
fn planned_end(source: &Source, flags: &str) -> i64 {
    let (code, plan) = source.import(&format!("--dry-run {flags}"));
    assert!(code == Some(0) && !source.path("data").exists(), "{code:?} {plan}");
    plan["topics"][0]["partitions"][0]["end_offset"].as_i64().unwrap()
}

#[test]
fn imported_node_serves_the_records_and_offsets_of_the_source() {
    let log = [
        record(0, 0, "deleted"),
        record(1, 0, "first"),
        transactional(2, 3, "aborted"),
        abort_marker(3, 3),
        record(4, 5, "last"),
    ];
    let source = Source::with_log(&log.concat());
    source.write_log(1, "orders-0", &log[..3].concat());
    source.write("kafka-1/log-start-offset-checkpoint", b"0\n1\norders 0 1\n");
    source.write_log(1, "__consumer_offsets-0", &commit("billing", 2, 0));
    source.write_log(1, "orders-0.5f2c-delete", b"not read");
    let before = source.snapshot();
    let (code, plan) = source.import("--set offsets.topic.num.partitions=3");
    assert_eq!(code, Some(0), "{plan}");
    assert!(source.snapshot() == before, "the source has changed");

    let log_dirs = format!("log.dirs={}", source.path("data").display());
    let node = Node::start_with(&[&log_dirs, "group.initial.rebalance.delay.ms=0"]);
    let run = |line: &str| {
        let output = source.run(&format!("{line} --bootstrap {}", node.address()));
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let all = run(
        "consume orders --from-beginning --exit --isolation-level read_uncommitted -f %o:%T:%s,",
    );
    assert_eq!(all, format!("1:{WRITTEN_AT}:first,2:{WRITTEN_AT}:aborted,4:{WRITTEN_AT}:last,"));
    assert_eq!(run("consume orders --group billing --read-committed -n 1"), "last\n");

    source.write("input", b"new\n");
    let mut produce = ottla();
    produce.args(["produce", "orders", "--bootstrap", node.address()]);
    assert!(
        produce.stdin(File::open(source.path("input")).unwrap()).output().unwrap().status.success()
    );
    let segment = fs::read(source.path("data/orders-0/00000000000000000005.log")).unwrap();
    let (new, _) = Batches::new(&segment).next().unwrap().unwrap();
    assert!(new.partition_leader_epoch.0 > 5 && new.producer_id > PRODUCER, "{new:?}");

    let (code, again) = source.import("");
    assert!(code == Some(1) && again.to_string().contains("data is not empty"), "{again}");
}

#[test]
fn secured_source_is_not_imported_into_an_open_cluster_unnoticed() {
    let source = Source::with_log(&two_records());
    // The start of an AccessControlEntryRecord, and then a torn write.
    let metadata = [record(0, 0, "\x01\x12\0"), vec![0; 5]].concat();
    source.write_log(2, "__cluster_metadata-0", &metadata);
    assert_refused(&source, "", "Kafka's metadata has ACLs");
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    for (flags, text) in [
        ("--allow-open-cluster".to_owned(), "allows everything"),
        (
            format!("--set authorizer.class.name={authorizer} --set super.users=User:ANONYMOUS"),
            "only super users",
        ),
    ] {
        let (code, plan) = source.import(&format!("--dry-run {flags}"));
        assert_eq!(code, Some(0), "{plan}");
        assert!(plan["notes"][0].as_str().unwrap().contains(text), "{plan}");
    }
    source.write_log(2, "__cluster_metadata-0", &record(0, 0, "\x01\x0b\0"));
    assert_refused(&source, "", "SCRAM users");
}

#[test]
fn running_source_is_refused() {
    let source = Source::with_log(&two_records());
    let lock = File::create(source.path("kafka-2/.lock")).unwrap();
    fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive).unwrap();
    assert_refused(&source, "", "kafka-2 is locked by a running broker");
    drop(lock);
    assert_eq!(planned_end(&source, ""), 2);
}

#[test]
fn diverged_replica_is_refused_until_it_is_ignored() {
    let source = Source::with_log(&two_records());
    source.write_log(
        2,
        "orders-0",
        &[record(0, 0, "a"), record(1, 1, "c"), record(2, 1, "d")].concat(),
    );
    assert_refused(
        &source,
        "",
        "orders-0: the replicas kafka-1/orders-0 and kafka-2/orders-0 diverge at offset 1",
    );
    assert_eq!(planned_end(&source, "--ignore-replica ./kafka-2/orders-0/"), 2);
    assert_refused(&source, "--ignore-replica kafka-2/ordres-0", "matches nothing");
}

#[test]
fn open_transaction_and_old_format_are_refused() {
    let source = Source::with_log(&[two_records(), transactional(2, 0, "open")].concat());
    assert_refused(
        &source,
        "",
        "orders-0 has an open transaction of producer 7000000 from offset 2",
    );
    let mut message = [0; 34];
    (message[11], message[16]) = (22, 1);
    assert_refused(&Source::with_log(&message), "", "message format v1");
}

#[test]
fn torn_write_is_left_out_only_at_the_end_of_an_unclean_log() {
    let (intact, third) = (two_records(), record(2, 0, "c"));
    let mut damaged = third.clone();
    *damaged.last_mut().unwrap() ^= 1;
    for tail in [&third[..30], &third[..third.len() - 2], &damaged, &[0; 1000]] {
        let source = Source::with_log(&intact);
        source.write_log(1, "orders-0", &[&intact, tail].concat());
        assert_refused(&source, "", &format!("is corrupt at byte {}", intact.len()));
        fs::remove_file(source.path("kafka-1/.kafka_cleanshutdown")).unwrap();
        assert_eq!(planned_end(&source, ""), 2);
        source.write_log(1, "orders-0", &[&intact, tail, &record(3, 0, "d")].concat());
        assert_refused(&source, "", "is corrupt at byte");
    }
}

#[test]
fn target_inside_the_source_is_refused() {
    let source = Source::with_log(&two_records());
    std::os::unix::fs::symlink("kafka-1", source.path("link")).unwrap();
    let before = source.snapshot();
    assert_refused(&source, "--set log.dirs=link/new", "overlap");
    assert!(source.snapshot() == before, "the source has changed");
}

#[test]
fn unfinished_import_does_not_start_and_can_be_repeated() {
    let source = Source::with_log(&two_records());
    source.write("data/meta.properties", storage::formats::INCOMPLETE_IMPORT.as_bytes());
    source.write("data/import/orders-0/00000000000000000000.log", b"half");
    let controller = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let start = format!("start --set listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    for line in [start.as_str(), "format -t x"] {
        let error = String::from_utf8(source.run(line).stderr).unwrap();
        assert!(error.contains("run `ottla import` again"), "{error}");
    }
    assert_eq!(source.import("").0, Some(0));
    assert_eq!(
        fs::read(source.path("data/orders-0/00000000000000000000.log")).unwrap(),
        two_records()
    );
}

#[test]
fn separate_runs_for_two_nodes_make_one_cluster() {
    let source = Source::with_log(&two_records());
    let common = "controller.quorum.voters=1@127.0.0.1:2\ncontroller.listener.names=CONTROLLER\n";
    for (id, roles, listeners) in [
        (1, "broker,controller", "PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2"),
        (2, "broker", "PLAINTEXT://127.0.0.1:3"),
    ] {
        let own = format!(
            "node.id={id}\nprocess.roles={roles}\nlisteners={listeners}\nlog.dirs=node-{id}"
        );
        source.write(&format!("{id}.properties"), [common, &own].concat().as_bytes());
    }
    let import = |flags| source.import(&format!("-c 1.properties -c 2.properties {flags}"));
    let (_, first) = import("--node 2");
    assert!(source.path("node-2/orders-0").exists() && !source.path("node-1").exists(), "{first}");
    let (_, second) = import("");
    assert!(source.path("node-1/orders-0").exists(), "{second}");
    assert_eq!(
        (&first["cluster_id"], &first["topics"]),
        (&second["cluster_id"], &second["topics"])
    );
    assert_eq!(second["nodes"][1]["selected"], false);
}
