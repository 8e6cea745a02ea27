use protocol::{
    ProducerId, Timestamp,
    api::{
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        manage_restore::RestorableConfig,
        manage_trash::{ManageTrashRequest, UNDELETE},
    },
};

use super::*;
use crate::{Event, test_cluster::TestCluster};

const RESTORE_ID: Uuid = Uuid([250; 16]);

fn topic(name: &str) -> RestorableTopic {
    RestorableTopic {
        name: name.into(),
        source_name: name.into(),
        source_leader_epoch: LeaderEpoch(9),
        partition_count: 2,
        replication_factor: 1,
        ..RestorableTopic::default()
    }
}

fn request(action: i8, topics: Vec<RestorableTopic>) -> ManageRestoreRequest {
    ManageRestoreRequest { restore_id: RESTORE_ID, action, topics, validate_only: false }
}

fn send(cluster: &mut TestCluster, request: &ManageRestoreRequest) -> ManageRestoreResponse {
    cluster.decide(|image, context| image.manage_restore(request, context))
}

/// Begins to restore a topic, and returns it as `FINISH` needs it.
fn begin(cluster: &mut TestCluster, name: &str) -> RestorableTopic {
    let response = send(cluster, &request(BEGIN, vec![topic(name)]));
    assert_eq!(response.topics[0].error_code, ErrorCode::None);
    RestorableTopic { topic_id: response.topics[0].topic_id, ..topic(name) }
}

#[test]
fn begin_creates_closed_topics_once_and_overwrites_none() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_on("local", &[&[1]]);
    let unknown_config = RestorableConfig { name: "colour".to_owned(), value: "red".to_owned() };
    let topics = vec![
        topic("local"),
        RestorableTopic { configs: vec![unknown_config], ..topic("configured") },
        topic("t"),
        topic("__consumer_offsets"),
        RestorableTopic { partition_count: -1, ..topic("empty") },
        RestorableTopic { source_leader_epoch: LeaderEpoch(i32::MAX), ..topic("late") },
    ];
    let expected = [
        ErrorCode::TopicAlreadyExists,
        ErrorCode::InvalidConfig,
        ErrorCode::None,
        ErrorCode::InvalidTopicException,
        ErrorCode::InvalidPartitions,
        ErrorCode::InvalidRequest,
    ];
    let errors = |response: &ManageRestoreResponse| -> Vec<ErrorCode> {
        response.topics.iter().map(|result| result.error_code).collect()
    };

    let (before, all) = (cluster.image.clone(), request(BEGIN, topics));
    let dry_run = send(&mut cluster, &ManageRestoreRequest { validate_only: true, ..all.clone() });
    assert_eq!(errors(&dry_run), expected);
    assert_eq!(dry_run.topics[2].topic_id, TopicId::ZERO);
    assert!(cluster.image == before);

    let response = send(&mut cluster, &all);
    assert_eq!(errors(&response), expected);
    assert!(cluster.image.mirrors().is_restoring(response.topics[2].topic_id));
    assert!(cluster.partition("t", 1).leader_epoch > LeaderEpoch(9));
    assert_eq!(send(&mut cluster, &all), response);

    let other_source = RestorableTopic { source_name: "u".into(), ..topic("t") };
    let other_backup =
        ManageRestoreRequest { restore_id: Uuid([251; 16]), ..request(BEGIN, vec![topic("t")]) };
    for other in [request(BEGIN, vec![other_source]), other_backup] {
        assert_eq!(errors(&send(&mut cluster, &other)), [ErrorCode::TopicAlreadyExists]);
    }
    let twice = send(&mut cluster, &request(BEGIN, vec![topic("v"), topic("v")]));
    assert_eq!(twice.error_code, ErrorCode::InvalidRequest);
}

#[test]
fn closed_topic_grows_beyond_the_partitions_of_one_request() {
    let mut cluster = TestCluster::with_brokers(1);
    let restoring = begin(&mut cluster, "t");
    let sized =
        |partition_count| request(BEGIN, vec![RestorableTopic { partition_count, ..topic("t") }]);
    let count = |cluster: &TestCluster| cluster.image.topics().get("t").unwrap().partition_count();

    assert_eq!(send(&mut cluster, &sized(10_003)).topics[0].error_code, ErrorCode::PolicyViolation);
    // A second run starts with the first step again.
    for partition_count in [10_002, 2] {
        let response = send(&mut cluster, &sized(partition_count));
        assert_eq!((response.topics[0].error_code, count(&cluster)), (ErrorCode::None, 10_002));
    }
    assert_eq!(cluster.partition("t", 10_001).leader_epoch, cluster.partition("t", 0).leader_epoch);

    send(&mut cluster, &request(FINISH, vec![restoring]));
    send(&mut cluster, &sized(10_003));
    assert_eq!(count(&cluster), 10_002);
}

#[test]
fn finish_opens_all_topics_or_none() {
    let mut cluster = TestCluster::with_brokers(1);
    let (first, second) = (begin(&mut cluster, "a"), begin(&mut cluster, "b"));
    let ids = [first.topic_id, second.topic_id];

    let replaced = RestorableTopic { topic_id: Uuid([99; 16]), ..topic("b") };
    let refused = send(&mut cluster, &request(FINISH, vec![first.clone(), replaced]));
    assert_eq!(refused.error_code, ErrorCode::InvalidTopicException);
    assert!(ids.iter().all(|id| cluster.image.mirrors().is_restoring(*id)));

    // A repeated request does not extend the retention.
    let (finish, finished_at) = (request(FINISH, vec![first, second]), Timestamp(5_000));
    for now in [finished_at, Timestamp(6_000)] {
        cluster.now = now;
        assert_eq!(send(&mut cluster, &finish).error_code, ErrorCode::None);
        for id in ids {
            let state = cluster.image.mirrors().topic(id).unwrap();
            assert_eq!((state.is_stopped, state.created_at), (true, finished_at));
        }
    }
    assert!(cluster.image.has_left_producer_id(ProducerId(0)));
    assert!(send(&mut cluster, &request(BEGIN, vec![topic("a")])).topics[0].is_finished);
}

#[test]
fn start_and_end_of_a_restore_are_events() {
    let mut cluster = TestCluster::with_brokers(1);
    let mut created = cluster.image.clone();
    let topic_id = begin(&mut cluster, "t").topic_id;
    let started = MirrorTopicRecord::clone(cluster.image.mirrors().topic(topic_id).unwrap());
    let finished = MirrorTopicRecord { is_stopped: true, ..started.clone() };

    created.replay(&crate::record::TopicRecord { name: "t".into(), topic_id }.into());
    let kind = |image: &ClusterImage, state: &MirrorTopicRecord| match image
        .event(&state.clone().into())
    {
        Some(Event::Trash(event)) => Some(event.kind),
        _ => None,
    };
    assert_eq!(kind(&created, &started), Some("topic-restore-started"));
    assert_eq!(kind(&cluster.image, &finished), Some("topic-restore-finished"));
    assert_eq!(kind(&created, &finished), None, "an undelete");
}

#[test]
fn restoring_topic_stays_closed_through_the_trash_and_gets_no_partitions() {
    let mut cluster = TestCluster::with_brokers(1);
    let topic_id = begin(&mut cluster, "t").topic_id;

    let grown = CreatePartitionsTopic { name: "t".into(), count: 3, assignments: None };
    let grow = CreatePartitionsRequest { topics: vec![grown], ..Default::default() };
    let response = cluster.image.grow_topics(&grow, false).response;
    assert!(response.results[0].error_message.as_ref().unwrap().contains("being restored"));

    let topics = vec![DeleteTopicState { name: None, topic_id }];
    let delete = DeleteTopicsRequest { topics, ..Default::default() };
    cluster.decide(|image, context| image.delete_topics(&delete, context));
    assert!(!cluster.image.mirrors().is_restoring(topic_id));

    let undelete =
        ManageTrashRequest { action: UNDELETE, topic_ids: vec![topic_id], ..Default::default() };
    let response = cluster.decide(|image, context| image.manage_trash(&undelete, context));
    assert_eq!(response.topics[0].mirror, None);
    assert!(cluster.image.mirrors().is_restoring(topic_id));
}
