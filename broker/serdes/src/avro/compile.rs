//! Builds the table of types from the JSON of a schema.
//!
//! The `apache-avro` crate is only the tests' oracle. Its parser takes exponential time on some
//! schemas, and refuses names and defaults that Java accepts, and that registries therefore hold.

use std::{collections::HashMap, sync::Arc};

use serde_json::Value;

use super::{
    AvroSchema,
    decimal::Decimal,
    scalar::{Form, Scalar},
    temporal::{Temporal, Unit},
    type_table::{Field, Kind, Record, Type, TypeId},
    union::Union,
};
use crate::{excerpt::excerpt, failure::too_deep, limits::DEPTH_MAX, schema::Source};

/// The size of a type's full name, which repeats its namespace.
const NAME_BYTES_MAX: usize = 1024;

pub(super) fn compile(source: &Source) -> Result<AvroSchema, String> {
    let mut table = Table::default();
    for (name, text) in &source.references {
        let located = |reason| format!("in the reference {}: {reason}", excerpt(name));
        table.add_document(text).map_err(located)?;
    }
    let root = table.add_document(&source.text)?;
    // A union may be inside one of its own records, so it waits until all records are complete.
    let Table { mut types, unions, .. } = table;
    for (id, branches) in unions {
        types[id].kind = Kind::Union(Union::new(&branches, &types)?);
    }

    let is_bare_bytes =
        matches!(types[root].kind, Kind::Scalar(Scalar::Binary(None, Form::Base64)));
    Ok(AvroSchema { types, root, is_bare_bytes })
}

#[derive(Default)]
struct Table {
    types: Vec<Type>,
    /// By full name.
    named: HashMap<Arc<str>, TypeId>,
    shapes: HashMap<Vec<Arc<str>>, usize>,
    unions: Vec<(TypeId, Vec<TypeId>)>,
}

impl Table {
    fn add_document(&mut self, text: &str) -> Result<TypeId, String> {
        // serde_json limits the nesting of the text.
        let schema = serde_json::from_str(text).map_err(|it| format!("it is not JSON: {it}"))?;
        self.add(&schema, "", 0)
    }

    fn add(&mut self, schema: &Value, namespace: &str, depth: usize) -> Result<TypeId, String> {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let name = match (schema, &schema["type"]) {
            (Value::Array(branches), _) => return self.add_union(branches, namespace, depth),
            (Value::String(name), _) | (_, Value::String(name)) => name.as_str(),
            (_, Value::Null) => {
                return Err("a type is missing, or is not a name, an object or an array".to_owned());
            }
            (_, nested) => return self.add(nested, namespace, depth + 1),
        };
        let kind = match name {
            "record" | "error" | "enum" | "fixed" if schema.is_object() => {
                return self.add_named(name, schema, namespace, depth);
            }
            "array" if schema.is_object() => {
                Kind::Array(self.add(&schema["items"], namespace, depth + 1)?)
            }
            "map" if schema.is_object() => {
                Kind::Map(self.add(&schema["values"], namespace, depth + 1)?)
            }
            _ => match primitive(name, schema) {
                Some(scalar) => Kind::Scalar(scalar),
                None => return self.find(name, namespace),
            },
        };
        Ok(self.push(name.into(), kind))
    }

    fn push(&mut self, name: Arc<str>, kind: Kind) -> TypeId {
        self.types.push(Type { name, kind });
        self.types.len() - 1
    }

    fn find(&self, name: &str, namespace: &str) -> Result<TypeId, String> {
        let full = full_name(name, namespace);
        // Java also finds a type that has no namespace.
        let found = self.named.get(&*full).or_else(|| self.named.get(name));
        found.copied().ok_or_else(|| format!("the type {} is not defined", excerpt(&full)))
    }

    fn add_union(
        &mut self,
        branches: &[Value],
        namespace: &str,
        depth: usize,
    ) -> Result<TypeId, String> {
        let branches = branches.iter().map(|branch| self.add(branch, namespace, depth + 1));
        let branches = branches.collect::<Result<_, _>>()?;
        let id = self.push("union".into(), Kind::Union(Union::default()));
        self.unions.push((id, branches));
        Ok(id)
    }

    fn add_named(
        &mut self,
        kind: &str,
        schema: &Value,
        enclosing: &str,
        depth: usize,
    ) -> Result<TypeId, String> {
        let name = schema["name"].as_str().ok_or("a record, enum or fixed has no name")?;
        let name: Arc<str> =
            full_name(name, schema["namespace"].as_str().unwrap_or(enclosing)).into();
        if name.len() > NAME_BYTES_MAX {
            return Err(format!("the name {} exceeds {NAME_BYTES_MAX} bytes", excerpt(&name)));
        }
        // The entry precedes its content, which may refer to it. Two references may both define it.
        let id = self.push(Arc::clone(&name), Kind::Scalar(Scalar::Null));
        self.named.insert(Arc::clone(&name), id);
        let lacks = |part| format!("the {kind} {} needs {part}", excerpt(&name));
        self.types[id].kind = match kind {
            "enum" => Kind::Scalar(symbols(schema).ok_or_else(|| lacks("distinct symbols"))?),
            "fixed" => Kind::Scalar(fixed(schema).ok_or_else(|| lacks("a size"))?),
            _ => Kind::Record(self.record(schema, &name, depth)?),
        };
        Ok(id)
    }

    fn record(&mut self, schema: &Value, name: &str, depth: usize) -> Result<Record, String> {
        let invalid = || format!("the record {} needs fields with distinct names", excerpt(name));
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        let mut record = Record::default();
        for field in schema["fields"].as_array().ok_or_else(invalid)? {
            let name: Arc<str> = field["name"].as_str().ok_or_else(invalid)?.into();
            if record.positions.insert(Arc::clone(&name), record.fields.len()).is_some() {
                return Err(invalid());
            }
            let default = field.get("default").map(Value::to_string);
            record.required += usize::from(default.is_none());
            let type_id = self.add(&field["type"], namespace, depth + 1)?;
            record.fields.push(Field {
                key: format!("{}:", field["name"]),
                name,
                type_id,
                default,
            });
        }
        let mut names: Vec<_> = record.fields.iter().map(|it| Arc::clone(&it.name)).collect();
        names.sort();
        let next = self.shapes.len();
        record.shape = *self.shapes.entry(names).or_insert(next);
        Ok(record)
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.strip_prefix('.').unwrap_or(name).to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

/// As the specification requires, an unknown or invalid logical type is ignored.
fn primitive(name: &str, schema: &Value) -> Option<Scalar> {
    use Temporal::{Date, LocalTimestamp, Time, Timestamp};
    Some(match (name, schema["logicalType"].as_str().unwrap_or_default()) {
        ("int", "date") => Scalar::Temporal(Date),
        ("int", "time-millis") => Scalar::Temporal(Time(Unit::Millis)),
        ("long", "time-micros") => Scalar::Temporal(Time(Unit::Micros)),
        ("long", "timestamp-millis") => Scalar::Temporal(Timestamp(Unit::Millis)),
        ("long", "timestamp-micros") => Scalar::Temporal(Timestamp(Unit::Micros)),
        ("long", "timestamp-nanos") => Scalar::Temporal(Timestamp(Unit::Nanos)),
        ("long", "local-timestamp-millis") => Scalar::Temporal(LocalTimestamp(Unit::Millis)),
        ("long", "local-timestamp-micros") => Scalar::Temporal(LocalTimestamp(Unit::Micros)),
        ("long", "local-timestamp-nanos") => Scalar::Temporal(LocalTimestamp(Unit::Nanos)),
        ("string", "uuid") => Scalar::UuidString,
        ("null", _) => Scalar::Null,
        ("boolean", _) => Scalar::Boolean,
        ("int", _) => Scalar::Int,
        ("long", _) => Scalar::Long,
        ("float", _) => Scalar::Float,
        ("double", _) => Scalar::Double,
        ("string", _) => Scalar::String,
        ("bytes", _) => binary(schema, None),
        _ => return None,
    })
}

fn symbols(schema: &Value) -> Option<Scalar> {
    let symbols = schema["symbols"].as_array()?.iter().map(|it| it.as_str().map(Arc::from));
    let symbols: Vec<_> = symbols.collect::<Option<_>>()?;
    let positions: HashMap<_, _> = symbols.iter().cloned().zip(0..).collect();
    (positions.len() == symbols.len()).then_some(Scalar::Enum { positions, symbols })
}

fn fixed(schema: &Value) -> Option<Scalar> {
    Some(binary(schema, Some(count(&schema["size"])?)))
}

fn binary(schema: &Value, size: Option<usize>) -> Scalar {
    let decimal = || {
        let precision = count(&schema["precision"]).filter(|it| *it > 0)?;
        Decimal::new(precision, schema.get("scale").map_or(Some(0), count)?, size)
    };
    let form = match schema["logicalType"].as_str() {
        Some("decimal") => decimal().map_or(Form::Base64, Form::Decimal),
        Some("uuid") if size == Some(16) => Form::Uuid,
        _ => Form::Base64,
    };
    Scalar::Binary(size, form)
}

fn count(number: &Value) -> Option<usize> {
    number.as_u64()?.try_into().ok()
}
