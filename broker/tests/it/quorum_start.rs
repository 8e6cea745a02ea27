//! Bootstrap of a three-voter quorum, replacement of a voter's disk, and misconfigurations that
//! prevent a start.

use std::time::Duration;

use broker::{InitialController, InitialControllers};
use protocol::{
    ErrorCode, TopicName,
    api::create_topics::{CreatableTopic, CreateTopicsRequest},
};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    cluster::{
        CLUSTER, active_controller, formatted, sites, start, three, until_brokers_are, voter,
    },
    links::Links,
    node::{Site, TestNode},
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
async fn refusal(site: Site) -> String {
    let line = site.refusal().await;
    assert!(!line.contains('\n'), "expected a single line: {line}");
    line
}

#[tokio::test]
async fn static_voters_bootstrap_one_cluster() {
    let nodes = three(&[]).await;
    for node in &nodes {
        assert_eq!(node.node().cluster_id(), CLUSTER);
        until_brokers_are(node, &[1, 2, 3]).await;
    }
    // Every broker forwards to the active controller.
    for (node, name) in nodes.iter().zip(["a", "b", "c"]) {
        assert_eq!(create(node, name).await, ErrorCode::None);
    }
}

/// Returns three hosts formatted with an explicit list of initial controllers, and that list.
fn listed() -> (Vec<Site>, InitialControllers) {
    let mut sites: Vec<_> = (0..3).map(|_| Site::new(&[])).collect();
    let directories =
        ["MkU3OEVBNTcwNTJENDM2Qg", "u_ucTMKWRwGUGuWNYVmUTA", "1pfhjNyrTAK2R-JmGTCqxQ"];
    let list: Vec<_> = (1..)
        .zip(&sites)
        .zip(directories)
        .map(|((id, site), directory)| format!("{}:{directory}", voter(id, site)))
        .collect();
    let initial = InitialControllers::parse(&list.join(",")).unwrap();
    let servers: Vec<_> =
        sites.iter().map(|site| format!("127.0.0.1:{}", site.controller_port())).collect();
    for (id, site) in (1..).zip(&mut sites) {
        site.set(&format!("node.id={id}"));
        site.set(&format!("controller.quorum.bootstrap.servers={}", servers.join(",")));
        site.format(CLUSTER, &initial).unwrap();
    }
    (sites, initial)
}

#[tokio::test]
async fn majority_of_initial_controllers_bootstraps_the_quorum() {
    let (mut sites, _) = listed();
    // Two of three suffice, because the list already has every directory id.
    let third = sites.pop().unwrap();
    let mut nodes = start(sites).await;
    assert_eq!(create(&nodes[0], "early").await, ErrorCode::None);
    nodes.push(third.start().await);
    until_brokers_are(&nodes[2], &[1, 2, 3]).await;
}

#[tokio::test]
async fn replaced_controller_rejoins_the_quorum() {
    let (sites, initial) = listed();
    let mut nodes = start(sites).await;
    assert_eq!(create(&nodes[0], "before").await, ErrorCode::None);
    let active = usize::try_from(active_controller(&nodes[0]).await).unwrap() - 1;
    let active = nodes.remove(active);
    let (replaced, other) = (nodes.remove(0).kill().await, nodes.remove(0));
    replaced.wipe();
    replaced.format(CLUSTER, &as_replaced(&replaced, &initial)).unwrap();
    let log = replaced.log().clone();
    let replaced = replaced.start().await;
    log.line(&["this controller has all that was committed, and votes from now on"]).await;
    let _stopped = other.kill().await;
    // This commit needs the replaced controller's acknowledgement.
    assert_eq!(create(&active, "after").await, ErrorCode::None);
    drop(replaced);
}

/// Returns the format option that replaces this host's lost disk.
fn as_replaced(site: &Site, initial: &InitialControllers) -> InitialControllers {
    let InitialControllers::Known(all) = initial else {
        panic!("expected an explicit list of initial controllers")
    };
    let is_it = |one: &&InitialController| one.address.port == site.controller_port();
    InitialControllers::Replaced(all.iter().find(is_it).unwrap().directory_id)
}

#[tokio::test]
async fn replaced_controller_rejoins_a_quorum_of_static_voters() {
    let mut nodes = three(&[]).await;
    assert_eq!(create(&nodes[0], "before").await, ErrorCode::None);
    let active = usize::try_from(active_controller(&nodes[0]).await).unwrap() - 1;
    let active = nodes.remove(active);
    let (replaced, other) = (nodes.remove(0).kill().await, nodes.remove(0));
    let properties = std::fs::read_to_string(replaced.metadata_dir().join("meta.properties"));
    let properties = properties.unwrap();
    let directory = properties.lines().find_map(|line| line.strip_prefix("directory.id="));
    let known = InitialControllers::Replaced(directory.unwrap().parse().unwrap());
    replaced.wipe();
    replaced.format(CLUSTER, &known).unwrap();
    let log = replaced.log().clone();
    let replaced = replaced.start().await;
    log.line(&["this controller has all that was committed, and votes from now on"]).await;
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
    let (sites, initial) = listed();
    let site = &sites[0];
    let properties = site.metadata_dir().join("meta.properties");
    let replaced = as_replaced(site, &initial);
    let InitialControllers::Replaced(old) = &replaced else { unreachable!() };
    let is_old = || std::fs::read_to_string(&properties).unwrap().contains(&old.to_string());
    assert!(is_old());
    site.wipe();
    site.format(CLUSTER, &replaced).unwrap();
    assert!(!is_old());
}

/// Two of three voters hold a committed change, and one of the two loses its disk. Its vote must
/// not elect the third voter, which lacks the change.
#[tokio::test]
async fn replaced_controller_does_not_elect_a_voter_that_lacks_committed_entries() {
    let (sites, initial) = listed();
    let mut nodes = start(sites).await;
    let behind = nodes.pop().unwrap().kill().await;
    assert_eq!(create(&nodes[0], "committed").await, ErrorCode::None);
    let replaced = nodes.pop().unwrap().kill().await;
    let away = nodes.pop().unwrap().kill().await;
    replaced.wipe();
    replaced.format(CLUSTER, &as_replaced(&replaced, &initial)).unwrap();
    let two = tokio::spawn(start(vec![replaced, behind]));
    sleep(Duration::from_secs(3)).await;
    assert!(!two.is_finished(), "a leader was elected without the committed entry");
    let away = away.start().await;
    let two = two.await.unwrap();
    for node in two.iter().chain([&away]) {
        assert_eq!(create(node, "committed").await, ErrorCode::TopicAlreadyExists);
    }
}

#[tokio::test]
async fn bootstrap_waits_for_a_late_voter() {
    let mut sites = formatted(&[]);
    let third = sites.pop().unwrap();
    let logs: Vec<_> = sites.iter().map(|site| site.log().clone()).collect();
    let early = tokio::spawn(start(sites));
    for log in logs {
        log.line(&["the quorum hasn't begun yet, and waits for controller 3"]).await;
    }
    assert!(!early.is_finished(), "bootstrapped without the third voter's directory id");
    let third = third.start().await;
    let nodes = early.await.unwrap();
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
    until_brokers_are(&third, &[1, 2, 3]).await;
}

#[tokio::test]
async fn controllers_and_brokers_run_as_separate_nodes() {
    let mut controllers = sites(&["process.roles=controller"]);
    for site in &mut controllers {
        let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", site.controller_port());
        site.set(&listener);
    }
    let voters: Vec<_> = (1..).zip(&controllers).map(|(id, site)| voter(id, site)).collect();
    let broker_of = |id: i32| {
        let mut site = Site::new(&["process.roles=broker"]);
        site.set(&format!("node.id={id}"));
        site.set(&format!("controller.quorum.voters={}", voters.join(",")));
        site.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", site.broker_port()));
        site.format(CLUSTER, &InitialControllers::Configured).unwrap();
        site
    };
    let brokers: Vec<_> = [11, 12].map(broker_of).into();
    for site in &controllers {
        site.format(CLUSTER, &InitialControllers::Configured).unwrap();
    }
    let mut all = controllers;
    all.extend(brokers);
    let nodes = start(all).await;
    until_brokers_are(&nodes[3], &[11, 12]).await;
    assert_eq!(create(&nodes[4], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn cluster_restarts_after_every_node_is_killed() {
    let nodes = three(&[]).await;
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
    let mut sites = Vec::new();
    for node in nodes {
        sites.push(node.kill().await);
    }
    let nodes = start(sites).await;
    until_brokers_are(&nodes[1], &[1, 2, 3]).await;
    assert_eq!(create(&nodes[2], "orders").await, ErrorCode::TopicAlreadyExists);
}

#[tokio::test]
async fn wiped_and_reformatted_node_is_not_a_voter() {
    let mut nodes = three(&[]).await;
    let wiped = nodes.pop().unwrap().kill().await;
    wiped.wipe();
    wiped.format(CLUSTER, &InitialControllers::Configured).unwrap();
    let line = refusal(wiped).await;
    let expected = "this node's directory isn't the voter that the quorum knows";
    assert!(line.starts_with(expected), "{line}");
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn two_wiped_voters_do_not_form_an_empty_cluster() {
    let mut sites = Vec::new();
    for node in three(&[]).await {
        sites.push(node.kill().await);
    }
    for site in &sites[1..] {
        site.wipe();
        site.format(CLUSTER, &InitialControllers::Configured).unwrap();
    }
    let mut sites = sites.into_iter();
    let remembers = tokio::spawn(sites.next().unwrap().try_start());
    for wiped in sites {
        let line = refusal(wiped).await;
        assert!(line.contains("isn't the voter that the quorum knows"), "{line}");
    }
    sleep(Duration::from_secs(1)).await;
    assert!(!remembers.is_finished(), "one voter formed a quorum");
    remembers.abort();
}

#[tokio::test]
async fn unformatted_controller_does_not_start() {
    let site = sites(&[]).remove(0);
    let line = refusal(site).await;
    assert!(line.contains("is not formatted: run `ottla format --cluster-id ID"), "{line}");
}

#[tokio::test]
async fn voter_unknown_to_the_quorum_is_rejected() {
    let nodes = three(&[]).await;
    let voters: Vec<_> = (1..3).zip(&nodes).map(|(id, node)| voter(id, node.site())).collect();
    let mut stranger = Site::new(&["node.id=4"]);
    let list = format!("{},{}", voters.join(","), voter(4, &stranger));
    stranger.set(&format!("controller.quorum.voters={list}"));
    stranger.format(CLUSTER, &InitialControllers::Configured).unwrap();
    let line = refusal(stranger).await;
    assert!(line.starts_with("node 4 is no voter of the quorum"), "{line}");
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn swapped_voter_addresses_fail_the_start_until_corrected() {
    let mut sites = formatted(&[]);
    let voters: Vec<_> = (1..).zip(&sites).map(|(id, site)| voter(id, site)).collect();
    let swapped = [voter(1, &sites[0]), voter(2, &sites[2]), voter(3, &sites[1])];
    sites[0].set(&format!("controller.quorum.voters={}", swapped.join(",")));
    let mut confused = sites.remove(0);
    let others = tokio::spawn(start(sites));
    let error;
    (confused, error) =
        confused.try_start().await.err().expect("started with swapped voter addresses");
    let line = error.to_string();
    let expected = [
        "controller 3 answers where controller.quorum.voters says that 2 is",
        "controller 2 answers where controller.quorum.voters says that 3 is",
    ];
    assert!(expected.iter().any(|expected| line.starts_with(expected)), "{line}");

    confused.set(&format!("controller.quorum.voters={}", voters.join(",")));
    let node = confused.start().await;
    let _others = others.await.unwrap();
    until_brokers_are(&node, &[1, 2, 3]).await;
}

#[tokio::test]
async fn controllers_of_different_clusters_form_no_quorum() {
    let sites = sites(&[]);
    let other = "u_ucTMKWRwGUGuWNYVmUTA";
    for (site, cluster) in sites.iter().zip([CLUSTER, CLUSTER, other]) {
        site.format(cluster, &InitialControllers::Configured).unwrap();
    }
    let mut starting = tokio::task::JoinSet::new();
    for site in sites {
        starting.spawn(site.try_start());
    }
    // The first node to see a different cluster id fails. The rest may keep waiting for it.
    let Err((_, error)) = starting.join_next().await.unwrap().unwrap() else {
        panic!("a quorum formed across two clusters")
    };
    assert!(error.to_string().contains("belongs to cluster"), "{error}");
    starting.shutdown().await;
}

#[tokio::test]
async fn controller_of_another_cluster_fails_without_affecting_the_quorum() {
    let mut nodes = three(&[]).await;
    let site = nodes.pop().unwrap().kill().await;
    site.wipe();
    site.format("u_ucTMKWRwGUGuWNYVmUTA", &InitialControllers::Configured).unwrap();
    let line = refusal(site).await;
    let expected = format!("belongs to cluster {CLUSTER}, and this node to u_ucTMKWRwGUGuWNYVmUTA");
    assert!(line.contains(&expected), "{line}");
    assert_eq!(create(&nodes[0], "orders").await, ErrorCode::None);
}

#[tokio::test]
async fn duplicate_controller_id_is_reported() {
    let mut sites = formatted(&[]);
    let twin = Site::new(&["node.id=2"]);
    let mut twin = {
        let voters: Vec<_> = (1..).zip(&sites).map(|(id, site)| voter(id, site)).collect();
        let mut twin = twin;
        twin.set(&format!("controller.quorum.voters={}", voters.join(",")));
        twin
    };
    twin.set("initial.broker.registration.timeout.ms=5000");
    twin.format(CLUSTER, &InitialControllers::Configured).unwrap();
    // Node 3 never starts, so the quorum is not bootstrapped.
    let _third = sites.pop().unwrap();
    let second = tokio::spawn(sites.pop().unwrap().try_start());
    let line = refusal(twin).await;
    assert!(line.contains("two nodes have node.id=2"), "{line}");
    assert!(!second.is_finished());
    second.abort();
}

/// Creates a broker-only host, formatted for `cluster`, with `nodes` as its controllers.
fn broker_of(nodes: &[TestNode], id: i32, cluster: &str) -> Site {
    let voters: Vec<_> = (1..).zip(nodes).map(|(id, node)| voter(id, node.site())).collect();
    let mut site = Site::new(&["process.roles=broker"]);
    site.set(&format!("node.id={id}"));
    site.set(&format!("controller.quorum.voters={}", voters.join(",")));
    site.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", site.broker_port()));
    site.set("initial.broker.registration.timeout.ms=1500");
    site.format(cluster, &InitialControllers::Configured).unwrap();
    site
}

#[tokio::test]
async fn duplicate_broker_id_and_wrong_cluster_id_are_reported() {
    let nodes = three(&[]).await;
    let first = broker_of(&nodes, 11, CLUSTER).start().await;
    let began = Instant::now();
    let line = refusal(broker_of(&nodes, 11, CLUSTER)).await;
    assert!(line.contains("two nodes have node.id=11"), "{line}");
    assert!(began.elapsed() < Duration::from_secs(8));
    until_brokers_are(&first, &[1, 2, 3, 11]).await;
    assert_eq!(create(&first, "orders").await, ErrorCode::None);

    let line = refusal(broker_of(&nodes, 12, "u_ucTMKWRwGUGuWNYVmUTA")).await;
    assert!(line.contains("the controllers belong to another cluster than this node"), "{line}");
    assert_eq!(create(&first, "payments").await, ErrorCode::None);
}

#[tokio::test]
async fn broker_stops_when_another_process_takes_its_id() {
    let sessions = ["broker.session.timeout.ms=1000", "broker.heartbeat.interval.ms=200"];
    let nodes = three(&sessions).await;
    let links = Links::default();
    let mut first = broker_of(&nodes, 11, CLUSTER);
    sessions.iter().for_each(|setting| first.set(setting));
    let net = links.of(11);
    first.set_doors(move |doors| doors.net = net.clone());
    let first = first.start().await;
    nodes.iter().for_each(|node| links.cut(11, node.site().controller_port()));
    let mut second = broker_of(&nodes, 11, CLUSTER);
    sessions.iter().for_each(|setting| second.set(setting));
    second.set("initial.broker.registration.timeout.ms=20000");
    let second = second.start().await;

    links.mend_all();
    let last_words = timeout(Duration::from_secs(20), first.node().failed()).await.unwrap();
    assert!(last_words.to_string().contains("another process is broker 11"), "{last_words}");
    let began = Instant::now();
    first.stop().await;
    assert!(
        began.elapsed() < Duration::from_secs(10),
        "shutdown was slow with no partitions to move"
    );
    until_brokers_are(&second, &[1, 2, 3, 11]).await;
}
