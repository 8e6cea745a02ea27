//! `produce --replay`: builds records from the lines of `consume -o json`, or of the console's download.

use std::{collections::BTreeMap, sync::Arc};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use client::ProducerRecord;
use protocol::{PartitionIndex, Timestamp};
use registry::{
    json::{Json, well_formed},
    parse_uuid,
};
use serde::de::DeserializeOwned;
use serdes::{Encoder, Part, Registry, SchemaId};

use super::encoding::Encoders;
use crate::registry::off_runtime;

/// How much longer than its record a line may be. JSON writes a control character in six bytes.
pub(super) const LINE_BYTES_PER_BYTE_MAX: usize = 8;

#[derive(Debug, Args)]
#[command(next_help_heading = "Replay")]
pub(super) struct ReplayFlags {
    /// Read the output of `consume -o json`: each line has a record's key, value and headers.
    #[arg(long, conflicts_with_all = ["key_separator", "key", "reader_properties", "empty_is_null", "null_marker"])]
    pub(super) replay: bool,
    /// Keep these fields of each line too. Retention counts from the timestamp.
    #[arg(long, value_name = "FIELD", value_delimiter = ',', requires = "replay")]
    pub(super) keep: Vec<Kept>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Kept {
    Partition,
    Timestamp,
}

pub(super) struct Replay<'a> {
    pub(super) keep: &'a [Kept],
    pub(super) registry: Option<Arc<Registry>>,
    /// These replace the formats and schemas of the lines.
    pub(super) encoders: &'a Encoders,
    pub(super) partitions: usize,
}

/// The members of a JSON object. They stay text, which keeps their digits.
struct Members<'a>(BTreeMap<String, &'a str>);

impl<'a> Members<'a> {
    fn parse(text: &'a str) -> Result<Self, String> {
        match Json::parse(well_formed(text)?)? {
            Json::Object(entries) => Ok(Self(entries.into_iter().collect())),
            _ => Err("it is no JSON object".to_owned()),
        }
    }

    fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, String> {
        serde_json::from_str(self.0.get(name).unwrap_or(&"null"))
            .map_err(|_| format!("its {name} has the wrong type"))
    }

    /// A string stands for its content, and other JSON for itself.
    fn bytes(&self, name: &str) -> Result<Option<Bytes>, String> {
        if let Some(text) = self.get::<String>(&format!("{name}_base64"))? {
            return BASE64_STANDARD
                .decode(text)
                .map(|it| Some(it.into()))
                .map_err(|_| format!("its {name}_base64 is not base64"));
        }
        Ok(self.get(name).unwrap_or_else(|_| Some(self.0[name].to_owned())).map(Bytes::from))
    }
}

impl Replay<'_> {
    /// Completes a record whose value is the line.
    pub(super) async fn record(
        &self,
        mut record: ProducerRecord,
    ) -> Result<ProducerRecord, String> {
        let text = record.value.take().unwrap_or_default();
        let line = Members::parse(str::from_utf8(&text).map_err(|_| "it is not UTF-8")?)?;
        // Any other JSON would become a tombstone.
        if !["value", "value_base64"].iter().any(|it| line.0.contains_key(*it)) {
            return Err("it has no value; is it from `consume -o json`?".to_owned());
        }
        let Json::Array(headers) = Json::parse(line.0.get("headers").unwrap_or(&"[]"))? else {
            return Err("its headers are no array".to_owned());
        };
        for (at, header) in headers.into_iter().enumerate() {
            let header = Members::parse(header)?;
            record.headers.insert(
                at,
                (header.get("key")?.ok_or("a header has no key")?, header.bytes("value")?),
            );
        }
        if self.keep.contains(&Kept::Partition) {
            let index = line
                .get("partition")?
                .filter(|it: &i32| usize::try_from(*it).is_ok_and(|it| it < self.partitions));
            record.partition = Some(PartitionIndex(index.ok_or_else(|| {
                format!("its partition is not among the {} of the topic", self.partitions)
            })?));
        }
        if self.keep.contains(&Kept::Timestamp) {
            record.timestamp =
                Some(Timestamp(line.get("timestamp")?.ok_or("it has no timestamp")?));
        }
        record.key = self.part(&line, Part::Key, &mut record).await?;
        record.value = self.part(&line, Part::Value, &mut record).await?;
        Ok(record)
    }

    async fn part(
        &self,
        line: &Members<'_>,
        part: Part,
        record: &mut ProducerRecord,
    ) -> Result<Option<Bytes>, String> {
        let (name, header) = (part.name(), SchemaId::HEADERS[part as usize]);
        let (format, message) = (
            line.get::<String>(&format!("{name}_format"))?,
            line.get::<String>(&format!("{name}_message"))?,
        );
        let text = if format.is_some() {
            line.0.get(name).map(|it| Bytes::copy_from_slice(it.as_bytes()))
        } else {
            line.bytes(name)?
        };
        let Some(text) = text else { return Ok(None) };
        let encoder =
            match (self.encoders.of(part), line.0.get(&format!("{name}_schema_id")), format) {
                (Some(given), ..) => {
                    record.headers.retain(|it| it.0 != header);
                    message.map_or_else(|| Ok(given.clone()), |it| given.clone().with_message(&it))
                }
                _ if part == Part::Key && line.0.contains_key("key_stored_base64") => {
                    return line.bytes("key_stored");
                }
                (_, Some(id), Some(_)) => {
                    let id = id
                        .parse()
                        .ok()
                        .map(SchemaId::Number)
                        .or_else(|| parse_uuid(id.trim_matches('"')).map(SchemaId::Guid));
                    let id = id.ok_or_else(|| format!("its {name}_schema_id is no id"))?;
                    let registry = self
                        .registry
                        .clone()
                        .ok_or("it names a schema; give --schema-registry URL")?;
                    let origin = serdes::dead_letter_origin(
                        record.headers.iter().map(|it| (it.0.as_bytes(), it.1.as_deref())),
                    );
                    let printed = line.get("topic")?;
                    let topic = origin
                        .map(str::to_owned)
                        .or(printed)
                        .unwrap_or_else(|| record.topic.to_string());
                    let is_in_header =
                        record.headers.iter().any(|it| it.0 == header && it.1.is_some());
                    off_runtime(move || {
                        Encoder::for_id(
                            &registry,
                            (&topic, part),
                            id,
                            message.as_deref(),
                            is_in_header,
                        )
                    })
                    .await
                }
                (.., Some(format)) => Ok(Encoder::for_format(format.parse().map_err(|_| {
                    format!("the format {format} cannot be encoded; consume without decoding")
                })?)),
                (.., None) => return Ok(Some(text)),
            };
        encoder
            .and_then(|it| it.encode(&text))
            .map(|it| Some(it.into()))
            .map_err(|reason| format!("can't encode the {name}: {reason}"))
    }
}
