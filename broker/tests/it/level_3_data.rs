//! Data written at `metadata.version` 3 is read back in full, and its reassignment completes.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use protocol::{
    BrokerId, ErrorCode, Timestamp,
    api::{
        create_topics::{CreatableTopic, CreateTopicsRequest},
        describe_configs::{RESOURCE_CLIENT_METRICS, RESOURCE_GROUP},
        get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest,
        list_partition_reassignments::ListPartitionReassignmentsRequest,
        metadata::MetadataRequest,
    },
};

use crate::{
    client::Topic,
    cluster::{self, leader_and_isr, produce_until_acknowledged, wait_for, wait_for_isr},
    configs::describe,
    data_set::DataSet,
    level_5_data::read_from,
    node::TestNode,
};

pub(crate) const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-level-3.tar.gz",
    ended_at: Timestamp(1_798_388_961_000),
};

/// The leader epochs of the second quorum generation start here.
const GENERATION_EPOCH: i32 = 1_000_000;

#[tokio::test]
async fn level_3_data_is_read_back_and_its_reassignment_completes() {
    let mut hosts = DATA_SET.unpack(&[]);
    // The reassignment waits for broker 3, and the quorum does not.
    let third = hosts.pop().unwrap();
    let mut nodes = cluster::start(hosts).await;
    assert_eq!(moves(&nodes[0]).await, ["moving: +[3] -[2]"]);
    assert_metadata(&nodes[0]).await;

    nodes.push(third.start().await);
    wait_for("the move is complete", async || moves(&nodes[0]).await.is_empty().then_some(()))
        .await;
    assert_records(&nodes, &[]).await;
    for name in ["moving", "steady"] {
        let (topic, leader) = topic_and_leader(&nodes, name).await;
        produce_until_acknowledged(leader, &topic, 0, "new").await;
    }

    // The files now mix the writes of both builds.
    let mut hosts = Vec::new();
    for node in nodes {
        hosts.push(node.kill().await);
    }
    let nodes = cluster::start(hosts).await;
    assert_records(&nodes, &["new"]).await;
    assert_metadata(&nodes[2]).await;
}

fn ids(brokers: impl IntoIterator<Item = BrokerId>) -> Vec<i32> {
    brokers.into_iter().map(|id| id.0).collect()
}

/// The adding and removing replicas of each reassignment.
async fn moves(node: &TestNode) -> Vec<String> {
    let request = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
    let topics = wait_for("the reassignments are listed", async || {
        let response = node.connect().await.call(0, &request).await;
        response.error_code.is_none().then_some(response.topics)
    })
    .await;
    let moves = topics.into_iter().map(|mut topic| {
        let partition = topic.partitions.remove(0);
        let (adding, removing) = (ids(partition.adding_replicas), ids(partition.removing_replicas));
        format!("{}: +{adding:?} -{removing:?}", topic.name)
    });
    moves.collect()
}

async fn assert_metadata(node: &TestNode) {
    let mut client = node.connect().await;
    let quorum = cluster::describe_quorum(node).await;
    assert_eq!(ids(quorum.current_voters.iter().map(|voter| voter.replica_id)), [1, 2]);

    for (kind, name, key, value) in [
        (RESOURCE_GROUP, "before", "consumer.session.timeout.ms", "50000"),
        (RESOURCE_GROUP, "after", "consumer.heartbeat.interval.ms", "6000"),
        (RESOURCE_CLIENT_METRICS, "producers", "match", "client_id=.*"),
    ] {
        let described = describe(&mut client, 4, kind, name, Some(&[key])).await;
        assert_eq!(described.configs[0].value.as_deref(), Some(value), "{key} of {name}");
    }
    let subscribed = client.call(0, &GetTelemetrySubscriptionsRequest::default()).await;
    assert_eq!(subscribed.requested_metrics, ["org.apache.kafka.producer."]);
    assert_eq!(subscribed.push_interval_ms, 15_000);

    // Broker 2 is cordoned, so only two brokers can take a new replica.
    let topic = CreatableTopic {
        name: "new".into(),
        num_partitions: 1,
        replication_factor: 3,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let refused = client.call(7, &request).await.topics.remove(0);
    assert_eq!(refused.error_code, ErrorCode::InvalidReplicationFactor);
    assert!(refused.error_message.as_ref().unwrap().contains("cordoned"), "{refused:?}");
}

async fn topic_and_leader<'a>(nodes: &'a [TestNode], name: &str) -> (Topic, &'a TestNode) {
    let request = MetadataRequest { topics: None, ..Default::default() };
    let mut listed = nodes[0].connect().await.call(12, &request).await.topics.into_iter();
    let listed = listed.find(|topic| topic.name == Some(name.into())).unwrap();
    assert!(listed.partitions[0].leader_epoch.0 >= GENERATION_EPOCH, "{listed:?}");
    let topic = Topic { name: name.into(), id: listed.topic_id };
    let leader = wait_for("the partition has a leader", async || {
        let (leader, _) = leader_and_isr(&nodes[0], &topic, 0).await?;
        nodes.get(usize::try_from(leader - 1).ok()?)
    })
    .await;
    (topic, leader)
}

/// Each topic has its hundred stored records, followed by `added`.
async fn assert_records(nodes: &[TestNode], added: &[&str]) {
    for (name, replicas) in [("moving", &[1, 3][..]), ("steady", &[1, 2, 3])] {
        wait_for_isr(&nodes[0], &topic_and_leader(nodes, name).await.0, 0, replicas).await;
        let stored = (0..100).map(|offset| format!("{name}-{offset}"));
        let expected: Vec<_> = stored.chain(added.iter().map(|&value| value.to_owned())).collect();
        let fetched = wait_for("all records are served", async || {
            let (topic, leader) = topic_and_leader(nodes, name).await;
            let (fetched, _) = read_from(leader, &topic, 0).await;
            (fetched.len() >= expected.len()).then_some(fetched)
        })
        .await;
        assert_eq!(fetched, expected);
    }
}
