//! JSON output of `ottla consume`: one object per record and line.
//!
//! Bytes that are not valid UTF-8 are printed in base64, under a key with the suffix `_base64`. The
//! output is therefore unambiguous, and can be decoded again.
//!
//! A decoded value is a JSON document under `value`, with `value_format`, `value_schema_id` and, for
//! Protobuf, `value_message`. If it
//! can't be decoded, `value_error` has the reason. The same goes for the key.

use std::{
    borrow::Cow,
    io::{self, Write},
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Serialize, Serializer, ser::SerializeMap};
use serdes::{Part, SchemaId};

use super::shown::Shown;
use crate::printable;

/// Prints one record. A decoded document is copied as text, which keeps its order and its digits.
pub(super) fn print(shown: &Shown<'_>, out: &mut impl Write) -> io::Result<()> {
    let record = shown.record;
    out.write_all(b"{\"topic\":")?;
    serde_json::to_writer(&mut *out, record.partition.topic.as_str())?;
    member(out, "partition", "", &record.partition.partition.0)?;
    member(out, "offset", "", &record.offset.0)?;
    member(out, "timestamp", "", &record.timestamp.0)?;
    part(out, shown, Part::Key)?;
    part(out, shown, Part::Value)?;
    let headers = record.headers.iter();
    let headers: Vec<_> =
        headers.map(|(key, value)| PrintedHeader { key, value: value.as_deref() }).collect();
    member(out, "headers", "", &headers)?;
    if let Some(count) = shown.delivery_count {
        member(out, "delivery_count", "", &count)?;
    }
    out.write_all(b"}\n")
}

fn member(
    out: &mut impl Write,
    name: &str,
    suffix: &str,
    value: &impl Serialize,
) -> io::Result<()> {
    write!(out, ",\"{name}{suffix}\":")?;
    Ok(serde_json::to_writer(out, value)?)
}

fn part(out: &mut impl Write, shown: &Shown<'_>, part: Part) -> io::Result<()> {
    let (name, (stored, outcome)) = (part.name(), shown.part(part));
    let Ok(Some(decoded)) = outcome else {
        let (suffix, text) = text_or_base64(stored);
        member(out, name, suffix, &text)?;
        let reason = outcome.err().map(|reason| printable(&reason.to_string()));
        return reason.map_or(Ok(()), |reason| member(out, name, "_error", &reason));
    };
    write!(out, ",\"{name}\":{}", shown.escaped(&decoded.json))?;
    member(out, name, "_format", &decoded.format)?;
    // Decoding drops a JSON key's spaces, on which its partition and its compaction depend.
    if let Some(key) = stored.filter(|it| {
        part == Part::Key
            && decoded.format == "json-schema"
            && !it.ends_with(decoded.json.as_bytes())
    }) {
        member(out, name, "_stored_base64", &BASE64_STANDARD.encode(key))?;
    }
    match decoded.schema_id {
        None => Ok(()),
        Some(SchemaId::Number(id)) => member(out, name, "_schema_id", &id),
        Some(guid) => member(out, name, "_schema_id", &guid.to_string()),
    }?;
    decoded.message.as_ref().map_or(Ok(()), |message| member(out, name, "_message", message))
}

struct PrintedHeader<'a> {
    key: &'a str,
    value: Option<&'a [u8]>,
}

impl Serialize for PrintedHeader<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("key", self.key)?;
        let (suffix, text) = text_or_base64(self.value);
        map.serialize_entry(&format_args!("value{suffix}"), &text)?;
        map.end()
    }
}

/// The suffix of the member's name, and its text.
fn text_or_base64(bytes: Option<&[u8]>) -> (&'static str, Option<Cow<'_, str>>) {
    match bytes.map(|bytes| (std::str::from_utf8(bytes), bytes)) {
        None => ("", None),
        Some((Ok(text), _)) => ("", Some(text.into())),
        Some((Err(_), bytes)) => ("_base64", Some(BASE64_STANDARD.encode(bytes).into())),
    }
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
}
