//! Data written at `metadata.version` 7 is read back in full, and its deleted topic can be undeleted.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use protocol::{
    Timestamp,
    api::{
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, RESOURCE_TOPIC},
        manage_trash::{DESCRIBE, ManageTrashRequest},
    },
};

use crate::{
    client::Topic,
    cluster::{self, find_topic, leader_and_isr, wait_for, wait_for_brokers, wait_for_isr},
    data_set::DataSet,
    node::TestNode,
    topics::undelete,
    transactions::{fetch_offset_of, read_committed},
};

pub(crate) const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-level-7.tar.gz",
    ended_at: Timestamp(1_799_056_581_000),
};

pub(crate) const SETTINGS: &[&str] = &[
    // A broker with a new port can register only when its stored session has expired.
    "broker.session.timeout.ms=2000",
    "broker.heartbeat.interval.ms=200",
];

#[tokio::test]
async fn level_7_data_is_read_back_and_its_deleted_topic_is_undeleted() {
    let nodes = cluster::start(DATA_SET.unpack(SETTINGS)).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }

    let renamed = find_topic(&nodes[0], "renamed").await.unwrap();
    assert_committed(&nodes, &renamed, &["0", "1", "2", "3"]).await;
    wait_for_offset(&nodes[0], &renamed, 1).await;
    for name in ["deleted", "purged", "original"] {
        assert!(find_topic(&nodes[0], name).await.is_none(), "{name} exists");
    }

    let mut client = nodes[0].connect().await;
    let request = ManageTrashRequest { action: DESCRIBE, ..Default::default() };
    let trashed = wait_for("the controller describes the trash", async || {
        let response = client.call(0, &request).await;
        response.error_code.is_none().then_some(response.topics)
    })
    .await;
    assert_eq!(Vec::from_iter(trashed.iter().map(|topic| topic.name.as_str())), ["deleted"]);

    let deleted = undelete(&mut client, trashed[0].topic_id, "deleted").await;
    assert_committed(&nodes, &deleted, &["0", "1", "2", "3", "committed"]).await;
    wait_for_offset(&nodes[0], &deleted, 3).await;

    let resource = DescribeConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: "deleted".to_owned(),
        configuration_keys: Some(vec!["max.message.bytes".to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let config = client.call(4, &request).await.results.remove(0).configs.remove(0);
    assert_eq!(config.value.as_deref(), Some("500000"));
}

/// Waits until all replicas are in sync and no transaction is open, and compares the committed values.
pub(crate) async fn assert_committed(nodes: &[TestNode], topic: &Topic, expected: &[&str]) {
    wait_for_isr(&nodes[0], topic, 0, &[1, 2, 3]).await;

    let values = wait_for(&format!("{} has {expected:?}", topic.name), async || {
        let (leader, _) = leader_and_isr(&nodes[0], topic, 0).await?;
        let mut client = nodes.get(usize::try_from(leader - 1).ok()?)?.connect().await;
        let (values, is_stable) = read_committed(&mut client, topic).await?;
        (is_stable && values.len() >= expected.len()).then_some(values)
    })
    .await;
    assert_eq!(values, expected);
}

async fn wait_for_offset(node: &TestNode, topic: &Topic, expected: i64) {
    wait_for(&format!("the group has offset {expected} of {}", topic.name), async || {
        (fetch_offset_of(node, "readers", topic, true).await == Ok(expected)).then_some(())
    })
    .await;
}
