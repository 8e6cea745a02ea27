//! New replicas and new leaders of a tiered partition, on three nodes.

use std::sync::Arc;

use ::client::{
    Admin,
    admin::{ReassignmentOptions, ReassignmentTargets},
};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicPartition,
    api::list_offsets::{EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST},
};

use super::{TIERED, assert_readable, enable_tiering, fill, offset, tier_offsets, wait_for_offset};
use crate::{
    bad_requests::offset_for_leader_epoch,
    client::{Client, Topic},
    cluster::{self, create_on, formatted_hosts, wait_for_brokers, wait_for_isr},
    follower_reads::connect,
    node::{TestNode, files},
    records::{batch, sequenced, values},
};

async fn start_three() -> Vec<TestNode> {
    let (mut hosts, store) = (formatted_hosts(&[]), Arc::default());
    hosts.iter_mut().for_each(|host| enable_tiering(host, &store));
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    nodes
}

/// Moves the only replica of each topic to `broker`, and returns a connection to the new leader.
async fn move_to(nodes: &[TestNode], topics: [&Topic; 2], broker: u8) -> Client {
    let target = |topic: &Topic| {
        let at = TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(0) };
        (at, Some(vec![BrokerId(broker.into())]))
    };
    let targets = ReassignmentTargets::from(topics.map(target));
    let admin = Admin::new(connect(nodes).await);
    let results = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
    results.await.unwrap().into_values().for_each(Result::unwrap);
    let node = &nodes[usize::from(broker) - 1];
    let mut client = node.connect().await;
    for topic in topics {
        wait_for_isr(node, topic, 0, &[broker.into()]).await;
        offset(&mut client, topic, LATEST).await;
    }
    client
}

#[tokio::test]
async fn new_replica_starts_at_the_tiered_offset_with_the_producers_and_leader_epochs() {
    let nodes = start_three().await;
    let tiered = create_on(&nodes[0], "tiered", &[&[1]], &TIERED).await;
    let untiered = create_on(&nodes[0], "untiered", &[&[1]], &[]).await;
    let topics = [&tiered, &untiered];
    let mut client = nodes[0].connect().await;
    let producer = client.producer_id().await;
    let first = sequenced(producer, 0, 0);
    for topic in topics {
        wait_for_offset(&mut client, topic, LATEST, 0).await;
        client.append(topic, first.clone()).await;
        fill(&mut client, topic, 1..25).await;
    }
    wait_for_offset(&mut client, &tiered, EARLIEST_PENDING_UPLOAD, 20).await;

    // The leader still has every record on its disk.
    assert_eq!(offset(&mut client, &tiered, EARLIEST_LOCAL).await, 0);
    let mut client = move_to(&nodes, topics, 2).await;
    let segments = files(&nodes[1].partition_dir("tiered", 0), ".log");
    assert!(segments[0].ends_with("00000000000000000020.log"), "{segments:?}");
    assert_eq!(tier_offsets(&mut client, &tiered).await, [0, 20, 19, 20]);
    assert_eq!(client.append(&tiered, first.clone()).await, Offset(0), "a retry");
    let gap = client.produce(&tiered, sequenced(producer, 0, 2)).await;
    assert_eq!(gap.error_code, ErrorCode::OutOfOrderSequenceNumber);
    for topic in topics {
        fill(&mut client, topic, 25..45).await;
    }
    wait_for_offset(&mut client, &tiered, EARLIEST_PENDING_UPLOAD, 40).await;

    // The first epoch, and the start of the second, are now only in the bucket.
    let mut client = move_to(&nodes, topics, 3).await;
    assert_eq!(tier_offsets(&mut client, &tiered).await, [0, 40, 39, 40]);
    assert_eq!(client.append(&tiered, first).await, Offset(0), "a retry");
    assert_readable(&mut client, &tiered, 1..45).await;
    let first_epoch = offset_for_leader_epoch(&mut client, 4, &tiered, -1, 0).await;
    assert_eq!(first_epoch, (ErrorCode::None, LeaderEpoch(0), Offset(25)));
    for epoch in 0..8 {
        let expected = offset_for_leader_epoch(&mut client, 4, &untiered, -1, epoch).await;
        let found = offset_for_leader_epoch(&mut client, 4, &tiered, -1, epoch).await;
        assert_eq!(found, expected, "epoch {epoch}");
    }
}

#[tokio::test]
async fn unclean_election_of_a_replica_that_is_behind_keeps_the_tiered_records() {
    let mut nodes = start_three().await;
    let configs = [&TIERED[..], &[("unclean.leader.election.enable", "true")]].concat();
    let topic = create_on(&nodes[0], "t", &[&[1, 2]], &configs).await;
    let mut client = nodes[0].connect().await;
    wait_for_offset(&mut client, &topic, LATEST, 0).await;
    fill(&mut client, &topic, 0..5).await;
    let behind = nodes.remove(1).stop().await;
    wait_for_isr(&nodes[0], &topic, 0, &[1]).await;
    fill(&mut client, &topic, 5..35).await;
    wait_for_offset(&mut client, &topic, EARLIEST_PENDING_UPLOAD, 30).await;
    let ahead = nodes.remove(0).stop().await;

    // Only the records that were not copied are lost.
    let leader = behind.start().await;
    let mut client = leader.connect().await;
    assert_eq!(offset(&mut client, &topic, LATEST).await, 30);
    assert_eq!(tier_offsets(&mut client, &topic).await, [0, 30, 29, 30]);
    assert_readable(&mut client, &topic, 0..30).await;
    assert_eq!(client.append(&topic, batch(&["new"])).await, Offset(30));

    // The former leader truncates them, and can lead again.
    let former = ahead.start().await;
    wait_for_isr(&leader, &topic, 0, &[1, 2]).await;
    leader.stop().await;
    let mut client = former.connect().await;
    assert_eq!(offset(&mut client, &topic, LATEST).await, 31);
    assert_readable(&mut client, &topic, 0..30).await;
    let tail = client.fetch(&topic, 30).await;
    assert_eq!(values(tail.records.as_ref()), [(Offset(30), "new".to_owned())]);
}
