//! The actions that append one record: a new one, or a copy of a stored one.

use base::{
    runtime::blocking,
    security::{Operation, Resource},
};
use bytes::Bytes;
use client::partitioner::partition_of;
use metadata::Topic;
use protocol::{
    BrokerId, ErrorCode, Offset, PartitionIndex,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    },
    records::{Batch, BatchBuilder, BatchError, BatchOptions, Batches, RecordHeader},
};
use serde::Deserialize;
use serde_json::{Value, json};
use serdes::Registry;

use super::{
    actor::{Actor, WRITE_TIMEOUT_MS, no_result},
    check_limit,
    failure::Failure,
    payload::Payload,
};
use crate::admin::console::{error::ApiError, guard, listing::Long};

/// The limit on the headers of a record. In memory, an empty one is thirty times its stored size.
const HEADERS_MAX: usize = 10_000;

/// The size limit of the decompressed batch that holds a record to resend.
const BATCH_BYTES_MAX: usize = 32 << 20;

/// The time for which a Fetch may wait, such as for a batch in the object store.
const FETCH_WAIT_MS: i32 = 2000;

const ACKS_ALL: i16 = -1;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Produce {
    topic: String,
    /// By default, the one that Kafka's default partitioner chooses.
    partition: Option<i32>,
    key: Option<Payload>,
    value: Option<Payload>,
    #[serde(default)]
    headers: Vec<Header>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    name: String,
    value: Option<Payload>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Resend {
    from: Origin,
    topic: String,
    partition: Option<i32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Origin {
    topic: String,
    partition: i32,
    offset: Long,
}

struct Content {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<RecordHeader>,
}

pub(super) async fn produce(actor: &Actor<'_>, action: Produce) -> Result<Value, Failure> {
    let name = actor.target(&action.topic)?;
    let topic = actor.topic(&name)?;
    check_limit("headers", action.headers.len(), HEADERS_MAX)?;
    let mut registry = None;
    if [&action.key, &action.value].into_iter().flatten().any(Payload::needs_registry) {
        // The node logs in to the registry as itself, so it does that only for a producer.
        actor.source.require(Operation::Write, Resource::Topic(&name))?;
        registry = actor.source.registry();
    }
    let partition = action.partition;
    let encoding = blocking::spawn(move || encode(action, registry.as_deref()));
    let content = encoding.await.map_err(|_| Failure::unsent("the encoding was interrupted"))??;
    append(actor, topic, partition, content).await
}

fn encode(action: Produce, registry: Option<&Registry>) -> Result<Content, Failure> {
    let mut headers = Vec::new();
    for (number, Header { name, value }) in (1..).zip(action.headers) {
        if value.as_ref().is_some_and(Payload::needs_registry) {
            return Err(Failure::invalid("a header's value cannot have a schema"));
        }
        let value = value.map(|it| it.encode(&format!("header {number}"), None)).transpose()?;
        headers.push((name, value.map(Bytes::from)));
    }
    let key = action.key.map(|it| it.encode("the key", registry)).transpose()?;
    let value = action.value.map(|it| it.encode("the value", registry)).transpose()?;
    Ok(Content { key, value, headers })
}

/// The copy has the record's key, value and headers, and a new timestamp.
pub(super) async fn resend(actor: &Actor<'_>, action: Resend) -> Result<Value, Failure> {
    let (name, from) = (actor.target(&action.topic)?, action.from);
    actor.check_name(&from.topic)?;
    actor.entry.add(format!("from={}-{}@{}", from.topic, from.partition, from.offset.0));
    // A copy in another topic would get around the rule for reading records.
    let access = actor.source.broker.config.console.records_access;
    guard::check_records(&actor.request.head, actor.request.peer.ip(), access)
        .map_err(ApiError::from)?;
    let origin = actor.source.topic(&from.topic, Operation::Read)?;
    let topic = actor.topic(&name)?;
    let _permit = actor.shared.resends.acquire().await;
    let offset = Offset(from.offset.0);
    let records = fetch(actor, origin, PartitionIndex(from.partition), offset).await?;
    let reading = blocking::spawn(move || stored_record(&records, offset));
    let content = reading.await.map_err(|_| Failure::unsent("the read was interrupted"))??;
    append(actor, topic, action.partition, content).await
}

/// The batch that holds an offset, or the next one.
async fn fetch(
    actor: &Actor<'_>,
    topic: &Topic,
    partition: PartitionIndex,
    fetch_offset: Offset,
) -> Result<Bytes, Failure> {
    let leader = leader(topic, partition)?;
    // A Fetch returns its first batch whatever its size.
    let wanted =
        FetchPartition { partition, fetch_offset, partition_max_bytes: 1, ..Default::default() };
    let topics = vec![FetchTopic {
        topic: topic.name.clone(),
        topic_id: topic.id,
        partitions: vec![wanted],
    }];
    let request =
        FetchRequest { max_wait_ms: FETCH_WAIT_MS, min_bytes: 1, topics, ..Default::default() };
    let unread = |cause: &str| Failure::unsent(&format!("broker {leader} {cause}"));
    let response = actor.source.call(leader, &request).await;
    let response = response.map_err(|_| unread("is unreachable"))?;
    let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    match data.as_ref().map_or(response.error_code, |data| data.error_code) {
        ErrorCode::None => Ok(data.and_then(|data| data.records).unwrap_or_default()),
        ErrorCode::OffsetOutOfRange => Err(no_record(fetch_offset)),
        code => Err(unread(&format!("has responded to Fetch with {code}"))),
    }
}

fn stored_record(records: &Bytes, offset: Offset) -> Result<Content, Failure> {
    let unreadable =
        |error: BatchError| Failure::invalid(format!("the batch is unreadable: {error}"));
    let first = Batches::new(records).next().ok_or_else(|| no_record(offset))?;
    let (header, bytes) = first.map_err(unreadable)?;
    let batch = Batch::decode(&records.slice_ref(bytes), BATCH_BYTES_MAX).map_err(unreadable)?;
    for record in batch.records() {
        let record = record.map_err(unreadable)?;
        if header.base_offset.0.saturating_add(record.offset_delta.into()) != offset.0 {
            continue;
        }
        if header.attributes.is_control() {
            return Err(Failure::invalid(format!("offset {offset} is a marker, and no record")));
        }
        check_limit("headers", record.headers().count(), HEADERS_MAX)?;
        let mut headers = Vec::new();
        for (name, value) in record.headers() {
            let altered =
                |_| Failure::invalid("a header's name is not UTF-8, so a copy would differ");
            let name = str::from_utf8(name).map_err(altered)?;
            headers.push((name.to_owned(), value.map(Bytes::copy_from_slice)));
        }
        let (key, value) = (record.key.map(Vec::from), record.value.map(Vec::from));
        return Ok(Content { key, value, headers });
    }
    Err(no_record(offset))
}

fn no_record(offset: Offset) -> Failure {
    ApiError::not_found(format!("no record has offset {offset}")).into()
}

async fn append(
    actor: &Actor<'_>,
    topic: &Topic,
    chosen: Option<i32>,
    Content { key, value, headers }: Content,
) -> Result<Value, Failure> {
    let index = match (chosen, &key) {
        (Some(index), _) => PartitionIndex(index),
        (None, Some(key)) => partition_of(key, topic.partition_count()),
        (None, None) => random_partition(actor, topic),
    };
    let mut builder = BatchBuilder::new();
    let now = actor.source.broker.env.clock.now();
    builder.append(now, key.as_deref(), value.as_deref(), &headers);
    let batch = builder.finish(&BatchOptions::default());
    actor.entry.add(format!("partition={index} bytes={}", batch.len()));
    let data = TopicProduceData {
        name: topic.name.clone(),
        topic_id: topic.id,
        partition_data: vec![PartitionProduceData { index, records: Some(batch) }],
    };
    let request = ProduceRequest {
        transactional_id: None,
        acks: ACKS_ALL,
        timeout_ms: WRITE_TIMEOUT_MS,
        topic_data: vec![data],
    };
    let response = actor.send(leader(topic, index)?, &request).await?;
    let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let result = results.next().ok_or_else(no_result)?;
    let of_record =
        result.record_errors.first().and_then(|it| it.batch_index_error_message.as_deref());
    let message = of_record.or(result.error_message.as_deref());
    actor.check(result.error_code, message, Operation::Write, &topic.name)?;
    actor.entry.add(format!("offset={}", result.base_offset));
    Ok(json!({ "partition": index.0, "offset": Long(result.base_offset.0) }))
}

/// One of the partitions that have a leader, if there is any.
fn random_partition(actor: &Actor<'_>, topic: &Topic) -> PartitionIndex {
    let online: Vec<_> = topic.partitions().filter(|(_, it)| it.leader.is_some()).collect();
    let number =
        usize::try_from(actor.source.broker.env.entropy.number() >> 32).unwrap_or_default();
    number.checked_rem(online.len()).map(|index| online[index].0).unwrap_or_default()
}

fn leader(topic: &Topic, index: PartitionIndex) -> Result<BrokerId, Failure> {
    let name = &topic.name;
    let missing = || Failure::invalid(format!("topic {name} has no partition {index}"));
    let leader = topic.partition(index).ok_or_else(missing)?.leader;
    leader.ok_or_else(|| Failure::unsent(&format!("{name}-{index} is offline")))
}
