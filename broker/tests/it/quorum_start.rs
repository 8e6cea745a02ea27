//! Bootstrap of a three-voter quorum, replacement of a voter's disk, and misconfigurations that
//! prevent a start.

use std::time::Duration;

use broker::{InitialController, InitialControllers};
use protocol::{
    ErrorCode, TopicName,
    api::create_topics::{CreatableTopic, CreateTopicsRequest},
};
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{
        CLUSTER_ID, active_controller, formatted_hosts, start, start_three, three_hosts, voter,
        wait_for_brokers,
    },
    links::Links,
    node::{ENDLESS_SHUTDOWN, Host, TestNode},
};

async fn create(node: &TestNode, name: &str) -> ErrorCode {
    let topic = CreatableTopic {
        name: TopicName::from(name),
        num_partitions: 1,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    node.connect().await.call(7, &request).await.topics[0].error_code
}

/// Expects the start to fail with a single-line error, and returns that line.
async fn start_error(host: Host) -> String {
    let line = host.start_error().await;
    assert!(!line.contains('\n'), "expected a single line: {line}");
    line
}

/// Expects the start to wait, with a log line that has these words. The address may be stale.
async fn start_waits(host: Host, words: &str) {
    let (log, words) = (host.log().clone(), [words]);
    tokio::select! {
        biased;
        _ = host.try_start() => panic!("the start has ended:\n{log}"),
        _ = log.wait_for_line(&words) => {}
    }
}

#[tokio::test]
async fn static_voters_bootstrap_one_cluster() {
    let nodes = start_three(&[]).await;
    for node in &nodes {
        assert_eq!(node.node().cluster_id(), CLUSTER_ID);
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    // Every broker forwards to the active controller.
    for (node, name) in nodes.iter().zip(["a", "b", "c"]) {
        assert_eq!(create(node, name).await, ErrorCode::None);
    }
}

/// Returns three hosts formatted with an explicit list of initial controllers, and that list.
fn with_initial_controllers() -> (Vec<Host>, InitialControllers) {
    let mut hosts: Vec<_> = (0..3).map(|_| Host::new(&[])).collect();
    let directories =
        ["MkU3OEVBNTcwNTJENDM2Qg", "u_ucTMKWRwGUGuWNYVmUTA", "1pfhjNyrTAK2R-JmGTCqxQ"];
    let list: Vec<_> = (1..)
        .zip(&hosts)
        .zip(directories)
        .map(|((id, host), directory)| format!("{}:{directory}", voter(id, host)))
        .collect();
    let initial = InitialControllers::parse(&list.join(",")).unwrap();
    let servers: Vec<_> =
        hosts.iter().map(|host| format!("127.0.0.1:{}", host.controller_port())).collect();
    for (id, host) in (1..).zip(&mut hosts) {
        host.set(&format!("node.id={id}"));
        host.set(&format!("controller.quorum.bootstrap.servers={}", servers.join(",")));
        host.format(CLUSTER_ID, &initial).unwrap();
    }
    (hosts, initial)
}

#[tokio::test]
async fn majority_of_initial_controllers_bootstraps_the_quorum() {
    let (mut hosts, _) = with_initial_controllers();
    // Two of three suffice, because the list already has every directory id.
    let third = hosts.pop().unwrap();
    let mut nodes = start(hosts).await;
    assert_eq!(create(&nodes[0], "early").await, ErrorCode::None);
    nodes.push(third.start().await);
    wait_for_brokers(&nodes[2], &[1, 2, 3]).await;
}

#[tokio::test]
async fn replaced_controller_rejoins_the_quorum() {
    let (hosts, initial) = with_initial_controllers();
    let mut nodes = start(hosts).await;
    assert_eq!(create(&nodes[0], "before").await, ErrorCode::None);
    let active = usize::try_from(active_controller(&nodes[0]).await).unwrap() - 1;
    let active = nodes.remove(active);
    let (replaced, other) = (nodes.remove(0).kill().await, nodes.remove(0));
    replaced.wipe();
    replaced.format(CLUSTER_ID, &as_replaced(&replaced, &initial)).unwrap();
    let log = replaced.log().clone();
    let replaced = replaced.start().await;
    log.wait_for_line(&["controller has caught up and votes from now on"]).await;
    let _stopped = other.kill().await;
    // This commit needs the replaced controller's acknowledgement.
    assert_eq!(create(&active, "after").await, ErrorCode::None);
    drop(replaced);
}

/// Returns the format option that replaces this host's lost disk.
fn as_replaced(host: &Host, initial: &InitialControllers) -> InitialControllers {
    let InitialControllers::Known(all) = initial else {
        panic!("expected an explicit list of initial controllers")
    };
    let is_this_host = |one: &&InitialController| one.address.port == host.controller_port();
    InitialControllers::Replaced(all.iter().find(is_this_host).unwrap().directory_id)
}

#[tokio::test]
async fn replaced_controller_rejoins_a_quorum_of_static_voters() {
    let mut nodes = start_three(&[]).await;
    assert_eq!(create(&nodes[0], "before").await, ErrorCode::None);
    let active = usize::try_from(active_controller(&nodes[0]).await).unwrap() - 1;
    let active = nodes.remove(active);
    let (replaced, other) = (nodes.remove(0).kill().await, nodes.remove(0));
    let properties = std::fs::read_to_string(replaced.metadata_dir().join("meta.properties"));
    let properties = properties.unwrap();
    let directory = properties.lines().find_map(|line| line.strip_prefix("directory.id="));
    let known = InitialControllers::Replaced(directory.unwrap().parse().unwrap());
    replaced.wipe();
    replaced.format(CLUSTER_ID, &known).unwrap();
    let log = replaced.log().clone();
    let replaced = replaced.start().await;
    log.wait_for_line(&["controller has caught up and votes from now on"]).await;
    let _stopped = other.kill().await;
    // This commit needs the replaced controller's acknowledgement.
    assert_eq!(create(&active, "after").await, ErrorCode::None);
    // The replaced controller is still a voter after a restart.
    let replaced = replaced.restart().await;
    assert_eq!(create(&replaced, "later").await, ErrorCode::None);
}

/// Brokers compare directory ids to detect lost logs, so only the quorum may keep using the old id.
#[tokio::test]
async fn replaced_controller_disk_gets_a_new_directory_id() {
    let (hosts, initial) = with_initial_controllers();
    let host = &hosts[0];
    let properties = host.metadata_dir().join("meta.properties");
    let replaced = as_replaced(host, &initial);
    let InitialControllers::Replaced(old) = &replaced else { unreachable!() };
    let is_old = || std::fs::read_to_string(&properties).unwrap().contains(&old.to_string());
    assert!(is_old());
    host.wipe();
    host.format(CLUSTER_ID, &replaced).unwrap();
    assert!(!is_old());
}

/// Two of three voters hold a committed change, and one of the two loses its disk. Its vote must
/// not elect the third voter, which lacks the change.
#[tokio::test]
async fn replaced_controller_does_not_elect_a_voter_that_lacks_committed_entries() {
    let (hosts, initial) = with_initial_controllers();
    let mut nodes = start(hosts).await;
    let lagging = nodes.pop().unwrap().kill().await;
    assert_eq!(create(&nodes[0], "committed").await, ErrorCode::None);
    let replaced = nodes.pop().unwrap().kill().await;
    let up_to_date = nodes.pop().unwrap().kill().await;
    replaced.wipe();
    replaced.format(CLUSTER_ID, &as_replaced(&replaced, &initial)).unwrap();
    let two = tokio::spawn(start(vec![replaced, lagging]));
    sleep(Duration::from_secs(3)).await;
    assert!(!two.is_finished(), "a leader was elected without the committed entry");
    let up_to_date = up_to_date.start().await;
    let two = two.await.unwrap();
    for node in two.iter().chain([&up_to_date]) {
        assert_eq!(create(node, "committed").await, ErrorCode::TopicAlreadyExists);
    }
}

#[tokio::test]
async fn bootstrap_waits_for_a_late_voter() {
    let mut hosts = formatted_hosts(&[]);
    let third = hosts.pop().unwrap();
    let logs: Vec<_> = hosts.iter().map(|host| host.log().clone()).collect();
    let early = tokio::spawn(start(hosts));
    for log in logs {
        log.wait_for_line(&["quorum bootstrap is waiting for controller 3"]).await;
    }
    assert!(!early.is_finished(), "bootstrapped without the third voter's directory id");
    let third = third.start().await;
    let nodes = early.await.unwrap();
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    wait_for_brokers(&third, &[1, 2, 3]).await;
}

#[tokio::test]
async fn controllers_and_brokers_run_as_separate_nodes() {
    let mut controllers = three_hosts(&["process.roles=controller"]);
    for host in &mut controllers {
        let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", host.controller_port());
        host.set(&listener);
    }
    let voters: Vec<_> = (1..).zip(&controllers).map(|(id, host)| voter(id, host)).collect();
    let broker_host = |id: i32| {
        let mut host = Host::new(&["process.roles=broker"]);
        host.set(&format!("node.id={id}"));
        host.set(&format!("controller.quorum.voters={}", voters.join(",")));
        host.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()));
        host.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
        host
    };
    let brokers: Vec<_> = [11, 12].map(broker_host).into();
    for host in &controllers {
        host.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    }
    let mut all = controllers;
    all.extend(brokers);
    let nodes = start(all).await;
    wait_for_brokers(&nodes[3], &[11, 12]).await;
    assert_eq!(create(&nodes[4], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn cluster_restarts_after_every_node_is_killed() {
    let nodes = start_three(&[]).await;
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
    let mut hosts = Vec::new();
    for node in nodes {
        hosts.push(node.kill().await);
    }
    let nodes = start(hosts).await;
    wait_for_brokers(&nodes[1], &[1, 2, 3]).await;
    assert_eq!(create(&nodes[2], "orders").await, ErrorCode::TopicAlreadyExists);
}

#[tokio::test]
async fn wiped_and_reformatted_node_is_not_a_voter() {
    let mut nodes = start_three(&[]).await;
    let wiped = nodes.pop().unwrap().kill().await;
    wiped.wipe();
    wiped.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    let line = start_error(wiped).await;
    let expected = "this node's directory id does not match the quorum's";
    assert!(line.starts_with(expected), "{line}");
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn two_wiped_voters_do_not_form_an_empty_cluster() {
    let mut hosts = Vec::new();
    for node in start_three(&[]).await {
        hosts.push(node.kill().await);
    }
    for host in &hosts[1..] {
        host.wipe();
        host.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    }
    let mut hosts = hosts.into_iter();
    let intact = tokio::spawn(hosts.next().unwrap().try_start());
    for wiped in hosts {
        let line = start_error(wiped).await;
        assert!(line.contains("does not match the quorum's"), "{line}");
    }
    sleep(Duration::from_secs(1)).await;
    assert!(!intact.is_finished(), "one voter formed a quorum");
    intact.abort();
}

#[tokio::test]
async fn unformatted_controller_does_not_start() {
    let host = three_hosts(&[]).remove(0);
    let line = start_error(host).await;
    assert!(line.contains("is not formatted: run `ottla format --cluster-id ID"), "{line}");
}

#[tokio::test]
async fn voter_unknown_to_the_quorum_is_rejected() {
    let nodes = start_three(&[]).await;
    let voters: Vec<_> = (1..3).zip(&nodes).map(|(id, node)| voter(id, node.host())).collect();
    let mut unlisted = Host::new(&["node.id=4"]);
    let list = format!("{},{}", voters.join(","), voter(4, &unlisted));
    unlisted.set(&format!("controller.quorum.voters={list}"));
    unlisted.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    let line = start_error(unlisted).await;
    assert!(line.starts_with("node 4 is not a voter of the quorum"), "{line}");
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn swapped_voter_addresses_are_reported() {
    let mut hosts = formatted_hosts(&[]);
    let swapped = [voter(1, &hosts[0]), voter(2, &hosts[2]), voter(3, &hosts[1])];
    hosts[0].set(&format!("controller.quorum.voters={}", swapped.join(",")));
    let misconfigured = hosts.remove(0);
    let mut others: tokio::task::JoinSet<_> = hosts.into_iter().map(Host::try_start).collect();
    start_waits(misconfigured, "found controller 3 at the address of controller 2").await;
    others.shutdown().await;
}

#[tokio::test]
async fn controllers_of_different_clusters_form_no_quorum() {
    let mut hosts = three_hosts(&[]);
    let other = "u_ucTMKWRwGUGuWNYVmUTA";
    for (host, cluster) in hosts.iter().zip([CLUSTER_ID, CLUSTER_ID, other]) {
        host.format(cluster, &InitialControllers::Configured).unwrap();
    }
    let first = hosts.remove(0);
    let mut others: tokio::task::JoinSet<_> = hosts.into_iter().map(Host::try_start).collect();
    start_waits(first, &format!("controller 3 belongs to cluster {other}")).await;
    assert!(others.try_join_next().is_none());
    others.shutdown().await;
}

#[tokio::test]
async fn controller_of_another_cluster_waits_without_affecting_the_quorum() {
    let mut nodes = start_three(&[]).await;
    let host = nodes.pop().unwrap().kill().await;
    host.wipe();
    host.format("u_ucTMKWRwGUGuWNYVmUTA", &InitialControllers::Configured).unwrap();
    let expected =
        format!("belongs to cluster {CLUSTER_ID}, and this node to u_ucTMKWRwGUGuWNYVmUTA");
    start_waits(host, &expected).await;
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn duplicate_controller_id_is_reported() {
    let mut hosts = formatted_hosts(&[]);
    let duplicate = Host::new(&["node.id=2"]);
    let duplicate = {
        let voters: Vec<_> = (1..).zip(&hosts).map(|(id, host)| voter(id, host)).collect();
        let mut duplicate = duplicate;
        duplicate.set(&format!("controller.quorum.voters={}", voters.join(",")));
        duplicate
    };
    duplicate.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    // Node 3 never starts, so the quorum is not bootstrapped.
    let _third = hosts.pop().unwrap();
    let second = tokio::spawn(hosts.pop().unwrap().try_start());
    start_waits(duplicate, "two nodes have node.id=2").await;
    assert!(!second.is_finished());
    second.abort();
}

/// Creates a broker-only host, formatted for `cluster`, with `nodes` as its controllers.
fn broker_host(nodes: &[TestNode], id: i32, cluster: &str) -> Host {
    let voters: Vec<_> = (1..).zip(nodes).map(|(id, node)| voter(id, node.host())).collect();
    let mut host = Host::new(&["process.roles=broker"]);
    host.set(&format!("node.id={id}"));
    host.set(&format!("controller.quorum.voters={}", voters.join(",")));
    host.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()));
    host.set("initial.broker.registration.timeout.ms=1500");
    host.format(cluster, &InitialControllers::Configured).unwrap();
    host
}

#[tokio::test]
async fn duplicate_broker_id_and_wrong_cluster_id_are_reported() {
    let nodes = start_three(&[]).await;
    let first = broker_host(&nodes, 11, CLUSTER_ID).start().await;
    let line = start_error(broker_host(&nodes, 11, CLUSTER_ID)).await;
    assert!(line.contains("two nodes have node.id=11"), "{line}");
    wait_for_brokers(&first, &[1, 2, 3, 11]).await;
    assert_eq!(create(&first, "orders").await, ErrorCode::None);

    let line = start_error(broker_host(&nodes, 12, "u_ucTMKWRwGUGuWNYVmUTA")).await;
    assert!(line.contains("but this node was formatted for u_ucTMKWRwGUGuWNYVmUTA"), "{line}");
    assert_eq!(create(&first, "payments").await, ErrorCode::None);
}

#[tokio::test]
async fn broker_stops_when_another_process_takes_its_id() {
    let sessions = ["broker.session.timeout.ms=1000", "broker.heartbeat.interval.ms=200"];
    let nodes = start_three(&sessions).await;
    let links = Links::default();
    let mut first = broker_host(&nodes, 11, CLUSTER_ID);
    sessions.iter().for_each(|setting| first.set(setting));
    first.set(ENDLESS_SHUTDOWN);
    let net = links.net_for(11);
    first.override_env(move |env| env.net = net.clone());
    let first = first.start().await;
    nodes.iter().for_each(|node| links.block(11, node.host().controller_port()));
    let mut second = broker_host(&nodes, 11, CLUSTER_ID);
    sessions.iter().for_each(|setting| second.set(setting));
    second.set("initial.broker.registration.timeout.ms=20000");
    let second = second.start().await;

    links.restore_all();
    let fatal_error = timeout(Duration::from_secs(20), first.node().failed()).await.unwrap();
    assert!(
        fatal_error.to_string().contains("another process is registered as broker 11"),
        "{fatal_error}"
    );
    first.stop().await;
    wait_for_brokers(&second, &[1, 2, 3, 11]).await;
}
