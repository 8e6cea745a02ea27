//! A controller that formats itself loses its disk, or meets the configuration of another quorum.
//! `cargo xtask test "wiped volumes"` has the cases with three controllers.

use std::{fs, net::SocketAddr, path::Path};

use testkit::{Node, Port};

use crate::{node::binary, session::Session};

/// Starts a node in `root/name`, with an empty log file. Node 1 is the sole voter.
fn start(root: &Path, name: &str, voter: SocketAddr, sets: &[&str]) -> Node {
    let voters = format!("controller.quorum.voters=1@{voter}");
    let mut node = Node::single(binary(), &root.join(name), [&*voters].iter().chain(sets)).unwrap();
    node.environment.push(("CLUSTER_ID".into(), "one id for both quorums".into()));
    fs::write(node.log_file(), "").unwrap();
    node.spawn().unwrap();
    node
}

/// A client of a broker whose listener has port 0.
fn client(broker: &Node) -> Session {
    let line = broker.wait_for_log(&["accepting connections", "PLAINTEXT"]).unwrap();
    Session::at(line.split_once("address=").unwrap().1)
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
    client(&running).run_with_input("produce orders", "kept\n");
    drop(first);

    let second = controller("second", "2");
    second.wait_for_log(&["refusing to bootstrap a new quorum: broker 2 has the data"]).unwrap();
    drop((second, running));

    let (unaware, restarted) = (controller("third", ""), broker());
    restarted.wait_for_log(&["belongs to another quorum"]).unwrap();
    drop(unaware);

    let _returned = controller("first", "2");
    restarted.wait_for_log(&["broker is running"]).unwrap();
    let mut session = client(&restarted);
    let read = session.run("consume orders --from-beginning -n 1").transcript();
    assert!(read.contains("kept"), "{read}");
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
