//! Without any setting, a cluster keeps its copies: after a broker's loss, and in a mirror.

use serde_json::{Value, json};

use crate::{explain::Cluster, node::Node};

/// The replicas of a topic's first partition, in the controller's metadata.
fn replicas(topic: &str) -> String {
    format!("cluster metadata /topics/{topic}/partitions/0/replicas")
}

fn has_length(list: &Value, length: usize) -> bool {
    list.as_array().is_some_and(|items| items.len() == length)
}

#[test]
fn replicas_of_a_dead_broker_are_rebuilt() {
    let mut cluster = Cluster::start();
    cluster.run("config set cluster ottla.balancer.broker.gone.ms=500", "");
    cluster.run("topic create orders --replica-assignment 2:3:4", "");
    cluster.produce(10, "");

    cluster.kill(4);
    cluster.wait(&replicas("orders"), |replicas| *replicas == json!([2, 3, 1]));
    cluster.wait("cluster status", |status| status["balancer"]["state"] == "repair-only");
}

#[test]
fn mirror_keeps_the_factor_of_its_source() {
    let (source, target) = (Cluster::start(), Cluster::start());
    source.run("topic create orders --replication-factor 4", "");
    source.run("topic create clicks --replication-factor 2", "");

    target.run(&format!("mirror create old --source {}", source.first.address()), "");
    target.wait("topic list", |topics| has_length(topics, 2));
    assert!(has_length(&target.json(&replicas("orders")), 4));
    assert!(has_length(&target.json(&replicas("clicks")), 2));
}

#[test]
fn mirror_of_a_single_node_gets_the_default_factor() {
    let (source, target) = (Node::start(), Cluster::start());
    let create = ["topic", "create", "orders", "-b", source.address()];
    assert!(crate::node::ottla().args(create).output().unwrap().status.success());

    target.run(&format!("mirror create old --source {}", source.address()), "");
    target.wait("topic list", |topics| has_length(topics, 1));
    assert!(has_length(&target.json(&replicas("orders")), 3));
}

#[test]
fn status_names_a_single_copy_and_the_command_that_adds_more() {
    let cluster = Cluster::start();
    cluster.run("topic create orders --replication-factor 1", "");
    cluster.run("topic create audit --replication-factor 2", "");

    let command = "ottla topic reassign orders --replication-factor 3";
    let expected = json!([{"topic": "orders", "command": command}]);
    cluster.wait("cluster status", |status| {
        status["single_copy_topics"] == expected && status["problems"] == json!([])
    });
    assert!(cluster.run("cluster status --check", "").contains(command));

    cluster.run(command.trim_start_matches("ottla "), "");
    cluster.wait("cluster status", |status| status["single_copy_topics"].is_null());
}
