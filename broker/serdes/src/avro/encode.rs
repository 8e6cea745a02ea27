//! Writes JSON text as a datum.

use super::{
    AvroSchema,
    binary::{put_bytes, put_count},
    scalar::Origin,
    type_table::{Field, Kind, Record, Type, TypeId},
    union::Union,
};
use crate::{
    failure::{Failure, Work, check_output, too_deep},
    json::{Entry, Json, well_formed},
    limits::DEPTH_MAX,
};

/// The work of a value in a default, besides its text. Defaults can expand exponentially.
const DEFAULT_COST: usize = 8;

pub(super) fn encode(schema: &AvroSchema, text: &str, out: &mut Vec<u8>) -> Result<(), Failure> {
    let (types, origin, work) = (&schema.types[..], Origin::Document, Work::default());
    Walk { types, origin, out, work }.text(schema.root, well_formed(text)?, 0)
}

struct Walk<'a> {
    types: &'a [Type],
    origin: Origin,
    out: &'a mut Vec<u8>,
    work: Work,
}

impl Walk<'_> {
    /// `depth` counts the records, arrays and maps around the value.
    fn text(&mut self, id: TypeId, text: &str, depth: usize) -> Result<(), Failure> {
        if self.origin == Origin::Default {
            self.work.spend(DEFAULT_COST + text.len())?;
        }
        self.value(id, &Json::parse(text)?, depth)?;
        check_output(self.out.len())
    }

    fn value(&mut self, id: TypeId, json: &Json<'_>, depth: usize) -> Result<(), Failure> {
        let kind = &self.types[id].kind;
        let mismatch = || Failure::from(format!("expected {}", kind.expected()));
        match (kind, json) {
            (Kind::Scalar(scalar), _) => {
                scalar.encode(json, self.origin, self.out).ok_or_else(mismatch)
            }
            (Kind::Union(union), _) => self.union(union, json, depth),
            _ if depth == DEPTH_MAX => Err(too_deep().into()),
            (Kind::Record(record), Json::Object(entries)) => {
                self.record(record, entries, depth + 1)
            }
            (Kind::Array(id), Json::Array(items)) => self.block(items.len(), |walk, index| {
                walk.text(*id, items[index], depth + 1).map_err(|it| it.in_item(index))
            }),
            (Kind::Map(id), Json::Object(entries)) => self.block(entries.len(), |walk, index| {
                let (key, value) = &entries[index];
                put_bytes(key.as_bytes(), walk.out);
                walk.text(*id, value, depth + 1).map_err(|it| it.in_field(key))
            }),
            _ => Err(mismatch()),
        }
    }

    fn block(
        &mut self,
        count: usize,
        item: impl Fn(&mut Self, usize) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if count > 0 {
            put_count(count, self.out);
        }
        (0..count).try_for_each(|index| item(self, index))?;
        put_count(0, self.out);
        Ok(())
    }

    fn record(
        &mut self,
        record: &Record,
        entries: &[Entry<'_>],
        depth: usize,
    ) -> Result<(), Failure> {
        let mut values = vec![None; record.fields.len()];
        for (key, value) in entries {
            let reason = match record.positions.get(key.as_str()) {
                None => "the schema has no such field",
                Some(&position) if values[position].is_some() => "it is given twice",
                Some(&position) => {
                    values[position] = Some(value);
                    continue;
                }
            };
            return Err(Failure::from(reason).in_field(key));
        }
        for (field, value) in record.fields.iter().zip(values) {
            let written = match value {
                Some(text) => self.text(field.type_id, text, depth),
                None => self.default(field, depth),
            };
            written.map_err(|it| it.in_field(&field.name))?;
        }
        Ok(())
    }

    fn default(&mut self, field: &Field, depth: usize) -> Result<(), Failure> {
        let text = field.default.as_deref().ok_or("it is missing, and has no default")?;
        let origin = std::mem::replace(&mut self.origin, Origin::Default);
        let written = self.text(field.type_id, text, depth);
        self.origin = origin;
        written.map_err(|it| if origin == Origin::Document { it.in_default() } else { it })
    }

    fn union(&mut self, union: &Union, json: &Json<'_>, depth: usize) -> Result<(), Failure> {
        if self.origin == Origin::Document
            && let Some((position, text)) = union.unwrapped(json)
        {
            put_count(position, self.out);
            return self.text(union.branches[position].type_id, text, depth);
        }
        let position = union.select(json, self.origin, self.types, &mut self.work)?;
        let position = position.ok_or_else(|| union.mismatch(json, self.types))?;
        put_count(position, self.out);
        self.value(union.branches[position].type_id, json, depth)
    }
}
