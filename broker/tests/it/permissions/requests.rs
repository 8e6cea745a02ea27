//! The longer requests of the permission tests.

use bytes::Bytes;
use protocol::{
    BrokerId, MemberEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    api::{
        add_partitions_to_txn::{
            AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
        },
        alter_configs::{self, AlterConfigsRequest},
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestTopic,
        },
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        create_topics::{CreatableTopic, CreateTopicsRequest},
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        fetch::{FetchRequest, ReplicaState},
        find_coordinator::FindCoordinatorRequest,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
        },
        init_producer_id::InitProducerIdRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic},
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, Topology},
    },
    records::BatchOptions,
};

use crate::{
    client::{Topic, fetch_request},
    records::batch_with,
};

pub(super) const FIRST: PartitionIndex = PartitionIndex(0);

/// A producer that no coordinator knows.
pub(super) const STRANGER: (ProducerId, ProducerEpoch) = (ProducerId(999_999), ProducerEpoch(0));

pub(super) fn transactional_batch() -> Bytes {
    let (producer_id, producer_epoch) = STRANGER;
    let options = new!(BatchOptions {
        transactional: true,
        producer_id,
        producer_epoch,
        base_sequence: Sequence(0)
    });
    batch_with(&["value"], &options)
}

/// A fetch that claims to be from broker 77, at any version.
pub(super) fn follower_fetch(topic: &Topic) -> FetchRequest {
    let replica_id = BrokerId(77);
    let replica_state = new!(ReplicaState { replica_id });
    FetchRequest { replica_id, replica_state, ..fetch_request(topic, &[(0, 0)]) }
}

pub(super) fn topic_metadata(name: &str, allow_auto_topic_creation: bool) -> MetadataRequest {
    let topics = Some(vec![new!(MetadataRequestTopic { name: Some(name.into()) })]);
    new!(MetadataRequest { topics, allow_auto_topic_creation })
}

pub(super) fn create_topic(name: &str, validate_only: bool) -> CreateTopicsRequest {
    let topic =
        new!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 });
    new!(CreateTopicsRequest { topics: vec![topic], validate_only })
}

pub(super) fn delete_topic(name: &str) -> DeleteTopicsRequest {
    new!(DeleteTopicsRequest {
        topics: vec![new!(DeleteTopicState { name: Some(name.into()) })],
        topic_names: vec![name.into()],
        timeout_ms: 30_000
    })
}

pub(super) fn find(key_type: i8, key: &str) -> FindCoordinatorRequest {
    FindCoordinatorRequest { key: key.to_owned(), key_type, coordinator_keys: vec![key.to_owned()] }
}

pub(super) fn commit(group: &str, topic: &Topic, offset: i64) -> OffsetCommitRequest {
    let partition = new!(OffsetCommitRequestPartition {
        partition_index: FIRST,
        committed_offset: Offset(offset)
    });
    let (name, topic_id) = (topic.name.clone(), topic.id);
    let topics = vec![OffsetCommitRequestTopic { name, topic_id, partitions: vec![partition] }];
    new!(OffsetCommitRequest { group_id: group.into(), topics })
}

/// The offset of a topic's first partition, or else all offsets of the group.
pub(super) fn offsets(group: &str, topic: Option<&Topic>) -> OffsetFetchRequest {
    let topics = topic.map(|topic| {
        let (name, topic_id) = (topic.name.clone(), topic.id);
        vec![OffsetFetchRequestTopic { name, topic_id, partition_indexes: vec![FIRST] }]
    });
    let only = new!(OffsetFetchRequestGroup { group_id: group.into(), topics: topics.clone() });
    new!(OffsetFetchRequest { group_id: group.into(), topics, groups: vec![only] })
}

/// A member joins a group of the consumer protocol, without a subscription yet.
pub(super) fn join(group: &str, member: &str) -> ConsumerGroupHeartbeatRequest {
    new!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        member_epoch: MemberEpoch(0),
        rebalance_timeout_ms: 600_000,
        subscribed_topic_names: Some(Vec::new()),
        topic_partitions: Some(Vec::new())
    })
}

pub(super) fn init_transactions(id: &str) -> InitProducerIdRequest {
    new!(InitProducerIdRequest {
        transactional_id: Some(id.to_owned()),
        transaction_timeout_ms: 600_000
    })
}

/// In the forms of a producer and of a broker.
pub(super) fn add_partition(
    id: &str,
    (producer_id, producer_epoch): (ProducerId, ProducerEpoch),
    topic: &Topic,
) -> AddPartitionsToTxnRequest {
    let topics =
        vec![AddPartitionsToTxnTopic { name: topic.name.clone(), partitions: vec![FIRST] }];
    AddPartitionsToTxnRequest {
        transactions: vec![new!(AddPartitionsToTxnTransaction {
            transactional_id: id.into(),
            producer_id,
            producer_epoch,
            topics: topics.clone()
        })],
        v3_and_below_transactional_id: id.into(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: topics,
    }
}

pub(super) fn describe_config(resource_type: i8, name: &str) -> DescribeConfigsRequest {
    let resource = new!(DescribeConfigsResource { resource_type, resource_name: name.to_owned() });
    new!(DescribeConfigsRequest { resources: vec![resource], include_synonyms: true })
}

pub(super) fn set_config(
    resource_type: i8,
    name: &str,
    (key, value): (&str, &str),
) -> IncrementalAlterConfigsRequest {
    let (key, value) = (key.to_owned(), Some(value.to_owned()));
    let configs = vec![AlterableConfig { name: key, config_operation: SET, value }];
    let resource = AlterConfigsResource { resource_type, resource_name: name.to_owned(), configs };
    new!(IncrementalAlterConfigsRequest { resources: vec![resource] })
}

pub(super) fn replace_config(
    resource_type: i8,
    name: &str,
    (key, value): (&str, &str),
) -> AlterConfigsRequest {
    let (key, value) = (key.to_owned(), Some(value.to_owned()));
    let configs = vec![alter_configs::AlterableConfig { name: key, value }];
    let resource_name = name.to_owned();
    let resource = alter_configs::AlterConfigsResource { resource_type, resource_name, configs };
    new!(AlterConfigsRequest { resources: vec![resource] })
}

pub(super) fn join_share_group(
    group: &str,
    member: &str,
    topic: &Topic,
) -> ShareGroupHeartbeatRequest {
    new!(ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        subscribed_topic_names: Some(vec![topic.name.clone()])
    })
}

pub(super) fn alter_share_offset(group: &str, topic: &Topic) -> AlterShareGroupOffsetsRequest {
    let (topic_name, partitions) = (topic.name.clone(), vec![Default::default()]);
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name, partitions }];
    AlterShareGroupOffsetsRequest { group_id: group.into(), topics }
}

pub(super) fn join_streams_group(group: &str, topic: &Topic) -> StreamsGroupHeartbeatRequest {
    let subtopology = new!(Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec![topic.name.clone()]
    });
    new!(StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "thread".into(),
        rebalance_timeout_ms: 600_000,
        process_id: Some("process".to_owned()),
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new())
    })
}
