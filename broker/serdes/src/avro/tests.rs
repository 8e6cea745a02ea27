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

#[test]
fn specified_json_names_branches_and_drops_logical_types() {
    let text = record(
        "R",
        &[
            r#""name":"a","type":["null","string"]"#,
            r#""name":"b","type":["null","string"]"#,
            &format!(r#""name":"day","type":["null",{}]"#, logical("int", "date")),
            r#""name":"raw","type":"bytes""#,
        ],
    );
    let (plain, mut specified) = (compile(&text), compile(&text));
    specified.use_specified_json();

    let json = r#"{"a":{"string":"x"},"b":null,"day":{"int":1},"raw":"aÿ"}"#;
    let bytes = encode(&specified, json).unwrap();
    assert_eq!(specified.decode(&bytes).unwrap(), json);
    assert_eq!(
        plain.decode(&bytes).unwrap(),
        r#"{"a":"x","b":null,"day":"1970-01-02","raw":"Yf8="}"#
    );
    assert!(encode(&specified, &json.replace('ÿ', "€")).unwrap_err().contains("U+00FF"));
}
