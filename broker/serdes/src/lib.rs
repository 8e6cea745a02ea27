#![doc = include_str!("../README.md")]

mod avro;
mod decoder;
mod encoder;
mod error;
mod excerpt;
mod failure;
mod filter;
mod format;
mod internal_topics;
mod json;
mod json_schema;
mod limits;
mod protobuf;
mod record;
mod registry;
mod schema;
mod wire;

pub use decoder::{Decoded, Decoder, View};
pub use encoder::Encoder;
pub use error::Error;
pub use filter::{FieldFilter, Filter, HeaderFilter};
pub use format::Format;
pub use record::{Part, Record};
pub use registry::{Registry, RegistrySettings};
pub use wire::SchemaId;
