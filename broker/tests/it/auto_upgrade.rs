//! A cluster at the previous release's `metadata.version` raises it a week later, unless a node holds it back.

use std::sync::Arc;

use metadata::{AUTO_UPGRADE_KEY, MetadataVersion};
use protocol::{
    Timestamp,
    api::describe_upgrade::{DescribeUpgradeRequest, DescribeUpgradeResponse},
};

use crate::{
    cluster::{self, wait_for},
    data_set::{self, ShiftedClock},
    level_7_data::DATA_SET,
    node::{Host, TestNode},
};

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

const SETTINGS: &[&str] = &["broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=200"];

#[tokio::test]
async fn level_rises_a_week_after_the_last_hold() {
    let mut hosts = DATA_SET.unpack(SETTINGS);
    hosts[2].set(&format!("{AUTO_UPGRADE_KEY}=false"));
    let mut nodes = cluster::start(hosts).await;
    let is_only_held =
        async || Some(describe(&nodes[0]).await).filter(|held| held.blockers.len() == 1);
    let held = wait_for("the ISRs are complete", is_only_held).await;
    assert_eq!((held.level, held.due_at), (MetadataVersion::CURRENT.level(), Timestamp(-1)));
    assert_eq!(held.blockers, [format!("{AUTO_UPGRADE_KEY} is false for node 3")]);

    let mut third = nodes.remove(2).stop().await;
    let released_at = data_set::now();
    third.set(&format!("{AUTO_UPGRADE_KEY}=true"));
    nodes.push(third.start().await);
    let is_timed = |node: &TestNode| node.log().to_string().contains("rises in seven days");
    wait_for("the week has begun", async || nodes.iter().any(is_timed).then_some(())).await;

    let due_at = describe(&nodes[0]).await.due_at;
    assert!(due_at.0 >= released_at.0 + 7 * DAY_MS - 1000, "{due_at:?}");
    assert!(due_at.0 <= data_set::now().0 + 7 * DAY_MS + 1000, "{due_at:?}");

    // The time survives a restart of all nodes.
    let mut hosts = kill(nodes).await;
    let next_week = ShiftedClock::at(due_at);
    for host in &mut hosts {
        host.override_env(move |env| env.clock = Arc::new(next_week));
    }
    let nodes = cluster::start(hosts).await;
    wait_for("the level has risen", async || (describe(&nodes[0]).await.level == 0).then_some(()))
        .await;
}

async fn describe(node: &TestNode) -> DescribeUpgradeResponse {
    wait_for("the active controller responds", async || {
        let response = node.connect().await.call(0, &DescribeUpgradeRequest::default()).await;
        response.error_code.is_none().then_some(response)
    })
    .await
}

async fn kill(nodes: Vec<TestNode>) -> Vec<Host> {
    let mut hosts = Vec::new();
    for node in nodes {
        hosts.push(node.kill().await);
    }
    hosts
}
