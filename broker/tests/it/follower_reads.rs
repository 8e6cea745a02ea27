//! Fetching from the follower in the consumer's rack (KIP-392).

use std::{collections::BTreeMap, time::Duration};

use ::client::{
    Admin, Cluster, ClusterOptions, Consumer, ConsumerOptions, Endpoint, Env, OffsetReset,
    admin::ReassignmentOptions,
};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicPartition,
    api::fetch::{FetchRequest, PartitionData},
};

use crate::{
    client::{Topic, fetch_request, only_partition},
    cluster::{
        create_on, format, produce_until_acknowledged, start, three_hosts, wait_for,
        wait_for_brokers,
    },
    node::TestNode,
    records::values,
};

pub(crate) async fn connect(nodes: &[TestNode]) -> Cluster {
    let leader = Endpoint { host: "127.0.0.1".to_owned(), port: nodes[0].host().broker_port() };
    Cluster::connect(Env::system(), vec![leader], ClusterOptions::default()).await.unwrap()
}

/// Starts broker 1 in rack a, and the brokers 2 and 3 in rack b. The topic is on 1 and 2.
async fn start_in_racks() -> (Vec<TestNode>, Topic) {
    let selector =
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let mut hosts = three_hosts(&[selector, "replica.fetch.wait.max.ms=20000"]);
    for (host, rack) in hosts.iter_mut().zip(["a", "b", "b"]) {
        host.set(&format!("broker.rack={rack}"));
    }
    format(&hosts);
    let nodes = start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let topic = create_on(&nodes[0], "t", &[&[1, 2]], &[]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    (nodes, topic)
}

fn from_rack(rack: &str, topic: &Topic, offset: i64) -> FetchRequest {
    FetchRequest { rack_id: rack.to_owned(), ..fetch_request(topic, &[(0, offset)]) }
}

fn long_poll(request: FetchRequest) -> FetchRequest {
    FetchRequest { min_bytes: 1, max_wait_ms: 600_000, ..request }
}

async fn fetch(node: &TestNode, request: &FetchRequest) -> PartitionData {
    only_partition(node.connect().await.call(18, request).await)
}

#[tokio::test]
async fn leader_names_the_follower_in_the_rack_which_then_serves_the_consumer() {
    let (nodes, topic) = start_in_racks().await;
    for rack in ["", "a", "unknown"] {
        let data = fetch(&nodes[0], &from_rack(rack, &topic, 0)).await;
        assert_eq!((data.preferred_read_replica.0, values(data.records.as_ref()).len()), (-1, 1));
    }

    // A redirection neither waits, nor is omitted from an incremental response.
    let mut leader = nodes[0].connect().await;
    let mut request = FetchRequest { session_epoch: 0, ..long_poll(from_rack("b", &topic, 0)) };
    for _ in 0..2 {
        let response = leader.call(18, &request).await;
        request.session_id = response.session_id;
        request.session_epoch += 1;
        let data = only_partition(response);
        assert_eq!((data.preferred_read_replica.0, values(data.records.as_ref()).len()), (2, 0));
    }

    let mut follower = nodes[1].connect().await;
    let first = only_partition(follower.call(11, &long_poll(from_rack("b", &topic, 0))).await);
    assert_eq!(values(first.records.as_ref()), [(Offset(0), "a".to_owned())]);
    assert_eq!(first.preferred_read_replica, BrokerId(-1));
    let waiting = follower.send(18, &long_poll(from_rack("b", &topic, 1))).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "b").await;
    let second = only_partition(follower.receive::<FetchRequest>(18, waiting).await);
    assert_eq!(values(second.records.as_ref()), [(Offset(1), "b".to_owned())]);

    let error = async |node, request| fetch(node, &request).await.error_code;
    assert_eq!(error(&nodes[1], from_rack("b", &topic, 3)).await, ErrorCode::OffsetOutOfRange);
    assert_eq!(error(&nodes[0], from_rack("b", &topic, 3)).await, ErrorCode::OffsetOutOfRange);
    let mut newer_epoch = from_rack("b", &topic, 0);
    newer_epoch.topics[0].partitions[0].current_leader_epoch = LeaderEpoch(9);
    assert_eq!(error(&nodes[1], newer_epoch).await, ErrorCode::UnknownLeaderEpoch);
    let before_kip_392 = only_partition(follower.call(10, &from_rack("", &topic, 0)).await);
    assert_eq!(before_kip_392.error_code, ErrorCode::NotLeaderOrFollower);
}

#[tokio::test]
async fn consumer_follows_the_replica_of_its_rack_through_a_reassignment() {
    let (nodes, topic) = start_in_racks().await;
    let cluster = connect(&nodes).await;
    let at = TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(0) };
    let options = ConsumerOptions { offset_reset: OffsetReset::Earliest, ..Default::default() };
    let mut consumer = Consumer::new(cluster.clone(), options).with_rack("b");
    consumer.assign([at.clone()]);
    let mut read = Vec::new();
    let mut read_from = async |follower, count| {
        wait_for("the consumer reads from its rack", async || {
            let records = consumer.poll(Duration::from_millis(20)).await.unwrap();
            read.extend(records.into_iter().map(|record| record.value.unwrap()));
            (read.len() >= count && consumer.read_replica(&at) == Some(follower)).then_some(())
        })
        .await;
    };
    read_from(BrokerId(2), 1).await;

    let targets = BTreeMap::from([(at.clone(), Some(vec![BrokerId(1), BrokerId(3)]))]);
    let admin = Admin::new(cluster);
    let results = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
    assert!(results.await.unwrap().values().all(Result::is_ok));
    read_from(BrokerId(3), 1).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "b").await;
    read_from(BrokerId(3), 2).await;
    assert_eq!(read, ["a", "b"]);
}
