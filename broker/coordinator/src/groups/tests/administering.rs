//! Tests of the admin APIs: describing, listing and deleting groups and offsets.

use protocol::{
    ErrorCode, GroupId, PartitionIndex, TopicName,
    api::{
        list_groups::ListGroupsRequest,
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
        },
    },
    group_record::CoordinatorRecord,
};

use crate::{
    Response,
    scenario::{Client, GROUP, Scenario, subscription},
};

fn one_member() -> (Scenario, Client) {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::None);
    assert_eq!(group.commit(&a, "payments", 1), ErrorCode::None);
    (group, a)
}

#[test]
fn describe_returns_the_group_and_its_members() {
    let (mut group, a) = one_member();
    let described = group.groups.describe_group(6, &GroupId::from(GROUP));
    assert_eq!(described.group_state, "Stable");
    assert_eq!((&*described.protocol_type, &*described.protocol_data), ("consumer", "range"));
    let [member] = described.members.as_slice() else { panic!("expected exactly one member") };
    assert_eq!((&member.member_id, &*member.client_id), (&a.member_id, "a"));
    assert_eq!(member.member_metadata, subscription("range", "orders").metadata);
    assert_eq!(member.member_assignment, a.member_id.as_str());

    group.leave(&a);
    assert_eq!(group.groups.describe_group(6, &GroupId::from(GROUP)).group_state, "Empty");
}

#[test]
fn a_rebalancing_group_is_described_with_assignments_but_no_metadata() {
    let (mut group, a) = one_member();
    group.join_with_member_id(&mut Client::new("b"));
    let described = group.groups.describe_group(6, &GroupId::from(GROUP));
    assert_eq!((&*described.group_state, described.members.len()), ("PreparingRebalance", 2));
    assert!(described.members.iter().all(|member| member.member_metadata.is_empty()));
    assert_eq!(described.members[0].member_assignment, a.member_id.as_str());
}

#[test]
fn consumer_group_describe_refuses_an_empty_group_id() {
    let described = Scenario::new().groups.describe_consumer_group(&GroupId::from(""));
    assert_eq!(described.error_code, ErrorCode::InvalidGroupId);
}

#[test]
fn missing_group_is_dead_or_not_found_by_version() {
    let groups = Scenario::new().groups;
    let described = groups.describe_group(5, &GroupId::from(GROUP));
    assert_eq!((described.error_code, &*described.group_state), (ErrorCode::None, "Dead"));
    let described = groups.describe_group(6, &GroupId::from(GROUP));
    assert_eq!(described.error_code, ErrorCode::GroupIdNotFound);
    assert_eq!(described.error_message.as_deref(), Some("Group readers not found."));
}

#[test]
fn groups_are_listed_by_state_and_type() {
    let (group, _) = one_member();
    let listed = |states: &[&str], types: &[&str]| {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let request =
            ListGroupsRequest { states_filter: owned(states), types_filter: owned(types) };
        group.groups.list_groups(&request).count()
    };
    assert_eq!(listed(&[], &[]), 1);
    assert_eq!(listed(&["empty", " stable"], &["Classic"]), 1);
    assert_eq!(listed(&["Empty"], &[]), 0);
    assert_eq!(listed(&[], &["consumer"]), 0);
}

#[test]
fn only_an_empty_group_is_deleted_with_its_offsets() {
    let (mut group, a) = one_member();
    let delete = |group: &mut Scenario| {
        let request_id = group.next_request_id();
        let group_ids = vec![GroupId::from(GROUP)];
        let effects =
            group.groups.delete_groups(request_id, group_ids, &group.offsets.clone(), group.now);
        group.apply(effects);
        match group.take_response(request_id) {
            Some(Response::DeleteGroups(response)) => response.results[0].error_code,
            other => panic!("expected a DeleteGroups response, got {other:?}"),
        }
    };
    assert_eq!(delete(&mut group), ErrorCode::NonEmptyGroup);
    group.leave(&a);
    assert_eq!(delete(&mut group), ErrorCode::None);
    assert_eq!((group.committed("orders"), group.committed("payments")), (None, None));
    assert!(matches!(group.log.last(), Some(CoordinatorRecord::GroupMetadata(_, None))));
    assert_eq!(delete(&mut group), ErrorCode::GroupIdNotFound);
}

#[test]
fn only_offsets_of_unsubscribed_topics_can_be_deleted() {
    let (mut group, a) = one_member();
    let delete = |group: &mut Scenario, topic: &str| {
        let partition = OffsetDeleteRequestPartition { partition_index: PartitionIndex(0) };
        let topic =
            OffsetDeleteRequestTopic { name: TopicName::from(topic), partitions: vec![partition] };
        let request = OffsetDeleteRequest { group_id: GroupId::from(GROUP), topics: vec![topic] };
        let request_id = group.next_request_id();
        let effects =
            group.groups.offset_delete(request_id, request, &group.offsets.clone(), group.now);
        group.apply(effects);
        match group.take_response(request_id) {
            Some(Response::OffsetDelete(response)) => match response.topics.first() {
                Some(topic) => topic.partitions[0].error_code,
                None => response.error_code,
            },
            other => panic!("expected an OffsetDelete response, got {other:?}"),
        }
    };
    assert_eq!(delete(&mut group, "orders"), ErrorCode::GroupSubscribedToTopic);
    assert_eq!(delete(&mut group, "payments"), ErrorCode::None);
    assert_eq!(delete(&mut group, "payments"), ErrorCode::None, "deletion is idempotent");
    assert_eq!((group.committed("orders").is_some(), group.committed("payments")), (true, None));
    group.leave(&a);
    assert_eq!(delete(&mut group, "orders"), ErrorCode::None);
    assert_eq!(delete(&mut Scenario::new(), "orders"), ErrorCode::GroupIdNotFound);

    // Before the first generation, a consumer may be subscribed to any topic.
    let mut joining = Scenario::new();
    joining.join_with_member_id(&mut Client::new("a"));
    assert_eq!(delete(&mut joining, "payments"), ErrorCode::GroupSubscribedToTopic);
}
