//! `/api/records`: reads and searches the records of a topic, without a consumer group.
//!
//! A request reads a range of offsets in each selected partition, forwards, until the ranges end or
//! a limit is reached. The response says how far each partition was read, so the server keeps no
//! state: the next request continues from there.

mod payload;
mod scan;
mod selection;

use std::{collections::BTreeMap, time::Duration};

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

use self::{
    scan::{Reader, Scan, Stop},
    selection::{Selection, Start},
};
use super::{
    error::ApiError,
    listing::Long,
    logs::{Logs, READ_COMMITTED, READ_UNCOMMITTED},
    query::Query,
    source::Source,
};
use crate::{runtime::blocking, security::Operation};

/// The time after which a request reads no further batch.
const SCAN_TIME_MAX: Duration = Duration::from_secs(2);

/// The size of one Fetch response, and of one partition in it. A larger batch is still returned if
/// it comes first.
const FETCH_BYTES_MAX: i32 = 4 << 20;
const FETCH_PARTITION_BYTES_MAX: i32 = 1 << 20;

pub(super) async fn read(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let topic = source.topic(query.required("topic")?, Operation::Read)?;
    let selection = Selection::parse(query, topic.partition_count())?;
    let mut scan = Scan::new(open_readers(source, topic, &selection).await, selection.filter);
    let deadline = Instant::now() + SCAN_TIME_MAX;
    let stop = loop {
        fetch(source, topic, &mut scan).await;
        // Decompressing and searching megabytes would delay the node's requests.
        let scanning = blocking::spawn(move || {
            let stop = scan.advance(|| Instant::now() >= deadline);
            (scan, stop)
        });
        let (advanced, stop) =
            scanning.await.map_err(|_| ApiError::unavailable("the scan was interrupted"))?;
        scan = advanced;
        if let Some(stop) = stop {
            break stop;
        }
    };
    let is_missing_partition = scan.readers.len() < selection.partitions.len();
    let stop = if stop == Stop::End && is_missing_partition { Stop::Failure } else { stop };
    let positions: Vec<_> = scan.readers.iter().map(position).collect();
    Ok(json!({
        "records": scan.rows,
        "stopped": stop,
        "scanned_records": scan.scanned_records,
        "scanned_bytes": scan.scanned_bytes,
        "partitions": positions,
        "partition_count": topic.partition_count(),
    }))
}

fn position(reader: &Reader) -> Value {
    json!({
        "partition": reader.partition,
        "log_start": Long(reader.log.start),
        "log_end": Long(reader.log.end),
        "first": Long(reader.range.start),
        "next": Long(reader.next),
        "until": Long(reader.range.end),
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
    let by_time = async {
        match selection.start {
            Start::Time(time) => Some(logs.offsets(Timestamp(time), READ_UNCOMMITTED).await),
            _ => None,
        }
    };
    let (starts, ends, stable_ends, by_time) = tokio::join!(
        logs.offsets(EARLIEST, READ_UNCOMMITTED),
        logs.offsets(LATEST, READ_UNCOMMITTED),
        logs.offsets(LATEST, READ_COMMITTED),
        by_time,
    );
    let open = |at: &TopicPartition| {
        let stable_end = *stable_ends.get(at)?;
        let end = if selection.filter.is_committed_only { stable_end } else { *ends.get(at)? };
        let log = *starts.get(at)?..end;
        let at_time = match &by_time {
            Some(offsets) => Some(*offsets.get(at)?).filter(|offset| *offset >= 0),
            None => None,
        };
        let range = selection.range(at.partition.0, &log, at_time);
        Some(Reader::new(at.partition.0, log, stable_end, range))
    };
    let mut readers: Vec<_> = partitions.iter().filter_map(open).collect();
    if selection.start == Start::Newest {
        let lengths: Vec<_> = readers.iter().map(|it| it.range.end - it.range.start).collect();
        let shares = selection::share(selection.filter.limit, &lengths);
        for (reader, share) in readers.iter_mut().zip(shares) {
            reader.range.start = reader.range.end - share;
            reader.next = reader.range.start;
        }
    }
    readers
}

/// Fetches for every reader that has no batch left. One that fails is not read further.
async fn fetch(source: &Source<'_>, topic: &Topic, scan: &mut Scan) {
    let unfinished = scan.readers.iter().filter(|reader| !reader.is_finished()).count();
    let share = FETCH_BYTES_MAX / i32::try_from(unfinished.max(1)).unwrap_or(i32::MAX);
    let mut wanted: BTreeMap<(BrokerId, i8), Vec<FetchPartition>> = BTreeMap::new();
    let mut waiting = BTreeMap::new();
    for reader in scan.readers.iter_mut().filter(|reader| reader.needs_fetch()) {
        let partition = PartitionIndex(reader.partition);
        let leader = topic.partition(partition).and_then(|it| it.leader).unwrap_or_default();
        // Only a read_committed fetch lists the aborted transactions, and it ends at the last
        // stable offset.
        let isolation = if reader.is_stable() { READ_COMMITTED } else { READ_UNCOMMITTED };
        wanted.entry((leader, isolation)).or_default().push(FetchPartition {
            partition,
            fetch_offset: Offset(reader.next),
            partition_max_bytes: share.min(FETCH_PARTITION_BYTES_MAX),
            ..Default::default()
        });
        waiting.insert(partition, reader);
    }
    let mut requests = Vec::new();
    for ((leader, isolation_level), partitions) in wanted {
        let topics = vec![FetchTopic { topic: topic.name.clone(), topic_id: topic.id, partitions }];
        let max_bytes = FETCH_BYTES_MAX;
        let request = FetchRequest { max_bytes, isolation_level, topics, ..Default::default() };
        requests.push((leader, request));
    }
    for (leader, response) in source.call_each(requests).await {
        source.is_ok(leader, "Fetch", response.error_code);
        let partitions: Vec<_> =
            response.responses.into_iter().flat_map(|it| it.partitions).collect();
        let has_records =
            partitions.iter().any(|it| it.records.as_ref().is_some_and(|it| !it.is_empty()));
        for data in partitions {
            if source.is_ok(leader, "Fetch", data.error_code)
                && let Some(reader) = waiting.remove(&data.partition_index)
            {
                let aborted = data.aborted_transactions.unwrap_or_default();
                reader.fill(&data.records.unwrap_or_default(), aborted);
                // One partition's batches may leave no space for those of the others.
                if !has_records {
                    reader.skip_gap(data.high_watermark.0, data.last_stable_offset.0);
                }
            }
        }
    }
    for reader in waiting.into_values() {
        reader.has_failed = true;
    }
}
