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

mod json_schema;
mod limits;
mod protobuf;
mod record;
mod registry;
mod sample;
mod schema;
mod wire;

pub use self::registry::{Registry, RegistrySettings, Transport, subject_path};
pub use ::registry::SchemaId;
use ::registry::json;
pub use decoder::{Decoded, Decoder, View};
pub use encoder::Encoder;
pub use error::Error;
pub use filter::{Conditions, FieldFilter, Filter, HeaderFilter};
pub use format::Format;
pub use record::{Part, Record, dead_letter_origin};
pub use sample::Sample;

/// The entry point of the fuzz target: compiles a schema in each language, decodes `value` with it,
/// and encodes `value` and its decoded form.
#[doc(hidden)]
pub fn fuzz_schema(text: &str, value: &[u8]) {
    let source = schema::Source { text: text.to_owned(), references: Vec::new() };
    for language in ["AVRO", "PROTOBUF", "JSON"] {
        let Ok(schema) = schema::Schema::compile(Some(language), &source) else { continue };
        let decode = |body: &[u8]| {
            schema
                .decode(&wire::Framed { id: SchemaId::Number(1), in_header: None, body })
                .map(|it| it.0)
        };
        let decoded = decode(value).ok();
        let Ok(message) = schema.message(None) else { continue };
        for json in decoded.as_deref().into_iter().chain(str::from_utf8(value).ok()) {
            let mut encoded = Vec::new();
            let _again =
                schema.encode(&message, json, &mut encoded).and_then(|()| decode(&encoded));
        }
    }
}
