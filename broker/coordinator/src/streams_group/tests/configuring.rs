//! Topologies: their validation, their internal topics, their statuses and their descriptions.

use protocol::api::{
    streams_group_heartbeat::{
        CopartitionGroup, KeyValue, STATUS_INCORRECTLY_PARTITIONED_TOPICS,
        STATUS_MISSING_INTERNAL_TOPICS, STATUS_MISSING_SOURCE_TOPICS,
    },
    streams_group_topology_description_update::{
        StreamsGroupTopologyDescriptionUpdateRequest, TopologyDescription,
        TopologyDescriptionSubtopology,
    },
};

use super::*;

/// Subtopology 0 repartitions `words`, and 1 joins the result with `users`.
fn joining(fixed: i32) -> Vec<Subtopology> {
    let group = CopartitionGroup {
        source_topics: vec![0],
        repartition_source_topics: vec![0],
        ..Default::default()
    };
    let join = Subtopology {
        repartition_source_topics: vec![TopicInfo { partitions: fixed, ..topic("by-user") }],
        state_changelog_topics: vec![topic("joined")],
        copartition_groups: vec![group],
        ..reading("1", &["users"])
    };
    let sinks = vec!["by-user".into()];
    vec![join, Subtopology { repartition_sink_topics: sinks, ..reading("0", &["words"]) }]
}

/// The result of a first join, with 6 partitions in `words` and 3 in `users`.
fn join(subtopologies: Vec<Subtopology>) -> StreamsHeartbeat {
    let mut group = Scenario::with_topics(&[("words", 6), ("users", 3)]);
    group.call_streams(&Thread::new("a1").with_topology(subtopologies).request())
}

fn missing(subtopologies: Vec<Subtopology>) -> Vec<String> {
    let topics = join(subtopologies).missing_topics;
    topics.iter().map(|topic| format!("{}:{}", topic.name, topic.partitions)).collect()
}

#[test]
fn internal_topics_get_the_derived_partition_counts() {
    assert_eq!(missing(joining(0)), ["by-user:3", "joined:3"]);
    let without_copartitioning = |fixed| {
        let mut subtopologies = joining(fixed);
        subtopologies[0].copartition_groups.clear();
        subtopologies
    };
    assert_eq!(missing(without_copartitioning(0)), ["by-user:6", "joined:6"]);
    assert_eq!(missing(without_copartitioning(2)), ["by-user:2", "joined:3"]);
    for subtopologies in [joining(2), without_copartitioning(i32::MAX)] {
        let result = join(subtopologies);
        let status = result.response.status.unwrap().remove(0).status_code;
        assert_eq!(
            (status, result.missing_topics),
            (STATUS_INCORRECTLY_PARTITIONED_TOPICS, vec![])
        );
    }
}

#[test]
fn invalid_topologies_are_refused() {
    let faults: [fn(&mut Vec<Subtopology>); 9] = [
        |it| it[0].copartition_groups[0].source_topics = vec![1],
        |it| it[0].copartition_groups[0].repartition_source_topics = vec![-1],
        |it| it[0].state_changelog_topics[0].partitions = 3,
        |it| it[0].repartition_source_topics[0].partitions = -1,
        |it| it[0].subtopology_id = "0".to_owned(),
        |it| it[1].repartition_sink_topics.clear(),
        |it| it[1].source_topics.clear(),
        |it| it[1].repartition_source_topics = vec![topic(it[1].source_topics.remove(0).as_str())],
        |it| it[1].source_topics = vec!["words".into(); 6000],
    ];
    for (index, fault) in faults.into_iter().enumerate() {
        let mut subtopologies = joining(0);
        fault(&mut subtopologies);
        let error = join(subtopologies).response.error_code;
        assert_eq!(error, ErrorCode::StreamsInvalidTopology, "fault {index}");
    }
    let regex = Subtopology { source_topic_regex: vec![".*".into()], ..reading("0", &["words"]) };
    assert_eq!(join(vec![regex]).response.error_code, ErrorCode::InvalidRequest);
}

/// KAFKA-19945, KAFKA-19661 and KAFKA-19730.
#[test]
fn statuses_follow_the_topics_and_a_group_that_is_not_ready_has_no_tasks() {
    let mut group = Scenario::new();
    let mut a = Thread::new("a1");
    for (name, partitions, status, tasks) in [
        ("other", 1, Some(STATUS_MISSING_SOURCE_TOPICS), 0),
        ("words", 2, Some(STATUS_MISSING_INTERNAL_TOPICS), 0),
        ("counts", 2, None, 2),
        ("words", 3, Some(STATUS_INCORRECTLY_PARTITIONED_TOPICS), 0),
        ("counts", 3, None, 3),
        ("counts", 0, Some(STATUS_MISSING_INTERNAL_TOPICS), 0),
        ("words", 0, Some(STATUS_MISSING_SOURCE_TOPICS), 0),
    ] {
        group.set_topic(name, partitions);
        group.poll_thread(&mut a);
        group.poll_thread(&mut a);
        assert_eq!((&a.statuses[..], a.owned.len()), (status.as_slice(), tasks), "{name}");
        group.fail_over();
        let described = group.streams_group();
        assert_eq!(described.group_state, if status.is_some() { "NotReady" } else { "Stable" });
        assert_eq!(described.topology.unwrap().subtopologies.unwrap().len(), 1);
    }
}

#[test]
fn failed_creation_is_reported_and_retried_after_two_heartbeat_intervals() {
    let mut group = Scenario::with_topics(&[("words", 2)]);
    let (mut a, id) = (Thread::new("a1"), GroupId::from(GROUP));
    group.poll_thread(&mut a);
    assert!(group.groups.begin_topic_creation(&id, group.now));
    assert!(!group.groups.begin_topic_creation(&id, group.now));
    group.groups.end_topic_creation(&id, Some("Too few brokers.".to_owned()), group.now);
    let detail = group.poll_thread(&mut a).status.unwrap().remove(0).status_detail;
    assert_eq!(detail, "Internal topics are missing: counts. Too few brokers.");
    group.advance_time(9 * SECOND);
    assert!(!group.groups.begin_topic_creation(&id, group.now));
    group.advance_time(SECOND);
    assert!(group.groups.begin_topic_creation(&id, group.now));
}

/// KAFKA-19162.
#[test]
fn only_an_empty_group_accepts_another_topology() {
    let with_configs = |keys: [&str; 2]| {
        let mut subtopologies = counting();
        let configs = keys.map(|key| KeyValue { key: key.to_owned(), value: String::new() });
        subtopologies[0].state_changelog_topics[0].topic_configs = configs.into();
        subtopologies
    };
    let mut group = coordinator(2, |_| {});
    group.set_topic("users", 5);
    let mut a = Thread::new("a1").with_topology(with_configs(["x", "y"]));
    let mut b = Thread::new("b1").with_topology(with_configs(["y", "x"]));
    group.settle_threads(&mut [&mut a, &mut b]);
    let mut c = Thread::new("c1").with_topology(vec![reading("0", &["users"])]);
    assert_eq!(group.poll_thread(&mut c).error_code, ErrorCode::InvalidRequest);
    group.stop_thread(&mut a, -1);
    group.stop_thread(&mut b, -1);
    group.settle_threads(&mut [&mut c]);
    assert_eq!(c.owned.len(), 5);
}

#[test]
fn description_is_requested_once_for_each_run_and_survives_a_failover() {
    let push = |group: &mut Scenario, member_id: &str, count| {
        let subtopology_id = "0".repeat(1000);
        let subtopologies =
            vec![TopologyDescriptionSubtopology { subtopology_id, nodes: vec![] }; count];
        let request = StreamsGroupTopologyDescriptionUpdateRequest {
            group_id: GroupId::from(GROUP),
            member_id: member_id.into(),
            topology_epoch: 0,
            topology_description: TopologyDescription { subtopologies, global_stores: vec![] },
        };
        let id = group.next_request_id();
        let effects = group.groups.update_topology_description(id, request, group.now);
        group.apply(effects);
        match group.take_response(id) {
            Some(Response::TopologyDescription(response)) => response.error_code,
            other => panic!("unexpected response {other:?}"),
        }
    };
    let mut group = coordinator(1, |_| {});
    let mut a = Thread::new("a1");
    assert!(group.poll_thread(&mut a).topology_description_required);
    assert_eq!(push(&mut group, "nobody", 1), ErrorCode::UnknownMemberId);
    assert_eq!(push(&mut group, "a1", 1), ErrorCode::None);
    group.fail_over();
    assert!(!group.poll_thread(&mut a).topology_description_required);
    assert!(group.streams_group().topology_description.is_some());

    group.stop_thread(&mut a, -1);
    group.poll_thread(&mut a);
    assert!(group.poll_thread(&mut a).topology_description_required);
    assert_eq!(push(&mut group, "a1", 1000), ErrorCode::StreamsTopologyDescriptionUpdateFailed);
    assert!(!group.poll_thread(&mut a).topology_description_required);
}

/// KAFKA-20885.
#[test]
fn endpoints_have_only_partitions_that_exist_and_are_sent_when_they_change() {
    let mut group = Scenario::with_topics(&[("words", 3), ("users", 1)]);
    let topology = || vec![reading("0", &["users", "words"])];
    let mut a = Thread::new("a1").with_topology(topology()).with_endpoint();
    group.settle_threads(&mut [&mut a]);
    let topics = a.endpoints.1[0].active_partitions.iter();
    let counts: Vec<_> = topics.map(|it| (it.topic.as_str(), it.partitions.len())).collect();
    assert_eq!(counts, [("users", 1), ("words", 3)]);
    group.fail_over();
    assert_eq!(group.poll_thread(&mut a).partitions_by_user_endpoint, None);
    let mut b = Thread::new("b1").with_topology(topology()).with_endpoint();
    group.settle_threads(&mut [&mut a, &mut b]);
    assert_eq!(a.endpoints.1.len(), 2);
    group.stop_thread(&mut a, -1);
    group.poll_thread(&mut b);
    assert_eq!(b.endpoints.1.len(), 1);
}
