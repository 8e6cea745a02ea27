use protocol::{BrokerEpoch, LeaderEpoch};

use super::*;
use crate::{MetadataVersion, RecordBatch, record::RemoveTopicRecord, test_cluster::TestCluster};

/// One broker, with topic `a` of two partitions and topic `b` of one.
fn single_broker() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_on("a", &[&[1], &[1]]);
    cluster.create_on("b", &[&[1]]);
    cluster
}

fn restart(cluster: &mut TestCluster, is_clean: bool) {
    let previous = if is_clean { cluster.epoch(1) } else { BrokerEpoch(-1) };
    cluster.fence(1);
    cluster.register(1, previous).unwrap();
    cluster.unfence(1);
}

fn describe(cluster: &TestCluster) -> DescribeLossNoticesResponse {
    cluster.image.describe_loss_notices(|_| true, usize::MAX)
}

fn id_of(cluster: &TestCluster, topic: &str) -> TopicId {
    cluster.image.topics().get(topic).unwrap().id
}

/// Returns the number of acknowledged partitions.
fn acknowledge(cluster: &mut TestCluster, topic: &str, revision: i64) -> i32 {
    let topics = BTreeSet::from([id_of(cluster, topic)]);
    cluster.decide(|image, _| image.acknowledge_loss_notices(&topics, revision)).partition_count
}

#[test]
fn single_replica_raises_a_notice_only_after_an_unclean_shutdown() {
    let mut cluster = single_broker();
    restart(&mut cluster, true);
    assert_eq!(describe(&cluster), DescribeLossNoticesResponse::default());

    restart(&mut cluster, false);
    let described = describe(&cluster);
    assert_eq!((described.topic_count, described.partition_count), (2, 3));
    assert_eq!((described.first_at, described.last_at), (cluster.now, cluster.now));
    assert_eq!(described.notices[0].topic.as_str(), "a");
    assert_eq!(described.notices[0].partitions, [PartitionIndex(0), PartitionIndex(1)]);
}

#[test]
fn later_election_joins_the_notice_and_escapes_an_earlier_acknowledgement() {
    let mut cluster = single_broker();
    restart(&mut cluster, false);
    let seen = describe(&cluster);

    cluster.now = Timestamp(cluster.now.0 + 5);
    restart(&mut cluster, false);
    assert_eq!(acknowledge(&mut cluster, "a", seen.revision), 0);

    let current = describe(&cluster);
    assert_eq!(current.partition_count, 3);
    assert_eq!((current.first_at, current.last_at), (seen.first_at, cluster.now));
    assert_eq!(acknowledge(&mut cluster, "a", current.revision), 2);
    assert_eq!(describe(&cluster).partition_count, 1);
}

#[test]
fn totals_leave_out_hidden_topics_and_include_those_beyond_the_limit() {
    let mut cluster = single_broker();
    restart(&mut cluster, false);

    let only_b = cluster.image.describe_loss_notices(|topic| topic.as_str() == "b", 10);
    assert_eq!((only_b.topic_count, only_b.partition_count, only_b.notices.len()), (1, 1, 1));
    let limited = cluster.image.describe_loss_notices(|_| true, 1);
    assert_eq!((limited.topic_count, limited.partition_count, limited.notices.len()), (2, 3, 1));
}

#[test]
fn notice_is_in_the_snapshot_and_goes_with_its_topic() {
    let mut cluster = single_broker();
    restart(&mut cluster, false);
    let topic_id = id_of(&cluster, "a");
    cluster.commit(vec![RemoveTopicRecord { topic_id }.into()]);

    let snapshot = RecordBatch::pack(&cluster.image.to_records(), MetadataVersion::CURRENT);
    let mut rebuilt = ClusterImage::default();
    snapshot.unpack().unwrap().iter().for_each(|record| rebuilt.replay(record));

    assert_eq!(rebuilt, cluster.image);
    assert_eq!(rebuilt.loss_notices.iter().count(), 1);
}

#[test]
fn notice_of_50_000_partitions_takes_four_bytes_each_however_often_they_are_elected() {
    let mut cluster = single_broker();
    let topic_id = id_of(&cluster, "a");
    let election = |index: i32| PartitionChangeRecord {
        topic_id,
        partition: PartitionIndex(index),
        lossy_epoch: Some(LeaderEpoch(1)),
        ..PartitionChangeRecord::default()
    };
    let elections: Vec<_> = (0..50_000).map(election).map(MetadataRecord::from).collect();

    let notices = cluster.image.raise_loss_notices(&elections, cluster.now, cluster.applied);
    cluster.commit(notices.clone());
    cluster.commit(notices);

    let bytes = RecordBatch::pack(&cluster.image.to_records(), MetadataVersion::CURRENT).records;
    assert_eq!(describe(&cluster).partition_count, 50_000);
    assert!(bytes.iter().map(|record| record.len()).sum::<usize>() < 4 * 50_000 + 2000);
}
