//! Controllers join and leave a running cluster, and brokers follow them.

use broker::InitialControllers;
use client::{Admin, Cluster, ClusterOptions, Endpoint, Env};
use protocol::{BrokerId, DirectoryId, ErrorCode, api::add_raft_voter::AddRaftVoterListener};

use crate::{
    cluster::{
        CLUSTER_ID, create_on, describe_quorum, produce_until_acknowledged, read, voter, wait_for,
    },
    node::{Host, TestNode},
};

/// A host with one role, which finds the quorum at `server`.
fn host(id: i32, role: &str, server: &Host) -> Host {
    let mut host = Host::new(&[
        "controller.listener.names=CONTROLLER",
        "controller.quorum.election.timeout.ms=200",
    ]);
    host.set(&format!("node.id={id}"));
    host.set(&format!("process.roles={role}"));
    let server = server.controller_port();
    host.set(&format!("controller.quorum.bootstrap.servers=127.0.0.1:{server}"));
    host.set(&match role {
        "broker" => format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()),
        _ => format!("listeners=CONTROLLER://127.0.0.1:{}", host.controller_port()),
    });
    host
}

async fn admin(node: &TestNode) -> Admin {
    let bootstrap =
        vec![Endpoint { host: "127.0.0.1".to_owned(), port: node.host().broker_port() }];
    Admin::new(Cluster::connect(Env::system(), bootstrap, ClusterOptions::default()).await.unwrap())
}

/// The directory id in `meta.properties`, where Kafka's tool reads it.
fn directory_id(host: &Host) -> DirectoryId {
    let text = std::fs::read_to_string(host.metadata_dir().join("meta.properties")).unwrap();
    text.lines().find_map(|line| line.strip_prefix("directory.id=")).unwrap().parse().unwrap()
}

fn listeners(host: &Host) -> Vec<AddRaftVoterListener> {
    let (name, port) = ("CONTROLLER".to_owned(), host.controller_port());
    vec![AddRaftVoterListener { name, host: "127.0.0.1".to_owned(), port }]
}

async fn wait_for_voters(node: &TestNode, expected: &[i32]) {
    wait_for(&format!("the voters are {expected:?}"), async || {
        let voters = describe_quorum(node).await.current_voters;
        voters.iter().map(|voter| voter.replica_id.0).eq(expected.iter().copied()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn brokers_follow_the_quorum_when_its_only_voter_is_replaced() {
    let mut first =
        Host::new(&["process.roles=controller", "controller.listener.names=CONTROLLER"]);
    first.set("node.id=101");
    first.set(&format!("listeners=CONTROLLER://127.0.0.1:{}", first.controller_port()));
    first.set(&format!("controller.quorum.voters={}", voter(101, &first)));
    first.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    let second = host(102, "controller", &first);
    second.format(CLUSTER_ID, &InitialControllers::Others).unwrap();
    // With a cluster id in its environment, a broker stores the identity of its quorum.
    let [mut online, mut offline] = [1, 2].map(|id| host(id, "broker", &first));
    online.set_env_var("CLUSTER_ID", CLUSTER_ID);
    offline.set_env_var("CLUSTER_ID", CLUSTER_ID);
    let (first, second) = (first.start().await, second.start().await);
    let (online, offline) = tokio::join!(online.start(), offline.start());
    let topic = create_on(&online, "orders", &[&[1]], &[]).await;
    produce_until_acknowledged(&online, &topic, 0, "before").await;
    let mut offline = offline.stop().await;

    let (old, new) = (directory_id(first.host()), directory_id(second.host()));
    wait_for("the new controller is an observer", async || {
        let observers = describe_quorum(&online).await.observers;
        observers.iter().any(|observer| observer.replica_directory_id == new).then_some(())
    })
    .await;
    let admin = admin(&online).await;
    admin.add_raft_voter(BrokerId(102), new, listeners(second.host())).await.unwrap();
    first.log().wait_for_line(&["controller.quorum.voters differs", "are 101, 102"]).await;
    let refused = admin.unregister_controller(BrokerId(101)).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::InvalidRequest), "{refused}");
    admin.remove_raft_voter(BrokerId(101), old).await.unwrap();
    first.stop().await;
    admin.unregister_controller(BrokerId(101)).await.unwrap();
    let refused = admin.unregister_controller(BrokerId(101)).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::ControllerIdNotRegistered), "{refused}");

    // Its only configured controller is gone.
    let online = online.restart().await;
    wait_for_voters(&online, &[102]).await;
    produce_until_acknowledged(&online, &topic, 0, "after").await;
    assert_eq!(read(&online, &topic, 0).await, ["before", "after"]);
    let server = second.host().controller_port();
    offline.set(&format!("controller.quorum.bootstrap.servers=127.0.0.1:{server}"));
    wait_for_voters(&offline.start().await, &[102]).await;
}

#[tokio::test]
async fn controller_joins_by_itself_but_one_of_another_quorum_is_refused() {
    let standalone = Host::new(&[]);
    standalone.format(CLUSTER_ID, &InitialControllers::Standalone).unwrap();
    let mut joining = host(2, "controller", &standalone);
    joining.set("controller.quorum.auto.join.enable=true");
    joining.set_env_var("CLUSTER_ID", CLUSTER_ID);
    let foreign = host(3, "controller", &standalone);
    foreign.format(CLUSTER_ID, &InitialControllers::Standalone).unwrap();
    let (node, _joining, foreign) =
        tokio::join!(standalone.start(), joining.start(), foreign.start());
    wait_for_voters(&node, &[1, 2]).await;

    let (admin, foreign) = (admin(&node).await, foreign.host());
    // The voters show node 2 before its addition has committed.
    let refused = wait_for("no other change is in progress", async || {
        let added = admin.add_raft_voter(BrokerId(3), directory_id(foreign), listeners(foreign));
        Some(added.await.unwrap_err()).filter(|it| it.code() != Some(ErrorCode::RequestTimedOut))
    })
    .await;
    assert_eq!(refused.code(), Some(ErrorCode::InconsistentVoterSet), "{refused}");
    assert!(refused.to_string().contains("--no-initial-controllers"), "{refused}");
}
