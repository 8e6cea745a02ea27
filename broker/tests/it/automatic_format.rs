//! Automatic formatting from `CLUSTER_ID`: voters bootstrap the quorum once, and after a disk loss
//! rejoin it instead of bootstrapping again.

use broker::Error;

use crate::{
    cluster::{self, CLUSTER_ID, create_on, leader_and_isr, wait_for_brokers},
    node::{Host, TestNode},
};

async fn start_auto_formatted_cluster() -> Vec<TestNode> {
    let mut hosts = cluster::three_hosts(&[]);
    hosts.iter_mut().for_each(|host| host.set_env_var("CLUSTER_ID", CLUSTER_ID));
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    nodes
}

#[tokio::test]
async fn wiped_voter_catches_up_and_votes_again() {
    let mut nodes = start_auto_formatted_cluster().await;
    let topic = create_on(&nodes[0], "before", &[&[1, 2, 3]], &[]).await;
    let host = nodes.pop().unwrap().kill().await;
    host.wipe();
    nodes.push(host.start().await);
    nodes[2].log().wait_for_line(&["votes from now on"]).await;

    // With node 1 down, the majority needs the wiped voter.
    let _down = nodes.remove(0).kill().await;
    create_on(&nodes[1], "afterwards", &[&[2, 3]], &[]).await;
    assert!(leader_and_isr(&nodes[1], &topic, 0).await.is_some());
}

#[tokio::test]
async fn two_wiped_voters_do_not_bootstrap_a_second_cluster() {
    let mut hosts = Vec::new();
    for node in start_auto_formatted_cluster().await {
        hosts.push(node.kill().await);
    }
    hosts[1..].iter().for_each(Host::wipe);
    // Long enough for many election timeouts.
    hosts.iter_mut().for_each(|host| host.set("initial.broker.registration.timeout.ms=5000"));
    let starting: Vec<_> = hosts.into_iter().map(|host| tokio::spawn(host.try_start())).collect();
    for started in starting {
        let Err((_, error)) = started.await.unwrap() else {
            panic!("the broker registered, so a quorum formed")
        };
        assert!(matches!(error, Error::NotRegistered { .. }), "{error}");
    }
}
