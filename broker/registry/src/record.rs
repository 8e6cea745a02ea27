//! The records of `_schemas`. They are written as by Confluent's registry, and also read as by Karapace and Redpanda.

use bytes::Bytes;
use serde_json::Value;

use crate::subject::{DEFAULT_CONTEXT, qualify, split};

/// A key, and a value unless it is a tombstone.
pub type RawRecord = (Bytes, Option<Bytes>);

const MAX_ID_SUBJECT: &str = "__max_id";
const CHECKPOINT_SUBJECT: &str = "__checkpoint";
const TAKEOVER_PREFIX: &str = "__takeover.";

/// The meaning of a key, whatever its spelling. A config or a mode is that of a subject or a context.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema(String, i32),
    DeleteSubject(String),
    ClearSubject(String),
    Config(String),
    Mode(String),
    Context(String),
    /// A context's highest id, which must outlast its schema. Other registries skip it as a `NOOP`.
    MaxId(String),
    /// The end of a change, with the sum of all contexts' highest ids. Also a `NOOP`.
    Checkpoint,
    /// A gap for which ids were skipped, with the id after which a new context starts. Also a `NOOP`.
    Takeover(String),
}

impl Key {
    /// `None` for a type that changes nothing.
    pub(crate) fn from_json(key: &Value) -> Option<Self> {
        let subject = qualify(DEFAULT_CONTEXT, key["subject"].as_str().unwrap_or_default());
        Some(match key["keytype"].as_str()? {
            "SCHEMA" => Self::Schema(subject, int(&key["version"])?),
            "DELETE_SUBJECT" => Self::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Self::ClearSubject(subject),
            "CONFIG" => Self::Config(subject),
            "MODE" => Self::Mode(subject),
            "CONTEXT" => Self::Context(key["context"].as_str()?.to_owned()),
            "NOOP" => match split(&subject) {
                (context, MAX_ID_SUBJECT) => Self::MaxId(context.to_owned()),
                (_, CHECKPOINT_SUBJECT) => Self::Checkpoint,
                (_, name) => Self::Takeover(name.strip_prefix(TAKEOVER_PREFIX)?.to_owned()),
            },
            _ => return None,
        })
    }

    /// Compaction compares these bytes, so the order of the fields is Confluent's.
    pub(crate) fn to_bytes(&self) -> Bytes {
        let subject = |it: &str| {
            if it.is_empty() { String::new() } else { format!(r#","subject":{}"#, Value::from(it)) }
        };
        let (kind, fields) = match self {
            Self::Schema(name, version) => {
                ("SCHEMA", format!(r#"{},"version":{version}"#, subject(name)))
            }
            Self::DeleteSubject(name) => ("DELETE_SUBJECT", subject(name)),
            Self::ClearSubject(name) => ("CLEAR_SUBJECT", subject(name)),
            Self::Config(name) => ("CONFIG", subject(name)),
            Self::Mode(name) => ("MODE", subject(name)),
            Self::Context(name) => (
                "CONTEXT",
                format!(r#","tenant":"default","context":{}"#, Value::from(name.as_str())),
            ),
            Self::MaxId(context) => ("NOOP", subject(&qualify(context, MAX_ID_SUBJECT))),
            Self::Checkpoint => ("NOOP", subject(CHECKPOINT_SUBJECT)),
            Self::Takeover(name) => ("NOOP", subject(&format!("{TAKEOVER_PREFIX}{name}"))),
        };
        format!(r#"{{"keytype":"{kind}"{fields},"magic":{}}}"#, u8::from(kind == "SCHEMA")).into()
    }

    /// The record with this value, which gains the fields of the key.
    pub(crate) fn record(&self, mut value: Value) -> RawRecord {
        match self {
            Self::Context(name) => {
                (value["tenant"], value["context"]) = ("default".into(), name.as_str().into())
            }
            Self::Schema(name, _)
            | Self::DeleteSubject(name)
            | Self::Config(name)
            | Self::Mode(name)
                if !name.is_empty() =>
            {
                value["subject"] = name.as_str().into()
            }
            _ => {}
        }
        (self.to_bytes(), Some(value.to_string().into()))
    }
}

pub(crate) fn int(value: &Value) -> Option<i32> {
    value.as_i64()?.try_into().ok()
}

/// The configs of a new `_schemas`. It must lose no record, or an id would be given to another schema.
pub fn topic_configs(replication_factor: i16) -> [(&'static str, String); 6] {
    [
        ("cleanup.policy", "compact".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("flush.messages", "1".to_owned()),
        ("max.message.bytes", crate::limits::BODY_BYTES_MAX.to_string()),
        ("min.insync.replicas", (replication_factor - replication_factor / 2).to_string()),
        ("unclean.leader.election.enable", "false".to_owned()),
    ]
}
