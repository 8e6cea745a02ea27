//! A controller that formats itself loses its disk, or meets the configuration of another quorum.
//! `cargo xtask test "wiped volumes"` has the cases with three controllers.

use std::{fs, net::SocketAddr, path::Path, time::Duration};

use testkit::{Node, Port};

use crate::node::binary;

const WAIT_MAX: Duration = Duration::from_secs(60);

/// Starts a node in `root/name`, with an empty log file. Node 1 is the sole voter.
fn start(root: &Path, name: &str, voter: SocketAddr, sets: &[&str]) -> Node {
    let voters = format!("controller.quorum.voters=1@{voter}");
    let mut node = Node::single(binary(), &root.join(name), [&*voters].iter().chain(sets)).unwrap();
    node.environment.push(("CLUSTER_ID".into(), "one id for both quorums".into()));
    fs::write(node.log_file(), "").unwrap();
    node.spawn().unwrap();
    node
}

#[test]
fn broker_keeps_its_logs_from_a_second_quorum_and_prevents_its_bootstrap() {
    let root = tempfile::tempdir().unwrap();
    let port = Port::reserve().unwrap();
    let voter = port.address();
    let listeners = format!("listeners=CONTROLLER://{voter}");
    let controller = |name, brokers| {
        let brokers = format!("ottla.quorum.bootstrap.brokers={brokers}");
        start(root.path(), name, voter, &[&listeners, &brokers])
    };
    let broker = || {
        let sets = ["node.id=2", "listeners=PLAINTEXT://127.0.0.1:0"];
        start(root.path(), "broker", voter, &sets)
    };
    let (first, running) = (controller("first", "2"), broker());
    running.wait_for_log(&["broker is running"]).unwrap();
    drop(first);

    let second = controller("second", "2");
    second.wait_for_log(&["refusing to bootstrap a new quorum: broker 2 has the data"]).unwrap();
    drop((second, running));

    let log = root.path().join("broker/orders-0");
    fs::create_dir(&log).unwrap();
    let (_unaware, mut restarted) = (controller("third", ""), broker());
    restarted.wait_for_log(&["belongs to an earlier quorum"]).unwrap();
    assert_eq!(restarted.wait_for_exit(WAIT_MAX).unwrap().code(), Some(1));
    assert!(log.exists(), "the log was renamed as stray");
}

#[test]
fn former_single_node_warns_that_further_voters_have_no_effect() {
    let root = tempfile::tempdir().unwrap();
    let ports = [(); 2].map(|()| Port::reserve().unwrap());
    let [voter, other] = ports.each_ref().map(Port::address);
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{voter}");
    start(root.path(), "node", voter, &[&listeners]).wait_for_log(&["broker is running"]).unwrap();

    let voters = format!("controller.quorum.voters=1@{voter},2@{other}");
    let restarted = start(root.path(), "node", voter, &[&listeners, &voters]);
    restarted.wait_for_log(&["controller.quorum.voters differs from the voters"]).unwrap();
}
