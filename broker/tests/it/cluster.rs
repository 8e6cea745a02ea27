//! Helpers for a cluster of in-process nodes, each with its own runtimes, ports and directory.

use std::time::Duration;

use broker::InitialControllers;
use protocol::{
    BrokerId, ErrorCode, PartitionIndex,
    api::{
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
        },
        describe_quorum::{
            DescribeQuorumPartition, DescribeQuorumPartitionResult, DescribeQuorumRequest,
            DescribeQuorumTopic, METADATA_TOPIC,
        },
        metadata::{MetadataRequest, MetadataRequestTopic},
        produce::PartitionProduceResponse,
    },
};
use tokio::time::{Instant, sleep};

use crate::{
    client::{Topic, fetch_request, only_partition, produce_request},
    node::{Host, TestNode},
    records::{batch, values},
};

pub(crate) const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

/// The limit for a cluster change on a busy machine. It spans several broker session timeouts.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(90);

/// The limit for brokers to be fenced or unfenced.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Creates unformatted hosts for the combined broker/controller nodes 1, 2 and 3. `settings`
/// override the test defaults.
pub(crate) fn three_hosts(settings: &[&str]) -> Vec<Host> {
    let mut hosts: Vec<_> = (0..3).map(|_| Host::new(settings)).collect();
    let voters: Vec<_> = (1..).zip(&hosts).map(|(id, host)| voter(id, host)).collect();
    let voters = format!("controller.quorum.voters={}", voters.join(","));
    for (id, host) in (1..).zip(&mut hosts) {
        host.set(&format!("node.id={id}"));
        host.set(&voters);
    }
    hosts
}

/// Formats one entry of `controller.quorum.voters`.
pub(crate) fn voter(id: i32, host: &Host) -> String {
    format!("{id}@127.0.0.1:{}", host.controller_port())
}

/// Creates three hosts and formats them.
pub(crate) fn formatted_hosts(settings: &[&str]) -> Vec<Host> {
    let hosts = three_hosts(settings);
    format(&hosts);
    hosts
}

pub(crate) fn format(hosts: &[Host]) {
    for host in hosts {
        host.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    }
}

/// Starts nodes concurrently, because a node's start waits for the quorum.
pub(crate) async fn start(hosts: Vec<Host>) -> Vec<TestNode> {
    let starting: Vec<_> = hosts.into_iter().map(|host| tokio::spawn(host.start())).collect();
    let mut nodes = Vec::new();
    for node in starting {
        nodes.push(node.await.unwrap());
    }
    nodes
}

pub(crate) async fn start_three(settings: &[&str]) -> Vec<TestNode> {
    start(formatted_hosts(settings)).await
}

/// Waits until the node's Metadata response lists exactly `brokers`.
pub(crate) async fn wait_for_brokers(node: &TestNode, brokers: &[i32]) {
    let started_at = Instant::now();
    let mut client = node.connect().await;
    loop {
        let response = client.call(12, &MetadataRequest::default()).await;
        let live: Vec<_> = response.brokers.iter().map(|broker| broker.node_id).collect();
        if live == brokers.iter().copied().map(BrokerId).collect::<Vec<_>>() {
            return;
        }
        assert!(started_at.elapsed() < WAIT_MAX, "expected brokers {brokers:?}, found {live:?}");
        sleep(Duration::from_millis(5)).await;
    }
}

/// Calls `poll` until it returns a value. Panics after `CHANGE_TIME_MAX`.
pub(crate) async fn wait_for<T>(condition: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + CHANGE_TIME_MAX;
    loop {
        if let Some(value) = poll().await {
            return value;
        }
        assert!(
            Instant::now() < deadline,
            "timed out after {CHANGE_TIME_MAX:?} waiting until {condition}"
        );
        sleep(Duration::from_millis(20)).await;
    }
}

/// Creates a topic with an explicit replica assignment, the preferred leader first.
pub(crate) async fn create_on(
    node: &TestNode,
    name: &str,
    replicas: &[&[i32]],
    configs: &[(&str, &str)],
) -> Topic {
    let assignment = |(index, brokers): (i32, &&[i32])| CreatableReplicaAssignment {
        partition_index: PartitionIndex(index),
        broker_ids: brokers.iter().copied().map(BrokerId).collect(),
    };
    let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
    };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..).zip(replicas).map(assignment).collect(),
        configs: configs.iter().map(config).collect(),
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    wait_for("a controller creates the topic", async || {
        let created = node.connect().await.call(7, &request).await.topics.remove(0);
        match created.error_code {
            ErrorCode::None => Some(Topic { name: created.name, id: created.topic_id }),
            // An earlier attempt created the topic just before a controller failover.
            ErrorCode::TopicAlreadyExists => find_topic(node, name).await,
            ErrorCode::NotController | ErrorCode::RequestTimedOut => None,
            error => panic!("{error}: {:?}", created.error_message),
        }
    })
    .await
}

/// Looks up a topic by name in the node's metadata.
pub(crate) async fn find_topic(node: &TestNode, name: &str) -> Option<Topic> {
    let topic = MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let found = node.connect().await.call(12, &request).await.topics.remove(0);
    found.error_code.is_none().then(|| Topic { name: name.into(), id: found.topic_id })
}

/// Returns a partition's leader and sorted ISR from the node's metadata.
pub(crate) async fn leader_and_isr(
    node: &TestNode,
    topic: &Topic,
    index: i32,
) -> Option<(i32, Vec<i32>)> {
    let topic = MetadataRequestTopic { topic_id: topic.id, name: None };
    let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
    let response = node.connect().await.call(12, &request).await;
    let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
    let partition = partitions.into_iter().find(|found| found.partition_index.0 == index)?;
    let mut isr: Vec<_> = partition.isr_nodes.iter().map(|broker| broker.0).collect();
    isr.sort_unstable();
    Some((partition.leader_id.0, isr))
}

/// Waits until the node's metadata has the expected ISR.
pub(crate) async fn wait_for_isr(node: &TestNode, topic: &Topic, index: i32, expected: &[i32]) {
    wait_for(&format!("{expected:?} is the ISR of {}-{index}", topic.name), async || {
        let (_, isr) = leader_and_isr(node, topic, index).await?;
        (isr == expected).then_some(())
    })
    .await;
}

/// Waits until the node's metadata has a leader other than `old_leader`, and returns its id.
pub(crate) async fn wait_for_new_leader(
    node: &TestNode,
    topic: &Topic,
    index: i32,
    old_leader: i32,
) -> i32 {
    wait_for(&format!("{}-{index} has a leader other than {old_leader}", topic.name), async || {
        let (leader, _) = leader_and_isr(node, topic, index).await?;
        (leader >= 0 && leader != old_leader).then_some(leader)
    })
    .await
}

/// Produces one record with acks=all and a request timeout of `time`.
pub(crate) async fn produce(
    node: &TestNode,
    topic: &Topic,
    index: i32,
    value: &str,
    time: Duration,
) -> PartitionProduceResponse {
    let mut request = produce_request(-1, topic, &[(index, batch(&[value]))]);
    request.timeout_ms = i32::try_from(time.as_millis()).unwrap();
    let mut response = node.connect().await.call(13, &request).await;
    response.responses.remove(0).partition_responses.remove(0)
}

/// Retries an acks=all produce until it succeeds. Failed attempts may leave duplicates in the log.
pub(crate) async fn produce_until_acknowledged(
    node: &TestNode,
    topic: &Topic,
    index: i32,
    value: &str,
) {
    wait_for(
        &format!("{value} is acknowledged by the leader of {}-{index}", topic.name),
        async || {
            let response = produce(node, topic, index, value, Duration::from_secs(5)).await;
            response.error_code.is_none().then_some(())
        },
    )
    .await;
}

/// Like `produce_until_acknowledged`, but looks up the leader on `metadata_node` before each
/// attempt. Returns the leader's id.
pub(crate) async fn produce_to_current_leader(
    nodes: &[TestNode],
    metadata_node: &TestNode,
    topic: &Topic,
    index: i32,
    value: &str,
) -> i32 {
    wait_for(
        &format!("{value} is acknowledged by any leader of {}-{index}", topic.name),
        async || {
            let (leader, _) = leader_and_isr(metadata_node, topic, index).await?;
            let node = nodes.get(usize::try_from(leader - 1).ok()?)?;
            let response = produce(node, topic, index, value, Duration::from_secs(5)).await;
            response.error_code.is_none().then_some(leader)
        },
    )
    .await
}

/// Fetches a partition's values from its leader, as a consumer.
pub(crate) async fn read(node: &TestNode, topic: &Topic, index: i32) -> Vec<String> {
    let request = fetch_request(topic, &[(index, 0)]);
    let data = only_partition(node.connect().await.call(18, &request).await);
    assert_eq!(data.error_code, ErrorCode::None);
    values(data.records.as_ref()).into_iter().map(|(_, value)| value).collect()
}

/// Returns the active controller's node id, from a DescribeQuorum request to `node`.
pub(crate) async fn active_controller(node: &TestNode) -> i32 {
    describe_quorum(node).await.leader_id.0
}

/// Returns the active controller's view of the quorum.
pub(crate) async fn describe_quorum(node: &TestNode) -> DescribeQuorumPartitionResult {
    let topic = DescribeQuorumTopic {
        topic_name: METADATA_TOPIC.into(),
        partitions: vec![DescribeQuorumPartition::default()],
    };
    let request = DescribeQuorumRequest { topics: vec![topic] };
    wait_for("a controller is active", async || {
        let response = node.connect().await.call(2, &request).await;
        let quorum = response.topics.into_iter().next()?.partitions.into_iter().next()?;
        (quorum.leader_id.0 > 0).then_some(quorum)
    })
    .await
}
