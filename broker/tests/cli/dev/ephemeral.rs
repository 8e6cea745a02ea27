//! `ottla dev --ephemeral`: its ready line, and its removal however it ends.

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead as _, BufReader},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
    thread,
};

use client::{Connection, ConnectionOptions, Endpoint, net::Tcp};
use protocol::{
    ErrorCode,
    api::{find_coordinator::FindCoordinatorRequest, init_producer_id::InitProducerIdRequest},
};
use serde_json::Value;
use testkit::{Process, Signal, wait};

use super::{Dev, WAIT_MAX};
use crate::node::{binary, ottla};

/// Waits until no node accepts connections, and the cluster's directory has gone.
fn wait_until_removed(ready: &Value) {
    for node in ready["nodes"].as_array().unwrap() {
        let directory = Path::new(node["dir"].as_str().unwrap()).parent().unwrap();
        // The proxy does not serve the admin port, so this is the node's own socket.
        let admin = node["admin"].as_str().unwrap().trim_start_matches("http://");
        let is_removed = || Ok(!directory.exists() && TcpStream::connect(admin).is_err());
        wait::until(format_args!("{node} is removed"), WAIT_MAX, is_removed).unwrap();
    }
}

fn start(command: &mut Command) -> (Process, Value) {
    let mut process = Process::spawn(command.stdout(Stdio::piped())).unwrap();
    let line = BufReader::new(process.stdout()).lines().next().unwrap().unwrap();
    (process, line.parse().unwrap())
}

#[tokio::test]
async fn first_requests_to_the_coordinators_succeed() {
    let dev = Dev::with(&["--ephemeral", "-n1", "--set=num.partitions=4"]);
    let Endpoint { host, port } = dev.cluster.bootstrap().parse().unwrap();
    let broker = Connection::open(&Tcp, &host, port, &ConnectionOptions::default()).await.unwrap();
    let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    assert_eq!(broker.call(&find).await.unwrap().coordinators[0].error_code, ErrorCode::None);
    let init = InitProducerIdRequest {
        transactional_id: Some("t".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(broker.call(&init).await.unwrap().error_code, ErrorCode::None);
    let value = |key| dev.cli.json(&format!("config describe broker 1 {key}")).unwrap().to_string();
    assert!(value("group.initial.rebalance.delay.ms").contains(r#""value":"0""#));
    assert!(value("num.partitions").contains(r#""value":"4""#));
}

#[test]
fn cluster_is_removed_at_each_signal() {
    for signal in [Signal::TERM, Signal::INT, Signal::KILL] {
        let (mut dev, ready) = start(ottla().args(["dev", "--ephemeral", "-n1", "-ojson"]));
        assert!(Path::new(ready["nodes"][0]["dir"].as_str().unwrap()).is_dir());
        dev.signal(signal).unwrap();
        assert_eq!(dev.wait(WAIT_MAX).unwrap().success(), signal != Signal::KILL);
        wait_until_removed(&ready);
    }
}

#[test]
fn cluster_with_a_paused_node_is_removed_when_it_is_killed() {
    let dev = Dev::with(&["--ephemeral", "-n1"]);
    dev.cluster.pause(1).unwrap();
    testkit::send_signal(dev.cluster.pid(), Signal::KILL).unwrap();
    wait_until_removed(dev.cluster.ready());
}

#[test]
fn cluster_is_removed_when_its_parent_is_killed() {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#""$0" dev --ephemeral -o json; exit"#]).arg(binary());
    let (mut parent, ready) = start(&mut shell);
    assert_eq!(ready["nodes"].as_array().unwrap().len(), 3);
    parent.kill().unwrap();
    wait_until_removed(&ready);
}

#[test]
fn clusters_that_start_at_once_share_nothing() {
    let start = || Dev::with(&["--ephemeral", "-n1"]);
    let threads = [(); 8].map(|()| thread::spawn(start));
    let clusters = threads.map(|thread| thread.join().unwrap());
    let id = |dev: &Dev| dev.cli.json("cluster").unwrap()["cluster_id"].to_string();
    assert_eq!(BTreeSet::from_iter(clusters.iter().map(id)).len(), clusters.len());
}

#[test]
fn invalid_setting_is_reported_and_leaves_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = ottla();
    command.args(["dev", "--ephemeral", "-ojson", "--set=num.partitions=x"]);
    let output = Process::output(command.env("TMPDIR", directory.path()), b"", WAIT_MAX).unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("num.partitions"), "{output:?}");
    assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0));
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}
