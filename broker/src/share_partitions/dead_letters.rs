//! Copies rejected and exhausted records to their group's dead-letter topic (KIP-1191).
//!
//! A record is finished only once its copy is committed. While that fails, it counts as unfinished, and
//! in the end stops its partition. Kafka drops it instead. A retry or a failover may copy it twice.

use std::{collections::BTreeMap, convert::Infallible, pin::pin, sync::Arc};

use base::{config::topic_config, metrics::count, runtime::blocking};
use bytes::Bytes;
use coordinator::share::{DeadLetter, StateRequest};
use metadata::{Topic, config::DeadLetterTopic};
use protocol::{
    ErrorCode, Offset, PartitionIndex,
    api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    bug, limit,
    records::{Batch, DECOMPRESSED_BYTES_MAX, Record},
    variation::Limit,
};
use replica_manager::partition::FetchIsolation;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::{
    PendingWrite,
    dead_letter_batch::{DeadLetterBatch, FORMS},
    read::LogRead,
    task::{ATTEMPTS_PER_WARNING, Task},
};

/// The limit on the records of one Produce request.
const RECORDS_MAX: Limit = limit!(500, 1..=4);

/// The size of one read, and the size at which a batch takes no further record.
const BYTES_MAX: Limit = limit!(256 << 10, 256..=8192);

/// A failover of the topic's leader takes fewer attempts.
const FAILURES_BEFORE_WARNING: u32 = 10;

/// The size of a Produce request without its batch, generously.
const REQUEST_OVERHEAD_BYTES: usize = 1024;

/// Runs until the share-partition closes.
pub(super) async fn copy_all(task: &Task<'_>) -> Result<Infallible, ErrorCode> {
    let Task { manager, handle } = task;
    let (group, partition) = (&handle.key.group_id, handle.partition.name());
    let (mut from, mut failures) = (Offset(0), 0_u32);
    loop {
        let mut stored = pin!(handle.stored.notified());
        stored.as_mut().enable();
        // After a failure the records are tried one by one, so that one that the topic refuses
        // holds back no other.
        let records_max = if failures == 0 { RECORDS_MAX.get() } else { 1 };
        let next =
            handle.inspect(|it| it.dead_letters(from).take(records_max).collect::<Vec<_>>())?;
        let Some(mut letters) = next.filter(|letters| !letters.is_empty()) else {
            if std::mem::replace(&mut from, Offset(0)) == Offset(0) {
                stored.await;
            }
            continue;
        };
        let (index, settings) = (manager.cluster.metadata.index(), manager.settings(group));
        let is_dead_letter =
            manager.cluster.metadata.image().dead_letter_source(partition.topic.as_str()).is_some();
        let result = match &settings.all.dead_letter_topic {
            // A further copy would add nothing, and one in the same topic would come back for ever.
            Some(DeadLetterTopic::Automatic) if is_dead_letter => {
                let (offset, count) = (letters[0].offset, letters.len());
                warn!(?group, %partition, %offset, count, "dead letters failed again, and stay in their topic");
                Ok(())
            }
            Some(topic) => copy(task, topic, &mut letters, settings.all.copies_records).await,
            // The operator has turned the group's dead letters off.
            None => Ok(()),
        };
        let Some(cause) = result.err().filter(|_| !bug!(FailedDeadLetterDropped)) else {
            handle.update(&settings.delivery, |it, _| it.dead_letters_written(&letters))?;
            failures = 0;
            continue;
        };
        let offset = letters[0].offset;
        let topic = match settings.all.dead_letter_topic {
            Some(DeadLetterTopic::Named(name)) => Some(name),
            _ => None,
        };
        match failures % ATTEMPTS_PER_WARNING == FAILURES_BEFORE_WARNING {
            true => {
                warn!(?group, %partition, %offset, topic, cause, "dead-letter write keeps failing")
            }
            false => debug!(?group, %partition, %offset, topic, cause, "dead-letter write failed"),
        }
        manager.counters.dead_letter_failures.increment();
        from = offset.plus(i64::from(letters.len() == 1));
        failures = failures.saturating_add(1);
        task.back_off(failures, index).await;
        check_state_exists(task).await?;
    }
}

/// Produces the first of `letters` as one batch, and removes the others from the list.
async fn copy(
    task: &Task<'_>,
    destination: &DeadLetterTopic,
    letters: &mut Vec<DeadLetter>,
    copies_records: bool,
) -> Result<(), String> {
    let (manager, source) = (task.manager, &task.handle.partition.name().topic);
    let topic_id = match destination {
        DeadLetterTopic::Automatic => manager.automatic_topic(source).await?,
        DeadLetterTopic::Named(name) => manager.named_topic(name).await?,
    };

    // The records keep their batch, and with it the turn of a large one, until their copies are written.
    let mut records =
        if copies_records { read_records(task, letters).await? } else { BTreeMap::new() };

    // By id, since a user's topic may have taken the name meanwhile.
    let image = manager.cluster.metadata.owned_image();
    let topic = image.topics().by_id(topic_id).ok_or("the topic does not exist")?;
    let config = topic_config::resolve(&manager.config, &image, topic.name.as_str());
    let request_bytes_max = manager.config.socket_request_bytes_max;
    let limit = (config.max_message_bytes as usize)
        .min(request_bytes_max.saturating_sub(REQUEST_OVERHEAD_BYTES));

    // The readers of an automatic topic are prepared for batches of about the source's size.
    let source_config = topic_config::resolve(&manager.config, &image, source.as_str());
    let uncompressed_limit = match destination {
        DeadLetterTopic::Automatic => source_config.max_message_bytes as usize + BYTES_MAX.get(),
        DeadLetterTopic::Named(_) => limit,
    };

    let mut batch = DeadLetterBatch {
        group: task.handle.key.group_id.clone(),
        partition: task.handle.partition.name().clone(),
        copies_records,
        letters: letters.iter().map(|letter| (*letter, records.remove(&letter.offset))).collect(),
        now: manager.clock.now(),
        is_compacted: config.cleanup_policy.compact,
    };
    batch.limit(limit.min(BYTES_MAX.get()));
    letters.truncate(batch.letters.len());
    let batch = Arc::new(batch);
    // Only a record that is too large on its own is omitted.
    for form in FORMS.into_iter().filter(|form| form.is_some() || batch.letters.len() == 1) {
        let encoded = Arc::clone(&batch);
        let bytes =
            blocking::spawn(move || encoded.encode(form)).await.expect("encoding does not panic");
        if bytes.len() > limit || form == FORMS[0] && bytes.len() > uncompressed_limit {
            continue;
        }
        match produce(task, topic, bytes).await? {
            ErrorCode::None => {
                manager.counters.dead_letters.add(count(letters.len()));
                return Ok(());
            }
            // Also `segment.bytes`, the topic's own codec and `max.decompressed.message.bytes` limit the size.
            ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {}
            ErrorCode::InvalidRecord if form != FORMS[0] && form.is_some() => {}
            error => return Err(error.to_string()),
        }
    }
    Err("the dead letter is too large for the topic".to_owned())
}

async fn produce(task: &Task<'_>, topic: &Topic, batch: Bytes) -> Result<ErrorCode, String> {
    let manager = task.manager;
    let count_of_topic = i32::try_from(topic.partition_count()).unwrap_or(i32::MAX).max(1);
    let index = PartitionIndex(task.handle.key.partition.0 % count_of_topic);
    let leader =
        topic.partition(index).and_then(|it| it.leader).ok_or("the partition has no leader")?;
    let data = PartitionProduceData { index, records: Some(batch) };
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: manager.config.share.write_timeout.as_millis().try_into().unwrap_or(i32::MAX),
        topic_data: vec![TopicProduceData {
            name: topic.name.clone(),
            topic_id: topic.id,
            partition_data: vec![data],
        }],
    };
    let mut response =
        manager.channel.call(leader, &request).await.map_err(|error| error.to_string())?;
    let result = response.responses.pop().and_then(|mut topic| topic.partition_responses.pop());
    Ok(result.map_or(ErrorCode::UnknownServerError, |result| result.error_code))
}

/// Ends the retries of a group that was deleted or reset, either of which clears the stored leader epoch. A summary
/// may be stale, so a write decides: it closes the share-partition if it is fenced.
async fn check_state_exists(Task { manager, handle }: &Task<'_>) -> Result<(), ErrorCode> {
    let summary = manager.coordinator.call(&handle.key, StateRequest::Summarize).await;
    if summary.is_ok_and(|it| it.is_none_or(|it| it.leader_epoch != handle.leader_epoch)) {
        let config = manager.settings(&handle.key.group_id).delivery;
        let version = handle.update(&config, |it, _| it.request_write())?.unwrap_or(0);
        let write = PendingWrite { handle: Arc::clone(handle), version };
        let _unavailable = write.wait(Instant::now() + manager.config.share.write_timeout).await;
    }
    Ok(())
}

/// Reads the records of the first of `letters`, and removes the others from the list. A record that
/// retention or compaction has deleted is missing from the result.
async fn read_records(
    task: &Task<'_>,
    letters: &mut Vec<DeadLetter>,
) -> Result<BTreeMap<Offset, Record>, String> {
    let (handle, isolation, first) =
        (task.handle, FetchIsolation::ReadUncommitted, letters[0].offset);
    let read =
        handle.read(first, BYTES_MAX.get(), isolation).await.map_err(|error| error.to_string())?;
    let Some(end) = read.end_offset() else {
        let readable = handle.readable_offsets(isolation);
        let log_start_offset = readable.map_err(|error| error.to_string())?.start;
        if first >= log_start_offset {
            return Err("the record is not below the high watermark yet".to_owned());
        }
        letters.retain(|letter| letter.offset < log_start_offset);
        return Ok(BTreeMap::new());
    };
    let offsets: Vec<_> =
        letters.iter().map(|letter| letter.offset).filter(|it| *it < end).collect();
    let decoding = blocking::spawn(move || decode(&read, &offsets));
    let (records, decoded_end) = decoding.await.expect("decoding does not panic")?;
    letters.retain(|letter| letter.offset < decoded_end);
    Ok(records)
}

/// The records at `offsets`, and the offset at which decoding has stopped.
fn decode(
    read: &LogRead,
    offsets: &[Offset],
) -> Result<(BTreeMap<Offset, Record>, Offset), String> {
    let (mut records, mut end, mut bytes) = (BTreeMap::new(), Offset(0), 0);
    for (batch, position) in read.batches.iter().zip(&read.positions) {
        if bytes < BYTES_MAX.get() && offsets.iter().any(|offset| batch.offsets.contains(offset)) {
            let decoded =
                Batch::decode(&read.bytes.slice(position.clone()), DECOMPRESSED_BYTES_MAX);
            let decoded = decoded.map_err(|error| error.to_string())?;
            bytes += decoded.bytes().len();
            for record in decoded.owned_records() {
                let record = record.map_err(|error| error.to_string())?;
                if offsets.binary_search(&record.offset).is_ok() {
                    records.insert(record.offset, record);
                }
            }
        } else if bytes >= BYTES_MAX.get() {
            break;
        }
        end = batch.offsets.end;
    }
    Ok((records, end))
}
