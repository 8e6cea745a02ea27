//! Finds the last N records of a partition. Markers, aborted records and compaction leave offsets without a record, so
//! the log is read backwards, in ranges that grow.

use std::ops::Range;

use client::{Cluster, ConsumerRecord, Isolation, OffsetSpec};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use protocol::{Offset, TopicPartition};

use super::{RANGE_POLL_TIMEOUT, consumer};
use crate::{
    Error,
    offset_lookup::{OffsetLookup, Offsets},
};

/// The most offsets that are kept of one partition, and the most partitions that are read at a time.
const RANGE_OFFSETS_MAX: i64 = 100_000;
const CONCURRENCY_MAX: usize = 16;

/// The offset from which each partition has `count` records, or else its start.
pub(super) async fn first_offsets(
    cluster: &Cluster,
    lookup: &OffsetLookup,
    partitions: &[TopicPartition],
    count: i64,
) -> Result<Offsets, Error> {
    let starts = lookup.offsets(partitions, OffsetSpec::Beginning).await?;
    let find = async |(at, mut end): (TopicPartition, Offset)| {
        let (start, mut missing, mut length) =
            (starts.get(&at).copied().unwrap_or_default(), count, count);
        while (1..end.0 - start.0).contains(&missing) {
            let (from, mut found) =
                (start.max(Offset(end.0 - length.min(RANGE_OFFSETS_MAX))), Vec::new());
            read_range(cluster, lookup.isolation, &at, from..end, |it| found.push(it.offset))
                .await?;
            while missing > 0
                && let Some(offset) = found.pop()
            {
                (end, missing) = (offset, missing - 1);
            }
            (end, length) = (if missing > 0 { from } else { end }, length.saturating_mul(8));
        }
        Ok((at, if missing > 0 { start } else { end }))
    };
    stream::iter(lookup.offsets(partitions, OffsetSpec::End).await?)
        .map(&find)
        .buffer_unordered(CONCURRENCY_MAX)
        .try_collect()
        .await
}

/// Passes the records at these offsets to `visit`.
async fn read_range(
    cluster: &Cluster,
    isolation: Isolation,
    at: &TopicPartition,
    offsets: Range<Offset>,
    mut visit: impl FnMut(ConsumerRecord),
) -> Result<(), Error> {
    let mut consumer = consumer(cluster.clone(), isolation);
    consumer.assign([at.clone()]);
    consumer.seek(at, OffsetSpec::At(offsets.start))?;
    while consumer.position(at).await? < offsets.end {
        consumer
            .poll(RANGE_POLL_TIMEOUT)
            .await?
            .into_iter()
            .filter(|it| it.offset < offsets.end)
            .for_each(&mut visit);
    }
    Ok(())
}
