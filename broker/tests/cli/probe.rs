//! `ottla probe` and `ottla cluster can-stop`.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    sync::mpsc::{self, Receiver},
    thread,
    time::Duration,
};

use crate::{
    node::Node,
    session::{Session, assert_golden},
};

/// Starts a server that gives each connection the next of `responses`. Returns its address, and a
/// channel that tells when it has closed its port.
fn scripted_server(responses: &'static [&'static str]) -> (String, Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (closed, is_closed) = mpsc::channel();
    thread::spawn(move || {
        for response in responses {
            let (mut stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(&stream).lines();
            while !lines.next().unwrap().unwrap().is_empty() {}
            stream.write_all(response.as_bytes()).unwrap();
        }
        drop(listener);
        closed.send(()).unwrap();
    });
    (address, is_closed)
}

#[test]
fn single_node_is_ready_and_never_safe_to_stop() {
    let node = Node::start_with(&["ottla.admin.listener=127.0.0.1:0"]);
    let line = node.wait_for_log(&["metrics are on http://"]);
    let admin = line.split('/').nth_back(1).unwrap();
    let mut session = Session::with(&node);
    session.replace(admin, "127.0.0.1:9644");
    session
        .run("topic create orders")
        .run(&format!("probe live --admin {admin}"))
        .run(&format!("probe ready --wait --admin {admin}"))
        .run(&format!("probe can-stop --admin {admin}"))
        .run(&format!("probe can-stop --wait --admin {admin}"))
        .run("cluster can-stop 1")
        .run("cluster can-stop 1 --wait -o json")
        .run("cluster can-stop 7")
        .run("cluster can-stop 7 --wait");
    assert_golden!(session, "single_node_is_ready_and_never_safe_to_stop");
}

#[test]
fn probe_waits_only_when_told_and_while_waiting_can_help() {
    const NOT_NOW: &str = "HTTP/1.0 503 No\r\n\r\nnot-now\nwaiting for broker 3\n";
    let (admin, is_closed) = scripted_server(&[
        NOT_NOW,
        NOT_NOW,
        "not HTTP",
        "HTTP/1.0 200 OK\r\n\r\nsafe\n",
        "HTTP/1.0 404 Not Found\r\n\r\n",
    ]);
    let mut session = Session::at(&admin);
    session
        .run(&format!("probe can-stop --admin {admin}"))
        .run(&format!("probe can-stop --wait --admin {admin}"))
        .run(&format!("probe ready --wait --admin {admin}"));
    let closed = is_closed.recv_timeout(Duration::from_secs(30));
    assert!(closed.is_ok(), "responses are left over:\n{}", session.transcript());
    session
        .run(&format!("probe can-stop --wait --admin {admin}"))
        .run("probe live --admin http://localhost")
        .run("probe live --timeout soon");
    assert_golden!(session, "probe_waits_only_when_told_and_while_waiting_can_help");
}

#[test]
fn timeout_ends_a_wait_at_a_silent_node() {
    // The kernel accepts connections, and nothing responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let mut session = Session::at(&address);
    session
        .run(&format!("probe ready --wait --timeout 100ms --admin {address}"))
        .run("cluster can-stop 1 --wait --timeout 1");
    assert_golden!(session, "timeout_ends_a_wait_at_a_silent_node");
}
