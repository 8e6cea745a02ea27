//! `/healthz`, `/readyz` and `/can-stop` through a node's life, and while other nodes fail.

use std::sync::Arc;

use tokio::net::TcpStream;

use crate::{
    cluster::{
        self, create_on, formatted_hosts, leader_and_isr, produce_until_acknowledged, voter,
        wait_for, wait_for_brokers, wait_for_isr,
    },
    gated_disk::GatedDisk,
    node::Host,
    operators::{http, open_admin_port},
};

/// The status code and the body, such as `200 ready`.
async fn get(port: u16, path: &str) -> String {
    let response = http(port, &format!("GET {path} HTTP/1.1\r\nHost: example.com\r\n\r\n")).await;
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    format!("{} {}", head.split(' ').nth(1).unwrap(), body.trim_end())
}

pub(crate) async fn wait_for_response(port: u16, path: &str, start: &str) {
    wait_for(&format!("{path} responds with {start:?}"), async || {
        TcpStream::connect(("127.0.0.1", port)).await.ok()?;
        get(port, path).await.starts_with(start).then_some(())
    })
    .await;
}

#[tokio::test]
async fn probes_respond_while_the_disk_holds_up_startup_and_shutdown() {
    let disk = Arc::new(GatedDisk::for_all_calls());
    let mut host = Host::with_disk(disk.clone(), &[]);
    let port = open_admin_port(&mut host);
    disk.close();
    let starting = tokio::spawn(host.start());
    wait_for("startup waits for the disk", async || disk.has_waiter().then_some(())).await;
    let reason = "the node is starting: opening its directories";
    assert_eq!(get(port, "/healthz").await, "200 alive");
    assert_eq!(get(port, "/readyz").await, format!("503 not-ready\n{reason}"));
    assert_eq!(get(port, "/can-stop").await, format!("503 not-now\n{reason}"));
    assert_eq!(get(port, "/metrics").await, format!("503 {reason}"));
    disk.open_again();
    let node = starting.await.unwrap();
    wait_for_response(port, "/readyz", "200 ready").await;
    let json = http(port, "GET /readyz HTTP/1.1\r\nAccept: application/json\r\n\r\n").await;
    assert!(json.ends_with("\r\n\r\n{\"ready\":true,\"reasons\":[]}\n"), "{json}");

    disk.close();
    let stopping = tokio::spawn(node.stop());
    // `/metrics` ends when the logs start to close.
    wait_for_response(port, "/metrics", "503 the node is shutting down").await;
    assert_eq!(get(port, "/healthz").await, "200 alive");
    assert_eq!(get(port, "/readyz").await, "503 not-ready\nthe node is shutting down");
    disk.open_again();
    stopping.await.unwrap();
}

#[tokio::test]
async fn failures_of_other_nodes_forbid_a_stop_and_leave_a_node_ready() {
    let mut hosts = formatted_hosts(&[]);
    let ports: Vec<_> = hosts.iter_mut().map(open_admin_port).collect();
    let first = tokio::spawn(hosts.remove(0).start());
    let waiting = "503 not-ready\nthe node is starting: waiting for the other voters";
    wait_for_response(ports[0], "/readyz", waiting).await;
    assert_eq!(get(ports[0], "/healthz").await, "200 alive");
    let mut others = cluster::start(hosts).await;
    let first = first.await.unwrap();
    wait_for_brokers(&first, &[1, 2, 3]).await;
    create_on(&first, "t", &[&[1, 2, 3]], &[("min.insync.replicas", "2")]).await;
    for port in &ports {
        wait_for_response(*port, "/readyz", "200 ready").await;
        wait_for_response(*port, "/can-stop", "200 safe").await;
    }

    // The first response is a no, whether or not the controller has noticed the failure.
    let _third = others.pop().unwrap().kill().await;
    let response = get(ports[0], "/can-stop").await;
    assert!(response.starts_with("503 not-now\n"), "{response}");
    let blocked = "503 not-now\nthe quorum would have 1 of 3 voters, and needs 2: waiting for voter \
                   3 to be live and caught up\n1 partition would be below min.insync.replicas: t-0";
    if !response.starts_with(blocked) {
        wait_for_response(ports[0], "/can-stop", blocked).await;
    }
    assert_eq!(get(ports[0], "/readyz").await, "200 ready");

    let _second = others.pop().unwrap().kill().await;
    let response = get(ports[0], "/can-stop").await;
    assert!(response.starts_with("503 not-now\n"), "{response}");
    assert_eq!(get(ports[0], "/readyz").await, "200 ready");
    assert_eq!(get(ports[0], "/healthz").await, "200 alive");
}

#[tokio::test]
async fn restarted_broker_is_ready_once_it_is_back_in_its_isrs() {
    let mut hosts: Vec<_> = (0..3).map(|_| Host::new(&[])).collect();
    let voters = format!("controller.quorum.voters={}", voter(1, &hosts[0]));
    for (id, host) in (1..).zip(&mut hosts) {
        let (role, listener) = match id {
            1 => ("controller", format!("CONTROLLER://127.0.0.1:{}", host.controller_port())),
            _ => ("broker", format!("PLAINTEXT://127.0.0.1:{}", host.broker_port())),
        };
        host.set(&format!("node.id={id}"));
        host.set(&format!("process.roles={role}"));
        host.set(&format!("listeners={listener}"));
        host.set(&voters);
    }
    let ports: Vec<_> = hosts.iter_mut().map(open_admin_port).collect();
    cluster::format(&hosts);
    let mut nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[1], &[2, 3]).await;
    let topic = create_on(&nodes[1], "t", &[&[2, 3]], &[]).await;
    wait_for_response(ports[0], "/readyz", "200 ready").await;
    let sole = "503 never-safe\nthe quorum would have 0 of 1 voters, and needs 1";
    wait_for_response(ports[0], "/can-stop", sole).await;
    wait_for_response(ports[2], "/can-stop", "200 safe").await;

    // On a full disk, the follower cannot append the record that it missed.
    let mut host = nodes.pop().unwrap().stop().await;
    wait_for_isr(&nodes[1], &topic, 0, &[2]).await;
    produce_until_acknowledged(&nodes[1], &topic, 0, "missed").await;
    host.set("ottla.log.dir.free.bytes.min=1000000000000000000");
    let behind = host.start().await;
    let reason = "503 not-ready\n1 replica is not back in its ISR: t-0";
    wait_for_response(ports[2], "/readyz", reason).await;
    wait_for_response(ports[1], "/can-stop", "503 not-now\n1 partition would be offline: t-0")
        .await;

    let mut host = behind.stop().await;
    host.set("ottla.log.dir.free.bytes.min=0");
    let node = host.start().await;
    wait_for_response(ports[2], "/readyz", "200 ready").await;
    assert_eq!(leader_and_isr(&node, &topic, 0).await.unwrap().1.len(), 2);
}

#[tokio::test]
async fn voter_with_a_new_disk_is_not_ready() {
    let mut hosts = formatted_hosts(&[]);
    let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", hosts[2].controller_port());
    hosts[2].set(&listener);
    hosts[2].set("process.roles=controller");
    let port = open_admin_port(&mut hosts[2]);
    let mut nodes = cluster::start(hosts).await;
    wait_for_response(port, "/readyz", "200 ready").await;

    let mut host = nodes.pop().unwrap().stop().await;
    host.wipe();
    host.set("controller.quorum.voters=");
    host.set(&format!(
        "controller.quorum.bootstrap.servers=127.0.0.1:{}",
        nodes[0].host().controller_port()
    ));
    host.format(cluster::CLUSTER_ID, &broker::InitialControllers::Others).unwrap();
    let _observer = host.start().await;
    wait_for_response(port, "/readyz", "503 not-ready\nthe controller is not a voter").await;
}
