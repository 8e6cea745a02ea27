//! The rules of a schema registry with Confluent's REST API and topic format. This crate performs no I/O.
//!
//! [`Registry::replay`] builds the state from the records of `_schemas`. [`Registry::decide`] turns a [`Request`]
//! into a response and records. The response holds only if the records are appended right after the replayed ones.
//!
//! | module | contents |
//! |---|---|
//! | `state`, `record`, `subject` | versions and their indexes; the topic's dialects; contexts |
//! | `api` | the routes and their rules |
//! | `schema`, `avro`, `json_schema`, `protobuf` | identity; each language's stored text and compatibility |
//! | `validation` | whether a produced record's schema belongs to its topic |
#![allow(clippy::missing_errors_doc, missing_docs, reason = "the crate is internal to the broker")]

mod api;
mod avro;
mod error;
pub mod json;
mod json_schema;
mod json_tree;
pub mod limits;
mod protobuf;
mod record;
mod schema;
mod snapshot;
mod state;
mod subject;
#[cfg(test)]
mod tests;
mod validation;

pub use api::{Access, Decision, Request, Right};
pub use error::{Code, Error};
pub use protobuf::built_in::text as built_in_proto;
pub use record::{RawRecord, topic_configs};
pub use schema::{SchemaId, hyphenated, parse_uuid};
pub use state::Registry;
pub use validation::Strategy;
