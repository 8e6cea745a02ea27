//! Races between the threads that use one partition. Every wait must end without a timer.

mod clients;
mod host;

use std::sync::Arc;

use futures_util::future::try_join_all;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, Uuid,
    api::fetch::{EpochEndOffset, PartitionData},
};
use shuttle::future::{JoinHandle, spawn, yield_now};
use storage::EpochEnd;

use super::{FetchBlocked, FetchOutcome, Partition};
use crate::sync::explore;
use clients::{batch, fetch, produce};
use host::{FOLLOWERS, Host, LOCAL, NOW, assign, choose};

/// The records of each of the two writers. They fill several segments.
const RECORDS: u8 = 3;
const END: Offset = Offset(2 * RECORDS as i64);

/// The offset and the value of each record that a client wrote or read.
type Records = Vec<(Offset, u8)>;
type Client = JoinHandle<Result<Records, ErrorCode>>;

fn start_producers(partition: &Arc<Partition>) -> [Client; 2] {
    [0, RECORDS].map(|first| spawn(produce(Arc::clone(partition), first..first + RECORDS)))
}

/// Both followers and a consumer.
fn start_readers(partition: &Arc<Partition>) -> [Client; 3] {
    let readers = [Some(FOLLOWERS[0]), Some(FOLLOWERS[1]), None];
    readers.map(|reader| spawn(fetch(Arc::clone(partition), reader, choose(&[true, false]), END)))
}

async fn expect_all_read(writers: [Client; 2], readers: [Client; 3]) {
    let written = try_join_all(writers).await.unwrap();
    let mut written: Records = written.into_iter().flat_map(Result::unwrap).collect();
    written.sort();
    for read in try_join_all(readers).await.unwrap() {
        assert_eq!(read.unwrap(), written);
    }
}

#[test]
fn every_reader_gets_every_acknowledged_record() {
    explore(|| async {
        let host = Host::start(LOCAL).await;
        let partition = &host.partition;
        let (writers, readers) = (start_producers(partition), start_readers(partition));
        // Retention holds the lock that the sync loop tries.
        partition.delete_old_segments(NOW, NOW, None).await;
        expect_all_read(writers, readers).await;
        host.stop().await;
    });
}

#[test]
fn queued_append_gets_the_offset_that_it_was_promised() {
    explore(|| async {
        let host = Host::start(LOCAL).await;
        let writers = [0, RECORDS].map(|first| {
            let partition = Arc::clone(&host.partition);
            let append = move |value| {
                let end =
                    partition.append_in_epoch(LeaderEpoch(0), batch(Offset(0), value), NOW)?;
                Ok((end.plus(-1), value))
            };
            spawn(async move { (first..first + RECORDS).map(append).collect() })
        });
        expect_all_read(writers, start_readers(&host.partition)).await;
        host.stop().await;
    });
}

#[test]
fn end_of_a_leadership_ends_every_wait() {
    explore(|| async {
        let host = Host::start(LOCAL).await;
        let partition = &host.partition;
        let (writers, readers) = (start_producers(partition), start_readers(partition));
        wait_for_log_end(partition, choose(&[0, 1, 3, 5])).await;
        match choose(&["election", "close", "deletion"]) {
            "election" => assign(partition, FOLLOWERS[0], 1),
            "close" => assert!(partition.close().await),
            _ => assert!(
                partition
                    .delete(replica::DropReason::TopicDeleted, Uuid([1; 16]), NOW)
                    .await
                    .is_some()
            ),
        }
        let end = partition.state().log.log_end_offset();
        try_join_all(writers.into_iter().chain(readers)).await.unwrap();
        assert_eq!(partition.state().log.log_end_offset(), end, "an append came too late");
        host.stop().await;
    });
}

#[test]
fn new_high_watermark_is_listed_for_the_next_checkpoint() {
    explore(|| async {
        let host = Host::start(LOCAL).await;
        let (partition, signals) = (&host.partition, host.partition.log_dir().signals());
        let (writers, readers) = (start_producers(partition), start_readers(partition));
        let checkpoint = || {
            signals.partitions_to_check().iter().for_each(|it| it.stage_high_watermark());
            signals.prune_partitions_to_check();
        };
        while !readers.iter().all(JoinHandle::is_finished) {
            checkpoint();
            yield_now().await;
        }
        expect_all_read(writers, readers).await;
        checkpoint();
        assert_eq!(partition.state().staged_high_watermark, END);
        assert!(signals.partitions_to_check().is_empty());
        host.stop().await;
    });
}

#[test]
fn epoch_of_an_elected_follower_starts_at_its_log_end() {
    explore(|| async {
        let host = Host::start(FOLLOWERS[0]).await;
        let partition = &host.partition;
        let following = spawn(follow(Arc::clone(partition), FOLLOWERS[0]));
        let awaits_truncation = choose(&[false, true]);
        wait_for_log_end(partition, 1).await;
        if awaits_truncation {
            wait_for_truncation(partition, &following).await;
        }
        assign(partition, LOCAL, 1);
        following.await.unwrap();
        let end = partition.state().log.log_end_offset();
        assert_eq!(
            partition.append_in_epoch(LeaderEpoch(1), batch(Offset(0), 0), NOW),
            Ok(end.plus(1))
        );
        let epoch_end = partition.epoch_end_offset(LeaderEpoch(1), LeaderEpoch(0));
        assert_eq!(epoch_end, Ok(EpochEnd { epoch: LeaderEpoch(0), end_offset: end }));
        host.stop().await;
    });
}

#[test]
fn log_that_is_closed_during_a_truncation_has_a_checkpointed_high_watermark() {
    explore(|| async {
        let host = Host::start(FOLLOWERS[0]).await;
        let partition = &host.partition;
        let following = spawn(follow(Arc::clone(partition), FOLLOWERS[0]));
        wait_for_truncation(partition, &following).await;
        assert!(partition.close().await);
        following.await.unwrap();
        let dir = Arc::clone(partition.state().log.log_dir());
        assert_eq!(dir.high_watermark(partition.name()), Some(Offset(0)));
        host.stop().await;
    });
}

/// Appends three batches of `leader` and truncates two, as a replica fetcher would.
async fn follow(partition: Arc<Partition>, leader: BrokerId) {
    for step in 0..4 {
        let position = match partition.follower_fetch(leader, &Arc::default()) {
            Ok(fetch) => fetch.position,
            Err(blocked) => return assert_eq!(blocked, FetchBlocked::NotFollowing),
        };
        let (high_watermark, log_start_offset) = (Offset(0), Offset(0));
        let mut data = PartitionData { high_watermark, log_start_offset, ..Default::default() };
        match step {
            3 => {
                data.diverging_epoch =
                    EpochEndOffset { epoch: LeaderEpoch(0), end_offset: Offset(1) }
            }
            _ => data.records = Some(batch(position.offset, step).freeze()),
        }
        let outcome = partition.process_partition_data(&position, data, NOW).await;
        assert_eq!(outcome, FetchOutcome::Processed);
        if partition.maybe_request_sync() {
            partition.wait_for_sync().await;
        }
    }
}

/// Returns during the truncation of [`follow`], or after it.
async fn wait_for_truncation(partition: &Partition, following: &JoinHandle<()>) {
    while !following.is_finished() && !partition.state().log.is_truncating() {
        yield_now().await;
    }
}

async fn wait_for_log_end(partition: &Partition, offset: i64) {
    while partition.state().log.log_end_offset() < Offset(offset) {
        yield_now().await;
    }
}
