//! If an Avro change is compatible, `apache-avro` reads the old records rightly with the new schema.
//!
//! That library resolves values without the writer's schema, and ignores aliases. So the unions here
//! have branches that values tell apart, and `avro.rs` tests names and aliases by example.

use apache_avro::{
    Decimal, Schema, reader::datum::GenericDatumReader, types::Value as Datum,
    writer::datum::GenericDatumWriter,
};
use serde_json::{Value, json};

use super::choices::{Choices, check_verdicts, incompatibility};

const UUID: &str = "01234567-89ab-cdef-0123-456789abcdef";

/// Each has no logical type, or one of these.
const PRIMITIVES: [(&str, &[&str]); 7] = [
    ("int", &["date", "time-millis"]),
    ("long", &["timestamp-millis", "timestamp-micros", "local-timestamp-millis"]),
    ("float", &[]),
    ("double", &[]),
    ("string", &["uuid"]),
    ("bytes", &["decimal"]),
    ("boolean", &[]),
];

fn keyword(schema: &Value) -> &str {
    schema["type"].as_str().or_else(|| schema.as_str()).unwrap_or("union")
}

fn list(json: &Value) -> &[Value] {
    json.as_array().unwrap()
}

fn primitive(choices: &mut Choices, index: usize) -> Value {
    let (base, logical_types) = PRIMITIVES[index % PRIMITIVES.len()];
    if logical_types.is_empty() || choices.one_in(2) {
        return json!(base);
    }

    let mut schema = json!({ "type": base, "logicalType": choices.pick(logical_types) });
    if base == "bytes" {
        schema["precision"] = json!(choices.pick(&[2, 4]));
        schema["scale"] = json!(choices.below(2));
    }
    schema
}

/// Any type but a union. `name` is unique to the place in the schema.
fn plain(choices: &mut Choices, name: &str, depth: usize) -> Value {
    match choices.below(if depth == 0 { 6 } else { 10 }) {
        0..4 => {
            let index = choices.below(PRIMITIVES.len());
            primitive(choices, index)
        }
        4 => enumeration(choices, name),
        5 => json!({ "type": "fixed", "name": name, "size": 1 + choices.below(2) }),
        6 => json!({ "type": "array", "items": any_type(choices, name, depth - 1) }),
        7 => json!({ "type": "map", "values": any_type(choices, name, depth - 1) }),
        _ => {
            let fields: Vec<_> = (0..=choices.below(3))
                .map(|index| {
                    let field_name = format!("{name}_{index}");
                    let of = any_type(choices, &field_name, depth - 1);
                    field(choices, &field_name, &of)
                })
                .collect();
            json!({ "type": "record", "name": name, "fields": fields })
        }
    }
}

fn any_type(choices: &mut Choices, name: &str, depth: usize) -> Value {
    match choices.below(6) {
        0..4 => plain(choices, name, depth),
        4 => json!(["null", plain(choices, name, depth)]),
        _ => {
            let first = choices.below(PRIMITIVES.len());
            let second = first + 1 + choices.below(PRIMITIVES.len() - 1);
            json!([primitive(choices, first), primitive(choices, second)])
        }
    }
}

fn enumeration(choices: &mut Choices, name: &str) -> Value {
    let mut symbols = vec!["A", "B", "C"];
    symbols.rotate_left(choices.below(3));
    symbols.truncate(1 + choices.below(3));

    let mut schema = json!({ "type": "enum", "name": name, "symbols": symbols });
    if choices.one_in(3) {
        schema["default"] = json!(symbols[0]);
    }
    schema
}

fn field(choices: &mut Choices, name: &str, of: &Value) -> Value {
    let mut field = json!({ "name": name, "type": of });
    if let Some(default) = default_for(of).filter(|_| choices.one_in(2)) {
        field["default"] = default;
    }
    field
}

fn default_for(schema: &Value) -> Option<Value> {
    Some(match keyword(schema) {
        "union" => return default_for(&schema[0]),
        "record" => return None,
        "null" => Value::Null,
        "boolean" => json!(true),
        "string" => json!(UUID),
        "bytes" => json!("\u{1}"),
        "fixed" => json!("f".repeat(size(schema))),
        "enum" => schema["symbols"][0].clone(),
        "array" => json!([]),
        "map" => json!({}),
        _ => json!(1),
    })
}

fn size(fixed: &Value) -> usize {
    fixed["size"].as_u64().unwrap().try_into().unwrap()
}

/// The schema with one change, at any depth.
fn changed(choices: &mut Choices, schema: &Value, name: &str) -> Value {
    let mut new = schema.clone();
    match (keyword(schema), choices.below(8)) {
        (_, 7) => new = any_type(choices, name, 1),
        ("union", 6) => new = choices.pick(list(schema)),
        ("union", _) if schema[0] == "null" => {
            new[1] = changed(choices, &schema[1], name);
            if new[1].is_array() || new[1] == "null" {
                new = new[1].take();
            }
        }
        ("union", _) => {
            new = list(schema).iter().rev().map(|branch| near(choices, branch)).collect();
            if keyword(&new[0]) == keyword(&new[1]) {
                new = new[0].take();
            }
        }
        (_, 6) => new = json!(["null", schema]),
        ("array", _) => new["items"] = changed(choices, &schema["items"], name),
        ("map", _) => new["values"] = changed(choices, &schema["values"], name),
        ("enum", _) => new = enumeration(choices, name),
        ("fixed", _) => new["size"] = json!(1 + choices.below(2)),
        ("record", _) => change_fields(choices, new["fields"].as_array_mut().unwrap(), name),
        _ => new = near(choices, schema),
    }
    new
}

/// A primitive with the same base, or with a neighbouring one.
fn near(choices: &mut Choices, schema: &Value) -> Value {
    let index = PRIMITIVES.iter().position(|(base, _)| *base == keyword(schema)).unwrap();
    let step = choices.pick(&[0, 1, 2, PRIMITIVES.len() - 1]);
    primitive(choices, index + step)
}

fn change_fields(choices: &mut Choices, fields: &mut Vec<Value>, record: &str) {
    let index = choices.below(fields.len());
    match choices.below(5) {
        0 => fields.reverse(),
        1 => {
            fields.remove(index);
        }
        2 => {
            let name = format!("{record}_new");
            let of = any_type(choices, &name, 1);
            fields.insert(index, field(choices, &name, &of));
        }
        _ => {
            let name = fields[index]["name"].as_str().unwrap().to_owned();
            let of = changed(choices, &fields[index]["type"], &name);
            fields[index] = field(choices, &name, &of);
        }
    }
}

/// A value at the limits of its type, in the representation of the type without its logical type.
fn datum(choices: &mut Choices, schema: &Value) -> Datum {
    let logical = schema["logicalType"].as_str().unwrap_or_default();
    match (keyword(schema), logical) {
        ("null", _) => Datum::Null,
        ("boolean", _) => Datum::Boolean(choices.one_in(2)),
        ("int", "time-millis") => Datum::Int(86_399_999),
        ("int", _) => Datum::Int(choices.pick(&[i32::MIN, i32::MAX])),
        ("long", _) => Datum::Long(choices.pick(&[i64::MIN, i64::MAX])),
        ("float", _) => Datum::Float(0.1),
        ("double", _) => Datum::Double(0.1),
        ("string", "uuid") => Datum::String(UUID.to_owned()),
        ("string", _) => Datum::String("any text".to_owned()),
        ("bytes", "decimal") if schema["precision"] == 2 => Datum::Bytes(vec![99]),
        ("bytes", "decimal") => Datum::Bytes(9999_i16.to_be_bytes().to_vec()),
        ("bytes", _) => Datum::Bytes(vec![0x80, 0xff, 0xfe]),
        ("fixed", _) => Datum::Fixed(size(schema), vec![0xff; size(schema)]),
        ("enum", _) => {
            let index = choices.below(list(&schema["symbols"]).len());
            let symbol = schema["symbols"][index].as_str().unwrap();
            Datum::Enum(index.try_into().unwrap(), symbol.to_owned())
        }
        ("array", _) => Datum::Array(vec![datum(choices, &schema["items"])]),
        ("map", _) => {
            let entry = ("key".to_owned(), datum(choices, &schema["values"]));
            Datum::Map(std::iter::once(entry).collect())
        }
        ("record", _) => {
            let fields = list(&schema["fields"]).iter().map(|field| {
                (field["name"].as_str().unwrap().to_owned(), datum(choices, &field["type"]))
            });
            Datum::Record(fields.collect())
        }
        _ => {
            let index = choices.below(list(schema).len());
            Datum::Union(index.try_into().unwrap(), Box::new(datum(choices, &schema[index])))
        }
    }
}

/// Whether the reader got the value that was written.
fn agrees(writer: &Value, written: &Datum, reader: &Value, read: &Datum) -> bool {
    match (written, read) {
        (Datum::Union(index, written), _) => {
            agrees(&writer[*index as usize], written, reader, read)
        }
        (_, Datum::Union(index, read)) => agrees(writer, written, &reader[*index as usize], read),
        (Datum::Array(written), Datum::Array(read)) => {
            agrees(&writer["items"], &written[0], &reader["items"], &read[0])
        }
        (Datum::Map(written), Datum::Map(read)) => {
            agrees(&writer["values"], &written["key"], &reader["values"], &read["key"])
        }
        (Datum::Record(written), Datum::Record(read)) => {
            read.iter().zip(list(&reader["fields"])).all(|((name, value), field)| {
                match written.iter().position(|(other, _)| other == name) {
                    Some(at) => {
                        agrees(&writer["fields"][at]["type"], &written[at].1, &field["type"], value)
                    }
                    None => field.get("default").is_some(),
                }
            })
        }
        (Datum::Enum(_, written), Datum::Enum(_, read)) => {
            let is_known = list(&reader["symbols"]).contains(&json!(written));
            if is_known { read == written } else { reader["default"] == read.as_str() }
        }
        _ => {
            let have_units = [writer, reader].iter().all(|of| of["logicalType"].is_string());
            let is_same_unit =
                ["logicalType", "scale"].iter().all(|key| writer[key] == reader[key]);
            (is_same_unit || !have_units) && scalars_agree(written, read)
        }
    }
}

fn scalars_agree(written: &Datum, read: &Datum) -> bool {
    match (written, read) {
        (Datum::Int(number), Datum::Double(_)) => *read == Datum::Double(f64::from(*number)),
        (Datum::Int(_) | Datum::Long(_), Datum::TimeMillis(time)) => {
            (0..86_400_000).contains(time) && integer(written) == Some(i64::from(*time))
        }
        (Datum::Int(_) | Datum::Long(_), _) => integer(written) == integer(read),
        (Datum::Float(real), Datum::Double(_)) => *read == Datum::Double(f64::from(*real)),
        (Datum::String(text), Datum::Bytes(bytes)) => text.as_bytes() == bytes.as_slice(),
        (Datum::String(text), Datum::Uuid(uuid)) => *text == uuid.to_string(),
        (Datum::Bytes(bytes), Datum::Decimal(decimal)) => *decimal == Decimal::new(bytes).unwrap(),
        _ => written == read,
    }
}

fn integer(datum: &Datum) -> Option<i64> {
    match datum {
        Datum::Int(number) | Datum::Date(number) => Some(i64::from(*number)),
        Datum::Long(number)
        | Datum::TimestampMillis(number)
        | Datum::TimestampMicros(number)
        | Datum::LocalTimestampMillis(number) => Some(*number),
        _ => None,
    }
}

#[test]
fn compatible_schema_reads_every_old_record() {
    check_verdicts(3000, |choices| {
        let old = any_type(choices, "T", 3);
        let new = changed(choices, &old, "T");
        if new == old {
            return None;
        }
        if incompatibility("AVRO", &old.to_string(), &new.to_string()).is_some() {
            return Some(false);
        }

        // The library cannot read a logical type as its base type. The bytes are the same without it.
        let writer_schema =
            Schema::parse_str(&old.to_string().replace("logicalType", "ignored")).unwrap();
        let reader_schema = Schema::parse_str(&new.to_string()).unwrap();
        let writer = GenericDatumWriter::builder(&writer_schema).build().unwrap();
        let reader = GenericDatumReader::builder(&writer_schema)
            .reader_schema(&reader_schema)
            .build()
            .unwrap();

        for _ in 0..6 {
            let (written, mut bytes) = (datum(choices, &old), Vec::new());
            writer.write_value_ref(&mut bytes, &written).unwrap();
            let read = reader.read_value(&mut bytes.as_slice());
            assert!(
                read.as_ref().is_ok_and(|read| agrees(&old, &written, &new, read)),
                "from {old} to {new}: {written:?} is read as {read:?}"
            );
        }
        Some(true)
    });
}
