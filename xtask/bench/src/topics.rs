//! Admin requests: topic creation and deletion, configs, leader lookup and election, offset lookups,
//! and waiting for metadata changes.

use crate::cluster::Leaders;
use crate::connection::Connection;
use anyhow::{Context, Result, bail, ensure};
use protocol::api::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use protocol::api::delete_topics::DeleteTopicsRequest;
use protocol::api::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic, METADATA_TOPIC,
};
use protocol::api::elect_leaders::{ELECTION_PREFERRED, ElectLeadersRequest};
use protocol::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
};
use protocol::api::list_offsets::{
    LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use protocol::api::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponsePartition,
};
use protocol::{BrokerId, ErrorCode, PartitionIndex, Timestamp, TopicId, TopicName};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use testkit::wait;

const ALTER_CONFIGS_VERSION: i16 = 1;
const METADATA_VERSION: i16 = 9;
const METADATA_WITH_IDS_VERSION: i16 = 12;
const CREATE_TOPICS_VERSION: i16 = 5;
const DELETE_TOPICS_VERSION: i16 = 5;
const DESCRIBE_QUORUM_VERSION: i16 = 0;
const ELECT_LEADERS_VERSION: i16 = 1;
const LIST_OFFSETS_VERSION: i16 = 6;

const TOPICS_PER_REQUEST: usize = 500;

/// The limit for a metadata change to become visible.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A topic's partition count and replication factor.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TopicLayout {
    pub(crate) partitions: i32,
    pub(crate) replicas: i16,
}

/// Creates a topic unless it exists, and waits until every partition has a leader. `configs` are
/// (name, value) pairs.
pub(crate) fn create_topic(
    address: SocketAddr,
    topic: &TopicName,
    layout: TopicLayout,
    configs: &[(&str, &str)],
) -> Result<()> {
    let mut connection = Connection::open(address)?;
    let topics = std::slice::from_ref(topic);
    if !is_ready(&metadata(&mut connection, topics)?, layout.partitions, has_leader) {
        create_topics(&mut connection, topics, layout, configs)?;
    }
    wait_for_leaders(&mut connection, topics, layout)
}

/// Creates topics with one request.
pub(crate) fn create_topics(
    connection: &mut Connection,
    topics: &[TopicName],
    layout: TopicLayout,
    configs: &[(&str, &str)],
) -> Result<()> {
    create(connection, topics.iter().map(|name| creatable(name, layout, configs)).collect())
}

/// Creates those of any number of topics that do not exist, and waits for their leaders.
pub(crate) fn create_missing(
    connection: &mut Connection,
    topics: &[TopicName],
    layout: TopicLayout,
) -> Result<()> {
    for topics in topics.chunks(TOPICS_PER_REQUEST) {
        let listed = metadata(connection, topics)?.topics.into_iter();
        let missing = listed.filter(|topic| topic.partitions.is_empty());
        let missing: Vec<TopicName> = missing.filter_map(|topic| topic.name).collect();

        if !missing.is_empty() {
            create_topics(connection, &missing, layout, &[])?;
        }
        wait_for_leaders(connection, topics, layout)?;
    }
    Ok(())
}

/// Creates a topic on the first `layout.replicas` nodes, which lead its partitions in rotation, and
/// waits for the leaders.
pub(crate) fn create_assigned_topic(
    connection: &mut Connection,
    topic: &TopicName,
    layout: TopicLayout,
    configs: &[(&str, &str)],
) -> Result<()> {
    let nodes = i32::from(layout.replicas);
    let assignment = |index: i32| CreatableReplicaAssignment {
        partition_index: index.into(),
        broker_ids: (index..index + nodes).map(|it| BrokerId(it % nodes + 1)).collect(),
    };
    let assigned = CreatableTopic {
        assignments: (0..layout.partitions).map(assignment).collect(),
        ..creatable(topic, TopicLayout { partitions: -1, replicas: -1 }, configs)
    };
    create(connection, vec![assigned])?;
    wait_for_leaders(connection, std::slice::from_ref(topic), layout)
}

fn creatable(name: &TopicName, layout: TopicLayout, configs: &[(&str, &str)]) -> CreatableTopic {
    let config = |&(name, value): &(&str, &str)| CreatableTopicConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
    };
    CreatableTopic {
        name: name.clone(),
        num_partitions: layout.partitions,
        replication_factor: layout.replicas,
        configs: configs.iter().map(config).collect(),
        ..CreatableTopic::default()
    }
}

fn create(connection: &mut Connection, topics: Vec<CreatableTopic>) -> Result<()> {
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let response = connection.call(&request, CREATE_TOPICS_VERSION)?;
    for topic in response.topics {
        if topic.error_code != ErrorCode::None {
            bail!("creating {}: {:?}, {:?}", topic.name, topic.error_code, topic.error_message);
        }
    }
    Ok(())
}

pub(crate) fn delete_topic(connection: &mut Connection, topic: &TopicName) -> Result<()> {
    let request = DeleteTopicsRequest {
        topic_names: vec![topic.clone()],
        timeout_ms: i32::try_from(TIMEOUT.as_millis())?,
        ..DeleteTopicsRequest::default()
    };
    for result in connection.call(&request, DELETE_TOPICS_VERSION)?.responses {
        ensure!(result.error_code.is_none(), "deleting {topic}: {:?}", result.error_code);
    }
    Ok(())
}

/// Sets one config of a topic or a group.
pub(crate) fn set_config(
    connection: &mut Connection,
    resource_type: i8,
    name: &str,
    (key, value): (&str, &str),
) -> Result<()> {
    let config = AlterableConfig {
        name: key.to_owned(),
        config_operation: SET,
        value: Some(value.to_owned()),
    };
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: name.to_owned(),
        configs: vec![config],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };

    for result in connection.call(&request, ALTER_CONFIGS_VERSION)?.responses {
        let (code, message) = (result.error_code, result.error_message);
        ensure!(code.is_none(), "setting {key} of {name}: {code:?}, {message:?}");
    }
    Ok(())
}

/// Waits until every partition of the topics has a leader.
pub(crate) fn wait_for_leaders(
    connection: &mut Connection,
    topics: &[TopicName],
    layout: TopicLayout,
) -> Result<()> {
    wait(connection, topics, layout, has_leader).context("waiting for partition leaders")
}

/// Waits until all replicas of the topics are in sync.
pub(crate) fn wait_for_full_isr(
    connection: &mut Connection,
    topics: &[TopicName],
    layout: TopicLayout,
) -> Result<()> {
    wait(connection, topics, layout, has_full_isr).context("waiting for a full ISR")
}

/// Runs a preferred leader election, and waits until it takes effect.
pub(crate) fn elect_preferred_leaders(
    connection: &mut Connection,
    topics: &[TopicName],
    layout: TopicLayout,
) -> Result<()> {
    let request = ElectLeadersRequest {
        election_type: ELECTION_PREFERRED,
        topic_partitions: None,
        ..ElectLeadersRequest::default()
    };
    let response = connection.call(&request, ELECT_LEADERS_VERSION)?;
    ensure!(response.error_code.is_none(), "electing leaders: {:?}", response.error_code);
    let is_restored = |partition: &MetadataResponsePartition| {
        has_leader(partition) && partition.replica_nodes.first() == Some(&partition.leader_id)
    };
    wait(connection, topics, layout, is_restored).context("waiting for the preferred leaders")
}

/// Returns each partition's index and leader from the broker's metadata, skipping leaderless
/// partitions.
pub(crate) fn leaders(
    connection: &mut Connection,
    topic: &TopicName,
) -> Result<Vec<(i32, BrokerId)>> {
    let metadata = metadata(connection, std::slice::from_ref(topic))?;
    let partitions = metadata.topics.into_iter().flat_map(|topic| topic.partitions);
    Ok(partitions
        .filter(has_leader)
        .map(|partition| (partition.partition_index.0, partition.leader_id))
        .collect())
}

/// The high watermark of each partition.
pub(crate) type EndOffsets = BTreeMap<PartitionIndex, i64>;

pub(crate) fn end_offsets(leaders: &Leaders, topic: &TopicName) -> Result<EndOffsets> {
    let mut ends = EndOffsets::new();
    for (&leader, partitions) in leaders {
        ends.extend(end_offsets_on(&mut Connection::open(leader)?, topic, partitions)?);
    }
    Ok(ends)
}

/// Like [`end_offsets`], for the partitions of one leader.
pub(crate) fn end_offsets_on(
    leader: &mut Connection,
    topic: &TopicName,
    partitions: &[i32],
) -> Result<EndOffsets> {
    list_offsets(leader, topic, partitions, LATEST)
}

/// The first offset at or after `timestamp` in each partition, or -1.
pub(crate) fn list_offsets(
    leader: &mut Connection,
    topic: &TopicName,
    partitions: &[i32],
    timestamp: Timestamp,
) -> Result<BTreeMap<PartitionIndex, i64>> {
    let partitions = partitions.iter().map(|&index| ListOffsetsPartition {
        partition_index: index.into(),
        timestamp,
        ..ListOffsetsPartition::default()
    });
    let request = ListOffsetsRequest {
        topics: vec![ListOffsetsTopic { name: topic.clone(), partitions: partitions.collect() }],
        ..ListOffsetsRequest::default()
    };
    let topics = leader.call(&request, LIST_OFFSETS_VERSION)?.topics;
    let ends = topics.iter().flat_map(|topic| &topic.partitions).map(|found| {
        ensure!(found.error_code.is_none(), "ListOffsets of {topic}: {:?}", found.error_code);
        Ok((found.partition_index, found.offset.0))
    });
    ends.collect()
}

/// Returns the node id of the active controller.
pub(crate) fn active_controller(connection: &mut Connection) -> Result<BrokerId> {
    let partition = DescribeQuorumPartition { partition_index: 0.into() };
    let topic =
        DescribeQuorumTopic { topic_name: METADATA_TOPIC.into(), partitions: vec![partition] };
    let request = DescribeQuorumRequest { topics: vec![topic] };
    let response = connection.call(&request, DESCRIBE_QUORUM_VERSION)?;
    ensure!(response.error_code.is_none(), "describing the quorum: {:?}", response.error_code);
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let quorum = partitions.next().context("DescribeQuorum response has no partition")?;
    Ok(quorum.leader_id)
}

pub(crate) fn metadata(
    connection: &mut Connection,
    topics: &[TopicName],
) -> Result<MetadataResponse> {
    connection.call(&metadata_request(topics), METADATA_VERSION)
}

pub(crate) fn all_metadata(connection: &mut Connection) -> Result<MetadataResponse> {
    connection.call(&MetadataRequest { topics: None, ..metadata_request(&[]) }, METADATA_VERSION)
}

/// Connects, and waits for a first response. Many connections in a row would otherwise overflow the
/// listener's backlog.
pub(crate) fn accepted_connection(address: SocketAddr) -> Result<Connection> {
    let mut connection = Connection::open(address)?;
    metadata(&mut connection, &[])?;
    Ok(connection)
}

pub(crate) fn topic_id(connection: &mut Connection, topic: &TopicName) -> Result<TopicId> {
    let request = metadata_request(std::slice::from_ref(topic));
    let topics = connection.call(&request, METADATA_WITH_IDS_VERSION)?.topics;
    let found = topics.iter().find(|topic| topic.error_code.is_none());
    Ok(found.with_context(|| format!("unknown topic {topic}"))?.topic_id)
}

fn metadata_request(topics: &[TopicName]) -> MetadataRequest {
    let topics = topics.iter().map(|name| MetadataRequestTopic {
        name: Some(name.clone()),
        ..MetadataRequestTopic::default()
    });
    MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    }
}

/// Waits until every partition of the topics satisfies `predicate`.
fn wait(
    connection: &mut Connection,
    topics: &[TopicName],
    layout: TopicLayout,
    predicate: impl Fn(&MetadataResponsePartition) -> bool + Copy,
) -> Result<()> {
    wait::until("the partitions are ready", TIMEOUT, || {
        Ok(is_ready(&metadata(connection, topics)?, layout.partitions, predicate))
    })
}

pub(crate) fn is_ready(
    metadata: &MetadataResponse,
    partitions: i32,
    predicate: impl Fn(&MetadataResponsePartition) -> bool + Copy,
) -> bool {
    metadata.topics.iter().all(|topic| {
        let ready = topic.partitions.iter().filter(|partition| predicate(partition)).count();
        i32::try_from(ready).is_ok_and(|ready| ready >= partitions)
    })
}

pub(crate) fn has_full_isr(partition: &MetadataResponsePartition) -> bool {
    has_leader(partition) && partition.isr_nodes.len() == partition.replica_nodes.len()
}

fn has_leader(partition: &MetadataResponsePartition) -> bool {
    partition.error_code == ErrorCode::None && partition.leader_id.0 >= 0
}
