//! The line that `kafka-console-consumer` prints for a record, like Kafka's
//! `DefaultMessageFormatter`, or with a registry like Confluent's `AvroMessageFormatter`.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use client::ConsumerRecord;
use serdes::{Decoder, Format, Part, Registry};

use super::{
    connection::{Properties, is_true},
    text::java_double,
};
use crate::{
    Context, Error,
    consume::render::Stored,
    printable,
    registry::{explain, off_runtime},
};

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
    schemas: Option<Schemas>,
}

/// How keys and values are decoded by their schemas.
#[derive(Debug)]
struct Schemas {
    registry: Arc<Registry>,
    /// False if the keys have a deserializer of their own.
    decodes_keys: bool,
    /// The text before a schema's id, if that is printed.
    id_separator: Option<String>,
}

impl Schemas {
    /// Removes the properties that it reads.
    fn take(registry: Arc<Registry>, properties: &mut Properties, context: &mut Context) -> Self {
        properties.retain(|key, class| {
            !(matches!(key.as_str(), "key.deserializer" | "value.deserializer")
                && class.trim().ends_with(".KafkaAvroDeserializer"))
        });
        if properties.remove("value.deserializer").is_some() {
            context.warn("the value's deserializer has no effect: values are decoded as Avro");
        }

        let prints_ids = properties.remove("print.schema.ids").is_some_and(|text| is_true(&text));
        let separator = properties.remove("schema.id.separator").unwrap_or_else(|| "\t".to_owned());
        Self {
            registry,
            decodes_keys: !properties.contains_key("key.deserializer"),
            id_separator: prints_ids.then_some(separator),
        }
    }

    /// May wait for the registry.
    fn text(&self, record: &ConsumerRecord, part: Part, null: &str) -> Result<Vec<u8>, Error> {
        let (topic, registry) = (record.partition.topic.as_str(), Arc::clone(&self.registry));
        let decoder = Decoder::new(topic, Format::Auto, Format::Auto, Some(registry));
        let stored = Stored(record);
        let view = decoder.view(&stored);

        let (json, id) = match view.decoded(part).map_err(explain)? {
            Some(decoded) => (decoded.json.as_str(), decoded.schema_id.map(|id| id.to_string())),
            None if part.of(&stored).is_none() => (null, None),
            None => {
                let remedy = match part {
                    Part::Key => "give --key-deserializer",
                    Part::Value => "use kafka-console-consumer",
                };
                return Err(Error::Usage(printable(&format!(
                    "the {} at offset {} of {} names no schema; {remedy}",
                    part.name(),
                    record.offset,
                    record.partition
                ))));
            }
        };
        Ok(match &self.id_separator {
            Some(separator) => format!("{json}{separator}{}", id.as_deref().unwrap_or(null)).into(),
            None => json.into(),
        })
    }
}

impl Formatter {
    pub(super) fn new(
        mut properties: Properties,
        registry: Option<Arc<Registry>>,
        context: &mut Context,
    ) -> Result<Self, Error> {
        let schemas = registry.map(|registry| Schemas::take(registry, &mut properties, context));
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
            schemas,
        };
        properties.keys().for_each(|key| {
            context.warn(format_args!("the formatter's property {key} has no effect"))
        });
        Ok(formatter)
    }

    pub(super) async fn line(self: &Arc<Self>, record: &ConsumerRecord) -> Result<Vec<u8>, Error> {
        if self.schemas.is_none() {
            return self.format(record);
        }

        let (formatter, record) = (Arc::clone(self), record.clone());
        off_runtime(move || formatter.format(&record)).await
    }

    fn format(&self, record: &ConsumerRecord) -> Result<Vec<u8>, Error> {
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
                "key" => match self.schemas.as_ref().filter(|schemas| schemas.decodes_keys) {
                    Some(schemas) => schemas.text(record, Part::Key, &self.null_literal)?,
                    None => self.text(&record.key, of_key)?,
                },
                _ => match &self.schemas {
                    Some(schemas) => schemas.text(record, Part::Value, &self.null_literal)?,
                    None => self.text(&record.value, of_value)?,
                },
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
