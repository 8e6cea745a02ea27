//! `ottla topic`.

use crate::{
    node::Node,
    session::{Session, assert_golden},
};

#[test]
fn topic_create_list_describe_delete() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic list")
        .run("topic create orders --partitions 3 --config retention.ms=1m")
        .run("topic create returns refunds")
        .run("topic list")
        .run("topic list -o json")
        .run("topic describe orders")
        .run("topic describe orders -o json")
        .run("topic describe")
        .run("topic delete orders returns")
        .run("topic list");
    assert_golden!(session, "topic_create_list_describe_delete");
}

#[test]
fn kafka_topics_flags_are_accepted() {
    let node = Node::start();
    let mut session = Session::with(&node);
    let bootstrap = format!("--bootstrap-server {}", node.address());
    session
        .run(&format!(
            "topic create {bootstrap} --topic orders --partitions 2 --replication-factor 1 \
             --config cleanup.policy=compact"
        ))
        .run(&format!("topic create {bootstrap} --topic orders --if-not-exists"))
        .run(&format!("topic alter {bootstrap} --topic orders --partitions 4"))
        .run(&format!("topic alter {bootstrap} --topic orders --delete-config cleanup.policy"))
        .run(&format!("topic describe {bootstrap} --topic orders"))
        .run(&format!("topic delete {bootstrap} --topic orders"))
        .run(&format!("topic delete {bootstrap} --topic orders --if-exists"));
    assert_golden!(session, "kafka_topics_flags_are_accepted");
}

#[test]
fn more_partitions_come_with_a_warning() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic create orders --partitions 3")
        .run("topic alter orders --partitions 5 --validate-only")
        .run("topic alter orders --partitions 5 --config segment.ms=1000")
        .run("topic describe orders")
        .run("topic alter orders --partitions 2")
        .run("topic alter orders --partitions 6 --config segment.ms=never")
        .run("topic alter orders")
        .run("topic describe orders");
    assert_golden!(session, "more_partitions_come_with_a_warning");
}

#[test]
fn topic_errors_have_tips() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic describe orders")
        .run("topic create orders")
        .run("topic create orders")
        .run("topic describe ordres")
        .run("topic delete something-else")
        .run("topic alter ordres --partitions 3")
        .run("topic create 'no spaces'")
        .run("topic create returns --replication-factor 3")
        .run("topic create returns --partitions 0")
        .run("topic create returns --config retntion.ms=1")
        .run("topic create returns --config log.retention.ms=1")
        .run("topic create returns --config retention.ms=soon")
        .run("topic create returns --config segment.bytes=1G")
        .run("topic create returns --config cleanup.policy=burn")
        .run("topic create returns --config compression.type=rar")
        .run("topic create returns --config retention.ms")
        .run("topic create returns --partition 3")
        .run("topic creat returns")
        .run("topic create");
    assert_golden!(session, "topic_errors_have_tips");
}

#[test]
fn each_topic_has_its_own_result() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic create orders")
        .run("topic create orders returns refunds --partitions 2")
        .run("topic delete orders nowhere returns nothing")
        .run("topic list");
    assert_golden!(session, "each_topic_has_its_own_result");
}

#[test]
fn results_as_json() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic create orders -o json")
        .run("topic create orders returns --if-not-exists -o json")
        .run("topic create orders refunds -o json")
        .run("topic alter orders --partitions 2 --config segment.ms=1000 -o json")
        .run("config set topic orders retention.ms=60000 -o json")
        .run("config unset topic orders segment.ms --validate-only -o json")
        .run("topic delete orders nowhere -o json")
        .run("topic delete returns nowhere --if-exists -o json");
    assert_golden!(session, "results_as_json");
}

#[test]
fn explicit_replica_assignment() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic create orders --replica-assignment 1,1,1")
        .run("topic describe orders")
        .run("topic create returns --replica-assignment 1:2")
        .run("topic create returns --replica-assignment 1:a")
        .run("topic create returns --replica-assignment 1 --partitions 1");
    assert_golden!(session, "explicit_replica_assignment");
}

#[test]
fn patterns_select_topics_and_change_them_only_with_execute() {
    let node = Node::start_with(&["log.retention.ms=2d"]);
    let mut session = Session::with(&node);
    session
        .run("topic create logs.a logs-b my-logs __logs")
        .run("topic list --pattern '.*logs.*'")
        .run("topic list --pattern '_.*'")
        .run("topic list --pattern '_.*' --include-internal")
        .run("topic describe --pattern logs")
        .run("topic delete 'logs.*'")
        .run("topic delete my-logs --pattern 'logs.*'")
        .run("topic delete --pattern '*'")
        .run("topic alter logs.a --partitions 3")
        .run("topic alter --pattern 'logs.*' --partitions 2 --config segment.ms=1h --execute")
        .run("topic alter --pattern 'logs.*' --config retention.ms=1")
        .run(
            "topic alter --pattern 'logs.*' --partitions 3 --config segment.bytes=1.5MiB --execute",
        )
        .run("config set topic --pattern 'logs-.*' retention.ms=1.5h --execute")
        .run("config set broker --pattern 1 log.retention.ms=1h")
        .run("config describe topic --pattern 'logs.*' retention.ms")
        .run("topic describe --pattern 'logs.*'")
        .run("topic delete --pattern 'logs.*'")
        .run("topic delete --pattern 'logs.*' --execute")
        .run("topic delete --pattern 'logs.*' --execute")
        .run("topic delete --pattern 'logs.*' --execute --if-exists")
        .run("topic list");
    assert_golden!(session, "patterns_select_topics_and_change_them_only_with_execute");
}
