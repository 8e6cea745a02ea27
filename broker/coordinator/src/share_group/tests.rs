//! Tests of a share group's membership, and of the changes of its state.

use std::time::Duration;

use protocol::{
    ErrorCode, MemberEpoch, Offset, PartitionIndex, Uuid,
    api::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
};

use super::{Assignment, StateChange, assignor::assign};
use crate::{
    ClientContext, Response, ShareStateChanges, ShareStateStep, Topics,
    scenario::{GROUP, Scenario},
};

fn heartbeat(scenario: &mut Scenario, member: &str, epoch: i32) -> ShareGroupHeartbeatResponse {
    let request = ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member.into(),
        member_epoch: MemberEpoch(epoch),
        rack_id: None,
        subscribed_topic_names: (epoch == 0).then(|| vec!["jobs".into()]),
    };
    let context = ClientContext {
        api_version: 1,
        client_id: member.to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        random: Uuid([1; 16]),
        topic_access: None,
    };
    let request_id = prepare(scenario);
    let effects =
        scenario.groups.share_group_heartbeat(request_id, &context, &request, scenario.now);
    scenario.apply(effects);
    match scenario.take_response(request_id) {
        Some(Response::ShareGroupHeartbeat(response)) => response,
        other => panic!("unexpected response {other:?}"),
    }
}

fn prepare(scenario: &mut Scenario) -> crate::RequestId {
    scenario.groups.set_log_end_offset(Offset(i64::try_from(scenario.log.len()).unwrap()));
    scenario.next_request_id()
}

fn step(scenario: &mut Scenario, step: &ShareStateStep) -> Result<ShareStateChanges, ErrorCode> {
    let request_id = prepare(scenario);
    let effects = scenario.groups.step_share_state(request_id, &GROUP.into(), step, scenario.now);
    scenario.apply(effects);
    match scenario.take_response(request_id) {
        Some(Response::ShareState(result)) => result,
        other => panic!("unexpected response {other:?}"),
    }
}

/// Completes all recorded changes. Returns their start offsets, with `None` for a deletion.
fn complete_changes(scenario: &mut Scenario) -> Vec<Option<i64>> {
    let changes = step(scenario, &ShareStateStep::List).unwrap().changes;
    step(scenario, &ShareStateStep::Complete(changes.clone())).unwrap();
    let start_offset = |(_, change)| match change {
        StateChange::Initialize { start_offset, .. } => Some(start_offset.0),
        StateChange::Delete { .. } => None,
    };
    changes.into_iter().map(start_offset).collect()
}

fn assigned(response: &ShareGroupHeartbeatResponse) -> Option<usize> {
    let topics = &response.assignment.as_ref()?.topic_partitions;
    Some(topics.iter().map(|topic| topic.partitions.len()).sum())
}

fn delete(scenario: &mut Scenario) -> ErrorCode {
    let (request_id, groups) = (prepare(scenario), vec![GROUP.into()]);
    let effects =
        scenario.groups.delete_groups(request_id, groups, &scenario.offsets, scenario.now);
    scenario.apply(effects);
    match scenario.take_response(request_id) {
        Some(Response::DeleteGroups(response)) => response.results[0].error_code,
        other => panic!("unexpected response {other:?}"),
    }
}

#[test]
fn partitions_are_assigned_once_initialized_even_by_the_next_coordinator() {
    let mut scenario = Scenario::with_topics(&[("jobs", 2)]);
    let joined = heartbeat(&mut scenario, "a", 0);
    assert_eq!((assigned(&joined), joined.heartbeat_interval_ms), (Some(0), 250));
    scenario.fail_over();
    let effects = scenario.groups.process_timeouts(&scenario.offsets, scenario.now);
    assert_eq!(effects.share_state_due, Some(GROUP.into()));
    assert_eq!(complete_changes(&mut scenario), [Some(-1), Some(-1)]);
    let stable = heartbeat(&mut scenario, "a", joined.member_epoch.0);
    assert_eq!((assigned(&stable), stable.heartbeat_interval_ms), (Some(2), 5000));

    // The response was lost.
    assert_eq!(heartbeat(&mut scenario, "a", joined.member_epoch.0), stable);
    assert_eq!(assigned(&heartbeat(&mut scenario, "a", stable.member_epoch.0)), None);
    assert_eq!(heartbeat(&mut scenario, "a", 99).error_code, ErrorCode::FencedMemberEpoch);

    scenario.set_topic("jobs", 3);
    heartbeat(&mut scenario, "a", stable.member_epoch.0);
    assert_eq!(complete_changes(&mut scenario), [Some(0)]);
    assert_eq!(assigned(&heartbeat(&mut scenario, "a", stable.member_epoch.0)), Some(3));
}

#[test]
fn loaded_member_expires_but_the_group_does_not() {
    let mut scenario = Scenario::with_topics(&[("jobs", 1)]);
    let epoch = heartbeat(&mut scenario, "a", 0).member_epoch;
    complete_changes(&mut scenario);
    let described = scenario.groups.describe_share_group(&GROUP.into());
    scenario.fail_over();
    assert_eq!(scenario.groups.describe_share_group(&GROUP.into()), described);
    scenario.advance_time(Duration::from_hours(30 * 24));
    assert_eq!(heartbeat(&mut scenario, "a", epoch.0).error_code, ErrorCode::UnknownMemberId);
    assert_eq!(scenario.groups.describe_share_group(&GROUP.into()).unwrap().group_state, "Empty");
}

#[test]
fn full_group_and_invalid_heartbeats_are_refused() {
    let mut config = crate::GroupConfig::default();
    config.share.max_size = 1;
    let mut scenario = Scenario::with_config(config);
    assert_eq!(heartbeat(&mut scenario, "a", 1).error_code, ErrorCode::UnknownMemberId);
    assert_eq!(heartbeat(&mut scenario, "a", 0).error_code, ErrorCode::None);
    assert_eq!(heartbeat(&mut scenario, "b", 0).error_code, ErrorCode::GroupMaxSizeReached);
    for (member, epoch) in [("", 0), (&"x".repeat(37), 0), ("a", -2)] {
        assert_eq!(heartbeat(&mut scenario, member, epoch).error_code, ErrorCode::InvalidRequest);
    }
}

#[test]
fn offsets_change_only_in_an_empty_group_which_is_deleted_after_its_state() {
    let mut scenario = Scenario::with_topics(&[("jobs", 1)]);
    let topic = scenario.cluster.by_name(&"jobs".into()).unwrap();
    let alter = |offset| {
        ShareStateStep::AlterOffsets(vec![(topic.clone(), PartitionIndex(0), Offset(offset))])
    };
    step(&mut scenario, &alter(7)).unwrap();
    let replaced = step(&mut scenario, &alter(9)).unwrap().changes;
    step(&mut scenario, &ShareStateStep::Complete(replaced)).unwrap();
    scenario.fail_over();
    assert_eq!(complete_changes(&mut scenario), [Some(9)]);

    assert_eq!(assigned(&heartbeat(&mut scenario, "a", 0)), Some(1));
    assert_eq!(step(&mut scenario, &alter(0)), Err(ErrorCode::NonEmptyGroup));
    assert_eq!(delete(&mut scenario), ErrorCode::NonEmptyGroup);
    heartbeat(&mut scenario, "a", -1);
    assert_eq!(delete(&mut scenario), ErrorCode::CoordinatorLoadInProgress);
    assert_eq!(complete_changes(&mut scenario), [None]);
    assert_eq!(delete(&mut scenario), ErrorCode::None);
    scenario.fail_over();
    assert_eq!(delete(&mut scenario), ErrorCode::GroupIdNotFound);
}

#[test]
fn state_of_a_deleted_topic_is_deleted() {
    let mut scenario = Scenario::with_topics(&[("jobs", 1)]);
    heartbeat(&mut scenario, "a", 0);
    complete_changes(&mut scenario);
    scenario.set_topic("jobs", 0);
    assert!(step(&mut scenario, &ShareStateStep::DeleteMissingTopics).unwrap().has_missing_topics);
    assert_eq!(complete_changes(&mut scenario), [None]);
    assert_eq!(scenario.groups.share_partitions(&GROUP.into()), Ok(Vec::new()));
}

#[test]
fn state_of_a_topic_in_the_trash_is_hidden_until_its_undelete_or_purge() {
    let mut scenario = Scenario::with_topics(&[("jobs", 1)]);
    let jobs = scenario.topic_id("jobs");
    heartbeat(&mut scenario, "a", 0);
    complete_changes(&mut scenario);

    scenario.trash_topic("jobs");
    assert!(!step(&mut scenario, &ShareStateStep::DeleteMissingTopics).unwrap().has_missing_topics);
    assert_eq!(scenario.groups.share_partitions(&GROUP.into()), Ok(Vec::new()));

    scenario.undelete_topic(jobs, "rescued");
    let partitions = scenario.groups.share_partitions(&GROUP.into());
    assert_eq!(partitions, Ok(vec![(jobs, PartitionIndex(0))]));

    scenario.trash_topic("rescued");
    scenario.cluster.purge(jobs);
    scenario.report_deleted_topic(jobs);
    assert!(step(&mut scenario, &ShareStateStep::DeleteMissingTopics).unwrap().has_missing_topics);
    assert_eq!(complete_changes(&mut scenario), [None]);
}

#[test]
fn assignor_is_even_and_sticky_as_members_join() {
    for count in 1..12 {
        let partitions: Assignment =
            (0..count).map(|it| (Uuid([1; 16]), PartitionIndex(it))).collect();
        let mut current = Vec::new();
        for members in 1..30_usize {
            current.push(Assignment::new());
            current = assign(&partitions, &current.iter().collect::<Vec<_>>());
            let sharers = |partition| current.iter().filter(|it| it.contains(partition)).count();
            assert!(partitions.iter().all(|it| sharers(it) == members.div_ceil(partitions.len())));
            let sizes = || current.iter().map(Assignment::len);
            let (min, max) = (sizes().min().unwrap(), sizes().max().unwrap());
            assert!(min >= 1 && max - min <= 1, "{count} partitions: {current:?}");
            assert_eq!(assign(&partitions, &current.iter().collect::<Vec<_>>()), current);
        }
    }
}
