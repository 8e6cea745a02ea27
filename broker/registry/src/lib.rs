#![doc = include_str!("../README.md")]
#![allow(clippy::missing_errors_doc, missing_docs, reason = "the crate is internal to the broker")]

mod api;
pub mod avro;
mod contract;
mod error;
mod id_conflicts;
pub mod json;
pub mod json_schema;
mod json_tree;
pub mod limits;
mod protobuf;
mod record;
mod references;
mod schema;
mod snapshot;
mod state;
mod subject;
mod takeover;
#[cfg(test)]
mod tests;
mod validation;

pub use api::{Access, Decision, Request, Right};
pub use error::{Code, Error};
pub use limits::Work;
pub use protobuf::{MessageIndexes, ProtoLayout, fuzz_protobuf, printed_protobuf};
pub use record::{RawRecord, topic_configs};
pub use schema::{SchemaId, hyphenated, parse_uuid};
pub use state::Registry;
pub use takeover::{IdDifferences, LOSS_PREFIX};
pub use validation::Strategy;
