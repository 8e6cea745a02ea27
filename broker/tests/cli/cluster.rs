//! `ottla cluster`, and errors for unreachable clusters.

use std::{
    io::{BufRead as _, BufReader},
    net::TcpListener,
    process::Stdio,
};

use crate::{
    node::{Node, http_server, ottla},
    session::{Session, assert_golden},
};

#[test]
fn cluster_lists_brokers() {
    let node = Node::start_with(&["broker.rack=north"]);
    let mut session = Session::with(&node);
    session.run("cluster").run("cluster -o json");
    assert_golden!(session, "cluster_lists_brokers");
}

#[test]
fn quorum_shows_leader_and_voters() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session.replace(&node.controller_address(), "127.0.0.1:19093");
    session.run("cluster quorum").run("cluster quorum -o json");
    assert_golden!(session, "quorum_shows_leader_and_voters");
}

#[test]
fn status_and_events_of_healthy_cluster() {
    // The balancer's state changes during the controller's first second.
    let node = Node::start_with(&["broker.rack=north", "ottla.balancer.enable=false"]);
    let mut session = Session::with(&node);
    session
        .run("topic create orders --partitions 2")
        .run("cluster status")
        .run("cluster status --check")
        .run("cluster status -o json")
        .run("cluster events")
        .run("cluster events --limit 1")
        .run("cluster events -o json")
        .run("cluster events --limit 0")
        .run("cluster status --limit many");
    assert_golden!(session, "status_and_events_of_healthy_cluster");
}

#[test]
fn unreachable_cluster_error() {
    let free = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free.local_addr().unwrap().to_string();
    drop(free);
    let mut session = Session::at(&address);
    session
        .run("cluster --timeout 0")
        .run("topic list --timeout 0 --bootstrap localhost:port")
        .run("topic list --timeout 0 --bootstrap ''");
    assert_golden!(session, "unreachable_cluster_error");
}

#[test]
fn non_kafka_server_error() {
    let (address, server) = http_server();
    let mut session = Session::at(&address);
    session.run("topic list --timeout 0");
    server.join().unwrap();
    assert_golden!(session, "non_kafka_server_error");
}

#[test]
fn port_without_a_broker_is_named() {
    let node = Node::start_with(&["ottla.admin.listener=127.0.0.1:0"]);
    let line = node.wait_for_log(&["metrics are on http://"]);
    let admin = line.split_once("http://").unwrap().1.split('/').next().unwrap();
    for (address, words) in
        [(admin, "may be the admin port"), (&node.controller_address(), "a controller listener")]
    {
        let transcript = Session::at(address).run("topic list --timeout 3600").transcript();
        assert!(transcript.contains(words), "{transcript}");
    }
}

#[test]
fn status_shows_a_full_log_directory() {
    let node = Node::start_with(&["ottla.log.dir.free.bytes.min=1000000000000000000"]);
    for (options, code) in [(&[][..], 0), (&["--check"], 1)] {
        let mut command = ottla();
        let output = command
            .args(["cluster", "status", "-b", node.address()])
            .args(options)
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("problem: broker 1 has a full log directory: "), "{printed}");
        assert_eq!(output.status.code(), Some(code));
    }
}

#[test]
fn timeout_ends_every_command_at_a_silent_broker() {
    // The kernel accepts connections, and nothing responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let commands = [
        "cluster",
        "cluster status",
        "cluster quorum",
        "cluster events --follow",
        "cluster unregister 1",
        "topic list",
        "group list",
        "config describe topic t",
        "produce t",
        "consume t",
        "consume t --group g",
        "perf produce t",
        "perf consume t",
        "perf e2e t",
    ];
    let children = commands.map(|line| {
        let mut command = ottla();
        command.args(line.split(' ')).args(["--timeout", "2", "-b", &address]);
        command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap()
    });
    for (line, child) in commands.iter().zip(children) {
        let output = child.wait_with_output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        let expected = format!("timed out after 2 s: no response from {address}");
        assert!(errors.contains(&expected), "{line}: {errors}");
        assert_eq!(output.status.code(), Some(1), "{line}");
    }
}

#[test]
fn timeout_ends_a_consumer_whose_cluster_is_gone() {
    let node = Node::start();
    Session::with(&node).run("topic create t").run_with_input("produce t", "one\n");
    let mut command = ottla();
    command.args(["consume", "t", "--from-beginning", "--timeout", "3", "-b", node.address()]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut records = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(records.next().unwrap().unwrap(), "one");
    drop(node);
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("timed out after 3 s: cannot connect to"), "{errors}");
    assert_eq!(output.status.code(), Some(1));
}
