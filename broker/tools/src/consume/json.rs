//! JSON output of `ottla consume`: one object per record and line.
//!
//! Bytes that are not valid UTF-8 are printed in base64, under a key with the suffix `_base64`. The
//! output is therefore unambiguous, and can be decoded again.
//!
//! A decoded value is a JSON document under `value`, with `value_format` and `value_schema_id`. If it
//! can't be decoded, `value_error` has the reason. The same goes for the key.

use std::io::{self, Write};

use serde::{
    Serialize, Serializer,
    ser::{Error as _, SerializeMap},
};
use serde_json::value::RawValue;
use serdes::{Part, SchemaId};

use super::shown::Shown;
use crate::printable;

/// Prints one record.
pub(super) fn print(shown: &Shown<'_>, out: &mut impl Write) -> io::Result<()> {
    serde_json::to_writer(&mut *out, shown)?;
    out.write_all(b"\n")
}

impl Serialize for Shown<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let record = self.record;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("topic", record.partition.topic.as_str())?;
        map.serialize_entry("partition", &record.partition.partition.0)?;
        map.serialize_entry("offset", &record.offset.0)?;
        map.serialize_entry("timestamp", &record.timestamp.0)?;
        part(&mut map, self, Part::Key)?;
        part(&mut map, self, Part::Value)?;
        let headers = record.headers.iter();
        let headers: Vec<_> =
            headers.map(|(key, value)| PrintedHeader { key, value: value.as_deref() }).collect();
        map.serialize_entry("headers", &headers)?;
        if let Some(count) = self.delivery_count {
            map.serialize_entry("delivery_count", &count)?;
        }
        map.end()
    }
}

fn part<M: SerializeMap>(map: &mut M, shown: &Shown<'_>, part: Part) -> Result<(), M::Error> {
    let [name, base64, format, schema_id, error] = match part {
        Part::Key => ["key", "key_base64", "key_format", "key_schema_id", "key_error"],
        Part::Value => ["value", "value_base64", "value_format", "value_schema_id", "value_error"],
    };
    match shown.part(part) {
        (stored, Ok(None)) => bytes(map, [name, base64], stored),
        (stored, Err(reason)) => {
            bytes(map, [name, base64], stored)?;
            map.serialize_entry(error, &printable(&reason.to_string()))
        }
        (_, Ok(Some(decoded))) => {
            let json = shown.escaped(&decoded.json);
            let document: &RawValue = serde_json::from_str(&json).map_err(M::Error::custom)?;
            map.serialize_entry(name, document)?;
            map.serialize_entry(format, decoded.format)?;
            match decoded.schema_id {
                None => Ok(()),
                Some(SchemaId::Number(id)) => map.serialize_entry(schema_id, &id),
                Some(guid) => map.serialize_entry(schema_id, &guid.to_string()),
            }
        }
    }
}

struct PrintedHeader<'a> {
    key: &'a str,
    value: Option<&'a [u8]>,
}

impl Serialize for PrintedHeader<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("key", self.key)?;
        bytes(&mut map, ["value", "value_base64"], self.value)?;
        map.end()
    }
}

/// Writes UTF-8 as text under the first key, and other bytes as base64 under the second.
fn bytes<M: SerializeMap>(
    map: &mut M,
    [text_name, base64_name]: [&'static str; 2],
    bytes: Option<&[u8]>,
) -> Result<(), M::Error> {
    match bytes.map(|bytes| (std::str::from_utf8(bytes), bytes)) {
        None => map.serialize_entry(text_name, &None::<&str>),
        Some((Ok(text), _)) => map.serialize_entry(text_name, text),
        Some((Err(_), bytes)) => map.serialize_entry(base64_name, &base64(bytes)),
    }
}

/// Base64 as in RFC 4648, with padding.
fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4);
    for group in bytes.chunks(3) {
        let byte = |index: usize| u32::from(group.get(index).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        for position in 0..4 {
            let digit = DIGITS[(bits >> (18 - 6 * position) & 0x3f) as usize];
            text.push(if position <= group.len() { char::from(digit) } else { '=' });
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use client::ConsumerRecord;
    use protocol::{
        LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicPartition, records::TimestampType,
    };

    use super::*;

    #[test]
    fn record_is_one_json_line() {
        let record = ConsumerRecord {
            partition: TopicPartition { topic: "orders".into(), partition: PartitionIndex(3) },
            offset: Offset(42),
            leader_epoch: LeaderEpoch(7),
            timestamp: Timestamp(1_700_000_000_000),
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: Some(Bytes::from_static(b"two\nlines")),
            headers: vec![("a".into(), Some("1".into())), ("b".into(), None)],
        };
        let mut out = Vec::new();
        print(&Shown::stored(&record), &mut out).unwrap();
        let expected = concat!(
            r#"{"topic":"orders","partition":3,"offset":42,"timestamp":1700000000000,"key":null,"#,
            r#""value":"two\nlines","headers":[{"key":"a","value":"1"},{"key":"b","value":null}]}"#,
            "\n"
        );
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn non_utf8_bytes_use_the_base64_key() {
        let mut text = Vec::new();
        let header = PrintedHeader { key: "trace", value: Some(b"\xff\x00") };
        serde_json::to_writer(&mut text, &header).unwrap();
        assert_eq!(text, br#"{"key":"trace","value_base64":"/wA="}"#);
    }

    #[test]
    fn base64_matches_rfc_4648_vectors() {
        let vectors =
            [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg==")];
        for (bytes, text) in vectors {
            assert_eq!(base64(bytes.as_bytes()), text);
        }
        assert_eq!(base64(&[0xfb, 0xff, 0xfe]), "+//+");
    }
}
