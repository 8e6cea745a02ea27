//! Kafka's commands, where the transcript that also runs on the Java originals does not reach: Avro,
//! and several nodes.

use std::{os::unix::process::CommandExt as _, time::Duration};

use testkit::{Cluster, Layout, Listener, Process};

use crate::{
    node::{Node, binary, ottla},
    restore::wait_until,
};

const WAIT_MAX: Duration = Duration::from_secs(90);

/// Runs a line that starts with a script's name, and returns its standard output.
fn run(line: &str, input: &str) -> Result<String, String> {
    let (script, arguments) = line.split_once(' ').unwrap();
    let mut command = ottla();
    command.arg0(script).args(arguments.split(' '));
    Process::run(&mut command, input.as_bytes(), WAIT_MAX).map_err(|error| error.to_string())
}

#[test]
fn avro_records_are_written_and_read_in_avros_json_encoding() {
    const SCHEMA: &str =
        r#"{"type":"record","name":"User","fields":[{"name":"name","type":["null","string"]}]}"#;
    const RECORDS: &str = "7\t{\"name\":{\"string\":\"Ada\"}}\n8\t{\"name\":null}\n";
    let node = Node::start_with(&["ottla.registry.listener=127.0.0.1:0"]);
    let announcement = node.wait_for_log(&["the schema registry is on"]);
    let url = announcement.split(' ').find(|word| word.contains("http://")).unwrap();
    let address = url.split("http://").nth(1).unwrap();
    let flags = format!(
        "--bootstrap-server {} --topic users --property schema.registry.url=http://{address}",
        node.address()
    );

    let produce = format!(
        "kafka-avro-console-producer {flags} --property value.schema={SCHEMA} \
         --property parse.key=true --property key.schema=\"int\""
    );
    run(&produce, RECORDS).unwrap();
    let refusal = run(&produce, "9\t{\"nom\":1}\n").unwrap_err();
    assert!(refusal.contains("line 1: can't encode the value"), "{refusal}");

    let consume = format!("kafka-avro-console-consumer {flags} --partition 0 --max-messages");
    let with_keys = format!("{consume} 2 --offset 0 --property print.key=true");
    assert_eq!(run(&with_keys, "").unwrap(), RECORDS);
    let with_ids = format!("{consume} 1 --offset 1 --property print.schema.ids=true");
    assert_eq!(run(&with_ids, "").unwrap(), "{\"name\":null}\t2\n");

    let plain =
        format!("kafka-console-producer --bootstrap-server {} --topic users", node.address());
    run(&plain, "text\n").unwrap();
    let refusal = run(&format!("{consume} 1 --offset 2"), "").unwrap_err();
    assert!(refusal.contains("names no schema"), "{refusal}");
}

#[test]
fn any_controller_leads_to_the_active_one() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::launch(Layout::new(binary(), directory.path(), 3)).unwrap();

    for node in 1..=3 {
        let controller = cluster.node(node).address(Listener::Controller);
        let via = format!("--bootstrap-controller {controller}");
        let setting = format!("max.connections={node}000");
        let configs = format!("kafka-configs {via} --broker-defaults");
        run(&format!("{configs} --alter --add-config {setting}"), "").unwrap();
        let described = run(&format!("{configs} --describe"), "").unwrap();
        assert!(described.contains(&setting), "{described}");

        run(&format!("kafka-configs {via} --broker {node} --alter --add-config {setting}"), "")
            .unwrap();
        let quorum =
            run(&format!("kafka-metadata-quorum {via} describe --replication"), "").unwrap();
        assert_eq!(quorum.matches("Follower").count(), 2, "{quorum}");
    }
    cluster.stop().unwrap();
}

#[test]
fn generated_plan_moves_a_partition_and_verify_removes_the_throttle() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = directory.path().join("nodes");
    let mut cluster = Cluster::launch(Layout::new(binary(), &nodes, 3)).unwrap();
    let via = format!("--bootstrap-server {}", cluster.bootstrap());
    let reassign =
        |flags: &str| run(&format!("kafka-reassign-partitions {via} {flags}"), "").unwrap();
    let throttles = || run(&format!("kafka-configs {via} --describe --topic t"), "").unwrap();
    run(&format!("kafka-topics {via} --create --topic t --replica-assignment 1"), "").unwrap();

    let topics = directory.path().join("topics.json");
    std::fs::write(&topics, r#"{"topics":[{"topic":"t"}]}"#).unwrap();
    let generated = reassign(&format!(
        "--generate --broker-list 2 --topics-to-move-json-file {}",
        topics.display()
    ));
    let plan = directory.path().join("plan.json");
    std::fs::write(&plan, generated.lines().last().unwrap()).unwrap();

    let plan = format!("--reassignment-json-file {}", plan.display());
    reassign(&format!("--execute --throttle 1000000 {plan}"));
    assert!(throttles().contains("follower.replication.throttled.replicas=0:2"));

    wait_until("the move is complete", || {
        let status = reassign(&format!("--verify {plan}"));
        status.contains("t-0 is completed") && status.contains("Clearing")
    });
    assert!(!throttles().contains("throttled"));
    cluster.stop().unwrap();
}
