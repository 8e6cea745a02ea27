//! StreamsGroupDescribe (key 89): the topology, members and tasks of Streams groups (KIP-1071).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |
//! | 1 | the topology's description (KIP-1331); `assignor_name` |

use super::streams_group_heartbeat::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};
use super::streams_group_topology_description_update::TopologyDescription;
use crate::{ErrorCode, GroupEpoch, GroupId, GroupInstanceId, MemberEpoch, MemberId, TopicName};

/// The request did not set `include_topology_description`.
pub const DESCRIPTION_NOT_REQUESTED: i8 = 0;
/// No member has sent a description of the topology.
pub const DESCRIPTION_NOT_STORED: i8 = 1;
/// The response has the description.
pub const DESCRIPTION_AVAILABLE: i8 = 3;

crate::api! {
    key StreamsGroupDescribe, versions 0..=1, flexible 0..;

    /// Describes Streams groups.
    request StreamsGroupDescribeRequest {
        group_ids: Vec<GroupId> { 0.. },
        include_authorized_operations: bool { 0.. },
        include_topology_description: bool { 1.. },
    }

    /// One entry for each group.
    response StreamsGroupDescribeResponse {
        throttle_time_ms: i32 { 0.. },
        groups: Vec<DescribedGroup> { 0.. },
    }

    struct DescribedGroup {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        group_id: GroupId { 0.. },
        group_state: String { 0.. },
        group_epoch: GroupEpoch { 0.. },
        assignment_epoch: GroupEpoch { 0.. },
        topology: Option<Topology> { 0.. },
        members: Vec<Member> { 0.. },
        /// A bit field (KIP-430); `i32::MIN` = not requested.
        authorized_operations: i32 { 0.., default i32::MIN },
        topology_description: Option<TopologyDescription> { 1.. },
        /// A `DESCRIPTION_*` constant, or 2 if the broker could not read the description.
        topology_description_status: i8 { 1.. },
        assignor_name: Option<String> { 1.. },
    }

    struct Topology {
        epoch: i32 { 0.. },
        subtopologies: Option<Vec<Subtopology>> { 0.. },
    }

    struct Subtopology {
        subtopology_id: String { 0.. },
        source_topics: Vec<TopicName> { 0.. },
        repartition_sink_topics: Vec<TopicName> { 0.. },
        state_changelog_topics: Vec<TopicInfo> { 0.. },
        repartition_source_topics: Vec<TopicInfo> { 0.. },
    }

    struct Member {
        member_id: MemberId { 0.. },
        member_epoch: MemberEpoch { 0.. },
        instance_id: Option<GroupInstanceId> { 0.. },
        rack_id: Option<String> { 0.. },
        client_id: String { 0.. },
        client_host: String { 0.. },
        topology_epoch: i32 { 0.. },
        process_id: String { 0.. },
        user_endpoint: Option<Endpoint> { 0.. },
        client_tags: Vec<KeyValue> { 0.. },
        task_offsets: Vec<TaskOffset> { 0.. },
        task_end_offsets: Vec<TaskOffset> { 0.. },
        assignment: Assignment { 0.. },
        target_assignment: Assignment { 0.. },
        is_classic: bool { 0.. },
    }

    struct Assignment {
        active_tasks: Vec<TaskIds> { 0.. },
        standby_tasks: Vec<TaskIds> { 0.. },
        warmup_tasks: Vec<TaskIds> { 0.. },
    }
}
