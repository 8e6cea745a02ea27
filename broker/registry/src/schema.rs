//! A schema in any of the three languages, and its identity: its stored text, references, metadata and rules.

use std::{
    collections::BTreeSet,
    fmt::{self, Write as _},
};

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    avro::Avro,
    contract::{JsonText, Metadata, RuleSet},
    error::{Result, refuse},
    json_schema::JsonSchema,
    json_tree::Node,
    limits::{BYTES_PER_STEP, Budget},
    protobuf::Protobuf,
};

pub(crate) type Digest = [u8; 16];

/// The name of a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    /// Counts from 1 in each context.
    Number(i32),
    Guid(Digest),
}

impl SchemaId {
    /// The headers that may name the schemas of a key and of a value.
    pub const HEADERS: [&str; 2] = ["__key_schema_id", "__value_schema_id"];

    /// Splits the id off the value of a header such as `__value_schema_id`.
    pub fn split_header(bytes: &[u8]) -> Option<(Self, &[u8])> {
        match bytes {
            [1, rest @ ..] => {
                rest.split_first_chunk().map(|(guid, rest)| (Self::Guid(*guid), rest))
            }
            _ => Self::split(bytes),
        }
    }

    /// Splits the id off a key or a value. No serializer writes a GUID there.
    #[inline]
    pub fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let ([0, id @ ..], rest) = bytes.split_first_chunk::<5>()? else { return None };
        Some(i32::from_be_bytes(*id)).filter(|id| *id > 0).map(|id| (Self::Number(id), rest))
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(id) => id.fmt(f),
            Self::Guid(guid) => f.write_str(&hyphenated(guid)),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Schema {
    pub(crate) schema_type: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) references: Vec<Reference>,
    #[serde(skip_serializing_if = "JsonText::is_absent")]
    pub(crate) metadata: JsonText,
    #[serde(skip_serializing_if = "JsonText::is_absent")]
    pub(crate) rule_set: JsonText,
    #[serde(rename = "schema")]
    pub(crate) text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: i32,
}

impl Schema {
    /// Reads the fields that a request and a record have in common.
    pub(crate) fn from_json(json: &Value) -> Option<Self> {
        Some(Self {
            schema_type: json["schemaType"]
                .as_str()
                .filter(|it| !it.is_empty())
                .unwrap_or("AVRO")
                .to_owned(),
            references: Option::deserialize(&json["references"]).ok()?.unwrap_or_default(),
            metadata: JsonText::new(&json["metadata"]),
            rule_set: JsonText::new(&json["ruleSet"]),
            text: json["schema"].as_str()?.to_owned(),
        })
    }

    pub(crate) fn metadata_bytes(&self) -> usize {
        self.metadata.text().len() + self.rule_set.text().len()
    }

    /// The work of comparing its metadata and rules with those of `other`.
    pub(crate) fn metadata_steps(&self, other: &Self) -> usize {
        match self.metadata_bytes() {
            0 => 0,
            own => (own + other.metadata_bytes()) / BYTES_PER_STEP,
        }
    }

    pub(crate) fn differs_at_most_in_text(&self, other: &Self) -> bool {
        self.schema_type == other.schema_type
            && self.references == other.references
            && self.metadata.means::<Metadata>(&other.metadata)
            && self.rule_set.means::<RuleSet>(&other.rule_set)
    }

    /// Whether it has the language and the references of `stored`. Avro may have them inline.
    pub(crate) fn may_be_spelling_of(&self, stored: &Self) -> bool {
        let may_be_inline = self.references.is_empty() && self.schema_type == "AVRO";
        self.schema_type == stored.schema_type
            && (may_be_inline
                || BTreeSet::from_iter(&self.references) == BTreeSet::from_iter(&stored.references))
    }

    pub(crate) fn guid(&self) -> Digest {
        let mut hash = Md5::new_with_prefix(&self.text);
        for Reference { name, subject, version } in &self.references {
            [name.as_bytes(), subject.as_bytes(), &version.to_be_bytes()]
                .iter()
                .for_each(|it| hash.update(it));
        }
        if !self.metadata.is_absent() {
            let metadata = self.metadata.value();
            hash.update([1]);
            ["tags", "properties", "sensitive"]
                .iter()
                .for_each(|key| hash_sorted(&mut hash, &metadata[key]));
        }
        if !self.rule_set.is_absent() {
            hash.update([1]);
            hash.update(self.rule_set.text());
        }
        hash.finalize().into()
    }
}

fn hash_sorted(hash: &mut Md5, value: &Value) {
    match value {
        Value::String(text) => hash.update(text),
        Value::Array(items) => BTreeSet::from_iter(items.iter().filter_map(Value::as_str))
            .iter()
            .for_each(|it| hash.update(it)),
        Value::Object(members) => {
            for key in BTreeSet::from_iter(members.keys()) {
                hash.update(key);
                hash_sorted(hash, &members[key]);
            }
        }
        _ => {}
    }
}

pub(crate) fn digest(text: &str) -> Digest {
    Md5::digest(text).into()
}

pub(crate) enum Parsed {
    Avro(Avro),
    Json(JsonSchema),
    Protobuf(Box<Protobuf>),
}

impl Parsed {
    /// `references` has the name and the text of each, after those that it refers to.
    pub(crate) fn new(
        schema: &Schema,
        references: &[(&str, &str)],
        budget: &Budget,
    ) -> Result<Self> {
        let text = schema.text.trim_start_matches('\u{feff}');
        Ok(match schema.schema_type.as_str() {
            "AVRO" => Self::Avro(Avro::parse(text, references, budget)?),
            "JSON" => Self::Json(JsonSchema::parse(text, references, budget)?),
            "PROTOBUF" => Self::Protobuf(Box::new(Protobuf::parse(text, references, budget)?)),
            other => refuse!(InvalidSchema, "the schemaType {other} is not AVRO, JSON or PROTOBUF"),
        })
    }

    pub(crate) fn validate(&self, budget: &Budget) -> Result {
        match self {
            Self::Avro(it) => it.validate(budget),
            Self::Json(it) => it.validate(budget),
            Self::Protobuf(it) => it.validate(budget),
        }
    }

    /// The text to store.
    pub(crate) fn print(&self, normalizes: bool, budget: &Budget) -> Result<String> {
        match self {
            Self::Avro(it) => it.print(normalizes, false, budget),
            Self::Json(it) => Ok(it.print(normalizes)),
            Self::Protobuf(it) => it.print(normalizes, budget),
        }
    }

    /// Equal for two spellings of one schema, also if an Avro one has its references inline.
    pub(crate) fn fingerprint(&self, budget: &Budget) -> Result<Digest> {
        Ok(digest(&match self {
            Self::Avro(it) => it.print(true, true, budget)?,
            Self::Json(it) => it.print(true),
            Self::Protobuf(it) => it.canonical_text(budget)?,
        }))
    }

    /// The names that a record of this schema may have, for the subject name strategies.
    pub(crate) fn record_names(&self, budget: &Budget) -> Result<Vec<String>> {
        match self {
            Self::Avro(it) => Ok(vec![it.name().to_owned()]),
            Self::Json(it) => Ok(Vec::from_iter(it.title().map(str::to_owned))),
            Self::Protobuf(it) => it.names(budget),
        }
    }

    /// The names of the top-level fields: those of Avro's record, of JSON Schema's object, or of Protobuf's outer messages.
    pub(crate) fn field_names(&self, budget: &Budget) -> Result<Vec<String>> {
        let root = || Node::parse(&self.print(false, budget)?, budget);
        Ok(match self {
            Self::Avro(_) => match root()?.get("fields") {
                Some(Node::Array(fields)) => fields
                    .iter()
                    .filter_map(|field| field.text("name"))
                    .map(str::to_owned)
                    .collect(),
                _ => Vec::new(),
            },
            Self::Json(_) => {
                let root = root()?;
                let properties = root.get("properties").into_iter().flat_map(Node::members);
                properties.map(|(name, _)| name.clone()).collect()
            }
            Self::Protobuf(it) => it.field_names(),
        })
    }

    pub(crate) fn check_reads(&self, writer: &Self, is_lenient: bool, budget: &Budget) -> Result {
        match (self, writer) {
            (Self::Avro(reader), Self::Avro(writer)) => {
                reader.check_reads(writer, is_lenient, budget)
            }
            (Self::Json(reader), Self::Json(writer)) => {
                reader.check_reads(writer, is_lenient, budget)
            }
            (Self::Protobuf(reader), Self::Protobuf(writer)) => reader.check_reads(writer, budget),
            _ => refuse!(Incompatible, "the schema types differ"),
        }
    }
}

pub(crate) fn is_identifier(name: &str) -> bool {
    name.starts_with(|it: char| it.is_alphabetic() || it == '_')
        && name.chars().all(|it| it.is_alphanumeric() || it == '_')
}

pub fn hyphenated(uuid: &[u8; 16]) -> String {
    let mut text = String::with_capacity(36);
    for (index, byte) in uuid.iter().enumerate() {
        let hyphen = if matches!(index, 4 | 6 | 8 | 10) { "-" } else { "" };
        write!(text, "{hyphen}{byte:02x}").expect("writing to a string cannot fail");
    }
    text
}

pub fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let uuid = u128::from_str_radix(&text.get(..36)?.replace('-', ""), 16).ok()?.to_be_bytes();
    hyphenated(&uuid).eq_ignore_ascii_case(text).then_some(uuid)
}
