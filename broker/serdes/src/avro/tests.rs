//! Tests of Avro's JSON forms, of errors and of limits, with `apache-avro` as an oracle.

mod forms;
mod limits;
mod oracle;

use super::AvroSchema;
use crate::schema::Source;

fn try_compile(text: &str) -> Result<AvroSchema, String> {
    AvroSchema::compile(&Source { text: text.to_owned(), references: Vec::new() })
}

fn compile(text: &str) -> AvroSchema {
    try_compile(text).unwrap()
}

fn encode(schema: &AvroSchema, json: &str) -> Result<Vec<u8>, String> {
    let mut out = Vec::new();
    schema.encode(json, &mut out).map(|()| out)
}

/// The JSON as it is read back.
fn normalized(schema: &AvroSchema, json: &str) -> String {
    schema.decode(&encode(schema, json).unwrap()).unwrap()
}

/// The schema of a record. `fields` has the content of each field's object.
fn record(name: &str, fields: &[&str]) -> String {
    let fields: Vec<_> = fields.iter().map(|field| format!("{{{field}}}")).collect();
    format!(r#"{{"type":"record","name":"{name}","fields":[{}]}}"#, fields.join(","))
}

fn logical(base: &str, name: &str) -> String {
    format!(r#"{{"type":"{base}","logicalType":"{name}"}}"#)
}
