//! Builds the table of types from the library's trees.

use std::{collections::HashMap, sync::Arc};

use apache_avro::schema::{InnerDecimalSchema, Name, RecordSchema, Schema, UuidSchema};
use serde_json::Value;

use super::{
    AvroSchema,
    decimal::Decimal,
    parse::{DEFAULT_TEXT, Names, parse},
    scalar::{Form, Scalar},
    temporal::{Temporal, Unit},
    types::{Field, Kind, Record, Type, TypeId},
    union::Union,
};
use crate::schema::Source;

pub(super) fn compile(source: &Source) -> Result<AvroSchema, String> {
    let (schemas, names) = parse(source)?;
    let mut table = Table { names, ..Table::default() };
    let mut root = 0;
    for schema in &schemas {
        root = table.add(schema);
    }
    // A union may be inside one of its own records, so it waits until all records are complete.
    let Table { mut types, unions, .. } = table;
    for (id, branches) in unions {
        types[id].kind = Kind::Union(Union::new(&branches, &types)?);
    }
    Ok(AvroSchema { types, root })
}

#[derive(Default)]
struct Table {
    names: Names,
    types: Vec<Type>,
    named: HashMap<Name, TypeId>,
    shapes: HashMap<Vec<Arc<str>>, usize>,
    unions: Vec<(TypeId, Vec<TypeId>)>,
}

impl Table {
    fn add(&mut self, schema: &Schema) -> TypeId {
        if let Schema::Ref { name } = schema {
            return *self.named.get(name).expect("a name is defined before it is used");
        }
        // The entry precedes its content, which may refer to it.
        let id = self.types.len();
        let name = match schema.name() {
            Some(name) => {
                self.named.insert(name.clone(), id);
                self.names.original(name.name())
            }
            None => base_name(schema).into(),
        };
        self.types.push(Type { name, kind: Kind::Scalar(Scalar::Null) });
        self.types[id].kind = match schema {
            Schema::Array(array) => Kind::Array(self.add(&array.items)),
            Schema::Map(map) => Kind::Map(self.add(&map.types)),
            Schema::Record(record) => Kind::Record(self.record(record)),
            Schema::Union(union) => {
                let branches = union.variants().iter().map(|branch| self.add(branch)).collect();
                self.unions.push((id, branches));
                return id;
            }
            _ => Kind::Scalar(self.scalar(schema)),
        };
        id
    }

    fn record(&mut self, schema: &RecordSchema) -> Record {
        let mut record = Record::default();
        for field in &schema.fields {
            let name = self.names.original(&field.name);
            let default = field.custom_attributes.get(DEFAULT_TEXT).and_then(Value::as_str);
            record.required += usize::from(default.is_none());
            record.positions.insert(Arc::clone(&name), record.fields.len());
            record.fields.push(Field {
                key: format!("{}:", Value::from(&*name)),
                name,
                type_id: self.add(&field.schema),
                default: default.map(str::to_owned),
            });
        }
        let mut names: Vec<_> = record.fields.iter().map(|it| Arc::clone(&it.name)).collect();
        names.sort();
        let next = self.shapes.len();
        record.shape = *self.shapes.entry(names).or_insert(next);
        record
    }

    fn scalar(&self, schema: &Schema) -> Scalar {
        let time = |unit| Scalar::Temporal(Temporal::Time(unit));
        let utc = |unit| Scalar::Temporal(Temporal::Timestamp(unit));
        let local = |unit| Scalar::Temporal(Temporal::LocalTimestamp(unit));
        match schema {
            Schema::Null => Scalar::Null,
            Schema::Boolean => Scalar::Boolean,
            Schema::Int => Scalar::Int,
            Schema::Long => Scalar::Long,
            Schema::Float => Scalar::Float,
            Schema::Double => Scalar::Double,
            Schema::String => Scalar::String,
            Schema::Uuid(UuidSchema::String) => Scalar::UuidString,
            Schema::Uuid(UuidSchema::Fixed(_)) => Scalar::Binary(Some(16), Form::Uuid),
            Schema::Fixed(fixed) | Schema::Duration(fixed) => {
                Scalar::Binary(Some(fixed.size), Form::Base64)
            }
            Schema::Enum(schema) => {
                let symbols: Vec<_> =
                    schema.symbols.iter().map(|symbol| self.names.original(symbol)).collect();
                Scalar::Enum { positions: symbols.iter().cloned().zip(0..).collect(), symbols }
            }
            Schema::Decimal(decimal) => {
                let size = match &decimal.inner {
                    InnerDecimalSchema::Bytes => None,
                    InnerDecimalSchema::Fixed(fixed) => Some(fixed.size),
                };
                let decimal = Decimal::new(decimal.precision.get(), decimal.scale, size);
                Scalar::Binary(size, decimal.map_or(Form::Base64, Form::Decimal))
            }
            Schema::Date => Scalar::Temporal(Temporal::Date),
            Schema::TimeMillis => time(Unit::Millis),
            Schema::TimeMicros => time(Unit::Micros),
            Schema::TimestampMillis => utc(Unit::Millis),
            Schema::TimestampMicros => utc(Unit::Micros),
            Schema::TimestampNanos => utc(Unit::Nanos),
            Schema::LocalTimestampMillis => local(Unit::Millis),
            Schema::LocalTimestampMicros => local(Unit::Micros),
            Schema::LocalTimestampNanos => local(Unit::Nanos),
            Schema::Bytes | Schema::BigDecimal | Schema::Uuid(UuidSchema::Bytes) => {
                Scalar::Binary(None, Form::Base64)
            }
            Schema::Array(_)
            | Schema::Map(_)
            | Schema::Union(_)
            | Schema::Record(_)
            | Schema::Ref { .. } => unreachable!("the caller adds the other types"),
        }
    }
}

/// The name of an unnamed type in Avro's JSON encoding, which ignores logical types.
fn base_name(schema: &Schema) -> &'static str {
    match schema {
        Schema::Null => "null",
        Schema::Boolean => "boolean",
        Schema::Int | Schema::Date | Schema::TimeMillis => "int",
        Schema::Float => "float",
        Schema::Double => "double",
        Schema::String | Schema::Uuid(UuidSchema::String) => "string",
        Schema::Bytes | Schema::BigDecimal | Schema::Decimal(_) | Schema::Uuid(_) => "bytes",
        Schema::Array(_) => "array",
        Schema::Map(_) => "map",
        Schema::Union(_) => "union",
        _ => "long",
    }
}
