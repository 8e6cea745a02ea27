//! Builds a record from a line of input: key, value, headers, partition and timestamp.

use bytes::Bytes;
use clap::Args;
use client::{
    ProducerRecord,
    env::{Clock as _, SystemClock},
    protocol::records::RecordHeader,
};
use protocol::{PartitionIndex, TopicName};

use crate::{
    escape::{SyntaxError, unescape},
    time::Time,
};

#[derive(Debug, Args)]
#[command(next_help_heading = "Record fields")]
pub(super) struct RecordOptions {
    /// Send to this partition, regardless of the key.
    #[arg(long, short, value_parser = clap::value_parser!(i32).range(0..))]
    pub(super) partition: Option<i32>,
    /// Split each line into key and value at this separator. A line without it is only a value.
    #[arg(long, short = 'K', value_name = "SEPARATOR", value_parser = parse_separator)]
    key_separator: Option<Bytes>,
    /// The key for records whose line has none.
    #[arg(long, short = 'k')]
    key: Option<String>,
    /// A header for every record. NAME alone has a null value.
    #[arg(long = "header", short = 'H', value_name = "NAME=VALUE", value_parser = header)]
    headers: Vec<RecordHeader>,
    /// Send an empty key or value as null.
    #[arg(short = 'Z', long)]
    empty_is_null: bool,
    /// Send a key or value equal to this text as null. In a compacted topic, a null value deletes
    /// its key.
    #[arg(long, value_name = "TEXT", conflicts_with = "empty_is_null")]
    null_marker: Option<String>,
    /// The records' timestamp: milliseconds since 1970, a date such as 2026-01-31 or
    /// 2026-01-31T12:30:00Z, or a time ago such as 90s, 10m, 2h or 1d [default: now].
    #[arg(long, value_name = "TIME")]
    timestamp: Option<Time>,
    /// A property of Kafka's console producer: parse.key=true, key.separator=: or null.marker=NULL.
    #[arg(long = "property", visible_alias = "reader-property", value_name = "NAME=VALUE")]
    #[arg(value_parser = property)]
    reader_properties: Vec<Property>,
}

/// A line reader property of Kafka's console producer.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Property {
    ParseKey(bool),
    KeySeparator(Bytes),
    NullMarker(Bytes),
}

/// Builds records from lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RecordBuilder {
    /// The fields that all records share, with the default key and no value.
    common: ProducerRecord,
    key_separator: Option<Bytes>,
    null_marker: Option<Bytes>,
}

impl RecordOptions {
    pub(super) fn builder(&self, topic: TopicName) -> RecordBuilder {
        let (mut key_separator, mut null_marker) = (None, None);
        let mut is_key_parsed = false;
        for property in &self.reader_properties {
            match property.clone() {
                Property::ParseKey(is_parsed) => is_key_parsed = is_parsed,
                Property::KeySeparator(separator) => key_separator = Some(separator),
                Property::NullMarker(marker) => null_marker = Some(marker),
            }
        }
        let key_separator = key_separator.unwrap_or(Bytes::from_static(b"\t"));
        let marker =
            if self.empty_is_null { Some(String::new()) } else { self.null_marker.clone() };
        RecordBuilder {
            common: ProducerRecord {
                topic,
                partition: self.partition.map(PartitionIndex),
                key: self.key.clone().map(Bytes::from),
                value: None,
                headers: self.headers.clone(),
                timestamp: self.timestamp.map(|time| time.at(SystemClock.now())),
            },
            key_separator: self
                .key_separator
                .clone()
                .or_else(|| is_key_parsed.then_some(key_separator)),
            null_marker: marker.map(Bytes::from).or(null_marker),
        }
    }
}

impl RecordBuilder {
    /// Builds the record for a line.
    pub(super) fn record(&self, line: Bytes) -> ProducerRecord {
        let split =
            self.key_separator.as_deref().and_then(|separator| split_once(&line, separator));
        let mut record = self.common.clone();
        match split {
            Some((key, value)) => {
                record.key = self.unless_null(key);
                record.value = self.unless_null(value);
            }
            None => record.value = self.unless_null(line),
        }
        record
    }

    /// Whether any record can have a key.
    pub(super) fn has_keys(&self) -> bool {
        self.key_separator.is_some() || self.common.key.is_some()
    }

    fn unless_null(&self, bytes: Bytes) -> Option<Bytes> {
        Some(bytes).filter(|bytes| self.null_marker.as_ref() != Some(bytes))
    }
}

/// Splits a line at the first occurrence of the separator.
fn split_once(line: &Bytes, separator: &[u8]) -> Option<(Bytes, Bytes)> {
    let at = line.windows(separator.len()).position(|window| window == separator)?;
    Some((line.slice(..at), line.slice(at + separator.len()..)))
}

/// Parses a separator with escapes. It must not be empty.
pub(super) fn parse_separator(text: &str) -> Result<Bytes, SyntaxError> {
    if text.is_empty() {
        return Err(SyntaxError::new(text, 0..0, "must not be empty"));
    }
    unescape(text).map(Bytes::from)
}

fn header(text: &str) -> Result<RecordHeader, &'static str> {
    let (name, value) = match text.split_once('=') {
        Some((name, value)) => (name, Some(value.to_owned().into())),
        None => (text, None),
    };
    if name.is_empty() { Err("expected NAME=VALUE") } else { Ok((name.to_owned(), value)) }
}

fn property(text: &str) -> Result<Property, String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    let bytes = || parse_separator(value).map_err(|error| error.to_string());
    match name {
        "parse.key" => match value.parse() {
            Ok(is_parsed) => Ok(Property::ParseKey(is_parsed)),
            Err(_) => Err("parse.key must be true or false".to_owned()),
        },
        "key.separator" => Ok(Property::KeySeparator(bytes()?)),
        "null.marker" => Ok(Property::NullMarker(value.to_owned().into())),
        _ => Err(format!(
            "unknown property {name}; supported: parse.key, key.separator, null.marker"
        )),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use protocol::Timestamp;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: RecordOptions,
    }

    fn builder(arguments: &[&str]) -> RecordBuilder {
        let line = Line::try_parse_from([&["produce"], arguments].concat());
        line.map_err(|error| error.to_string()).unwrap().options.builder("orders".into())
    }

    fn error_message(arguments: &[&str]) -> String {
        let line = Line::try_parse_from([&["produce"], arguments].concat());
        line.err().expect("the arguments should be rejected").to_string()
    }

    fn key_and_value(arguments: &[&str], line: &'static str) -> (Option<String>, Option<String>) {
        let record = builder(arguments).record(line.into());
        let text =
            |bytes: Option<Bytes>| bytes.map(|bytes| String::from_utf8(bytes.into()).unwrap());
        (text(record.key), text(record.value))
    }

    fn pair(key: &str, value: &str) -> (Option<String>, Option<String>) {
        (Some(key.to_owned()), Some(value.to_owned()))
    }

    #[test]
    fn a_line_is_split_at_the_first_separator() {
        let split = |line| key_and_value(&["-K", "::"], line);
        assert_eq!(split("a::b::c"), pair("a", "b::c"));
        assert_eq!(split("::"), pair("", ""));
        assert_eq!(split("abc"), (None, Some("abc".to_owned())));
        assert_eq!(split(""), (None, Some(String::new())));
        assert_eq!(key_and_value(&["-K", r"\t"], "a\tb"), pair("a", "b"));
    }

    #[test]
    fn key_from_the_line_overrides_the_default_key() {
        assert_eq!(key_and_value(&["-K", ":", "-k", "x"], "a:b"), pair("a", "b"));
        assert_eq!(key_and_value(&["-K", ":", "-k", "x"], "b"), pair("x", "b"));
    }

    #[test]
    fn null_marker_yields_null() {
        let z = ["-K", ":", "-Z"];
        assert_eq!(key_and_value(&z, "a:"), (Some("a".to_owned()), None));
        assert_eq!(key_and_value(&z, ":b"), (None, Some("b".to_owned())));
        let marked = ["-K", ":", "--null-marker", "NULL"];
        assert_eq!(key_and_value(&marked, "a:NULL"), (Some("a".to_owned()), None));
        assert_eq!(key_and_value(&marked, "a:"), pair("a", ""));
    }

    #[test]
    fn console_producer_properties_are_accepted() {
        let parse = ["--property", "parse.key=true"];
        assert_eq!(key_and_value(&parse, "a\tb"), pair("a", "b"));
        let all = ["--property", "key.separator=:", "--property", "null.marker=-"];
        let all = [&parse[..], &all].concat();
        assert_eq!(key_and_value(&all, "a:-"), (Some("a".to_owned()), None));
        assert_eq!(key_and_value(&["--property", "key.separator=:"], "a:b").0, None);
        assert!(
            error_message(&["--property", "parse.keys=true"])
                .contains("unknown property parse.keys")
        );
    }

    #[test]
    fn every_record_has_the_headers_the_partition_and_the_time() {
        let arguments = ["-H", "a=1=2", "-H", "b", "-p", "3", "--timestamp", "1700000000000"];
        let record = builder(&arguments).record("x".into());
        let headers = [("a".to_owned(), Some(Bytes::from("1=2"))), ("b".to_owned(), None)];
        assert_eq!(record.headers, headers);
        assert_eq!(record.partition, Some(PartitionIndex(3)));
        assert_eq!(record.timestamp, Some(Timestamp(1_700_000_000_000)));
    }

    #[test]
    fn invalid_value_error_names_its_flag() {
        assert!(error_message(&["-K", ""]).contains("must not be empty"));
        assert!(error_message(&["-H", "=x"]).contains("--header"));
        assert!(error_message(&["--partition=-1"]).contains("--partition"));
        assert!(error_message(&["--timestamp", "soon"]).contains("milliseconds since 1970"));
    }
}
