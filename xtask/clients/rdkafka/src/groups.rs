//! A consumer group member, and the group operations of the client checks.

use crate::{CALL_TIMEOUT, settings};
use anyhow::{Context, Result, bail};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::{Message, Offset};
use serde_json::{Value, json};
use std::io::Read;
use std::time::Duration;

/// Consumes in a group until stdin closes, printing each record's partition and offset. `times` is
/// empty, or the session timeout and heartbeat interval in milliseconds.
pub(crate) fn run_member(bootstrap: &str, group: &str, topic: &str, times: &[&str]) -> Result<()> {
    let mut settings = settings(bootstrap);
    settings.set("group.id", group).set("auto.offset.reset", "earliest");
    if let [session, heartbeat] = times {
        settings.set("session.timeout.ms", *session).set("heartbeat.interval.ms", *heartbeat);
    }
    let consumer: BaseConsumer = settings.create()?;
    consumer.subscribe(&[topic])?;
    let stop_signal = std::thread::spawn(|| std::io::stdin().read(&mut [0]));
    while !stop_signal.is_finished() {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(message)) => println!("{} {}", message.partition(), message.offset()),
            // Informational only: librdkafka reconnects by itself.
            Some(Err(error)) if is_connection_error(&error) => {}
            Some(Err(error)) => return Err(error.into()),
            None => {}
        }
    }
    // Dropping the consumer commits its offsets and leaves the group.
    Ok(())
}

fn is_connection_error(error: &KafkaError) -> bool {
    use RDKafkaErrorCode::{AllBrokersDown, BrokerTransportFailure};
    matches!(error.rdkafka_error_code(), Some(AllBrokersDown | BrokerTransportFailure))
}

pub(crate) fn perform(bootstrap: &str, op: &str, request: &Value) -> Result<Value> {
    // librdkafka requires a `group.id` even for operations that use no group.
    let group = request["group"].as_str().unwrap_or("unused");
    let consumer: BaseConsumer = settings(bootstrap).set("group.id", group).create()?;
    match op {
        "groups" => {
            let listed = consumer.fetch_group_list(None, CALL_TIMEOUT)?;
            Ok(listed.groups().iter().map(|group| group.name().to_owned()).collect())
        }
        "describe_group" => {
            let listed = consumer.fetch_group_list(Some(group), CALL_TIMEOUT)?;
            // The list omits a group that does not exist.
            let described = listed.groups().first();
            Ok(described
                .map_or(json!(["Dead", 0]), |group| json!([group.state(), group.members().len()])))
        }
        "committed" => {
            let topic = request["topic"].as_str().context("topic")?;
            let metadata = consumer.fetch_metadata(Some(topic), CALL_TIMEOUT)?;
            let partitions = metadata.topics()[0].partitions().len();
            let mut requested = rdkafka::TopicPartitionList::new();
            requested.add_partition_range(topic, 0, i32::try_from(partitions)? - 1);
            let found = consumer.committed_offsets(requested, CALL_TIMEOUT)?;
            let offset = |offset| match offset {
                Offset::Offset(offset) => Some(offset),
                _ => None,
            };
            let elements = found.elements();
            let known =
                elements.iter().filter_map(|at| Some((at.partition(), offset(at.offset())?)));
            Ok(known.map(|(partition, offset)| json!([partition, offset])).collect())
        }
        unknown => bail!("unknown op {unknown:?}"),
    }
}
