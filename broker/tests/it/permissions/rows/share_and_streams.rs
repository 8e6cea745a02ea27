//! The rows of the APIs for share groups and Streams groups.

use protocol::{
    MemberEpoch, Request,
    acl::{
        Operation::{ClusterAction, Delete, Describe, Read},
        ResourceType::{Cluster, Group, Topic},
    },
    api::{
        self, delete_share_group_state as delete, initialize_share_group_state as initialize,
        read_share_group_state as read, read_share_group_state_summary as summary,
        write_share_group_state as write,
    },
};

use crate::permissions::{
    requests::{self, FIRST},
    row::{Row, row},
    world::{EMPTY_SHARE_GROUP, TOPIC, World},
};

/// A member that no group has.
const NOBODY: &str = "nobody";

pub(super) fn share_group_heartbeat(world: &World) -> Vec<Row> {
    let mut request = requests::join_share_group(world.share_group, NOBODY, &world.topic);
    request.member_epoch = MemberEpoch(5);
    vec![row("", request).needs(Read, Group).needs(Describe, Topic).may_fail()]
}

pub(super) fn share_group_describe(world: &World) -> Vec<Row> {
    use api::share_group_describe::ShareGroupDescribeRequest;
    let request = new!(ShareGroupDescribeRequest { group_ids: vec![world.share_group.into()] });
    vec![row("", request).needs(Describe, Group).needs(Describe, Topic)]
}

pub(super) fn share_fetch(world: &World) -> Vec<Row> {
    use api::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};
    let request = new!(ShareFetchRequest {
        group_id: Some(world.share_group.into()),
        member_id: Some(NOBODY.into()),
        max_records: 1,
        batch_size: 1,
        topics: vec![FetchTopic {
            topic_id: world.topic.id,
            partitions: vec![FetchPartition::default()]
        }]
    });
    vec![row("", request).needs(Read, Group).needs(Read, Topic).may_fail()]
}

pub(super) fn share_acknowledge(world: &World) -> Vec<Row> {
    use api::share_acknowledge::ShareAcknowledgeRequest;
    // Without a session, the request does not reach the check of its topics.
    let request = new!(ShareAcknowledgeRequest {
        group_id: Some(world.share_group.into()),
        member_id: Some("without-a-session".into()),
        share_session_epoch: 1
    });
    vec![row("also Read on each topic", request).needs(Read, Group).may_fail()]
}

pub(super) fn describe_share_group_offsets(world: &World) -> Vec<Row> {
    use api::describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
        DescribeShareGroupOffsetsRequestTopic,
    };
    let request = |topics| DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup {
            group_id: world.share_group.into(),
            topics,
        }],
    };
    let topic = DescribeShareGroupOffsetsRequestTopic {
        topic_name: world.topic.name.clone(),
        partitions: vec![FIRST],
    };
    vec![
        row("", request(Some(vec![topic]))).needs(Describe, Group).needs(Describe, Topic),
        row("all topics", request(None)).needs(Describe, Group).lists(TOPIC, Describe, Topic),
    ]
}

pub(super) fn alter_share_group_offsets(world: &World) -> Vec<Row> {
    let request = requests::alter_share_offset(EMPTY_SHARE_GROUP, &world.topic);
    vec![row("", request).needs(Read, Group).needs(Read, Topic).may_fail()]
}

pub(super) fn delete_share_group_offsets(world: &World) -> Vec<Row> {
    use api::delete_share_group_offsets::{
        DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
    };
    let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name: world.topic.name.clone() }];
    let request = DeleteShareGroupOffsetsRequest { group_id: EMPTY_SHARE_GROUP.into(), topics };
    vec![row("", request).needs(Delete, Group).needs(Read, Topic).may_fail()]
}

fn share_state<R: Request + 'static>(request: R) -> Vec<Row> {
    vec![row("", request).needs(ClusterAction, Cluster).may_fail()]
}

/// Defines the rows of a request to the share coordinator, for a topic that does not exist.
macro_rules! share_state_rows {
    ($($api:ident::{$request:ident, $topic:ident},)*) => {$(
        pub(super) fn $api() -> Vec<Row> {
            let topic_id = crate::client::Topic::unknown().id;
            let topics = vec![$api::$topic { topic_id, partitions: vec![Default::default()] }];
            share_state($api::$request { group_id: NOBODY.into(), topics })
        }
    )*};
}

share_state_rows! {
    initialize::{InitializeShareGroupStateRequest, InitializeStateData},
    read::{ReadShareGroupStateRequest, ReadStateData},
    write::{WriteShareGroupStateRequest, WriteStateData},
    delete::{DeleteShareGroupStateRequest, DeleteStateData},
    summary::{ReadShareGroupStateSummaryRequest, ReadStateSummaryData},
}

pub(super) fn streams_group_heartbeat(world: &World) -> Vec<Row> {
    let request = requests::join_streams_group(world.streams_group, &world.topic);
    vec![row("", request).needs(Read, Group).needs(Describe, Topic)]
}

pub(super) fn streams_group_describe(world: &World) -> Vec<Row> {
    use api::streams_group_describe::StreamsGroupDescribeRequest;
    let request = new!(StreamsGroupDescribeRequest { group_ids: vec![world.streams_group.into()] });
    vec![row("", request).needs(Describe, Group).needs(Describe, Topic)]
}

pub(super) fn streams_group_topology_description_update(world: &World) -> Vec<Row> {
    use api::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
    let request = new!(StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: world.streams_group.into(),
        member_id: NOBODY.into()
    });
    vec![row("", request).needs(Read, Group).may_fail()]
}
