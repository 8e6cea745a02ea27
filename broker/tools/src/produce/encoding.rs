//! Encodes keys and values: JSON by a schema of the registry, numbers and UUIDs.

use std::time::Duration;
use std::{convert::Infallible, str::FromStr};

use clap::Args;
use client::{Cluster, ProducerRecord};
use protocol::TopicName;
use serdes::{Encoder, Format, Part};
use tokio::time::timeout;

use crate::{
    Error,
    connect::Connect,
    printable,
    registry::{RegistryFlags, explain, formats, needed_by, of_cluster, off_runtime},
};

/// How long the records wait for the lookup of their topic's subjects.
const WARNING_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(next_help_heading = "Encoding")]
pub(super) struct EncodingFlags {
    #[command(flatten)]
    pub(super) registry: RegistryFlags,
    /// Encode each value, given as JSON, by a schema of the registry [default: the latest version
    /// of TOPIC-value].
    #[arg(long, value_name = "SUBJECT[:VERSION]", conflicts_with = "value_format")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "")]
    value_schema: Option<SchemaName>,
    /// Encode each key likewise [default: the latest version of TOPIC-key].
    #[arg(long, value_name = "SUBJECT[:VERSION]", conflicts_with = "key_format")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "")]
    key_schema: Option<SchemaName>,
    /// The Protobuf message of the values [default: the schema's first].
    #[arg(long, value_name = "NAME", requires = "value_schema", conflicts_with = "value_format")]
    value_message: Option<String>,
    /// The Protobuf message of the keys.
    #[arg(long, value_name = "NAME", requires = "key_schema", conflicts_with = "key_format")]
    key_message: Option<String>,
    /// Encode each value as a big-endian number, or as the 16 bytes of a UUID.
    #[arg(long, value_name = "FORMAT", value_parser = formats(|it| *it != Format::Auto))]
    value_format: Option<Format>,
    /// Encode each key likewise.
    #[arg(long, value_name = "FORMAT", value_parser = formats(|it| *it != Format::Auto))]
    #[arg(hide_possible_values = true)]
    key_format: Option<Format>,
}

/// `SUBJECT[:VERSION]`. An empty subject is the topic's.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SchemaName {
    subject: String,
    version: Option<i32>,
}

impl FromStr for SchemaName {
    type Err = Infallible;

    /// A subject may have colons, as in `:.context:orders-value`.
    fn from_str(text: &str) -> Result<Self, Infallible> {
        let versioned = text.rsplit_once(':').and_then(|(subject, version)| match version {
            "latest" => Some((subject, None)),
            _ => Some((subject, Some(version.parse().ok()?))),
        });
        let (subject, version) = versioned.unwrap_or((text, None));
        Ok(Self { subject: subject.to_owned(), version })
    }
}

/// A part with its schema, its Protobuf message and its format.
type PartFlags = (Part, Option<SchemaName>, Option<String>, Option<Format>);

/// The encoder of each part that has one.
#[derive(Debug)]
pub(super) struct Encoders(Vec<(Part, Encoder)>);

impl EncodingFlags {
    /// Whether a schema flag has no subject, which may have been taken for a file.
    pub(super) fn has_default_subject(&self) -> bool {
        [&self.key_schema, &self.value_schema].into_iter().flatten().any(|it| it.subject.is_empty())
    }

    pub(super) fn encodes_keys(&self) -> bool {
        self.key_schema.is_some() || self.key_format.is_some_and(|it| it != Format::Raw)
    }

    /// Reads the schemas from the registry.
    pub(super) async fn encoders(
        &self,
        connect: &Connect,
        topic: &TopicName,
        is_replay: bool,
    ) -> Result<Encoders, Error> {
        let mut encoders = Vec::new();
        for (part, schema, message, format) in self.parts() {
            let Some(SchemaName { mut subject, version }) = schema else {
                let format = format.filter(|format| *format != Format::Raw || is_replay);
                encoders.extend(format.map(|format| (part, Encoder::for_format(format))));
                continue;
            };
            let registry = self
                .registry
                .find(connect)
                .await?
                .ok_or_else(|| needed_by(&format!("--{}-schema", part.name())))?;
            let topic = topic.to_string();
            let read = move || {
                if subject.is_empty() {
                    subject =
                        registry.subject_of(&topic, part)?.unwrap_or_else(|| part.subject(&topic));
                }
                Encoder::for_subject(&registry, &subject, version, message.as_deref())
            };
            encoders.push((part, off_runtime(read).await.map_err(|error| explain(&error))?));
        }
        Ok(Encoders(encoders))
    }

    fn parts(&self) -> [PartFlags; 2] {
        [
            (Part::Key, self.key_schema.clone(), self.key_message.clone(), self.key_format),
            (Part::Value, self.value_schema.clone(), self.value_message.clone(), self.value_format),
        ]
    }

    /// A warning for each part that has a subject, and no flag. A registry that fails or is slow gives none.
    pub(super) async fn plain_text_warnings(
        &self,
        connect: &Connect,
        cluster: &Cluster,
        topic: &TopicName,
        has_keys: bool,
    ) -> Vec<String> {
        let unflagged =
            self.parts().into_iter().filter(|it| it.1.is_none() && it.3.is_none()).map(|it| it.0);
        let (parts, topic) = (
            Vec::from_iter(unflagged.filter(|it| has_keys || *it == Part::Value)),
            topic.to_string(),
        );
        let checking = async {
            let registry = match self.registry.registry(connect).ok()? {
                Some(named) => named,
                None => of_cluster(cluster.clone(), connect).await.ok()??,
            };
            let warning = move |part: Part| {
                let (subject, part) =
                    (printable(&registry.subject_of(&topic, part).ok()??), part.name());
                Some(format!(
                    "the {part}s of {topic} have the subject {subject}, and plain text would stop its consumers: --{part}-schema encodes JSON, and --{part}-format raw sends the bytes without this warning"
                ))
            };
            Some(off_runtime(move || parts.into_iter().filter_map(warning).collect()).await)
        };
        timeout(WARNING_TIMEOUT, checking).await.ok().flatten().unwrap_or_default()
    }
}

impl Encoders {
    pub(super) fn of(&self, part: Part) -> Option<&Encoder> {
        self.0.iter().find(|it| it.0 == part).map(|it| &it.1)
    }

    /// Encodes the parts that are not null. `place` names the record's place in the input.
    pub(super) fn encode(
        &self,
        record: &mut ProducerRecord,
        place: impl Fn() -> String,
    ) -> Result<(), Error> {
        for (part, encoder) in &self.0 {
            let slot = if *part == Part::Key { &mut record.key } else { &mut record.value };
            let Some(text) = slot else { continue };
            let encoded = encoder.encode(text).map_err(|reason| {
                let message = format!("{}: can't encode the {}: {reason}", place(), part.name());
                let error = Error::Usage(printable(&message));
                if text.is_empty() { error.with_tip("it is empty: -Z sends null") } else { error }
            })?;
            *text = encoded.into();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_number_or_latest_after_the_last_colon_is_a_version() {
        for (text, subject, version) in [
            ("", "", None),
            (":3", "", Some(3)),
            ("orders-value:latest", "orders-value", None),
            (":.eu:orders-value", ":.eu:orders-value", None),
            (":.eu:orders-value:12", ":.eu:orders-value", Some(12)),
        ] {
            assert_eq!(text.parse(), Ok(SchemaName { subject: subject.to_owned(), version }));
        }
    }
}
