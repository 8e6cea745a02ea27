//! The properties of Confluent's Avro reader and formatter: the registry, and the producer's schemas.

use std::{path::Path, time::Duration};

use client::ProducerRecord;
use serde_json::{Value, json};
use serdes::{Encoder, Part, Registry, SchemaId, subject_path};

use super::connection::{Properties, is_true};
use crate::{
    Error,
    perf::files,
    printable,
    producer_flags::parse_value,
    registry::{at_url, explain, off_runtime},
    schema,
};

pub(super) const FORMATTER: &str = "io.confluent.kafka.formatter.AvroMessageFormatter";
pub(super) const READER: &str = "io.confluent.kafka.formatter.AvroMessageReader";

/// The default of Confluent's scripts.
const DEFAULT_URL: &str = "http://localhost:8081";

/// The properties of the registry's login. Each may have the prefix `schema.registry.`.
const LOGIN_KEYS: [&str; 4] = [
    "basic.auth.credentials.source",
    "basic.auth.user.info",
    "bearer.auth.credentials.source",
    "bearer.auth.token",
];

const REGISTRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Registries accept no schema of this size.
const SCHEMA_FILE_BYTES_MAX: u64 = 16 << 20;

/// The registry that the properties name. Removes the properties that it reads.
pub(super) fn take_registry(properties: &mut Properties) -> Result<Registry, Error> {
    let url = properties.get("schema.registry.url").map_or(DEFAULT_URL, String::as_str);
    let registry = at_url(Some(url), |key| properties.get(key).cloned(), REGISTRY_TIMEOUT)?;
    let registry =
        registry.ok_or_else(|| Error::Usage("schema.registry.url is empty".to_owned()))?;

    properties.retain(|key, _| {
        let is_read = key == "schema.registry.url"
            || key.starts_with("schema.registry.ssl.")
            || LOGIN_KEYS.contains(&key.trim_start_matches("schema.registry."));
        !is_read
    });
    Ok(registry.with_specified_avro_json())
}

/// The schema of a topic's keys or values.
#[derive(Debug, PartialEq)]
enum SchemaChoice {
    Id(i32),
    Latest,
    /// The body of a request that registers a schema.
    Register(Value),
    /// The body of a request that finds a registered schema.
    Find(Value),
}

/// The choices of the value, and of the key if that is Avro. Removes the properties that it reads.
fn take_choices(properties: &mut Properties) -> Result<Vec<(Part, SchemaChoice)>, Error> {
    let mut take_flag = |key: &str| properties.remove(key).map(|text| is_true(&text));
    let [short, long] = ["auto.register", "auto.register.schemas"].map(&mut take_flag);
    let registers = short.or(long).unwrap_or(true);
    let uses_latest = !registers && take_flag("use.latest.version").unwrap_or(false);

    let mut take_class = |key: &str, supported: &[&str]| match properties.remove(key) {
        Some(class) if !supported.iter().any(|name| class.trim().ends_with(name)) => {
            Err(Error::Usage(printable(&format!("{key}={class} is not supported"))))
        }
        class => Ok(class),
    };
    take_class("key.subject.name.strategy", &[".TopicNameStrategy"])?;
    take_class("value.subject.name.strategy", &[".TopicNameStrategy"])?;
    let serializer = take_class("key.serializer", &[".StringSerializer", ".KafkaAvroSerializer"])?;
    let has_avro_keys = properties.get("parse.key").is_some_and(|text| is_true(text))
        && serializer.is_none_or(|class| class.contains("Avro"));

    let mut choices = Vec::new();
    for part in has_avro_keys.then_some(Part::Key).into_iter().chain([Part::Value]) {
        let name = part.name();
        let [id, text, file, references] = ["schema.id", "schema", "schema.file", "refs"]
            .map(|key| properties.remove(&format!("{name}.{key}")));
        let body = |text: &str| {
            let references: Value = serde_json::from_str(references.as_deref().unwrap_or("[]"))
                .map_err(|error| Error::Usage(format!("{name}.refs: {error}")))?;
            let body = json!({ "schema": text, "references": references });
            let choice = if registers { SchemaChoice::Register } else { SchemaChoice::Find };
            Ok::<_, Error>(choice(body))
        };

        let choice = match (id, text, file) {
            _ if uses_latest => SchemaChoice::Latest,
            (Some(id), _, _) => {
                let id = parse_value(&format!("{name}.schema.id"), id.trim());
                SchemaChoice::Id(id.map_err(Error::Usage)?)
            }
            (None, Some(text), _) => body(&text)?,
            (None, None, Some(file)) => {
                let bytes = files::read(Path::new(&file), SCHEMA_FILE_BYTES_MAX)?;
                body(&String::from_utf8_lossy(&bytes))?
            }
            (None, None, None) => {
                return Err(Error::Usage(format!(
                    "give the {name}s' schema in the property {name}.schema, {name}.schema.id or \
                     {name}.schema.file"
                )));
            }
        };
        choices.push((part, choice));
    }
    Ok(choices)
}

impl SchemaChoice {
    /// Waits for the registry.
    fn encoder(&self, registry: &Registry, topic: &str, part: Part) -> Result<Encoder, Error> {
        let subject = part.subject(topic);
        let post = |suffix: &str, body: &Value| {
            let path = format!("/subjects/{}{suffix}", subject_path(&subject));
            let response = schema::call(registry, "POST", &path, &body.to_string())?;
            let id = response["id"].as_i64().and_then(|id| i32::try_from(id).ok());
            id.ok_or_else(|| Error::Cluster("the registry's response has no schema id".to_owned()))
        };

        let id = match self {
            Self::Id(id) => *id,
            Self::Register(body) => post("/versions", body)?,
            Self::Find(body) => post("", body)?,
            Self::Latest => {
                let encoder = Encoder::for_subject(registry, &subject, None, None);
                return encoder.map_err(|error| explain(&error));
            }
        };
        Encoder::for_id(registry, (topic, part), SchemaId::Number(id), None, false)
            .map_err(|error| explain(&error))
    }
}

/// The encoder of each part that is Avro.
#[derive(Debug)]
pub(super) struct Encoders(Vec<(Part, Encoder)>);

impl Encoders {
    /// Registers or finds the schemas. Removes the properties that it reads.
    pub(super) async fn take(topic: &str, properties: &mut Properties) -> Result<Self, Error> {
        let registry = take_registry(properties)?;
        let choices = take_choices(properties)?;

        let topic = topic.to_owned();
        off_runtime(move || {
            let mut encoders = Vec::new();
            for (part, choice) in choices {
                encoders.push((part, choice.encoder(&registry, &topic, part)?));
            }
            Ok(Self(encoders))
        })
        .await
    }

    /// Encodes the parts that are not null.
    pub(super) fn encode(&self, record: &mut ProducerRecord) -> Result<(), String> {
        for (part, encoder) in &self.0 {
            let slot = if *part == Part::Key { &mut record.key } else { &mut record.value };
            let Some(text) = slot else { continue };

            let encoded = encoder.encode(text).map_err(|reason| {
                printable(&format!("can't encode the {}: {reason}", part.name()))
            })?;
            *text = encoded.into();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choices(line: &str) -> Result<Vec<(Part, SchemaChoice)>, String> {
        let pairs = line.split(' ').filter_map(|pair| pair.split_once('='));
        let mut properties: Properties =
            pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        take_choices(&mut properties).map_err(|error| error.to_string())
    }

    #[test]
    fn properties_choose_each_parts_schema() {
        let body = || json!({ "schema": "S", "references": [] });
        for (line, expected) in [
            ("value.schema=S", SchemaChoice::Register(body())),
            ("value.schema=S auto.register=false", SchemaChoice::Find(body())),
            ("value.schema=S value.schema.id=7", SchemaChoice::Id(7)),
            ("auto.register.schemas=false use.latest.version=true", SchemaChoice::Latest),
            (
                "value.schema.id=7 parse.key=true key.serializer=a.StringSerializer",
                SchemaChoice::Id(7),
            ),
        ] {
            assert_eq!(choices(line).unwrap(), [(Part::Value, expected)], "{line}");
        }
    }

    #[test]
    fn properties_without_effect_remain_for_the_warning() {
        let mut properties = Properties::from(
            [
                ("basic.auth.user.info", "ada:secret"),
                ("bearer.auth.client.id", "ada"),
                ("schema.registry.url", "http://127.0.0.1:1"),
                ("use.latest.version", "true"),
                ("value.schema.id", "7"),
            ]
            .map(|(key, value)| (key.to_owned(), value.to_owned())),
        );

        take_registry(&mut properties).unwrap();
        take_choices(&mut properties).unwrap();
        assert_eq!(
            Vec::from_iter(properties.into_keys()),
            ["bearer.auth.client.id", "use.latest.version"]
        );
    }

    #[test]
    fn missing_schema_and_other_strategy_are_refused() {
        for (line, reason) in [
            ("value.schema=S parse.key=true", "key.schema.id"),
            ("value.schema=S value.subject.name.strategy=a.RecordNameStrategy", "not supported"),
            ("value.schema.id=seven", "value.schema.id"),
        ] {
            assert!(choices(line).unwrap_err().contains(reason), "{line}");
        }
    }
}
