//! Builds the table of types for encoding and decoding from the registry's parsed schema. A type
//! has the same index in both.

use std::{collections::HashMap, sync::Arc};

use ::registry::avro::{self as parsed, Avro, Logical};
use serde_json::Value;

use super::{
    AvroSchema,
    decimal::Decimal,
    scalar::{Form, Scalar},
    temporal::{Temporal, Unit},
    type_table::{Field, Kind, Record, Type},
    union::Union,
};
use crate::{excerpt::excerpt, schema::Source};

/// A number for each set of field names.
type Shapes = HashMap<Vec<Arc<str>>, usize>;

pub(super) fn compile(source: &Source) -> Result<AvroSchema, String> {
    let references: Vec<_> =
        source.references.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    // Any word of the message may be a name from the schema.
    let schema = Avro::read(&source.text, &references)
        .map_err(|error| error.message.split(' ').map(excerpt).collect::<Vec<_>>().join(" "))?;

    let mut shapes = Shapes::new();
    let mut types: Vec<_> = schema
        .types()
        .iter()
        .map(|of| Type { name: of.label().into(), kind: kind(of, &mut shapes) })
        .collect();

    // A union may be inside one of its own records, so it waits until all records are complete.
    for (id, of) in schema.types().iter().enumerate() {
        if let parsed::Kind::Union(branches) = &of.kind {
            types[id].kind = Kind::Union(Union::new(branches, &types));
        }
    }

    let root = schema.root();
    let is_bare_bytes =
        matches!(types[root].kind, Kind::Scalar(Scalar::Binary(None, Form::Base64)));
    Ok(AvroSchema { types, root, is_bare_bytes })
}

fn kind(of: &parsed::Type, shapes: &mut Shapes) -> Kind {
    match &of.kind {
        parsed::Kind::Primitive => Kind::Scalar(primitive(of)),
        parsed::Kind::Array(items) => Kind::Array(*items),
        parsed::Kind::Map(values) => Kind::Map(*values),
        parsed::Kind::Union(_) => Kind::Union(Union::default()),
        parsed::Kind::Record(fields) => Kind::Record(record(fields, shapes)),
        parsed::Kind::Fixed(size) => Kind::Scalar(binary(of.logical, Some(*size as usize))),
        parsed::Kind::Enum { symbols, .. } => {
            let symbols: Vec<Arc<str>> = symbols.iter().map(|name| name.as_str().into()).collect();
            let positions = symbols.iter().cloned().zip(0..).collect();
            Kind::Scalar(Scalar::Enum { positions, symbols })
        }
    }
}

fn record(fields: &[parsed::Field], shapes: &mut Shapes) -> Record {
    let fields: Vec<_> = fields
        .iter()
        .map(|field| Field {
            name: field.name.as_str().into(),
            key: format!("{}:", Value::from(field.name.as_str())),
            type_id: field.type_index,
            default: field.default_json(),
        })
        .collect();
    let required = fields.iter().filter(|field| field.default.is_none()).count();

    let mut names: Vec<_> = fields.iter().map(|field| Arc::clone(&field.name)).collect();
    let positions = names.iter().cloned().zip(0..).collect();
    names.sort();
    let next = shapes.len();
    let shape = *shapes.entry(names).or_insert(next);

    Record { fields, positions, required, shape }
}

fn primitive(of: &parsed::Type) -> Scalar {
    use Temporal::{Date, LocalTimestamp, Time, Timestamp};

    let logical = if let Some(Logical::Named(name)) = of.logical { name } else { "" };
    match (of.keyword.as_str(), logical) {
        (_, "date") => Scalar::Temporal(Date),
        (_, "time-millis") => Scalar::Temporal(Time(Unit::Millis)),
        (_, "time-micros") => Scalar::Temporal(Time(Unit::Micros)),
        (_, "timestamp-millis") => Scalar::Temporal(Timestamp(Unit::Millis)),
        (_, "timestamp-micros") => Scalar::Temporal(Timestamp(Unit::Micros)),
        (_, "timestamp-nanos") => Scalar::Temporal(Timestamp(Unit::Nanos)),
        (_, "local-timestamp-millis") => Scalar::Temporal(LocalTimestamp(Unit::Millis)),
        (_, "local-timestamp-micros") => Scalar::Temporal(LocalTimestamp(Unit::Micros)),
        (_, "local-timestamp-nanos") => Scalar::Temporal(LocalTimestamp(Unit::Nanos)),
        (_, "uuid") => Scalar::UuidString,
        ("null", _) => Scalar::Null,
        ("boolean", _) => Scalar::Boolean,
        ("int", _) => Scalar::Int,
        ("long", _) => Scalar::Long,
        ("float", _) => Scalar::Float,
        ("double", _) => Scalar::Double,
        ("string", _) => Scalar::String,
        _ => binary(of.logical, None),
    }
}

/// `size` is that of a `fixed`.
fn binary(logical: Option<Logical>, size: Option<usize>) -> Scalar {
    let form = match logical {
        Some(Logical::Decimal { precision, scale }) => {
            Decimal::new(precision, scale, size).map_or(Form::Base64, Form::Decimal)
        }
        Some(Logical::Named("uuid")) => Form::Uuid,
        _ => Form::Base64,
    };
    Scalar::Binary(size, form)
}
