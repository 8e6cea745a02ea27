//! A node warns at startup if clients cannot reach it at its advertised address.

use std::net::TcpListener;

use crate::{
    node::{Node, http_server},
    session::{Session, assert_golden},
};

/// The start of the warning.
const KEY: &str = "advertised.listeners=PLAINTEXT://";

fn advertising(address: &str) -> String {
    format!("advertised.listeners=PLAINTEXT://{address}")
}

#[test]
fn closed_port_is_reported() {
    let free = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free.local_addr().unwrap().to_string();
    drop(free);
    let node = Node::start_with(&[&advertising(&address)]);
    let line = node.wait_for_log(&["WARN", KEY]);
    assert!(line.contains(&format!("{KEY}{address} ")), "{line}");
    assert!(line.contains("connection refused"), "{line}");
    assert!(line.contains("To fix it, advertise the address at which clients reach"), "{line}");
}

#[test]
fn unresolvable_host_is_reported() {
    // RFC 2606: a name that never resolves.
    let node = Node::start_with(&[&advertising("kafka.invalid:9092")]);
    let line = node.wait_for_log(&["WARN", KEY]);
    assert!(line.contains("kafka.invalid:9092"), "{line}");
    assert!(line.contains("its host name can't be resolved"), "{line}");
}

#[test]
fn address_of_another_node_is_reported() {
    let other = Node::start();
    let node = Node::start_with(&[&advertising(other.address())]);
    let line = node.wait_for_log(&["WARN", KEY]);
    assert!(line.contains("the address belongs to a node of another cluster"), "{line}");
}

#[test]
fn non_kafka_server_is_reported() {
    let (address, server) = http_server();
    let node = Node::start_with(&[&advertising(&address)]);
    let line = node.wait_for_log(&["WARN", KEY]);
    assert!(line.contains("the peer is not a Kafka broker"), "{line}");
    server.join().unwrap();
}

#[test]
fn reachable_address_logs_no_warning() {
    let node = Node::start_with(&["advertised.listeners=PLAINTEXT://localhost:0"]);
    let mut session = Session::with(&node);
    // These commands connect to the same address, so the check has finished once they succeed.
    session.run("topic create orders").run("topic list");
    let log = node.log();
    // A slow disk or an unoptimized build can block a worker.
    let mut lines = log.lines().filter(|line| !line.contains("async worker "));
    assert!(!lines.any(|line| line.contains("WARN")), "{log}");
    assert_golden!(session, "reachable_address_logs_no_warning");
}
