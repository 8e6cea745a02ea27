//! The line that `kafka-console-consumer` prints for a record, like Kafka's `DefaultMessageFormatter`.

use std::collections::BTreeSet;

use bytes::Bytes;
use client::ConsumerRecord;

use super::{
    connection::{Properties, is_true},
    text::java_double,
};
use crate::{Context, Error};

/// The parts that `print.PART` selects, in their order on the line.
const PARTS: [&str; 7] = ["timestamp", "partition", "offset", "epoch", "headers", "key", "value"];

/// The size of a big-endian number and the text of its bits, or `None` for text.
type Deserializer = Option<(usize, fn(i64) -> String)>;

#[derive(Debug)]
pub(super) struct Formatter {
    parts: BTreeSet<&'static str>,
    separator: String,
    line_separator: String,
    headers_separator: String,
    null_literal: String,
    /// For the key, the value and the headers.
    deserializers: [Deserializer; 3],
}

impl Formatter {
    pub(super) fn new(mut properties: Properties, context: &mut Context) -> Result<Self, Error> {
        let mut take =
            |key: &str, default: &str| properties.remove(key).unwrap_or_else(|| default.to_owned());
        let [key, value, headers] = ["key", "value", "headers"]
            .map(|of| deserializer(&take(&format!("{of}.deserializer"), "")));
        let formatter = Self {
            parts: PARTS
                .into_iter()
                .filter(|it| is_true(&take(&format!("print.{it}"), &(*it == "value").to_string())))
                .collect(),
            separator: take("key.separator", "\t"),
            line_separator: take("line.separator", "\n"),
            headers_separator: take("headers.separator", ","),
            null_literal: take("null.literal", "null"),
            deserializers: [key?, value?, headers?],
        };
        properties.keys().for_each(|key| {
            context.warn(format_args!("the formatter's property {key} has no effect"))
        });
        Ok(formatter)
    }

    pub(super) fn line(&self, record: &ConsumerRecord) -> Result<Vec<u8>, Error> {
        let [of_key, of_value, of_headers] = self.deserializers;
        let mut cells = Vec::new();
        for part in PARTS.into_iter().filter(|it| self.parts.contains(it)) {
            cells.push(match part {
                "timestamp" => format!("{:?}:{}", record.timestamp_type, record.timestamp.0).into(),
                "partition" => format!("Partition:{}", record.partition.partition).into(),
                "offset" => format!("Offset:{}", record.offset).into(),
                "epoch" => format!("Epoch:{}", record.leader_epoch).into(),
                "headers" if record.headers.is_empty() => "NO_HEADERS".into(),
                "headers" => {
                    let headers = record.headers.iter().map(|(key, value)| {
                        Ok([key.as_bytes(), b":", &self.text(value, of_headers)?].concat())
                    });
                    headers
                        .collect::<Result<Vec<_>, Error>>()?
                        .join(self.headers_separator.as_bytes())
                }
                "key" => self.text(&record.key, of_key)?,
                _ => self.text(&record.value, of_value)?,
            });
        }
        let mut line = cells.join(self.separator.as_bytes());
        line.extend(self.line_separator.bytes().filter(|_| !cells.is_empty()));
        Ok(line)
    }

    fn text(&self, bytes: &Option<Bytes>, deserializer: Deserializer) -> Result<Vec<u8>, Error> {
        match (bytes, deserializer) {
            (None, _) => Ok(self.null_literal.clone().into()),
            (Some(bytes), None) => Ok(bytes.to_vec()),
            (Some(bytes), Some((size, text))) if bytes.len() == size => {
                let number =
                    bytes[1..].iter().fold(i64::from(bytes[0].cast_signed()), |sum, byte| {
                        sum << 8 | i64::from(*byte)
                    });
                Ok(text(number).into())
            }
            (Some(bytes), Some((size, _))) => Err(Error::Usage(format!(
                "the deserializer needs {size} bytes, but a record has {}",
                bytes.len()
            ))),
        }
    }
}

fn deserializer(class: &str) -> Result<Deserializer, Error> {
    match class.trim().trim_start_matches("org.apache.kafka.common.serialization.") {
        "" | "StringDeserializer" | "UUIDDeserializer" => Ok(None),
        "ShortDeserializer" => Ok(Some((2, |it| it.to_string()))),
        "IntegerDeserializer" => Ok(Some((4, |it| it.to_string()))),
        "LongDeserializer" => Ok(Some((8, |it| it.to_string()))),
        "DoubleDeserializer" => {
            Ok(Some((8, |bits| java_double(f64::from_bits(bits.cast_unsigned())))))
        }
        _ => Err(Error::Usage(format!(
            "the deserializer {class} is not supported; `ottla consume` decodes records with schemas"
        ))),
    }
}
