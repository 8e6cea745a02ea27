//! Automatic formatting from `CLUSTER_ID`: voters bootstrap the quorum once, and after a disk loss
//! rejoin it instead of bootstrapping again.

use broker::Error;

use crate::{
    cluster::{self, CLUSTER, create_on, leader_and_isr, until_brokers_are},
    node::{Site, TestNode},
};

async fn three_that_format_themselves() -> Vec<TestNode> {
    let mut sites = cluster::sites(&[]);
    sites.iter_mut().for_each(|site| site.set_variable("CLUSTER_ID", CLUSTER));
    let nodes = cluster::start(sites).await;
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
    nodes
}

#[tokio::test]
async fn wiped_voter_catches_up_and_votes_again() {
    let mut nodes = three_that_format_themselves().await;
    let topic = create_on(&nodes[0], "before", &[&[1, 2, 3]], &[]).await;
    let site = nodes.pop().unwrap().kill().await;
    site.wipe();
    nodes.push(site.start().await);
    nodes[2].log().line(&["votes from now on"]).await;

    // With node 1 down, the majority needs the wiped voter.
    let _down = nodes.remove(0).kill().await;
    create_on(&nodes[1], "afterwards", &[&[2, 3]], &[]).await;
    assert!(leader_and_isr(&nodes[1], &topic, 0).await.is_some());
}

#[tokio::test]
async fn two_wiped_voters_do_not_bootstrap_a_second_cluster() {
    let mut sites = Vec::new();
    for node in three_that_format_themselves().await {
        sites.push(node.kill().await);
    }
    sites[1..].iter().for_each(Site::wipe);
    // Long enough for many election timeouts.
    sites.iter_mut().for_each(|site| site.set("initial.broker.registration.timeout.ms=5000"));
    let starting: Vec<_> = sites.into_iter().map(|site| tokio::spawn(site.try_start())).collect();
    for started in starting {
        let Err((_, error)) = started.await.unwrap() else {
            panic!("the broker registered, so a quorum formed")
        };
        assert!(matches!(error, Error::NotRegistered { .. }), "{error}");
    }
}
