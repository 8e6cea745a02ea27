//! `/api/records`: reads and searches the records of a topic, without a consumer group.
//!
//! A request reads a range of offsets in each selected partition, forwards or backwards, until the
//! ranges end or a limit is reached. The response says how far each partition was read, so the server
//! keeps no state: the next request continues from there.

mod payload;
mod reader;
mod row;
mod scan;
mod selection;
mod throttle;

use std::{collections::BTreeMap, time::Duration};

use base::{config::topic_config, security::Operation};
use metadata::Topic;
use protocol::{
    BrokerId, Offset, PartitionIndex, Timestamp, TopicPartition,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        list_offsets::{EARLIEST, LATEST},
    },
};
use serde_json::{Value, json};
use tokio::time::Instant;

pub(super) use self::throttle::Throttle;
use self::{
    reader::{Direction, Reader},
    scan::{Scan, Stop},
    selection::Selection,
};
use super::{
    error::ApiError,
    listing::Long,
    logs::{Logs, READ_COMMITTED, READ_UNCOMMITTED},
    query::Query,
    source::Source,
};

/// The time after which a request reads no further record. A page shows progress at this interval.
const SCAN_TIME_MAX: Duration = Duration::from_secs(1);

/// The time after which a request that has examined no offset gives up.
const STALL_TIME_MAX: Duration = Duration::from_secs(4);

/// The size of the fetches for all partitions, and of that for one. A larger batch is still returned
/// if it comes first.
const FETCH_BYTES_MAX: usize = 16 << 20;
const FETCH_PARTITION_BYTES_MAX: usize = 512 << 10;

/// The size at which a Fetch gets no further partition. Async workers copy the response, and produce
/// requests wait meanwhile.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The limit on the first batches of concurrent Fetch requests, which ignore all other size limits. One
/// request is sent in any case.
const FIRST_BATCHES_BYTES_MAX: usize = 32 << 20;

/// The time for which a leader may wait for the object store.
const REMOTE_WAIT_MS: i32 = 1000;

pub(super) async fn read(
    source: &Source<'_>,
    query: &Query,
    throttle: &Throttle,
) -> Result<Value, ApiError> {
    let topic = source.topic(query.required("topic")?, Operation::Read)?;
    let selection =
        Selection::parse(query, topic.name.as_str(), topic.partition_count(), source.registry())?;

    let mut worker = throttle.start_worker().await?;
    let readers = open_readers(source, topic, &selection).await;
    let is_missing_partition = readers.len() < selection.partitions.len();

    let search_throttle = Some(throttle).filter(|_| !selection.wanted.filter.is_empty());
    // At a low rate, smaller fetches keep the pauses short.
    let rate = search_throttle.and_then(|it| usize::try_from(it.bytes_per_second / 8).ok());
    let bytes_max = FETCH_BYTES_MAX.min(rate.unwrap_or(usize::MAX));
    let mut scan = Scan::new(readers, selection.wanted);
    if let Some(throttle) = search_throttle {
        throttle.wait(Instant::now() + SCAN_TIME_MAX).await;
    }

    let started_at = Instant::now();
    let deadline = started_at + SCAN_TIME_MAX;
    let stop = loop {
        if let Some(throttle) = search_throttle {
            throttle.wait(deadline).await;
        }
        let fetched_bytes = fetch(source, topic, &mut scan.readers, bytes_max).await;
        if let Some(throttle) = search_throttle {
            throttle.record(fetched_bytes);
        }

        let stop;
        (stop, scan) =
            worker.run(move || (scan.advance(&|| Instant::now() >= deadline), scan)).await?;
        match stop {
            Some(Stop::End) if is_missing_partition => break Stop::Failure,
            Some(stop) => break stop,
            None if started_at.elapsed() < STALL_TIME_MAX => {}
            None => {
                source.warn(format!("the leaders returned no records within {STALL_TIME_MAX:?}"));
                for reader in scan.readers.iter_mut().filter(|reader| reader.needs_fetch()) {
                    reader.has_failed = true;
                }
                break Stop::Failure;
            }
        }
    };

    if scan.wanted.direction == Direction::Backwards {
        scan.rows.reverse();
    }
    let positions: Vec<_> = scan.readers.iter().map(position).collect();
    Ok(json!({
        "records": scan.rows,
        "stopped": stop,
        "scanned_records": scan.scanned_records,
        "scanned_bytes": scan.scanned_bytes,
        "undecoded": scan.undecoded,
        "partitions": positions,
        "partition_count": topic.partition_count(),
    }))
}

fn position(reader: &Reader) -> Value {
    let examined = reader.examined();
    json!({
        "partition": reader.partition,
        "log_start": Long(reader.log.start),
        "log_end": Long(reader.log.end),
        "first": Long(examined.start),
        "next": Long(examined.end),
        "until": Long(reader.end()),
        "left": Long(reader.unread.end - reader.unread.start),
        "has_failed": reader.has_failed,
    })
}

/// Looks up the range to read in each partition. One whose offsets are unknown is left out.
async fn open_readers(source: &Source<'_>, topic: &Topic, selection: &Selection) -> Vec<Reader> {
    let mut partitions = Vec::new();
    for index in &selection.partitions {
        let at = TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(*index) };
        if source.leader(&at).is_none() {
            source.warn(format!("{at} is offline"));
        }
        partitions.push(at);
    }
    let logs = Logs::new(source, partitions.clone());
    let by_time =
        async { Some(logs.offsets(Timestamp(selection.start_time()?), READ_UNCOMMITTED).await) };
    let (starts, ends, stable_ends, by_time) = tokio::join!(
        logs.offsets(EARLIEST, READ_UNCOMMITTED),
        logs.offsets(LATEST, READ_UNCOMMITTED),
        logs.offsets(LATEST, READ_COMMITTED),
        by_time,
    );
    let open = |at: &TopicPartition| {
        let stable_end = *stable_ends.get(at)?;
        let high_watermark = *ends.get(at)?;
        let end = if selection.wanted.is_committed_only { stable_end } else { high_watermark };
        // A live tail would meet every passing transaction.
        if end < high_watermark && selection.after.is_empty() {
            source.warn(format!(
                "an open transaction holds back records of {at}; choose Everything to see them"
            ));
        }

        let log = *starts.get(at)?..end;
        let at_time = match &by_time {
            Some(offsets) => Some(*offsets.get(at)?).filter(|offset| *offset >= 0),
            None => None,
        };
        let range = selection.range(at.partition.0, &log, at_time);
        Some(Reader::new(at.partition.0, log, stable_end, range, selection.wanted.direction))
    };
    partitions.iter().filter_map(open).collect()
}

/// Fetches for the readers that have no batch left, or for some of them, and returns the number of
/// bytes. A reader that fails is not read further.
async fn fetch(
    source: &Source<'_>,
    topic: &Topic,
    readers: &mut [Reader],
    bytes_max: usize,
) -> usize {
    let unfinished = readers.iter().filter(|reader| !reader.is_finished()).count();
    let share = (bytes_max / unfinished.max(1)).min(FETCH_PARTITION_BYTES_MAX);
    let [max_bytes, partition_max_bytes] =
        [bytes_max, share].map(|bytes| i32::try_from(bytes).unwrap_or(i32::MAX));
    let is_tiered = source.image.remote_logs().active(topic.id).is_some();
    let config = topic_config::resolve(&source.broker.config, &source.image, topic.name.as_str());
    let requests_max =
        (FIRST_BATCHES_BYTES_MAX / (config.max_message_bytes as usize).max(1)).max(1);

    let mut wanted: BTreeMap<(BrokerId, i8), Vec<FetchPartition>> = BTreeMap::new();
    let mut waiting = BTreeMap::new();
    for reader in readers.iter_mut().filter(|reader| reader.needs_fetch()) {
        let partition = PartitionIndex(reader.partition);
        let leader = topic.partition(partition).and_then(|it| it.leader).unwrap_or_default();
        // Only a read_committed fetch lists the aborted transactions, and it ends at the last
        // stable offset.
        let isolation = if reader.is_stable() { READ_COMMITTED } else { READ_UNCOMMITTED };
        if wanted.len() >= requests_max && !wanted.contains_key(&(leader, isolation)) {
            continue;
        }
        let partitions = wanted.entry((leader, isolation)).or_default();
        // A leader downloads from the object store for all partitions of a request at once.
        if partitions.len() * share >= RESPONSE_BYTES_MAX && !is_tiered {
            continue;
        }
        partitions.push(FetchPartition {
            partition,
            fetch_offset: Offset(reader.fetch_offset()),
            partition_max_bytes,
            ..Default::default()
        });
        waiting.insert(partition, reader);
    }

    let mut requests = Vec::new();
    for ((leader, isolation_level), partitions) in wanted {
        let topics = vec![FetchTopic { topic: topic.name.clone(), topic_id: topic.id, partitions }];
        let request = FetchRequest {
            max_wait_ms: if is_tiered { REMOTE_WAIT_MS } else { 0 },
            min_bytes: 1,
            max_bytes,
            isolation_level,
            topics,
            ..Default::default()
        };
        requests.push((leader, request));
    }

    let mut fetched_bytes = 0;
    for (leader, response) in source.call_each(requests).await {
        source.is_ok(leader, "Fetch", response.error_code);
        let partitions: Vec<_> =
            response.responses.into_iter().flat_map(|it| it.partitions).collect();
        let bytes: usize = partitions.iter().flat_map(|it| &it.records).map(|it| it.len()).sum();
        fetched_bytes += bytes;
        // A result is also empty if other partitions left no space for it, during a download from
        // the object store, and at a quota. A tiered topic is never compacted.
        let is_gap = bytes == 0 && !is_tiered && response.throttle_time_ms == 0;
        for data in partitions {
            if source.is_ok(leader, "Fetch", data.error_code)
                && let Some(reader) = waiting.remove(&data.partition_index)
            {
                let aborted = data.aborted_transactions.unwrap_or_default();
                reader.fill(&data.records.unwrap_or_default(), aborted, share);
                if is_gap {
                    reader.skip_gap(data.high_watermark.0, data.last_stable_offset.0);
                }
            }
        }
    }

    for reader in waiting.into_values() {
        reader.has_failed = true;
    }
    fetched_bytes
}
