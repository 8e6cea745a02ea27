//! The fields of each record type. A field that is added in `protocol` fails to compile here.

use protocol::{
    api::{
        read_share_group_state::{LogEpoch, StateBatch},
        streams_group_heartbeat::{CopartitionGroup, Endpoint, KeyValue, Subtopology, TopicInfo},
        streams_group_topology_description_update::{
            TopologyDescription, TopologyDescriptionGlobalStore, TopologyDescriptionNode,
            TopologyDescriptionSubtopology,
        },
    },
    consumer_protocol::{
        ConsumerProtocolAssignment, ConsumerProtocolSubscription,
        TopicPartitions as OwnedPartitions,
    },
    group_record::*,
    share_record::{ShareChangeKey, ShareChangeValue, ShareSnapshotKey, ShareSnapshotValue},
    transaction_record::{PartitionsSchema, TransactionLogKey, TransactionLogValue},
};

use super::json::{Embedded, State, ToJson, write_object};

const MEMBER_STATES: &[&str] = &["Stable", "UnrevokedPartitions", "UnreleasedPartitions"];
const STREAMS_MEMBER_STATES: &[&str] = &["", "Stable", "UnrevokedTasks", "UnreleasedTasks"];
const TRANSACTION_STATES: &[&str] =
    &["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];
const DELIVERY_STATES: &[&str] =
    &["Available", "Acquired", "Acknowledged", "Archiving", "Archived"];

type Subscription = Embedded<ConsumerProtocolSubscription>;
type Assignment = Embedded<ConsumerProtocolAssignment>;

/// Writes a struct as an object. `field = expression` shows a field in another form.
macro_rules! object {
    ($value:expr, $out:expr, $name:ident { $($field:ident $(= $shown:expr)?),* }) => {{
        let $name { $($field),* } = $value;
        $($(let $field = &$shown;)?)*
        write_object(&[$((stringify!($field), $field)),*], $out);
    }};
}

macro_rules! objects {
    ($($name:ident $fields:tt)*) => {$(
        impl ToJson for $name {
            fn write(&self, out: &mut String) {
                object!(self, out, Self $fields);
            }
        }
    )*};
}

objects! {
    OffsetCommitKey { group, topic, partition }
    OffsetCommitValue {
        offset, leader_epoch, metadata, commit_timestamp, expire_timestamp, topic_id, is_copied,
        rewound_from
    }
    ParkedOffsetKey { group, topic_id, partition }
    ParkedOffsetValue { offset, leader_epoch, metadata, commit_timestamp, is_copied, rewound_from }
    GroupMetadataKey { group }
    GroupMetadataValue {
        protocol_type, generation, protocol, leader, current_state_timestamp,
        members = classic_members(members, protocol_type)
    }
    ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id }
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch, previous_member_epoch, state = State(*state, MEMBER_STATES),
        assigned_partitions, partitions_pending_revocation
    }
    TopicPartitions { topic_id, partitions, assignment_epochs }
    ConsumerGroupMemberMetadataKey { group_id, member_id }
    ConsumerGroupMemberMetadataValue {
        instance_id, rack_id, client_id, client_host, subscribed_topic_names,
        subscribed_topic_regex, rebalance_timeout_ms, server_assignor, classic_member_metadata
    }
    ClassicMemberMetadata { session_timeout_ms, supported_protocols }
    ClassicProtocol { name, metadata = Subscription::new(metadata, true) }
    ConsumerGroupMetadataKey { group_id }
    ConsumerGroupMetadataValue { epoch, metadata_hash, emptied_at }
    ConsumerGroupPartitionMetadataKey { group_id }
    ConsumerGroupPartitionMetadataValue { topics }
    TopicMetadata { topic_id, topic_name, num_partitions, partition_metadata }
    PartitionMetadata { partition, racks }
    ConsumerGroupRegularExpressionKey { group_id, regular_expression }
    ConsumerGroupRegularExpressionValue { topics, version, timestamp }
    ConsumerGroupTargetAssignmentMemberKey { group_id, member_id }
    ConsumerGroupTargetAssignmentMemberValue { topic_partitions }
    ConsumerGroupTargetAssignmentMetadataKey { group_id }
    ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch }
    ShareGroupMemberMetadataKey { group_id, member_id }
    ShareGroupMemberMetadataValue { rack_id, client_id, client_host, subscribed_topic_names }
    ShareGroupMetadataKey { group_id }
    ShareGroupMetadataValue { epoch, metadata_hash }
    ShareGroupTargetAssignmentMetadataKey { group_id }
    ShareGroupTargetAssignmentMetadataValue { assignment_epoch }
    ShareGroupTargetAssignmentMemberKey { group_id, member_id }
    ShareGroupTargetAssignmentMemberValue { topic_partitions }
    ShareGroupCurrentMemberAssignmentKey { group_id, member_id }
    ShareGroupCurrentMemberAssignmentValue {
        member_epoch, previous_member_epoch, state = State(*state, MEMBER_STATES),
        assigned_partitions
    }
    ShareGroupStatePartitionMetadataKey { group_id }
    ShareGroupStatePartitionMetadataValue {
        initializing_topics, initialized_topics, deleting_topics, mirrored_starts
    }
    MirroredStart { topic_id, partition, offset }
    TopicPartitionsInfo { topic_id, topic_name, partitions, sequence, start_offset }
    DeletingTopic { topic_id, topic_name, sequence, partitions }
    StreamsGroupMetadataKey { group_id }
    StreamsGroupMetadataValue {
        epoch, metadata_hash, validated_topology_epoch, last_assignment_configs,
        stored_description_topology_epoch, failed_description_topology_epoch, emptied_at
    }
    StreamsGroupMemberMetadataKey { group_id, member_id }
    StreamsGroupMemberMetadataValue {
        instance_id, rack_id, client_id, client_host, rebalance_timeout_ms, topology_epoch,
        process_id, user_endpoint, client_tags
    }
    StreamsGroupTargetAssignmentMetadataKey { group_id }
    StreamsGroupTargetAssignmentMetadataValue { assignment_epoch }
    StreamsGroupTargetAssignmentMemberKey { group_id, member_id }
    StreamsGroupTargetAssignmentMemberValue { active_tasks, standby_tasks, warmup_tasks }
    StoredTaskIds { subtopology_id, partitions, assignment_epochs }
    StreamsGroupCurrentMemberAssignmentKey { group_id, member_id }
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch, previous_member_epoch, state = State(*state, STREAMS_MEMBER_STATES),
        active_tasks, standby_tasks, warmup_tasks, active_tasks_pending_revocation,
        standby_tasks_pending_revocation, warmup_tasks_pending_revocation
    }
    StreamsGroupTopologyKey { group_id }
    StreamsGroupTopologyValue { epoch, subtopologies, description }
    Subtopology {
        subtopology_id, source_topics, source_topic_regex, state_changelog_topics,
        repartition_sink_topics, repartition_source_topics, copartition_groups
    }
    TopicInfo { name, partitions, replication_factor, topic_configs }
    KeyValue { key, value }
    CopartitionGroup { source_topics, source_topic_regex, repartition_source_topics }
    Endpoint { host, port }
    TopologyDescription { subtopologies, global_stores }
    TopologyDescriptionSubtopology { subtopology_id, nodes }
    TopologyDescriptionNode { name, node_type, source_topics, sink_topic, stores, successors }
    TopologyDescriptionGlobalStore { source, processor }
    TransactionLogKey { transactional_id }
    TransactionLogValue {
        producer_id, producer_epoch, transaction_timeout_ms,
        transaction_status = State(*transaction_status, TRANSACTION_STATES), transaction_partitions,
        transaction_last_update_timestamp_ms, transaction_start_timestamp_ms, previous_producer_id,
        next_producer_id, client_transaction_version, last_producer_epoch
    }
    PartitionsSchema { topic, partition_ids }
    ShareSnapshotKey { group_id, topic_id, partition }
    ShareSnapshotValue {
        snapshot_epoch, state_epoch, leader_epoch, start_offset, delivery_complete_count,
        create_timestamp, write_timestamp, state_batches, sequence, log_epochs,
        defaults_to_earliest
    }
    ShareChangeKey { group_id, topic_id, partition, index }
    ShareChangeValue { create_timestamp, start_offset, state_batches }
    LogEpoch { epoch, start_offset }
    StateBatch {
        first_offset, last_offset, delivery_state = State(*delivery_state, DELIVERY_STATES),
        delivery_count
    }
    ConsumerProtocolSubscription { topics, user_data, owned_partitions, generation_id, rack_id }
    OwnedPartitions { topic, partitions }
    ConsumerProtocolAssignment { assigned_partitions, user_data }
}

/// Only the group's protocol type says whether a member's bytes are the consumer protocol's.
struct ClassicMember<'a> {
    member: &'a MemberMetadata,
    is_consumer: bool,
}

fn classic_members<'a>(all: &'a [MemberMetadata], protocol_type: &str) -> Vec<ClassicMember<'a>> {
    let is_consumer = protocol_type == "consumer";
    all.iter().map(|member| ClassicMember { member, is_consumer }).collect()
}

impl ToJson for ClassicMember<'_> {
    fn write(&self, out: &mut String) {
        object! { self.member, out, MemberMetadata {
            member_id, group_instance_id, client_id, client_host, rebalance_timeout,
            session_timeout, subscription = Subscription::new(subscription, self.is_consumer),
            assignment = Assignment::new(assignment, self.is_consumer)
        } }
    }
}
