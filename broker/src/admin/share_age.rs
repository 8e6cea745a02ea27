//! The age of a share-partition's oldest unfinished record, for the metrics and the console: the time
//! since the timestamp of the first deliverable record at or after the start offset.

use std::time::Duration;

use base::{config::group_layers, runtime::blocking};
use futures_util::{StreamExt as _, stream};
use metadata::{ClusterImage, config::ShareDelivery};
use protocol::{
    BrokerId, GroupId, Offset, Timestamp, TopicPartition,
    api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData},
    records::{BatchHeader, RecordStream},
};
use tokio::time::sleep;

use crate::{api::Broker, share_partitions::LogRead};

/// The limit on one lookup's time. The ages that it has not found by then are unknown.
const TIMEOUT: Duration = Duration::from_secs(1);

const FETCHES_IN_FLIGHT_MAX: usize = 16;

/// The sizes of the fetches for one record. A fetch returns at least one batch, and the next is sent
/// only if it has nothing but markers and aborted batches.
const FETCH_BYTES: [i32; 3] = [4 << 10, 64 << 10, 256 << 10];

/// A share group's unfinished records in one partition.
#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) group: GroupId,
    pub(super) at: TopicPartition,
    pub(super) start_offset: Offset,
    pub(super) lag: i64,
}

/// The result of searching one fetch response.
#[derive(Debug, PartialEq, Eq)]
enum Search {
    Found(Timestamp),
    /// No record before this offset is deliverable.
    Continue(Offset),
}

/// The age of each backlog, if it is known. `fetch` sends a request to a broker.
pub(super) async fn ages<F: Future<Output = Option<FetchResponse>>>(
    broker: &Broker,
    image: &ClusterImage,
    backlogs: &[Backlog],
    fetch: impl Fn(BrokerId, FetchRequest) -> F,
) -> Vec<Option<Duration>> {
    let (mut ages, mut lookups) = (Vec::new(), Vec::new());
    for (index, backlog) in backlogs.iter().enumerate() {
        ages.push((backlog.lag == 0).then_some(Duration::ZERO));
        if backlog.lag > 0 {
            let lookup = age(broker, image, backlog, &fetch);
            lookups.push(async move { (index, lookup.await) });
        }
    }
    let lookups = stream::iter(lookups).buffer_unordered(FETCHES_IN_FLIGHT_MAX);
    for (index, age) in lookups.take_until(sleep(TIMEOUT)).collect::<Vec<_>>().await {
        ages[index] = age;
    }
    ages
}

async fn age<F: Future<Output = Option<FetchResponse>>>(
    broker: &Broker,
    image: &ClusterImage,
    Backlog { group, at, start_offset, .. }: &Backlog,
    fetch: &impl Fn(BrokerId, FetchRequest) -> F,
) -> Option<Duration> {
    let topic = image.topics().get(at.topic.as_str())?;
    let leader = topic.partition(at.partition)?.leader?;
    let is_read_committed =
        ShareDelivery::resolve(&group_layers(&broker.config, image, group.as_str()))
            .is_read_committed;
    let mut offset = *start_offset;
    for max_bytes in FETCH_BYTES {
        let partitions = vec![FetchPartition {
            partition: at.partition,
            fetch_offset: offset,
            partition_max_bytes: max_bytes,
            ..Default::default()
        }];
        let request = FetchRequest {
            max_bytes,
            isolation_level: is_read_committed.into(),
            topics: vec![FetchTopic { topic: topic.name.clone(), topic_id: topic.id, partitions }],
            ..Default::default()
        };
        let mut response = fetch(leader, request).await?;
        let data =
            response.responses.pop()?.partitions.pop().filter(|it| it.error_code.is_none())?;
        let end = if is_read_committed { data.last_stable_offset } else { data.high_watermark };
        let searching = blocking::spawn(move || search(data, offset));
        match searching.await.expect("decoding does not panic")? {
            Search::Found(timestamp) if timestamp.0 < 0 => return None,
            Search::Found(timestamp) => {
                // The producer's clock may be ahead.
                let age = broker.env.clock.now().0.saturating_sub(timestamp.0);
                return Some(Duration::from_millis(u64::try_from(age).unwrap_or(0)));
            }
            Search::Continue(next) if next >= end => return Some(Duration::ZERO),
            Search::Continue(next) => offset = next,
        }
    }
    None
}

/// Looks for the first deliverable record at or after `from`. `None` if a batch is malformed. Blocks.
fn search(data: PartitionData, from: Offset) -> Option<Search> {
    let aborted = data.aborted_transactions.unwrap_or_default();
    let read = LogRead::new(data.records.unwrap_or_default(), aborted);
    for batch in read.deliverable() {
        let header = BatchHeader::parse(batch).ok()?;
        for record in RecordStream::stored(&header, batch).ok()? {
            let record = record.ok()?;
            if record.offset >= from {
                return Some(Search::Found(record.timestamp));
            }
        }
    }
    Some(Search::Continue(read.end_offset().unwrap_or(from)))
}

#[cfg(test)]
mod tests {
    use protocol::{
        ProducerId,
        api::fetch::AbortedTransaction,
        records::{
            BatchBuilder, BatchOptions, ControlRecord, EndTransactionMarker, set_base_offset,
        },
    };

    use super::*;

    /// One producer's aborted and committed transactions. A record's timestamp is its offset.
    fn two_transactions() -> Vec<u8> {
        let options =
            BatchOptions { producer_id: ProducerId(7), transactional: true, ..Default::default() };
        let mut log = Vec::new();
        for (first, committed) in [(0, false), (3, true)] {
            let mut records = BatchBuilder::new();
            records.append(Timestamp(first), None, None, &[]);
            records.append(Timestamp(first + 1), None, None, &[]);
            let marker = EndTransactionMarker { committed, coordinator_epoch: 0 };
            let marker =
                ControlRecord::EndTransaction(marker).to_batch(Timestamp(first + 2), options);
            for (offset, batch) in [(first, records.finish(&options)), (first + 2, marker)] {
                let position = log.len();
                log.extend_from_slice(&batch);
                set_base_offset(&mut log[position..], Offset(offset));
            }
        }
        log
    }

    #[test]
    fn markers_aborted_batches_and_earlier_records_are_skipped() {
        let aborted = AbortedTransaction { producer_id: ProducerId(7), first_offset: Offset(0) };
        for (from, aborted_transactions, expected) in [
            (0, None, Search::Found(Timestamp(0))),
            (1, None, Search::Found(Timestamp(1))),
            (2, None, Search::Found(Timestamp(3))),
            (0, Some(vec![aborted]), Search::Found(Timestamp(3))),
            (5, None, Search::Continue(Offset(6))),
        ] {
            let records = Some(two_transactions().into());
            let data = PartitionData { records, aborted_transactions, ..Default::default() };
            assert_eq!(search(data, Offset(from)), Some(expected), "from {from}");
        }
    }
}
