//! Copies partitions from one leader, for one round.
//!
//! It fetches as a consumer with `read_uncommitted`, which needs only Read on the topics. That returns the batches below
//! the high watermark as they are stored, with their markers and leader epochs, also from tiered storage.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use archive::{Index, Span};
use bytes::Bytes;
use client::Connection;
use futures_util::future::join;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Message as _, Offset, TopicId, TopicPartition,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData},
        list_offsets::{EARLIEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
    },
    limit,
    records::Batches,
    variation::Limit,
};
use tokio::time::Instant;

use super::{Fault, partition::Outcome, requests::refusal, topics::Task, unless_damaged};
use crate::{Error, Meter, Repository, cut::Source, packs::RunWriter};

/// The first Fetch version that returns the log start offset, and the last one that names topics.
const FETCH_VERSION_MIN: i16 = 5;
const FETCH_VERSION_BY_NAME: i16 = 12;

/// One partition's part of a response, which becomes one span.
const SPAN_BYTES_MAX: Limit = limit!(1 << 20, 64..=4_096);

const PARTITIONS_PER_FETCH_MAX: Limit = limit!(1_000, 1..=4);

/// The requested records exist, so only a read from tiered storage waits.
const FETCH_WAIT_MS: i32 = 500;
const LIST_OFFSETS_TIMEOUT_MS: i32 = 10_000;

/// The fetcher of one leader.
pub(super) struct Fetcher<'a> {
    pub(super) source: &'a Source,
    pub(super) repository: &'a Repository,
    pub(super) writer: &'a RunWriter,
    pub(super) meter: &'a Meter,
    pub(super) leader: BrokerId,
    pub(super) response_bytes_max: usize,
    /// It sends no further request after this time.
    pub(super) round: Duration,
}

/// One partition of a request.
struct Wanted {
    /// The index of its task.
    task: usize,
    partition: TopicPartition,
    topic_id: TopicId,
    leader_epoch: LeaderEpoch,
    offset: Offset,
}

/// One partition of a response.
enum Reply {
    Batches(Bytes),
    OutOfRange { log_start_offset: Offset },
    Failed(Fault),
}

/// Batches that a copy has accepted, and that are not in a pack yet.
struct Accepted {
    task: usize,
    span: Span,
    batches: Bytes,
}

impl Fetcher<'_> {
    /// Fetches until the round ends, or each task is done or has failed. Returns the size of the stored batches.
    pub(super) async fn run(self, mut tasks: Vec<Task<'_>>) -> Result<i64, Error> {
        let started_at = Instant::now();
        let mut queue: VecDeque<usize> = (0..tasks.len()).collect();
        let (mut accepted, mut stored_bytes) = (Vec::new(), 0);

        loop {
            let wanted = next_request(&tasks, &mut queue);
            let fetching = Box::pin(self.fetch(&wanted));
            let storing = Box::pin(self.store(&mut tasks, accepted));
            let (replies, stored) = join(fetching, storing).await;
            stored_bytes += stored?;

            accepted = self.apply(&mut tasks, &wanted, replies, &mut queue).await?;
            if queue.is_empty() || started_at.elapsed() >= self.round {
                return Ok(stored_bytes + self.store(&mut tasks, accepted).await?);
            }
        }
    }

    /// Passes the replies to the copies, and queues the tasks that go on in this round.
    async fn apply(
        &self,
        tasks: &mut [Task<'_>],
        wanted: &[Wanted],
        replies: Vec<Reply>,
        queue: &mut VecDeque<usize>,
    ) -> Result<Vec<Accepted>, Error> {
        let (mut accepted, mut silent, mut advanced) = (Vec::new(), Vec::new(), Vec::new());
        let mut discarded_bytes = 0;

        for (wanted, reply) in wanted.iter().zip(replies) {
            let slot = &mut *tasks[wanted.task].slot;
            let mut outcome = match reply {
                Reply::Batches(records) => {
                    let outcome = slot.copy.on_batches(wanted.leader_epoch, &records);
                    if !matches!(outcome, Ok(Outcome::Append(..))) {
                        discarded_bytes += records.len();
                    }
                    outcome
                }
                Reply::OutOfRange { log_start_offset } => {
                    slot.copy.on_out_of_range(wanted.leader_epoch, log_start_offset)
                }
                Reply::Failed(fault) => Err(fault),
            };
            if let Ok(Outcome::Recounted { from, record_count }) = outcome {
                let copied = Box::pin(self.count_records(slot.copy.root_spans(), from)).await;
                outcome = slot.copy.on_recount(unless_damaged(copied)? == Some(record_count));
            }

            match outcome {
                Err(fault) => slot.on_fault(fault, Instant::now(), self.source.timeout()),
                Ok(Outcome::Silent) => silent.push(wanted.task),
                Ok(outcome) => {
                    if let Outcome::Append(span, batches) = outcome {
                        accepted.push(Accepted { task: wanted.task, span, batches });
                    }
                    slot.failing_since = None;
                    advanced.push(wanted.task);
                }
            }
        }

        // A full response is silent about its last partitions, which therefore go first in a later one.
        for task in silent {
            if advanced.is_empty() {
                let fault = Fault::Transient("the leader returns no records".to_owned());
                tasks[task].slot.on_fault(fault, Instant::now(), self.source.timeout());
            } else {
                queue.push_back(task);
            }
        }
        for task in advanced {
            if tasks[task].slot.is_pending() {
                queue.push_back(task);
            }
        }

        // The rate limit also covers the second read of a base.
        self.meter.pass(discarded_bytes).await;
        Ok(accepted)
    }

    async fn store(&self, tasks: &mut [Task<'_>], accepted: Vec<Accepted>) -> Result<i64, Error> {
        let mut stored_bytes = 0;
        for Accepted { task, mut span, batches } in accepted {
            let task = &mut tasks[task];
            self.meter.pass(batches.len()).await;

            stored_bytes += span.batch_bytes;
            span.blob = self.writer.add_batches(&task.partition.topic, batches).await?;
            task.slot.copy.push(span, |node| self.writer.add_record(tiering::seal(node)));
        }
        Ok(stored_bytes)
    }

    /// The number of records in those batches of a copy that end above `from`.
    async fn count_records(&self, mut spans: Vec<Span>, from: Offset) -> Result<i64, Error> {
        let mut count = 0;
        loop {
            let (above, split) = split_spans(&spans, from);
            count += above;
            let Some(split) = split else { return Ok(count) };

            self.writer.flush().await?;
            if split.level == 0 {
                let batches = self.repository.read(&split.blob).await?;
                return Ok(count + records_above(&batches, from));
            }
            spans = self.repository.read_record::<Index>(&split.blob).await?.spans;
        }
    }

    /// One reply for each partition, in order.
    async fn fetch(&self, wanted: &[Wanted]) -> Vec<Reply> {
        match self.try_fetch(wanted).await {
            Ok(replies) => replies,
            Err(fault) => wanted.iter().map(|_| Reply::Failed(fault.clone())).collect(),
        }
    }

    async fn try_fetch(&self, wanted: &[Wanted]) -> Result<Vec<Reply>, Fault> {
        let connection = self.source.pool.connection(self.leader).await?;

        // By id, the batches of a re-created topic cannot get into the copy.
        let has_ids = wanted.iter().all(|wanted| wanted.topic_id != TopicId::ZERO);
        let latest = if has_ids { *FetchRequest::VERSIONS.end() } else { FETCH_VERSION_BY_NAME };
        let version = connection.version_within::<FetchRequest>(FETCH_VERSION_MIN..=latest)?;
        let request = fetch_request(wanted, self.response_bytes_max);
        let response = connection.call_at(&request, version).await?;
        if !response.error_code.is_none() {
            return Err(refusal(response.error_code));
        }

        let partitions = in_order(wanted, response, version > FETCH_VERSION_BY_NAME);
        let mut out_of_range = Vec::new();
        for (wanted, data) in wanted.iter().zip(&partitions) {
            if data.error_code == ErrorCode::OffsetOutOfRange {
                out_of_range.push(wanted);
            }
        }
        let starts = log_start_offsets(&connection, &out_of_range).await?;

        let replies = wanted.iter().zip(partitions).map(|(wanted, data)| {
            match (data.error_code, starts.get(&wanted.partition)) {
                (ErrorCode::None, _) => Reply::Batches(data.records.unwrap_or_default()),
                (_, Some(start)) => Reply::OutOfRange { log_start_offset: *start },
                (code, None) => Reply::Failed(refusal(code)),
            }
        });
        Ok(replies.collect())
    }
}

fn next_request(tasks: &[Task<'_>], queue: &mut VecDeque<usize>) -> Vec<Wanted> {
    let count = queue.len().min(PARTITIONS_PER_FETCH_MAX.get());
    let wanted = queue.drain(..count).map(|index| {
        let task = &tasks[index];
        let leader_epoch = task.slot.leader.expect("a queued task has a leader").epoch;
        Wanted {
            task: index,
            partition: task.partition.clone(),
            topic_id: task.topic_id,
            leader_epoch,
            offset: task.slot.copy.position(leader_epoch),
        }
    });
    wanted.collect()
}

fn fetch_request(wanted: &[Wanted], bytes_max: usize) -> FetchRequest {
    let number = |value: usize| i32::try_from(value).unwrap_or(i32::MAX);
    let partition = |wanted: &Wanted| FetchPartition {
        partition: wanted.partition.partition,
        current_leader_epoch: wanted.leader_epoch,
        fetch_offset: wanted.offset,
        partition_max_bytes: number(SPAN_BYTES_MAX.get()),
        ..FetchPartition::default()
    };

    let by_topic = wanted.chunk_by(|left, right| left.partition.topic == right.partition.topic);
    let topics = by_topic.map(|of_topic| FetchTopic {
        topic: of_topic[0].partition.topic.clone(),
        topic_id: of_topic[0].topic_id,
        partitions: of_topic.iter().map(partition).collect(),
    });
    FetchRequest {
        max_wait_ms: FETCH_WAIT_MS,
        min_bytes: 1,
        max_bytes: number(bytes_max),
        topics: topics.collect(),
        ..FetchRequest::default()
    }
}

/// The response's partitions in the order of the request. A missing one, as under a quota, has no records.
fn in_order(wanted: &[Wanted], response: FetchResponse, is_by_id: bool) -> Vec<PartitionData> {
    let (mut by_id, mut by_name) = (BTreeMap::new(), BTreeMap::new());
    for topic in response.responses {
        for data in topic.partitions {
            let partition = data.partition_index;
            if is_by_id {
                by_id.insert((topic.topic_id, partition), data);
            } else {
                by_name.insert(TopicPartition { topic: topic.topic.clone(), partition }, data);
            }
        }
    }

    let found = wanted.iter().map(|wanted| {
        let data = by_id.remove(&(wanted.topic_id, wanted.partition.partition));
        data.or_else(|| by_name.remove(&wanted.partition)).unwrap_or_default()
    });
    found.collect()
}

/// They show whether OFFSET_OUT_OF_RANGE is due to deleted records or to a truncation. A failed partition is left out.
async fn log_start_offsets(
    connection: &Connection,
    wanted: &[&Wanted],
) -> Result<BTreeMap<TopicPartition, Offset>, Fault> {
    let mut starts = BTreeMap::new();
    if wanted.is_empty() {
        return Ok(starts);
    }

    let mut request =
        ListOffsetsRequest { timeout_ms: LIST_OFFSETS_TIMEOUT_MS, ..Default::default() };
    for wanted in wanted {
        let partition = ListOffsetsPartition {
            partition_index: wanted.partition.partition,
            current_leader_epoch: wanted.leader_epoch,
            timestamp: EARLIEST,
        };
        let name = wanted.partition.topic.clone();
        match request.topics.iter().position(|topic| topic.name == name) {
            Some(index) => request.topics[index].partitions.push(partition),
            None => request.topics.push(ListOffsetsTopic { name, partitions: vec![partition] }),
        }
    }

    let response = connection.call(&request).await?;
    for topic in response.topics {
        for found in topic.partitions {
            if found.error_code.is_none() && found.offset >= Offset(0) {
                let name =
                    TopicPartition { topic: topic.name.clone(), partition: found.partition_index };
                starts.insert(name, found.offset);
            }
        }
    }
    Ok(starts)
}

/// The number of records in the spans from `from` on, and the span that has offsets on both sides of it.
fn split_spans(spans: &[Span], from: Offset) -> (i64, Option<Span>) {
    let above = spans.iter().filter(|span| span.start_offset >= from);
    let split = spans.iter().find(|span| span.start_offset < from && from < span.end_offset);
    (above.map(|span| span.record_count).sum(), split.cloned())
}

fn records_above(batches: &[u8], from: Offset) -> i64 {
    let headers = Batches::new(batches).map_while(Result::ok).map(|(header, _)| header);
    let above = headers.filter(|header| header.next_offset() > from);
    above.map(|header| i64::from(header.record_count)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::create::partition::tests::batches;

    #[test]
    fn count_from_a_log_start_offset_includes_the_batch_that_holds_it() {
        let span = |start, end, record_count| Span {
            start_offset: Offset(start),
            end_offset: Offset(end),
            record_count,
            ..Span::default()
        };
        let spans = [span(0, 10, 4), span(10, 20, 6), span(20, 30, 2)];

        assert_eq!(split_spans(&spans, Offset(10)), (8, None));
        assert_eq!(split_spans(&spans, Offset(15)), (2, Some(span(10, 20, 6))));
        assert_eq!(records_above(&batches(&[10, 14, 18], 1), Offset(15)), 4);
    }
}
