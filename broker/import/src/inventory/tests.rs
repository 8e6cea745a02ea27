use protocol::{BrokerId, Uuid};

use super::*;
use crate::{TopicConfigs, TopicList, fixture};

/// The replicas `(partition, broker, topic id)` of topic `t`. Id 0 stands for an ignored replica.
fn found(replicas: &[(i32, i32, u8)]) -> Replicas {
    let mut found = Replicas::new();
    for (partition, broker, id) in replicas.iter().copied() {
        let replica = Replica {
            path: format!("/{broker}/t-{partition}").into(),
            broker: BrokerId(broker),
            is_ignored: id == 0,
            topic_id: (id != 0).then_some(Uuid([id; 16])),
            ..Replica::default()
        };
        let topic = found.entry("t".into()).or_default();
        topic.entry(PartitionIndex(partition)).or_default().push(replica);
    }
    found
}

fn request(list: Option<&str>) -> Request {
    Request {
        topic_configs: TopicConfigs::parse(b"Dynamic configs for topic t are:").unwrap(),
        topic_list: list.map(|list| TopicList::parse(list.as_bytes()).unwrap()),
        ..fixture::request()
    }
}

/// The partition count and replication factor of the only topic, or the first problem.
fn check(replicas: Replicas, request: &Request) -> Result<(usize, usize), String> {
    let mut findings = Findings::default();
    let topics = topics(replicas, request, &mut findings);
    match findings.problems.first() {
        Some(problem) => Err(problem.to_string()),
        None => Ok((topics[0].partitions.len(), topics[0].replication_factor)),
    }
}

#[track_caller]
fn assert_refused(replicas: Replicas, request: &Request, start: &str) {
    let problem = check(replicas, request).unwrap_err();
    assert!(problem.starts_with(start), "{problem}");
}

#[test]
fn only_partition_directories_are_read() {
    assert_eq!(classify("a-b-12").unwrap().to_string(), "a-b-12");
    assert_eq!(classify("a-delete-0").unwrap().topic.as_str(), "a-delete");
    for name in ["__cluster_metadata-0", "a-0.1f-delete", "a-0.1f-future", "a-0.1f-stray", "a b-0"]
    {
        assert!(classify(name).is_err(), "{name}");
    }
}

#[test]
fn counts_come_from_the_directories() {
    assert_eq!(check(found(&[(0, 1, 7), (0, 2, 0), (1, 2, 7)]), &request(None)), Ok((2, 2)));
}

#[test]
fn topic_on_every_given_broker_has_at_least_the_default_factor() {
    let request = Request { cluster: fixture::cluster(3), ..request(None) };
    assert_eq!(check(found(&[(0, 1, 7)]), &request), Ok((1, 3)));
    assert_eq!(check(found(&[(0, 1, 7), (1, 2, 7)]), &request), Ok((2, 1)));
}

#[test]
fn missing_partition_is_refused() {
    let plain = request(None);
    assert_refused(found(&[(0, 1, 7), (i32::MAX, 1, 7)]), &plain, "t-1 has no replica");
    assert_refused(found(&[]), &plain, "t-0 has no replica");
    assert_refused(found(&[(0, 1, 7), (1, 1, 0)]), &plain, "t-1 has no replica");
    let mut checkpointed = found(&[(0, 1, 7)]);
    checkpointed.values_mut().for_each(|topic| drop(topic.insert(PartitionIndex(1), Vec::new())));
    assert_refused(checkpointed, &plain, "t-1 has no replica");
}

#[test]
fn topic_list_reveals_missing_partitions_and_brokers() {
    let listed = request(Some(
        "Topic: t PartitionCount: 2 ReplicationFactor: 3\nTopic: t Partition: 0 Isr: 1,2",
    ));
    assert_refused(found(&[(0, 1, 7), (0, 2, 7)]), &listed, "t-1 has no replica");
    assert_refused(found(&[(0, 1, 7), (1, 1, 7)]), &listed, "t-0 has no directory on broker 2");
    assert_refused(found(&[(2, 1, 7)]), &listed, "t-2 is in the source, but not in --topics");
    assert_eq!(check(found(&[(0, 1, 7), (0, 2, 0), (1, 1, 7), (2, 3, 0)]), &listed), Ok((2, 3)));
}

#[test]
fn directory_with_another_topic_id_is_refused() {
    let replicas = || found(&[(0, 1, 7), (0, 2, 7), (0, 3, 8)]);
    assert_refused(replicas(), &request(None), "/3/t-0 has topic id");
    let list =
        format!("Topic: t TopicId: {} PartitionCount: 1 ReplicationFactor: 1", Uuid([8; 16]));
    assert_refused(replicas(), &request(Some(&list)), "/1/t-0 has topic id");
}

#[test]
fn topic_without_described_configs_is_refused() {
    let start = "topic t is in the source, but not in --topic-configs";
    assert_refused(found(&[(0, 1, 7)]), &fixture::request(), start);
}

#[test]
fn directories_must_be_different_ones_of_one_cluster() {
    let dir = |cluster: Option<&str>, identity: &str| {
        let mut dir = SourceDir::default();
        (dir.cluster_id, dir.identity) = (cluster.map(str::to_owned), identity.to_owned());
        dir.path = identity.into();
        dir
    };
    let mut findings = Findings::default();
    let dirs = [dir(None, "a"), dir(Some("x"), "b"), dir(Some("y"), "c"), dir(Some("x"), "b")];
    check_directories(&dirs, &mut findings);
    let expected = [
        Problem::DifferentClusters("b".into(), "c".into()),
        Problem::DuplicateDirectory("b".into(), "b".into()),
    ];
    assert_eq!(findings.problems, expected);
}

#[test]
fn high_watermark_of_an_unread_replica_reveals_lost_records() {
    let check = |end, subdirectory: &str| {
        let (mut dir, mut findings) = (SourceDir::default(), Findings::default());
        dir.high_watermarks.insert(fixture::partition(), Offset(9));
        dir.subdirectories.push(subdirectory.to_owned());
        check_unread_replicas(&fixture::partition(), Offset(end), &[dir], &mut findings);
        (findings.problems.len(), findings.notes.len())
    };
    assert_eq!(
        [check(9, "other-0"), check(8, "other-0"), check(8, "t-0")],
        [(0, 0), (1, 0), (0, 1)]
    );
}
