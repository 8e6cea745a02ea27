//! The log's formats, and its levels at run time.

use std::net::TcpListener;

use client::{Connection, ConnectionOptions, Endpoint, net::Tcp};
use protocol::{
    ErrorCode::{self, InvalidConfig, InvalidRequest},
    api::{
        describe_configs::{RESOURCE_BROKER, RESOURCE_BROKER_LOGGER},
        incremental_alter_configs::{
            APPEND, AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest,
            SET, SUBTRACT,
        },
    },
};
use serde_json::Value;

use crate::{
    node::{Node, binary, ottla},
    session::{Session, assert_golden},
};

/// The output of a command that must succeed.
fn run(node: &Node, line: &str) -> String {
    let output = ottla().args(line.split(' ')).args(["-b", node.address()]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn objects(log: &[u8]) -> Vec<Value> {
    let parse = |line: &str| serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}"));
    str::from_utf8(log).unwrap().lines().map(parse).collect()
}

async fn connect(address: &str, client_id: &str) -> Connection {
    let Endpoint { host, port } = address.parse().unwrap();
    let options = ConnectionOptions { client_id: Some(client_id.to_owned()), ..Default::default() };
    Connection::open(&Tcp, &host, port, &options).await.unwrap()
}

fn loggers(node: &str, changes: &[(&str, i8, Option<&str>)]) -> AlterConfigsResource {
    let config = |&(name, config_operation, value): &(&str, i8, Option<&str>)| AlterableConfig {
        name: name.to_owned(),
        config_operation,
        value: value.map(str::to_owned),
    };
    AlterConfigsResource {
        resource_type: RESOURCE_BROKER_LOGGER,
        resource_name: node.to_owned(),
        configs: changes.iter().map(config).collect(),
    }
}

async fn alter(connection: &Connection, resources: Vec<AlterConfigsResource>) -> Vec<ErrorCode> {
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let response = connection.call(&request).await.unwrap();
    response.responses.iter().map(|result| result.error_code).collect()
}

#[test]
fn broker_loggers_set_describe_unset() {
    let node = Node::start();
    let mut session = Session::with(&node);
    let controller = node.controller_address();
    session.replace(&controller, "127.0.0.1:19093");
    session
        .run("config describe broker-loggers 1")
        .run("config set broker-loggers 1 broker::network=debug openraft=FATAL")
        .run("config set broker-loggers 1 root=TRACE --validate-only")
        .run(&format!("config set broker-loggers 1 controller=WARN -b {controller}"))
        .run("config describe --entity-type broker-loggers --entity-name 1")
        .run("config describe broker-loggers 1 controller.raft -o json")
        .run("config unset broker-loggers 1 broker.network openraft controller")
        .run("config describe broker-loggers 1")
        .run("config set broker-loggers 1 broker.netwrok=DEBUG")
        .run("config set broker-loggers 1 kafka.server=DEBUG")
        .run("config set broker-loggers 1 root=LOUD")
        .run("config unset broker-loggers 1 root")
        .run("config describe broker-loggers 7")
        .run("config describe broker-loggers");
    assert_golden!(session, "broker_loggers_set_describe_unset");
}

#[test]
fn level_decides_which_lines_are_written_and_whether_bursts_are_summarised() {
    let node = Node::start_with(&["ottla.deleted.topic.retention.ms=0"]);
    let lines_about = |topic: &str| {
        let is_wanted = |line: &&str| line.contains("leader epoch started") && line.contains(topic);
        node.log().lines().filter(is_wanted).count()
    };
    run(&node, "topic create before --partitions 24");
    run(&node, "topic delete before");
    node.wait_for_log(&["INFO broker::replica_manager::", "log deleted: ", "times, for before-"]);
    run(&node, "config set broker-loggers 1 broker.replica_manager=DEBUG");
    run(&node, "topic create during --partitions 8");
    for partition in 0..8 {
        node.wait_for_log(&["DEBUG", "leader epoch started", &format!("during-{partition}")]);
    }
    run(&node, "topic delete during");
    for partition in 0..8 {
        node.wait_for_log(&[&format!("log deleted partition=during-{partition}")]);
    }
    run(&node, "config unset broker-loggers 1 broker.replica_manager");
    run(&node, "topic create after --partitions 8");
    // A change is logged even if it turns the log off.
    run(&node, "config set broker-loggers 1 root=FATAL");
    node.wait_for_log(&["log level changed", "root", "FATAL"]);
    assert_eq!(["before", "during", "after"].map(lines_about), [0, 8, 0]);
}

#[tokio::test]
async fn invalid_changes_get_kafkas_errors_and_change_nothing() {
    let node = Node::start();
    let before = run(&node, "config describe broker-loggers 1");
    let valid = ("controller", SET, Some("ERROR"));
    for address in [node.address(), &node.controller_address()] {
        let connection = connect(address, "test").await;
        for (change, error) in [
            (("kafka.Nothing", SET, Some("INFO")), InvalidConfig),
            (("kafka.Nothing", DELETE, None), InvalidConfig),
            (("broker", SET, Some("info")), InvalidConfig),
            (("broker", SET, Some("OFF")), InvalidConfig),
            (("broker", SET, None), InvalidRequest),
            (("root", DELETE, None), InvalidRequest),
            (("broker", APPEND, Some("INFO")), InvalidRequest),
            (("broker", SUBTRACT, Some("INFO")), InvalidRequest),
            (("broker", 9, Some("INFO")), InvalidRequest),
            (valid, InvalidRequest),
        ] {
            let errors = alter(&connection, vec![loggers("1", &[valid, change])]).await;
            assert_eq!(errors, [error], "{change:?}");
        }
        let resources = ["2", "", "one", "1", "01"].map(|node| loggers(node, &[valid]));
        assert_eq!(alter(&connection, resources.into()).await, [InvalidRequest; 5]);
    }
    assert_eq!(run(&node, "config describe broker-loggers 1"), before);
}

#[tokio::test]
async fn levels_change_beside_forwarded_resources_and_a_client_id_forges_no_line() {
    let node = Node::start();
    let connection = connect(node.address(), "a\nERROR forged\x1b[2J").await;
    let retention = loggers("1", &[("log.retention.ms", SET, Some("12345678"))]);
    let resources = vec![
        loggers("1", &[("client", SET, Some("ERROR"))]),
        AlterConfigsResource { resource_type: RESOURCE_BROKER, ..retention },
    ];
    assert_eq!(alter(&connection, resources).await, [ErrorCode::None; 2]);
    assert!(run(&node, "config describe broker 1 log.retention.ms").contains("12345678"));
    assert!(run(&node, "config describe broker-loggers 1 client").contains("ERROR"));
    node.wait_for_log(&["log level changed", r#"client_id="a\nERROR forged\u{1b}[2J""#]);
}

#[test]
fn json_node_writes_only_objects() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let mut node = testkit::Node::single(binary(), &data, ["colour=red"]).unwrap();
    node.environment.push(("OTTLA_LOG_FORMAT".into(), "json".into()));
    node.start().and_then(|()| node.stop()).unwrap();
    let lines = objects(node.log().as_bytes());
    let with = |words: &str| lines.iter().find(|line| line.to_string().contains(words));
    let stopped = with("node stopped").unwrap();
    assert_eq!((&stopped["level"], &stopped["logger"]), (&"INFO".into(), &"broker.node".into()));
    assert!(stopped["timestamp"].as_str().unwrap().ends_with('Z'));
    assert_eq!(with("unknown key colour").unwrap()["level"], "WARN");
    assert_eq!(with("OTTLA_LOG_FORMAT"), None, "the variable is no configuration key");
}

#[test]
fn final_error_and_panic_are_json_at_any_level() {
    let fail = |filter: &str, workers: &str| {
        let output = ottla()
            .args(["start", "--log-format", "json", "--log", filter, "--set", "node.id=x"])
            .envs([("TOKIO_WORKER_THREADS", workers), ("RUST_BACKTRACE", "1")])
            .output()
            .unwrap();
        let [line] = <[Value; 1]>::try_from(objects(&output.stderr)).unwrap();
        assert_eq!(line["level"], "ERROR");
        (line["message"].as_str().unwrap().to_owned(), line["fields"].clone())
    };
    let (message, fields) = fail("off", "1");
    assert!(message.contains("node.id") && fields["exit_code"] == 2, "{message} {fields}");
    let (message, _) = fail("broker=loud", "1");
    assert!(message.starts_with("--log broker=loud: "), "{message}");
    // Tokio panics at this value.
    let (message, fields) = fail("off", "0");
    assert!(message.starts_with("panicked at ") && fields["backtrace"].is_string(), "{message}");
}

#[test]
fn dev_passes_the_format_on_and_names_the_node() {
    let directory = tempfile::tempdir().unwrap();
    // The node's port is taken, so it exits with an error.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let output = ottla()
        .args(["dev", "-n", "1", "--log-format", "json", "--base-port", &port.to_string()])
        .current_dir(directory.path())
        .output()
        .unwrap();
    let lines = objects(&output.stderr);
    let is_error_of_node = |line: &Value| line["node"] == 1 && line["fields"]["exit_code"] == 1;
    assert!(lines.iter().any(is_error_of_node), "{lines:#?}");
    assert!(lines.last().unwrap()["message"].as_str().unwrap().contains("node 1 failed to start"));
}
