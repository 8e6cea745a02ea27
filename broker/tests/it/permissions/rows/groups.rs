//! The rows of the APIs for groups and their offsets.

use protocol::{
    MemberEpoch,
    acl::{
        Operation::{Delete, Describe, Read},
        ResourceType::{Cluster, Group, Topic, TransactionalId},
    },
    api,
};

use crate::permissions::{
    requests::{self, FIRST},
    row::{Row, row},
    world::{GROUP, TOPIC, World},
};

/// A member that no group has.
const NOBODY: &str = "nobody";

pub(super) fn offset_commit(world: &World) -> Vec<Row> {
    vec![
        row("", requests::commit(world.group, &world.topic, 1))
            .needs(Read, Group)
            .needs(Read, Topic),
    ]
}

pub(super) fn offset_fetch(world: &World) -> Vec<Row> {
    vec![
        row("", requests::offsets(world.group, Some(&world.topic)))
            .needs(Describe, Group)
            .needs(Describe, Topic),
        row("all topics", requests::offsets(world.group, None))
            .needs(Describe, Group)
            .lists(TOPIC, Describe, Topic)
            .since(2),
    ]
}

pub(super) fn find_coordinator(world: &World) -> Vec<Row> {
    use api::find_coordinator::{KEY_GROUP, KEY_TRANSACTION};
    vec![
        row("a group", requests::find(KEY_GROUP, world.group)).needs(Describe, Group),
        row("a transactional id", requests::find(KEY_TRANSACTION, world.transaction))
            .needs(Describe, TransactionalId)
            .since(1),
    ]
}

pub(super) fn join_group(world: &World) -> Vec<Row> {
    use api::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
    let request = new!(JoinGroupRequest {
        group_id: world.group.into(),
        member_id: NOBODY.into(),
        session_timeout_ms: 10_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![new!(JoinGroupRequestProtocol { name: "range".to_owned() })]
    });
    vec![row("", request).needs(Read, Group).may_fail()]
}

pub(super) fn heartbeat(world: &World) -> Vec<Row> {
    use api::heartbeat::HeartbeatRequest;
    let request = new!(HeartbeatRequest { group_id: world.group.into(), member_id: NOBODY.into() });
    vec![row("", request).needs(Read, Group).may_fail()]
}

pub(super) fn leave_group(world: &World) -> Vec<Row> {
    use api::leave_group::{LeaveGroupRequest, MemberIdentity};
    let members = vec![new!(MemberIdentity { member_id: NOBODY.into() })];
    let request =
        LeaveGroupRequest { group_id: world.group.into(), member_id: NOBODY.into(), members };
    vec![row("", request).needs(Read, Group).may_fail()]
}

pub(super) fn sync_group(world: &World) -> Vec<Row> {
    use api::sync_group::SyncGroupRequest;
    let request = new!(SyncGroupRequest {
        group_id: world.group.into(),
        member_id: NOBODY.into(),
        protocol_type: Some("consumer".to_owned()),
        protocol_name: Some("range".to_owned())
    });
    vec![row("", request).needs(Read, Group).may_fail()]
}

pub(super) fn describe_groups(world: &World) -> Vec<Row> {
    use api::describe_groups::DescribeGroupsRequest;
    vec![
        row("", new!(DescribeGroupsRequest { groups: vec![world.group.into()] }))
            .needs(Describe, Group),
    ]
}

pub(super) fn list_groups() -> Vec<Row> {
    let listing =
        |on| row("", api::list_groups::ListGroupsRequest::default()).lists(GROUP, Describe, on);
    vec![listing(Group), listing(Cluster)]
}

pub(super) fn delete_groups(world: &World) -> Vec<Row> {
    // The group has a member, so it stays.
    let groups_names = vec![world.consumer_group.into()];
    vec![
        row("", api::delete_groups::DeleteGroupsRequest { groups_names })
            .needs(Delete, Group)
            .may_fail(),
    ]
}

pub(super) fn offset_delete(world: &World) -> Vec<Row> {
    use api::offset_delete::{
        OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
    };
    let partitions = vec![OffsetDeleteRequestPartition { partition_index: FIRST }];
    let topics = vec![OffsetDeleteRequestTopic { name: world.topic.name.clone(), partitions }];
    let request = OffsetDeleteRequest { group_id: world.group.into(), topics };
    vec![row("", request).needs(Delete, Group).needs(Read, Topic).may_fail()]
}

pub(super) fn consumer_group_heartbeat(world: &World) -> Vec<Row> {
    let mut request = requests::join(world.consumer_group, NOBODY);
    request.member_epoch = MemberEpoch(5);
    request.subscribed_topic_names = Some(vec![world.topic.name.clone()]);
    vec![row("", request).needs(Read, Group).needs(Describe, Topic).may_fail()]
}

pub(super) fn consumer_group_describe(world: &World) -> Vec<Row> {
    use api::consumer_group_describe::ConsumerGroupDescribeRequest;
    // CVE-2026-41115: Describe on the group, as documented, and not Read.
    let request =
        new!(ConsumerGroupDescribeRequest { group_ids: vec![world.consumer_group.into()] });
    vec![row("", request).needs(Describe, Group).needs(Describe, Topic)]
}
