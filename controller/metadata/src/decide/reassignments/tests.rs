//! Tests of the reassignment requests: bad input, listing and events.

use protocol::api::{
    create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
    list_partition_reassignments::ListPartitionReassignmentsTopics,
};

use super::*;
use crate::{
    CORDONED_LOG_DIRS, ConfigResource, Event,
    record::ConfigRecord,
    test_cluster::{TestCluster, brokers, directory, reassignment},
};

/// Four brokers, and topic `t` with two partitions on brokers 1 and 2.
fn cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_on("t", &[&[1, 2], &[1, 2]]);
    cluster
}

fn decide(
    cluster: &mut TestCluster,
    request: &AlterPartitionReassignmentsRequest,
    usage: &DiskUsage,
    full: &FullLogDirs,
) -> Vec<ErrorCode> {
    let response = cluster.decide(|image, context| {
        image.alter_partition_reassignments(request, usage, full, context.settings)
    });
    let results = response.responses.iter().flat_map(|topic| &topic.partitions);
    results.map(|result| result.error_code).collect()
}

fn errors(
    cluster: &mut TestCluster,
    request: &AlterPartitionReassignmentsRequest,
) -> Vec<ErrorCode> {
    decide(cluster, request, &DiskUsage::default(), &FullLogDirs::new())
}

#[test]
fn invalid_target_is_refused_with_its_reason() {
    let mut cluster = cluster();
    cluster.fence(3);
    let resource = ConfigResource::broker(BrokerId(4));
    let cordon = ConfigRecord {
        resource_type: resource.kind.code(),
        resource_name: resource.name,
        name: CORDONED_LOG_DIRS.to_owned(),
        value: Some("*".to_owned()),
    };
    cluster.commit(vec![cordon.into()]);
    let before = cluster.image.clone();
    let cases: [(&[i32], _); 6] = [
        (&[], "an empty replica list"),
        (&[1, 1], "the broker 1 more than once"),
        (&[1, 9], "broker 9, but no such broker is registered"),
        (&[-1], "broker -1, but no such broker is registered"),
        (&[1, 3], "broker 3, but it is fenced"),
        (&[1, 4], "broker 4, but all its log directories are cordoned"),
    ];
    for (target, reason) in cases {
        let refusal = cluster.reassign("t", Some(target)).unwrap_err();
        assert_eq!(refusal.error, ErrorCode::InvalidReplicaAssignment);
        assert!(refusal.message.contains(reason), "{refusal:?}");
    }
    let unknown = cluster.reassign("u", Some(&[1])).unwrap_err();
    assert_eq!(unknown.error, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(cluster.image, before);
}

#[test]
fn partitions_fail_on_their_own_unless_the_request_is_atomic() {
    let mut cluster = cluster();
    let mut request = reassignment("t", &[Some(&[3, 4]), Some(&[3, 9]), Some(&[3, 4])]);
    let (invalid, unknown) =
        (ErrorCode::InvalidReplicaAssignment, ErrorCode::UnknownTopicOrPartition);
    request.is_atomic = true;
    assert_eq!(
        errors(&mut cluster, &request),
        [ErrorCode::OperationNotAttempted, invalid, unknown]
    );
    assert_eq!(cluster.image.reassigning_partitions().count(), 0);
    request.is_atomic = false;
    assert_eq!(errors(&mut cluster, &request), [ErrorCode::None, invalid, unknown]);
    assert_eq!(cluster.image.reassigning_partitions().count(), 1);
}

#[test]
fn partition_that_is_named_twice_is_refused() {
    let mut request = reassignment("t", &[Some(&[3, 4])]);
    request.topics.extend(reassignment("t", &[Some(&[1])]).topics);
    assert_eq!(errors(&mut cluster(), &request), [ErrorCode::InvalidRequest; 2]);
}

#[test]
fn oversized_request_is_refused_as_a_whole() {
    let request = reassignment("t", &vec![None; PARTITIONS_PER_REQUEST_MAX + 1]);
    assert_eq!(check_size(&request).unwrap_err().error, ErrorCode::PolicyViolation);
    assert_eq!(errors(&mut cluster(), &request), []);
}

#[test]
fn replication_factor_is_compared_with_the_current_target() {
    let mut cluster = cluster();
    cluster.reassign("t", Some(&[2, 3, 4])).unwrap();
    let mut request = reassignment("t", &[Some(&[1, 3, 4]), Some(&[1, 3, 4])]);
    request.allow_replication_factor_change = false;
    assert_eq!(
        errors(&mut cluster, &request),
        [ErrorCode::None, ErrorCode::InvalidReplicationFactor]
    );
}

#[test]
fn free_space_must_hold_all_reassignments_to_a_broker() {
    let mut cluster = cluster();
    let id = cluster.image.topics().get("t").unwrap().id;
    let mut usage = DiskUsage::default();
    usage.partition_bytes.extend([0, 1].map(|index| ((id, PartitionIndex(index)), 60)));
    usage.free_bytes.insert(BrokerId(3), 100);
    let (request, full) = (reassignment("t", &[Some(&[1, 3]), Some(&[1, 3])]), FullLogDirs::new());
    // The second time, the first partition is in progress.
    for _ in 0..2 {
        let errors = decide(&mut cluster, &request, &usage, &full);
        assert_eq!(errors, [ErrorCode::None, ErrorCode::InvalidReplicaAssignment]);
    }
}

#[test]
fn full_broker_keeps_its_replicas_and_gains_none() {
    let full = FullLogDirs::from([1, 3].map(|id| (BrokerId(id), vec![directory(id, 1)])));
    let request = reassignment("t", &[Some(&[1, 4]), Some(&[1, 3])]);
    let errors = decide(&mut cluster(), &request, &DiskUsage::default(), &full);
    assert_eq!(errors, [ErrorCode::None, ErrorCode::InvalidReplicaAssignment]);
}

#[test]
fn list_has_the_requested_partitions_that_are_moving() {
    let mut cluster = cluster();
    cluster.reassign("t", Some(&[3, 2])).unwrap();
    let list = |named: Option<(&str, i32)>| {
        let topics = named.map(|(name, index)| {
            let partition_indexes = vec![PartitionIndex(index); 2];
            vec![ListPartitionReassignmentsTopics { name: name.into(), partition_indexes }]
        });
        let request = ListPartitionReassignmentsRequest { topics, ..Default::default() };
        let topics = cluster.image.list_partition_reassignments(&request).topics;
        topics.into_iter().flat_map(|topic| topic.partitions).collect::<Vec<_>>()
    };
    let moving = [OngoingPartitionReassignment {
        partition_index: PartitionIndex(0),
        replicas: brokers(&[3, 2, 1]),
        adding_replicas: brokers(&[3]),
        removing_replicas: brokers(&[1]),
    }];
    assert_eq!(list(None), moving);
    assert_eq!(list(Some(("t", 0))), moving);
    for other in [("t", 1), ("t", 7), ("u", 0)] {
        assert_eq!(list(Some(other)), []);
    }
}

#[test]
fn new_partitions_get_the_replication_factor_of_the_target() {
    let mut cluster = cluster();
    cluster.reassign("t", Some(&[3, 4])).unwrap();
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 3, assignments: None }];
    let request = CreatePartitionsRequest { topics, ..Default::default() };
    cluster.decide(|image, _| image.create_partitions(&request));
    assert_eq!(cluster.partition("t", 2).replicas.len(), 2);
}

#[test]
fn events_name_each_stage() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_on("t", &[&[1, 2, 3]]);
    let mut events = Vec::new();
    let targets: [Option<&[i32]>; 3] = [Some(&[3, 4]), None, Some(&[2, 3])];
    for target in targets {
        let (request, usage) = (reassignment("t", &[target]), DiskUsage::default());
        let image = &mut cluster.image;
        let decision = image.alter_partition_reassignments(
            &request,
            &usage,
            &FullLogDirs::new(),
            &cluster.settings,
        );
        for record in decision.records {
            events.extend(image.events(&record).map(|event| match event {
                Event::Reassignment(event) => format!("{:?} {event}", event.stage),
                Event::LeaderChanged(change) => format!("leader epoch {}", change.leader_epoch),
                other => format!("{other:?}"),
            }));
            image.replay(&record);
        }
    }
    let expected = [
        "Started t-0 from 1,2,3 to 3,4",
        "Cancelled t-0 from 1,2,3 to 3,4",
        "Started t-0 from 1,2,3 to 2,3",
        "Completed t-0 from 1,2,3 to 2,3",
        "leader epoch 2",
    ];
    assert_eq!(events, expected);
}
