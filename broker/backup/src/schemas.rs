//! Adds a registry's schemas to a cluster's `_schemas`, whether or not its registry is on.

use std::{collections::BTreeMap, time::Duration};

use client::{
    Admin, Cluster, Consumer, ConsumerOptions, Endpoint, Isolation, NewTopic, OffsetReset,
    OffsetSpec, Producer, ProducerOptions, ProducerRecord,
};
use metadata::SCHEMAS_TOPIC;
use protocol::{ErrorCode, Offset, PartitionIndex, TopicPartition};
use registry::{RawRecord, Registry, limits::BODY_BYTES_MAX};
use tokio::time::Instant;

use crate::Error;

/// The client id that may write to the topic while the registry is on.
const ADMIN_CLIENT: &str = "__admin_client";

/// A poll that only passes markers returns nothing, so reaching the end is noticed this much later.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// Appends those of a snapshot's `records` that the topic lacks, with a margin of ids. `snapshot` is their state.
/// Returns whether any were missing. A dry run makes the same checks, and neither creates nor writes the topic.
///
/// # Errors
/// [`Error::Refused`] if an id names another schema in the cluster. [`Error::Unfinished`] if a registration came
/// first: the registry is then read-only until the next call.
pub async fn restore_schemas(
    cluster: &Cluster,
    records: &[RawRecord],
    snapshot: &Registry,
    replication_factor: i16,
    is_dry_run: bool,
) -> Result<bool, Error> {
    let admin = Admin::new(cluster.clone());
    let was_absent = create_topic(&admin, replication_factor, is_dry_run).await?;
    if was_absent && is_dry_run {
        return Ok(!records.is_empty());
    }

    let at = TopicPartition { topic: SCHEMAS_TOPIC.into(), partition: PartitionIndex(0) };
    let specs = BTreeMap::from([(at.clone(), OffsetSpec::End)]);
    let ends = admin.list_offsets(&specs, Isolation::ReadUncommitted).await?;
    let end = ends.get(&at).and_then(|listed| listed.offset).unwrap_or_default();
    let existing = Box::pin(read(cluster, &at, end)).await?;
    // The topic's id is random, and the same in a second run.
    let topic_id = cluster.wait_for_topic(&at.topic).await?.id;
    let takeover = topic_id.unwrap_or_default().to_string();

    let missing = missing_records(records, snapshot, &existing, &takeover)?;
    if !is_dry_run {
        Box::pin(append(cluster, &at, end, &missing)).await?;
    }
    Ok(!missing.is_empty())
}

/// Returns whether the cluster lacked the topic.
async fn create_topic(
    admin: &Admin,
    replication_factor: i16,
    validate_only: bool,
) -> Result<bool, Error> {
    let mut topic =
        NewTopic::new(SCHEMAS_TOPIC).partitions(1).replication_factor(replication_factor);
    topic.configs.extend(
        registry::topic_configs(replication_factor).map(|(key, value)| (key.to_owned(), value)),
    );

    let results = admin.create_topics(&[topic], validate_only).await?;
    match results.into_values().find_map(Result::err) {
        None => Ok(true),
        Some(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => Ok(false),
        Some(error) => Err(error.into()),
    }
}

/// The records below `end`, with their offsets.
async fn read(
    cluster: &Cluster,
    at: &TopicPartition,
    end: Offset,
) -> Result<Vec<(i64, RawRecord)>, client::Error> {
    let options = ConsumerOptions {
        isolation: Isolation::ReadUncommitted,
        offset_reset: OffsetReset::Earliest,
        ..Default::default()
    };
    let mut consumer = Consumer::new(cluster.clone(), options);
    consumer.assign([at.clone()]);
    consumer.seek(at, OffsetSpec::At(Offset(0)))?;

    let (mut records, mut progress_at) = (Vec::new(), Instant::now());
    while consumer.position(at).await? < end {
        if progress_at.elapsed() > cluster.options().retry_for {
            let (subject, code) = (at.to_string().into(), ErrorCode::RequestTimedOut);
            return Err(client::Error::Answer { subject, code, message: None });
        }
        for record in consumer.poll(POLL_TIMEOUT).await? {
            progress_at = Instant::now();
            if record.offset < end {
                records.push((record.offset.0, (record.key.unwrap_or_default(), record.value)));
            }
        }
    }
    Ok(records)
}

/// The records to append to a topic that has `existing`.
fn missing_records(
    records: &[RawRecord],
    snapshot: &Registry,
    existing: &[(i64, RawRecord)],
    takeover: &str,
) -> Result<Vec<RawRecord>, Error> {
    // A second run must not bring back the schemas that were deleted since the first. Release 0.3.0 wrote no margin.
    let starts_with = |written: &[RawRecord]| {
        existing.iter().map(|(_, record)| record).take(written.len()).eq(written)
    };
    if starts_with(records)
        || starts_with(&Registry::default().with_margin(records.to_vec(), takeover))
    {
        return Ok(Vec::new());
    }

    let current = Registry::from_records(existing.iter().map(|(offset, record)| (*offset, record)));
    if let Some(taken) = snapshot.conflict_with(&current) {
        return Err(Error::refused(
            format!("{taken} names another schema in this cluster"),
            format!(
                "if no record needs the new schemas, restart the brokers without ottla.registry.listener, \
                 delete {SCHEMAS_TOPIC}, and run the command again"
            ),
        ));
    }

    let missing = snapshot.records_missing_from(&current);
    Ok(if missing.is_empty() { missing } else { current.with_margin(missing, takeover) })
}

/// Appends records to a topic that ends at `end`.
async fn append(
    cluster: &Cluster,
    at: &TopicPartition,
    end: Offset,
    records: &[RawRecord],
) -> Result<(), Error> {
    let Some((first, rest)) = records.split_first() else { return Ok(()) };
    let producer = admin_producer(cluster).await?;

    // The first record makes the registry read-only, so no registration can follow it.
    if producer.send(producer_record(at, first)).await?.offset != Some(end) {
        return Err(Error::Unfinished(format!(
            "the schemas are not restored: {SCHEMAS_TOPIC} has changed just now"
        )));
    }

    let mut deliveries = Vec::new();
    for record in rest {
        deliveries.push(producer.queue(producer_record(at, record)).await?);
    }
    for queued in deliveries {
        queued.delivery().await?;
    }
    Ok(())
}

fn producer_record(at: &TopicPartition, (key, value): &RawRecord) -> ProducerRecord {
    ProducerRecord {
        partition: Some(at.partition),
        key: Some(key.clone()),
        value: value.clone(),
        ..ProducerRecord::new(at.topic.clone(), "")
    }
}

async fn admin_producer(cluster: &Cluster) -> Result<Producer, client::Error> {
    let mut options = cluster.options().clone();
    options.connection.client_id = Some(ADMIN_CLIENT.to_owned());
    let brokers: Vec<Endpoint> =
        cluster.brokers().into_iter().map(|broker| broker.endpoint).collect();
    if brokers.is_empty() {
        let (subject, code) = (SCHEMAS_TOPIC.into(), ErrorCode::LeaderNotAvailable);
        return Err(client::Error::Answer { subject, code, message: None });
    }

    let cluster = Cluster::connect(cluster.env().clone(), brokers, options).await?;
    let options = ProducerOptions { request_bytes_max: BODY_BYTES_MAX, ..Default::default() };
    Ok(Producer::new(cluster, options))
}
