//! `ottla config`.

use crate::{
    node::Node,
    session::{Session, assert_golden},
};

#[test]
fn topic_config_set_describe_unset() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic create orders")
        .run("config describe topic orders")
        .run("config set topic orders retention.ms=60000 cleanup.policy=compact,delete")
        .run("config describe topic orders")
        .run("config describe topic orders retention.ms -o json")
        .run("config set topic orders segment.ms=1000 --validate-only")
        .run("config unset topic orders retention.ms")
        .run("config describe topic orders")
        .run("config describe topic orders --all");
    assert_golden!(session, "topic_config_set_describe_unset");
}

#[test]
fn broker_config_per_broker_and_cluster_wide() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("config set cluster log.retention.ms=86400000")
        .run("config set broker 1 log.retention.ms=3600000")
        .run("config describe cluster")
        .run("config describe broker 1 log.retention.ms")
        .run("config describe broker 1 log.retention.ms -o json")
        .run("config unset broker 1 log.retention.ms")
        .run("config describe broker 1 log.retention.ms")
        .run("config unset cluster log.retention.ms")
        .run("config describe cluster");
    assert_golden!(session, "broker_config_per_broker_and_cluster_wide");
}

#[test]
fn kafka_configs_flags_are_accepted() {
    let node = Node::start();
    let mut session = Session::with(&node);
    let orders = "--entity-type topics --entity-name orders";
    session
        .run("topic create orders")
        .run(&format!(
            "config alter {orders} --add-config retention.ms=60000,cleanup.policy=[compact,delete]"
        ))
        .run(&format!("config describe {orders}"))
        .run(&format!("config alter {orders} --delete-config retention.ms,cleanup.policy"))
        .run(&format!("config describe {orders}"))
        .run("config describe --entity-type brokers --entity-default");
    assert_golden!(session, "kafka_configs_flags_are_accepted");
}

#[test]
fn config_errors_have_tips() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic create orders")
        .run("config set topic orders retntion.ms=1")
        .run("config set topic orders log.retention.ms=1")
        .run("config set topic orders retention.ms=soon")
        .run("config set topic orders retention.ms=1GiB")
        .run("config set cluster log.retention.hours=90m")
        .run("config set topic orders retention.ms")
        .run("config set topic orders")
        .run("config unset topic orders retntion.ms")
        .run("config describe topic orders retntion.ms")
        .run("config describe topic ordres")
        .run("config set broker 1 num.partitions=3")
        .run("config set broker 1 num.partition=3")
        .run("config set broker 7 log.retention.ms=1")
        .run("config describe broker 7")
        .run("config describe broker one")
        .run("config describe broker")
        .run("config describe user alice");
    assert_golden!(session, "config_errors_have_tips");
}

#[test]
fn group_and_client_metrics_configs() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("config set group billing consumer.session.timeout.ms=50000")
        .run("config describe group billing")
        .run("config describe --entity-type groups --entity-name billing --all")
        .run("config set group billing consumer.session.timeout.ms=1000")
        .run("config set group billing consumer.sesion.timeout.ms=50000")
        .run("config set group billing share.auto.offset.reset=earliest")
        .run("config set client-metrics producers metrics=org.apache.kafka.producer. interval.ms=15000")
        .run("config describe client-metrics producers --all")
        .run("config set client-metrics producers match=rack=a")
        .run("config set client-metrics producers interval.ms=1")
        .run("config describe client-metrics")
        .run("config list")
        .run("config unset group billing consumer.session.timeout.ms")
        .run("config list group client-metrics -o json");
    assert_golden!(session, "group_and_client_metrics_configs");
}
