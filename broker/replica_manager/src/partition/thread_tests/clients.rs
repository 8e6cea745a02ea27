//! Producers and fetchers that call a leader as the Produce and Fetch handlers do.

use std::{ops::Range, sync::Arc};

use bytes::BytesMut;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset,
    records::{Batch, BatchBuilder, BatchOptions, Batches},
};
use replica::ServedBy;
use storage::FirstBatch;

use super::{
    Records,
    host::{BROKER_EPOCH, NOW},
};
use crate::{
    fetch_session::{FetchPartition, FetchTopic},
    partition::{
        Acks, FetchIsolation, FetchOrigin, FetchWaiter, Follower, Partition, ProduceContext,
        ReadShortcuts, ReadSpec, Reader, StoredBatches,
    },
    purgatory::session_watch::SessionWatcher,
    validation::BatchValidator,
};

pub(super) fn batch(base_offset: Offset, value: u8) -> BytesMut {
    let mut builder = BatchBuilder::new();
    builder.append(NOW, None, Some(&[value]), &[]);
    let partition_leader_epoch = LeaderEpoch(0);
    builder
        .finish(&BatchOptions { base_offset, partition_leader_epoch, ..Default::default() })
        .into()
}

/// Writes one record at a time, with acks=all.
pub(super) async fn produce(
    partition: Arc<Partition>,
    values: Range<u8>,
) -> Result<Records, ErrorCode> {
    let (validator, mut written) = (BatchValidator::new(true, 1 << 30), Records::new());
    for value in values {
        let (batch, context) = (batch(Offset(0), value), ProduceContext::default());
        let result = partition.append(&validator, batch, Acks::All, context, NOW).await;
        let result = result.map_err(|refused| refused.error)?;
        match result.wait.expect("the followers lack the record").await.unwrap() {
            ErrorCode::None => written.push((result.appended.base_offset, value)),
            error => return Err(error),
        }
        assert!(result.appended.base_offset < partition.state().replica.high_watermark());
    }
    Ok(written)
}

/// Reads as a follower or a consumer, until it learns that the high watermark is at `end`.
pub(super) async fn fetch(
    partition: Arc<Partition>,
    follower: Option<BrokerId>,
    has_session: bool,
    end: Offset,
) -> Result<Records, ErrorCode> {
    let isolation = FetchIsolation::for_request(follower.unwrap_or(BrokerId(-1)), 0);
    let follower = follower.map(|broker| Follower { broker, epoch: BROKER_EPOCH });
    let reader = Reader { isolation, served_by: ServedBy::Leader, follower };
    let (session, mut records) = (Arc::<SessionWatcher>::default(), Records::new());
    loop {
        let (requested, spec) = request(reader, Offset(records.len().try_into().unwrap()));
        let read = partition.read(&spec)?;
        if let Some(located) = read.records {
            records.extend(decode(partition.read_records(located).await?.batches));
            continue;
        }
        let (seen_end, high_watermark) = (read.readable_end, read.offsets.high_watermark);
        if high_watermark == end && spec.offset == end {
            return Ok(records);
        }
        let (waiter, watch) = (FetchWaiter::new(1), session.watch(0));
        let must_wait = if has_session
            && partition.watch(&watch, reader, &requested, (seen_end, read.offsets))
        {
            session.take_changed(&waiter).is_empty()
        } else {
            !partition.register_waiter(
                &waiter,
                isolation,
                reader.served_by,
                seen_end,
                high_watermark,
            )
        };
        if must_wait {
            tokio::select! {
                biased;
                () = waiter.woken() => {}
                () = waiter.wait_for_high_watermark() => {}
            }
        }
    }
}

fn request(reader: Reader, offset: Offset) -> (FetchPartition, ReadSpec) {
    let requested = FetchPartition {
        topic: FetchTopic::Name("orders".into()),
        partition: protocol::PartitionIndex(0),
        fetch_offset: offset,
        max_bytes: i32::MAX,
        current_leader_epoch: LeaderEpoch(0),
        last_fetched_epoch: LeaderEpoch(-1),
        log_start_offset: Offset(0),
        high_watermark: Offset(0),
    };
    let spec = ReadSpec {
        offset,
        bytes_max: 1 << 10,
        first_batch: FirstBatch::Whole,
        isolation: reader.isolation,
        served_by: reader.served_by,
        follower: reader.follower.map(|follower| FetchOrigin { follower, sent_after: None }),
        log_start_offset: requested.log_start_offset,
        current_leader_epoch: requested.current_leader_epoch,
        last_fetched_epoch: requested.last_fetched_epoch,
        shortcuts: ReadShortcuts::default(),
    };
    (requested, spec)
}

fn decode(batches: StoredBatches) -> Records {
    let StoredBatches::Buffer(bytes) = batches else { unreachable!("the read has no shortcuts") };
    let record = |batch: &[u8]| {
        let batch = Batch::decode(&bytes.slice_ref(batch), usize::MAX).unwrap();
        let record = batch.owned_records().next().unwrap().unwrap();
        (record.offset, record.value.unwrap()[0])
    };
    Batches::new(&bytes).map(|batch| record(batch.unwrap().1)).collect()
}
