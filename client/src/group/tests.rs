//! Tests of the group consumer against the fake broker.

mod properties;

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use protocol::{
    ErrorCode, Offset, PartitionIndex, Timestamp, TopicPartition, records::BatchBuilder,
};
use tokio::time::sleep;

use super::*;
use crate::{
    assignor::CooperativeSticky,
    consumer::{ConsumerOptions, OffsetReset},
    fake::FakeBroker,
    offsets::OffsetSpec,
};

const LONG_TIMEOUT: Duration = Duration::from_secs(5);
const SHORT_TIMEOUT: Duration = Duration::from_millis(30);

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(partition) }
}

fn fill(broker: &FakeBroker, partition: i32, count: i64) {
    let mut builder = BatchBuilder::new();
    for number in 0..count {
        builder.append(Timestamp(number), None, Some(b"order"), &[]);
    }
    broker.append(&at(partition), builder.finish(&Default::default()));
}

fn options() -> GroupOptions {
    GroupOptions {
        heartbeat_interval: Duration::from_millis(20),
        consumer: ConsumerOptions {
            offset_reset: OffsetReset::Earliest,
            max_wait: Duration::from_millis(20),
            ..Default::default()
        },
        ..GroupOptions::new("billing")
    }
}

fn cooperative() -> GroupOptions {
    GroupOptions { assignors: vec![Arc::new(CooperativeSticky)], ..options() }
}

/// Options for the consumer protocol (KIP-848).
fn consumer_protocol_options() -> GroupOptions {
    GroupOptions { protocol: GroupProtocol::Consumer { assignor: None }, ..options() }
}

async fn member(broker: &FakeBroker, options: GroupOptions) -> GroupConsumer {
    let mut consumer = GroupConsumer::new(broker.cluster().await, options);
    consumer.subscribe(["orders"]);
    consumer
}

/// Polls the members in turn until each has its share of partitions. Returns the record count.
async fn poll_until_assigned<const N: usize>(
    mut members: [&mut GroupConsumer; N],
    shares: [usize; N],
) -> usize {
    let mut count = 0;
    for _ in 0..200 {
        let mut is_stable = true;
        for (member, share) in members.iter_mut().zip(shares) {
            count += member.poll(Duration::from_millis(5)).await.unwrap().len();
            is_stable &= member.assignment().count() == share;
        }
        if is_stable {
            return count;
        }
    }
    panic!("{:?}", members.map(|member| member.assignment().cloned().collect::<Vec<_>>()));
}

/// A listener that records each change and partition.
#[derive(Debug, Default)]
struct RecordingListener(Mutex<Vec<(&'static str, i32)>>);

impl RecordingListener {
    fn record_change<'a>(
        &'a self,
        change: &'static str,
        rebalance: &Rebalance<'a>,
    ) -> ListenerFuture<'a> {
        let partitions = rebalance.partitions().iter().map(|at| (change, at.partition.0));
        self.0.lock().extend(partitions);
        Box::pin(std::future::ready(Ok(())))
    }

    fn take(&self) -> Vec<(&'static str, i32)> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl RebalanceListener for RecordingListener {
    fn assigned<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        self.record_change("assigned", &rebalance)
    }

    fn revoked<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        self.record_change("revoked", &rebalance)
    }

    fn lost<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        self.record_change("lost", &rebalance)
    }
}

#[tokio::test(start_paused = true)]
async fn member_resumes_from_the_committed_offset() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 5);
    let mut first = member(&broker, options()).await;
    assert_eq!(first.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
    assert_eq!(first.lag(&at(0)), Some(0));
    first.close().await.unwrap();
    assert_eq!((broker.members("billing"), broker.committed("billing", &at(0))), (0, Some(5)));

    fill(&broker, 0, 3);
    let mut second = member(&broker, options()).await;
    let offsets: Vec<_> = second
        .poll(LONG_TIMEOUT)
        .await
        .unwrap()
        .into_iter()
        .map(|record| record.offset.0)
        .collect();
    assert_eq!(offsets, [5, 6, 7]);
}

#[tokio::test(start_paused = true)]
async fn member_is_usable_from_another_task() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 5);
    let mut consumer = member(&broker, GroupOptions { auto_commit: None, ..options() }).await;
    let task = tokio::spawn(async move {
        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
        consumer.commit().await.unwrap();
        let committed = consumer.committed([at(0)]).await.unwrap();
        consumer.close().await.unwrap();
        committed[&at(0)].as_ref().unwrap().offset
    });
    assert_eq!(task.await.unwrap(), Offset(5));
}

#[tokio::test(start_paused = true)]
async fn auto_commit_happens_in_a_later_poll() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 5);
    let mut consumer = member(&broker, options()).await;
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
    sleep(Duration::from_secs(6)).await;
    assert_eq!(broker.committed("billing", &at(0)), None);
    consumer.poll(SHORT_TIMEOUT).await.unwrap();
    assert_eq!(broker.committed("billing", &at(0)), Some(5));
}

#[tokio::test(start_paused = true)]
async fn members_share_partitions_and_take_over_after_a_leave() {
    for options in [options(), cooperative(), consumer_protocol_options()] {
        let broker = FakeBroker::with_topic("orders", 4);
        (0..4).for_each(|partition| fill(&broker, partition, 10));
        let mut first = member(&broker, options.clone()).await;
        let mut count = poll_until_assigned([&mut first], [4]).await;
        let mut second = member(&broker, options).await;
        count += poll_until_assigned([&mut first, &mut second], [2, 2]).await;
        let (one, other): (BTreeSet<_>, BTreeSet<_>) =
            (first.assignment().collect(), second.assignment().collect());
        assert!(one.is_disjoint(&other));
        first.close().await.unwrap();
        count += poll_until_assigned([&mut second], [4]).await;
        while count < 40 {
            let records = second.poll(LONG_TIMEOUT).await.unwrap();
            assert!(!records.is_empty(), "{count} of 40");
            count += records.len();
        }
        // No duplicates: each member committed before revoking.
        assert_eq!(count, 40);
    }
}

#[tokio::test(start_paused = true)]
async fn cooperative_rebalance_revokes_only_moved_partitions() {
    let broker = FakeBroker::with_topic("orders", 4);
    let (recorder, other) =
        (Arc::new(RecordingListener::default()), Arc::new(RecordingListener::default()));
    let listening = GroupOptions { listener: Some(recorder.clone()), ..cooperative() };
    let mut first = member(&broker, listening).await;
    poll_until_assigned([&mut first], [4]).await;
    assert_eq!(recorder.take(), [0, 1, 2, 3].map(|partition| ("assigned", partition)));
    let mut second =
        member(&broker, GroupOptions { listener: Some(other.clone()), ..cooperative() }).await;
    poll_until_assigned([&mut first, &mut second], [2, 2]).await;
    assert_eq!(recorder.take(), [("revoked", 2), ("revoked", 3)]);
    assert_eq!(other.take(), [("assigned", 2), ("assigned", 3)]);
}

#[tokio::test(start_paused = true)]
async fn eager_rebalance_revokes_all_partitions() {
    let broker = FakeBroker::with_topic("orders", 2);
    let recorder = Arc::new(RecordingListener::default());
    let listening = GroupOptions { listener: Some(recorder.clone()), ..options() };
    let mut first = member(&broker, listening).await;
    poll_until_assigned([&mut first], [2]).await;
    let mut second = member(&broker, options()).await;
    poll_until_assigned([&mut first, &mut second], [1, 1]).await;
    let changes = recorder.take();
    assert_eq!(changes[..4], [("assigned", 0), ("assigned", 1), ("revoked", 0), ("revoked", 1)]);
    assert_eq!(changes.len(), 5);
}

#[tokio::test(start_paused = true)]
async fn removed_member_loses_its_partitions_and_rejoins() {
    for options in [options(), consumer_protocol_options()] {
        let broker = FakeBroker::with_topic("orders", 1);
        fill(&broker, 0, 5);
        let recorder = Arc::new(RecordingListener::default());
        let listening =
            GroupOptions { listener: Some(recorder.clone()), auto_commit: None, ..options };
        let mut consumer = member(&broker, listening).await;
        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
        broker.drop_members();
        let error = consumer.commit().await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::GroupIdNotFound));
        // Nothing was committed, so the records are consumed again.
        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
        assert_eq!(recorder.take(), [("assigned", 0), ("lost", 0), ("assigned", 0)]);
        consumer.commit().await.unwrap();
        assert_eq!(broker.committed("billing", &at(0)), Some(5));
    }
}

#[tokio::test(start_paused = true)]
async fn static_member_restarts_without_a_rebalance() {
    for options in [cooperative(), consumer_protocol_options()] {
        let broker = FakeBroker::with_topic("orders", 2);
        let static_options =
            || GroupOptions { instance_id: Some("till-1".into()), ..options.clone() };
        let recorder = Arc::new(RecordingListener::default());
        let mut first = member(&broker, static_options()).await;
        let listening = GroupOptions { listener: Some(recorder.clone()), ..options.clone() };
        let mut other = member(&broker, listening).await;
        poll_until_assigned([&mut first, &mut other], [1, 1]).await;
        let had: Vec<_> = first.assignment().cloned().collect();
        recorder.take();
        first.close().await.unwrap();
        assert_eq!(broker.members("billing"), 2);
        let mut again = member(&broker, static_options()).await;
        poll_until_assigned([&mut again, &mut other], [1, 1]).await;
        assert!(again.assignment().eq(&had));
        assert_eq!(recorder.take(), []);
    }
}

#[tokio::test(start_paused = true)]
async fn consumer_protocol_revokes_only_moved_partitions() {
    let broker = FakeBroker::with_topic("orders", 4);
    let (recorder, other) =
        (Arc::new(RecordingListener::default()), Arc::new(RecordingListener::default()));
    let mut first = member(
        &broker,
        GroupOptions { listener: Some(recorder.clone()), ..consumer_protocol_options() },
    )
    .await;
    poll_until_assigned([&mut first], [4]).await;
    recorder.take();
    let mut second = member(
        &broker,
        GroupOptions { listener: Some(other.clone()), ..consumer_protocol_options() },
    )
    .await;
    poll_until_assigned([&mut first, &mut second], [2, 2]).await;
    let revoked: Vec<_> = recorder.take();
    assert!(revoked.len() == 2 && revoked.iter().all(|(change, _)| *change == "revoked"));
    let taken: Vec<_> = other.take().into_iter().map(|(_, partition)| partition).collect();
    assert!(revoked.iter().map(|(_, partition)| *partition).eq(taken));
}

#[tokio::test(start_paused = true)]
async fn group_migrates_between_protocols() {
    let broker = FakeBroker::with_topic("orders", 4);
    (0..4).for_each(|partition| fill(&broker, partition, 10));
    let mut first = member(&broker, cooperative()).await;
    let mut second = member(&broker, cooperative()).await;
    let mut count = poll_until_assigned([&mut first, &mut second], [2, 2]).await;
    for options in [consumer_protocol_options(), cooperative()] {
        for _ in 0..2 {
            first.close().await.unwrap();
            (first, second) = (second, member(&broker, options.clone()).await);
            count += poll_until_assigned([&mut first, &mut second], [2, 2]).await;
        }
    }
    assert_eq!(count, 40, "each record once");
}

#[tokio::test(start_paused = true)]
async fn invalid_pattern_fails_the_poll() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = GroupConsumer::new(broker.cluster().await, consumer_protocol_options());
    consumer.subscribe_pattern("(orders");
    let mut result = consumer.poll(SHORT_TIMEOUT).await;
    while result.is_ok() {
        result = consumer.poll(SHORT_TIMEOUT).await;
    }
    assert_eq!(result.unwrap_err().code(), Some(ErrorCode::InvalidRegularExpression));
}

#[tokio::test(start_paused = true)]
async fn member_leaves_after_max_poll_interval() {
    for options in [options(), consumer_protocol_options()] {
        let broker = FakeBroker::with_topic("orders", 2);
        let max_poll_interval = Duration::from_secs(2);
        let mut stuck =
            member(&broker, GroupOptions { max_poll_interval, ..options.clone() }).await;
        poll_until_assigned([&mut stuck], [2]).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!(broker.members("billing"), 1);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(broker.members("billing"), 0);
        let mut other = member(&broker, options).await;
        poll_until_assigned([&mut other], [2]).await;
        poll_until_assigned([&mut stuck, &mut other], [1, 1]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_assigned_partitions_can_be_committed() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = member(&broker, GroupOptions { auto_commit: None, ..options() }).await;
    poll_until_assigned([&mut consumer], [1]).await;
    let offsets = |partition| Offsets::from([(at(partition), Offset(3).into())]);
    consumer.commit_offsets(&offsets(0)).await.unwrap();
    let error = consumer.commit_offsets(&offsets(1)).await.unwrap_err();
    assert!(matches!(error, Error::NotAssigned { .. }));
    let committed = consumer.committed([at(0), at(1)]).await.unwrap();
    assert_eq!(committed, BTreeMap::from([(at(0), Some(Offset(3).into())), (at(1), None)]));
}

#[tokio::test(start_paused = true)]
async fn matching_topics_are_consumed_once_created() {
    type Subscribe = fn(&mut GroupConsumer);
    let matching: Subscribe =
        |consumer| consumer.subscribe_matching(|topic| topic.as_str().starts_with("order"));
    let by_pattern: Subscribe = |consumer| consumer.subscribe_pattern("order.*");
    for (options, subscribe) in [
        (options(), matching),
        (consumer_protocol_options(), matching),
        (consumer_protocol_options(), by_pattern),
    ] {
        let broker = FakeBroker::with_topic("orders", 1);
        let long_interval =
            GroupOptions { max_poll_interval: Duration::from_secs(3600), ..options };
        let mut consumer = GroupConsumer::new(broker.cluster().await, long_interval);
        subscribe(&mut consumer);
        poll_until_assigned([&mut consumer], [1]).await;
        broker.create(&"ordered".into(), 2);
        broker.create(&"else".into(), 2);
        sleep(Duration::from_secs(5 * 60)).await;
        poll_until_assigned([&mut consumer], [3]).await;
        consumer.unsubscribe();
        poll_until_assigned([&mut consumer], [0]).await;
        sleep(SHORT_TIMEOUT).await;
        assert_eq!(broker.members("billing"), 0);
    }
}

#[tokio::test(start_paused = true)]
#[should_panic = "group membership task panicked"]
async fn panic_in_the_topic_matcher_reaches_poll() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = GroupConsumer::new(broker.cluster().await, options());
    consumer.subscribe_matching(|_| panic!("panic in application code"));
    consumer.poll(LONG_TIMEOUT).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn poll_does_not_panic_after_runtime_shutdown() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = member(&broker, options()).await;
    // Abort the task, as a runtime shutdown does.
    consumer.task.handle.abort();
    for _ in 0..2 {
        assert!(consumer.poll(SHORT_TIMEOUT).await.unwrap().is_empty());
    }
}

/// A listener that hangs on its first call, and seeks to offset 4 on later calls.
#[derive(Debug, Default)]
struct SeekingListener(AtomicBool);

impl RebalanceListener for SeekingListener {
    fn assigned<'a>(&'a self, mut rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        Box::pin(async move {
            if !self.0.swap(true, Ordering::Relaxed) {
                pending::<()>().await;
            }
            for partition in rebalance.partitions().clone() {
                rebalance.seek(&partition, OffsetSpec::At(Offset(4)))?;
            }
            Ok(())
        })
    }
}

#[tokio::test(start_paused = true)]
async fn listener_is_called_again_after_a_cancelled_poll() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 5);
    let listening =
        GroupOptions { listener: Some(Arc::new(SeekingListener::default())), ..options() };
    let mut consumer = member(&broker, listening).await;
    assert!(timeout(LONG_TIMEOUT, consumer.poll(SHORT_TIMEOUT)).await.is_err());
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap()[0].offset, Offset(4));
}

#[tokio::test(start_paused = true)]
async fn partition_moved_during_a_cancelled_listener_is_not_consumed() {
    for options in [cooperative(), consumer_protocol_options()] {
        let broker = FakeBroker::with_topic("orders", 2);
        let listener = Some(Arc::new(SeekingListener::default()) as _);
        let mut first = member(&broker, GroupOptions { listener, ..options.clone() }).await;
        assert!(timeout(LONG_TIMEOUT, first.poll(SHORT_TIMEOUT)).await.is_err());
        let mut second = member(&broker, options).await;
        for _ in 0..20 {
            second.poll(Duration::from_millis(5)).await.unwrap();
        }
        poll_until_assigned([&mut first, &mut second], [1, 1]).await;
        first.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn static_member_with_a_new_subscription_is_reassigned() {
    let broker = FakeBroker::with_topic("orders", 2);
    broker.create(&"payments".into(), 3);
    let static_options = || GroupOptions { instance_id: Some("till-1".into()), ..options() };
    let mut first = member(&broker, static_options()).await;
    poll_until_assigned([&mut first], [2]).await;
    first.close().await.unwrap();
    let mut again = GroupConsumer::new(broker.cluster().await, static_options());
    again.subscribe(["payments"]);
    poll_until_assigned([&mut again], [3]).await;
    assert!(again.assignment().all(|at| at.topic.as_str() == "payments"));
}

#[tokio::test(start_paused = true)]
async fn rewind_returns_to_the_committed_offset_or_the_start() {
    let broker = FakeBroker::with_topic("orders", 2);
    (0..2).for_each(|partition| fill(&broker, partition, 3));
    let mut options = GroupOptions { auto_commit: None, ..options() };
    options.consumer.offset_reset = OffsetReset::Latest;
    let mut consumer = member(&broker, options).await;
    poll_until_assigned([&mut consumer], [2]).await;
    for partition in 0..2 {
        assert_eq!(consumer.position(&at(partition)).await.unwrap(), Offset(3));
        fill(&broker, partition, 4);
    }
    consumer.commit_offsets(&Offsets::from([(at(0), Offset(5).into())])).await.unwrap();
    while consumer.positions().values().any(|position| position.offset < Offset(7)) {
        assert!(!consumer.poll(LONG_TIMEOUT).await.unwrap().is_empty());
    }
    consumer.rewind_to_committed().await.unwrap();
    let positions: Vec<_> = consumer.positions().values().map(|at| at.offset.0).collect();
    assert_eq!(positions, [5, 3]);
}

#[tokio::test(start_paused = true)]
async fn only_a_group_without_offsets_starts_at_the_end() {
    let broker = FakeBroker::with_topic("orders", 2);
    (0..2).for_each(|partition| fill(&broker, partition, 3));
    let mut options = GroupOptions { auto_commit: None, ..options() };
    options.consumer.offset_reset = OffsetReset::default();

    let mut first = member(&broker, options.clone()).await;
    poll_until_assigned([&mut first], [2]).await;
    assert_eq!(first.position(&at(1)).await.unwrap(), Offset(3));
    first.commit_offsets(&Offsets::from([(at(0), Offset(3).into())])).await.unwrap();
    first.close().await.unwrap();

    let mut second = member(&broker, options).await;
    let record = second.poll(LONG_TIMEOUT).await.unwrap().remove(0);
    assert_eq!((record.partition, record.offset), (at(1), Offset(0)));
    assert_eq!(second.take_resets().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn member_that_has_read_does_not_return_to_the_end_without_offsets() {
    for mut options in [options(), consumer_protocol_options()] {
        let broker = FakeBroker::with_topic("orders", 1);
        options.auto_commit = None;
        options.consumer.offset_reset = OffsetReset::default();
        let mut consumer = member(&broker, options).await;
        poll_until_assigned([&mut consumer], [1]).await;
        consumer.unsubscribe();
        poll_until_assigned([&mut consumer], [0]).await;

        fill(&broker, 0, 2);
        consumer.subscribe(["orders"]);

        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap()[0].offset, Offset(0));
    }
}

#[tokio::test(start_paused = true)]
async fn removed_member_keeps_its_identity_until_it_polls() {
    for options in [options(), consumer_protocol_options()] {
        let broker = FakeBroker::with_topic("orders", 1);
        let max_poll_interval = Duration::from_secs(1);
        let mut consumer = member(&broker, GroupOptions { max_poll_interval, ..options }).await;
        poll_until_assigned([&mut consumer], [1]).await;
        let identity = consumer.group_metadata();
        sleep(max_poll_interval * 2).await;
        assert!(!consumer.shared.membership.lock().is_member());
        assert_eq!(consumer.group_metadata(), identity);
    }
}

#[tokio::test(start_paused = true)]
async fn member_closes_its_connection_to_a_former_coordinator() {
    let broker = FakeBroker::with_topic("orders", 1);
    broker.add_second_broker();
    let mut consumer = member(&broker, consumer_protocol_options()).await;
    poll_until_assigned([&mut consumer], [1]).await;
    consumer.poll(LONG_TIMEOUT).await.unwrap();
    let (open_before, opened_before) = (broker.open_connections(), broker.connections());

    broker.move_coordinator();
    let moved = Error::from_code(ErrorCode::NotCoordinator, "group billing", None);
    consumer.shared.coordinator.handle_error(&moved);
    consumer.poll(LONG_TIMEOUT).await.unwrap();

    assert!(broker.connections() > opened_before, "it has connected to the new coordinator");
    assert_eq!(broker.open_connections(), open_before);
    assert_eq!(consumer.assignment().count(), 1);
}
