//! Types 17 and 19 to 23: Streams groups (KIP-1071).

use crate::api::streams_group_heartbeat::{Endpoint, KeyValue, Subtopology};
use crate::api::streams_group_topology_description_update::TopologyDescription;
use crate::{
    GroupEpoch, GroupId, GroupInstanceId, MemberEpoch, MemberId, PartitionIndex, Timestamp,
};

crate::versioned! {
    versions 17..=17, flexible never;

    message StreamsGroupMetadataKey {
        group_id: GroupId { 17.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message StreamsGroupMetadataValue {
        epoch: GroupEpoch { 0.. },
        metadata_hash: i64 { 0.. },
        validated_topology_epoch: i32 { 0.., tag 0, default -1 },
        last_assignment_configs: Option<Vec<KeyValue>> { 0.., tag 1 },
        stored_description_topology_epoch: i32 { 0.., tag 2, default -1 },
        failed_description_topology_epoch: i32 { 0.., tag 3, default -1 },
        /// An Ottla extension: when the last member left; -1 = unknown, or the group has members.
        emptied_at: Timestamp { 0.., tag 10470 },
    }
}

crate::versioned! {
    versions 19..=19, flexible never;

    message StreamsGroupMemberMetadataKey {
        group_id: GroupId { 19.. },
        member_id: MemberId { 19.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message StreamsGroupMemberMetadataValue {
        instance_id: Option<GroupInstanceId> { 0.. },
        rack_id: Option<String> { 0.. },
        client_id: String { 0.. },
        client_host: String { 0.. },
        rebalance_timeout_ms: i32 { 0.., default -1 },
        topology_epoch: i32 { 0.. },
        process_id: String { 0.. },
        user_endpoint: Option<Endpoint> { 0.. },
        client_tags: Vec<KeyValue> { 0.. },
    }
}

crate::versioned! {
    versions 20..=20, flexible never;

    message StreamsGroupTargetAssignmentMetadataKey {
        group_id: GroupId { 20.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message StreamsGroupTargetAssignmentMetadataValue {
        assignment_epoch: GroupEpoch { 0.. },
    }
}

crate::versioned! {
    versions 21..=21, flexible never;

    message StreamsGroupTargetAssignmentMemberKey {
        group_id: GroupId { 21.. },
        member_id: MemberId { 21.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message StreamsGroupTargetAssignmentMemberValue {
        active_tasks: Vec<StoredTaskIds> { 0.. },
        standby_tasks: Vec<StoredTaskIds> { 0.. },
        warmup_tasks: Vec<StoredTaskIds> { 0.. },
    }

    struct StoredTaskIds {
        subtopology_id: String { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
        /// The epoch since which the member has held each task. Only for current active tasks.
        assignment_epochs: Option<Vec<MemberEpoch>> { 0.., tag 0 },
    }
}

crate::versioned! {
    versions 22..=22, flexible never;

    message StreamsGroupCurrentMemberAssignmentKey {
        group_id: GroupId { 22.. },
        member_id: MemberId { 22.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: MemberEpoch { 0.. },
        previous_member_epoch: MemberEpoch { 0.. },
        /// 1 = stable, 2 = unrevoked tasks, 3 = unreleased tasks.
        state: i8 { 0.. },
        active_tasks: Vec<StoredTaskIds> { 0.. },
        standby_tasks: Vec<StoredTaskIds> { 0.. },
        warmup_tasks: Vec<StoredTaskIds> { 0.. },
        active_tasks_pending_revocation: Vec<StoredTaskIds> { 0.. },
        standby_tasks_pending_revocation: Vec<StoredTaskIds> { 0.. },
        warmup_tasks_pending_revocation: Vec<StoredTaskIds> { 0.. },
    }
}

crate::versioned! {
    versions 23..=23, flexible never;

    message StreamsGroupTopologyKey {
        group_id: GroupId { 23.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message StreamsGroupTopologyValue {
        epoch: i32 { 0.. },
        subtopologies: Vec<Subtopology> { 0.. },
        /// An Ottla extension: Kafka passes the description to a plugin (KIP-1331).
        description: Option<TopologyDescription> { 0.., tag 10000 },
    }
}
