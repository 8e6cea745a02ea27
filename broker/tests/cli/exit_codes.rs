//! Exit codes and colours, which scripts depend on.

use std::process::Stdio;
use std::time::Duration;

use crate::node::{Node, interrupt, ottla};

fn code(node: &Node, words: &[&str]) -> Option<i32> {
    let mut command = ottla();
    command.args(words).env("OTTLA_BOOTSTRAP", node.address());
    command.stdout(Stdio::null()).stderr(Stdio::null()).status().unwrap().code()
}

#[test]
fn exit_code_identifies_the_kind_of_error() {
    let node = Node::start();
    assert_eq!(code(&node, &["topic", "create", "orders"]), Some(0));
    // The cluster rejects the request.
    assert_eq!(code(&node, &["topic", "create", "orders"]), Some(1));
    // The cluster is unreachable.
    let unreachable_cluster = ["cluster", "--bootstrap", "127.0.0.1:1", "--timeout", "0"];
    assert_eq!(code(&node, &unreachable_cluster), Some(1));
    // Usage errors.
    assert_eq!(code(&node, &["topic"]), Some(2));
    assert_eq!(code(&node, &["topic", "create", "t", "--config", "retention.ms=x"]), Some(2));
    assert_eq!(code(&node, &["start", "--set", "num.partitions=x"]), Some(2));
    // The named topic or key does not exist.
    assert_eq!(code(&node, &["topic", "describe", "returns"]), Some(3));
    assert_eq!(code(&node, &["config", "describe", "topic", "orders", "x.y"]), Some(3));
}

#[test]
fn interrupt_while_waiting_exits_130() {
    // This listener accepts connections and never responds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let child =
        ottla().args(["cluster", "--bootstrap", &address]).stderr(Stdio::null()).spawn().unwrap();
    // The signal handler is installed by the time the command connects.
    let _connection = silent.accept().unwrap();
    std::thread::sleep(Duration::from_millis(50));
    assert_eq!(interrupt(child), Some(130));
}

#[test]
fn piped_output_has_no_colours() {
    let output = ottla().args(["topic", "creat"]).output().unwrap();
    assert!(!output.stderr.contains(&b'\x1b'));
    let unreachable_cluster = ["cluster", "--bootstrap", "127.0.0.1:1", "--timeout", "0"];
    let output = ottla().args(unreachable_cluster).output().unwrap();
    assert!(!output.stderr.contains(&b'\x1b'));
    // CLICOLOR_FORCE turns colours on, unless NO_COLOR is set.
    let forced = |name: &str| {
        let mut command = ottla();
        command.args(unreachable_cluster).env("CLICOLOR_FORCE", "1").env(name, "1");
        command.output().unwrap().stderr.contains(&b'\x1b')
    };
    assert!(forced("IRRELEVANT"));
    assert!(!forced("NO_COLOR"));
}
