//! Reads a partition's keys from the copy, and its offsets from the source, both in order.

use std::collections::VecDeque;

use base::runtime::blocking;
use bytes::Bytes;
use client::Connection;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset,
    api::fetch::{AbortedTransaction, FetchPartition, FetchRequest, FetchTopic, PartitionData},
    fetching::AbortedTransactions,
    limit,
    records::{Batch, BatchError, BatchHeader, Batches, DECOMPRESSED_BYTES_MAX, Record},
    variation::Limit,
};
use replica_manager::partition::FetchIsolation;
use siphasher::sip::SipHasher13;
use tokio::time::sleep;

use crate::mirroring::{
    Mirror, PartitionCopy, Problem,
    fetcher::{FETCH_VERSION_BY_NAME, FETCH_VERSION_MIN, storage_failure},
    problem,
    response::invalid,
    router::Leaders,
    source::{Bound, failed, list_offsets, refused},
};

/// The size of one read.
const READ_BYTES_MAX: Limit = limit!(1 << 20, 512..=8192);

/// The source has no record below its high watermark after this many empty responses, each after that wait.
const EMPTY_RESPONSES_MAX: usize = 4;
const FETCH_WAIT_MS: i32 = 500;

/// A committed record with a key.
pub(super) struct KeyedRecord {
    pub(super) offset: Offset,
    /// The key's hash. A collision could only hide a finding.
    pub(super) key: u64,
    pub(super) has_value: bool,
}

/// The records of one read, and the offset after its last batch.
#[derive(Default)]
struct Chunk {
    records: VecDeque<KeyedRecord>,
    end: Offset,
}

pub(super) struct LocalReader<'a> {
    copy: &'a PartitionCopy,
    chunk: Chunk,
}

impl<'a> LocalReader<'a> {
    pub(super) fn new(copy: &'a PartitionCopy, from: Offset) -> Self {
        Self { copy, chunk: Chunk { end: from, ..Chunk::default() } }
    }

    /// `end` must not exceed the last stable offset.
    pub(super) async fn next_before(
        &mut self,
        end: Offset,
    ) -> Result<Option<KeyedRecord>, Problem> {
        let (PartitionCopy { partition, leader_epoch, .. }, isolation) =
            (self.copy, FetchIsolation::ReadCommitted);
        while self.chunk.records.is_empty() && self.chunk.end < end {
            let from = self.chunk.end;
            let read =
                partition.read_batches(*leader_epoch, from, READ_BYTES_MAX.get(), isolation).await;
            let (bytes, aborted) = read.map_err(|_| storage_failure())?;
            self.chunk = decode(bytes, aborted, from).await.map_err(|_| storage_failure())?;
            if self.chunk.end == from {
                self.chunk.end = self.after_empty_read(from, end).await?;
            }
        }
        Ok(self
            .chunk
            .records
            .front()
            .is_some_and(|it| it.offset < end)
            .then(|| self.chunk.records.pop_front())
            .flatten())
    }

    /// The offset at which to go on. A `read_committed` read is also empty while a transaction index is being verified.
    async fn after_empty_read(&self, from: Offset, end: Offset) -> Result<Offset, Problem> {
        let (PartitionCopy { partition, leader_epoch, .. }, isolation) =
            (self.copy, FetchIsolation::ReadUncommitted);
        let (bytes, _) = partition
            .read_batches(*leader_epoch, from, 1, isolation)
            .await
            .map_err(|_| storage_failure())?;
        let start = partition
            .readable_offsets(*leader_epoch, isolation)
            .map_err(|_| storage_failure())?
            .start;
        match BatchHeader::parse(&bytes) {
            _ if start > from => Ok(start),
            Ok(next) if next.base_offset < end => {
                Err(problem("the copy's transaction index is being verified", "wait"))
            }
            _ => Ok(end),
        }
    }
}

pub(super) struct SourceReader<'a> {
    mirror: &'a Mirror,
    copy: &'a PartitionCopy,
    connection: Connection,
    leader: (BrokerId, LeaderEpoch),
    log_start_offset: Offset,
    chunk: Chunk,
}

impl<'a> SourceReader<'a> {
    pub(super) async fn open(mirror: &'a Mirror, copy: &'a PartitionCopy) -> Result<Self, Problem> {
        let metadata =
            mirror.source.metadata(Some(std::slice::from_ref(copy.partition.topic()))).await?;
        let (endpoint, leader, epoch) = Leaders::new(&metadata).find(copy)?;
        let connection = mirror.source.connect(&endpoint).await?;
        Ok(Self {
            mirror,
            copy,
            connection,
            leader: (leader, epoch),
            log_start_offset: Offset(0),
            chunk: Chunk::default(),
        })
    }

    /// Whether compaction has left the record at `offset`, which must rise from call to call. One below the source's log
    /// start counts as left, because the copy is about to delete it too.
    pub(super) async fn has(&mut self, offset: Offset) -> Result<bool, Problem> {
        let mut empty_responses = 0;
        while offset >= self.chunk.end.max(self.log_start_offset) {
            let (data, is_throttled) = self.fetch(offset).await?;
            match data.error_code {
                ErrorCode::None if is_throttled || data.high_watermark > offset => {}
                ErrorCode::None => return Err(refused("Fetch", ErrorCode::OffsetNotAvailable)),
                ErrorCode::OffsetOutOfRange if self.is_deleted(offset).await? => break,
                error => return Err(refused("Fetch", error)),
            }
            self.chunk = decode(data.records.unwrap_or_default(), Vec::new(), offset)
                .await
                .map_err(invalid)?;
            empty_responses += usize::from(self.chunk.end == offset && !is_throttled);
            if empty_responses == EMPTY_RESPONSES_MAX {
                self.chunk.end = data.high_watermark;
            }
        }
        Ok(offset < self.log_start_offset
            || self.chunk.records.binary_search_by_key(&offset, |it| it.offset).is_ok())
    }

    /// Whether compaction has left the batch at `offset`, which a later batch must follow.
    pub(super) async fn has_batch(&self, offset: Offset) -> Result<bool, Problem> {
        let (data, _) = self.fetch(offset).await?;
        match (data.error_code, BatchHeader::parse(&data.records.unwrap_or_default())) {
            (ErrorCode::None, Ok(first)) => Ok(first.base_offset <= offset),
            (ErrorCode::None, Err(_)) => Err(refused("Fetch", ErrorCode::OffsetNotAvailable)),
            (ErrorCode::OffsetOutOfRange, _) => Ok(false),
            (error, _) => Err(refused("Fetch", error)),
        }
    }

    async fn is_deleted(&mut self, offset: Offset) -> Result<bool, Problem> {
        let query = [(self.copy.partition.name().clone(), self.leader.1)].into();
        let starts = list_offsets(&self.connection, Bound::Start, &query).await?;
        self.log_start_offset =
            starts.into_values().flatten().fold(self.log_start_offset, Offset::max);
        Ok(offset < self.log_start_offset)
    }

    /// Fetches within the mirror's throttle. Also returns whether the source's quota may have emptied the response.
    async fn fetch(&self, fetch_offset: Offset) -> Result<(PartitionData, bool), Problem> {
        let ((leader, current_leader_epoch), name) = (self.leader, self.copy.partition.name());
        let permit = loop {
            match self.mirror.throttle.admit(leader) {
                Ok(permit) => break permit,
                Err(pause) => sleep(pause).await,
            }
        };
        let max_bytes =
            i32::try_from(permit.bytes_max().clamp(1, READ_BYTES_MAX.get())).unwrap_or(i32::MAX);
        let partition = FetchPartition {
            partition: name.partition,
            current_leader_epoch,
            fetch_offset,
            partition_max_bytes: max_bytes,
            ..Default::default()
        };
        let topics = vec![FetchTopic {
            topic: name.topic.clone(),
            partitions: vec![partition],
            ..Default::default()
        }];
        let request = FetchRequest {
            max_wait_ms: FETCH_WAIT_MS,
            min_bytes: 1,
            max_bytes,
            session_epoch: -1,
            topics,
            ..Default::default()
        };
        let version = self
            .connection
            .version_within::<FetchRequest>(FETCH_VERSION_MIN..=FETCH_VERSION_BY_NAME);
        let response = self.connection.call_at(&request, version.map_err(|it| failed(&it))?).await;
        let mut response = response.map_err(|it| failed(&it))?;
        let data = response.responses.pop().and_then(|mut topic| topic.partitions.pop());
        let data = data.unwrap_or_else(|| PartitionData {
            error_code: response.error_code,
            ..Default::default()
        });
        self.mirror.throttle.charge(data.records.as_ref().map_or(0, Bytes::len), false);
        Ok((data, response.throttle_time_ms > 0))
    }
}

/// The records from `from` on, except the aborted ones.
async fn decode(
    bytes: Bytes,
    aborted: Vec<AbortedTransaction>,
    from: Offset,
) -> Result<Chunk, String> {
    let decoding = move || {
        let (mut aborted, mut chunk) =
            (AbortedTransactions::new(aborted), Chunk { end: from, ..Chunk::default() });
        for batch in Batches::new(&bytes) {
            let (header, batch) = batch?;
            chunk.end = chunk.end.max(header.next_offset());
            if aborted.covers(&header) || header.attributes.is_control() || header.record_count == 0
            {
                continue;
            }
            for record in
                Batch::decode(&bytes.slice_ref(batch), DECOMPRESSED_BYTES_MAX)?.owned_records()
            {
                let Record { offset, key, value, .. } = record?;
                let key = key.filter(|_| offset >= from).map(|key| SipHasher13::new().hash(&key));
                chunk.records.extend(key.map(|key| KeyedRecord {
                    offset,
                    key,
                    has_value: value.is_some(),
                }));
            }
        }
        Ok(chunk)
    };
    blocking::spawn(decoding)
        .await
        .map_err(|it| it.to_string())?
        .map_err(|it: BatchError| it.to_string())
}
