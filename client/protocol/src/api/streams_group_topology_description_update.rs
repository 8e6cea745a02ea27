//! StreamsGroupTopologyDescriptionUpdate (key 93): a member stores the description of its group's
//! topology, for operators (KIP-1331).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use crate::{ErrorCode, GroupId, MemberId};

crate::api! {
    key StreamsGroupTopologyDescriptionUpdate, versions 0..=0, flexible 0..;

    /// Sent after a heartbeat response with `topology_description_required`.
    request StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: GroupId { 0.. },
        member_id: MemberId { 0.. },
        topology_epoch: i32 { 0.. },
        topology_description: TopologyDescription { 0.. },
    }

    struct TopologyDescription {
        subtopologies: Vec<TopologyDescriptionSubtopology> { 0.. },
        global_stores: Vec<TopologyDescriptionGlobalStore> { 0.. },
    }

    struct TopologyDescriptionSubtopology {
        subtopology_id: String { 0.. },
        nodes: Vec<TopologyDescriptionNode> { 0.. },
    }

    struct TopologyDescriptionNode {
        name: String { 0.. },
        node_type: i8 { 0.. },
        source_topics: Vec<String> { 0.. },
        sink_topic: Option<String> { 0.. },
        stores: Vec<String> { 0.. },
        successors: Vec<String> { 0.. },
    }

    struct TopologyDescriptionGlobalStore {
        source: TopologyDescriptionNode { 0.. },
        processor: TopologyDescriptionNode { 0.. },
    }

    /// The result.
    response StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
