//! Converts records to and from JSON. Bytes are hex strings, or null.

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{
    ConsumerRecord, ProducerRecord,
    protocol::{PartitionIndex, Timestamp},
};
use serde_json::{Value, json};

/// Parses a record to produce.
pub(crate) fn record(topic: &str, fields: &Value) -> Result<ProducerRecord> {
    let mut record = ProducerRecord::to(topic);
    record.key = bytes(&fields["key"])?;
    record.value = bytes(&fields["value"])?;
    for header in fields["headers"].as_array().context("headers")? {
        let key = header[0].as_str().context("header name is not a string")?;
        record.headers.push((key.to_owned(), bytes(&header[1])?));
    }
    record.timestamp = Some(timestamp(&fields["timestamp"])?);
    if !fields["partition"].is_null() {
        record.partition = Some(partition(&fields["partition"])?);
    }
    Ok(record)
}

/// Converts a consumed record to JSON.
pub(crate) fn record_to_json(record: &ConsumerRecord) -> Value {
    let headers = record.headers.iter();
    let headers: Vec<Value> =
        headers.map(|(key, value)| json!([key, hex(value.as_deref())])).collect();
    json!({
        "partition": record.partition.partition.0,
        "offset": record.offset.0,
        "key": hex(record.key.as_deref()),
        "value": hex(record.value.as_deref()),
        "headers": headers,
        "timestamp": record.timestamp.0,
    })
}

pub(crate) fn timestamp(value: &Value) -> Result<Timestamp> {
    Ok(Timestamp(integer(value)?))
}

pub(crate) fn partition(value: &Value) -> Result<PartitionIndex> {
    Ok(PartitionIndex(int32(value)?))
}

pub(crate) fn int32(value: &Value) -> Result<i32> {
    Ok(i32::try_from(integer(value)?)?)
}

pub(crate) fn integer(value: &Value) -> Result<i64> {
    value.as_i64().with_context(|| format!("{value} is not an integer"))
}

fn hex(bytes: Option<&[u8]>) -> Value {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let Some(bytes) = bytes else { return Value::Null };
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(DIGITS[usize::from(digit)])).collect::<String>().into()
}

fn bytes(hex: &Value) -> Result<Option<Bytes>> {
    let Some(text) = hex.as_str() else { return Ok(None) };
    let digit = |at: u8| char::from(at).to_digit(16).and_then(|value| u8::try_from(value).ok());
    let pairs = text.as_bytes().chunks_exact(2);
    let bytes = pairs.map(|pair| Some(digit(pair[0])? << 4 | digit(pair[1])?));
    let bytes = bytes.collect::<Option<Vec<u8>>>().context("invalid hex string")?;
    Ok(Some(bytes.into()))
}
