//! Writes a datum as JSON text. `apache-avro`'s decoder builds a tree, and limits neither its depth
//! nor the number of items that take no bytes.
//!
//! Every value adds to the output, so the limit on the output also bounds the time.

use super::{
    AvroSchema,
    binary::Input,
    scalar::Origin,
    type_table::{Kind, Record, Type, TypeId},
    union::{Bare, Branch, Union},
};
use crate::{
    failure::{Failure, Work, check_output, too_deep},
    json::{Json, put_json},
    limits::DEPTH_MAX,
};

/// Each union around a value may read its text again, or move it. Both count as [`Work`].
const READ_BYTES_PER_UNIT: usize = 2;
const MOVED_BYTES_PER_UNIT: usize = 8;

pub(super) fn decode(schema: &AvroSchema, bytes: &[u8]) -> Result<String, Failure> {
    let out = Vec::with_capacity(2 * bytes.len() + 128);
    let mut walk = Walk { types: &schema.types, input: Input(bytes), out, work: Work::default() };
    walk.value(schema.root, 0)?;
    match walk.input.0.len() {
        0 => Ok(String::from_utf8(walk.out).expect("JSON is UTF-8")),
        1 => Err("1 byte follows the value".into()),
        left => Err(format!("{left} bytes follow the value").into()),
    }
}

struct Walk<'a> {
    types: &'a [Type],
    input: Input<'a>,
    out: Vec<u8>,
    work: Work,
}

impl Walk<'_> {
    /// Returns the number of entries, if the value is a map. `depth` counts the records, arrays and
    /// maps around it.
    fn value(&mut self, id: TypeId, depth: usize) -> Result<usize, Failure> {
        let mut entries = 0;
        match &self.types[id].kind {
            Kind::Scalar(scalar) => scalar.decode(&mut self.input, &mut self.out)?,
            Kind::Union(union) => self.union(union, depth)?,
            _ if depth == DEPTH_MAX => return Err(too_deep().into()),
            Kind::Record(record) => self.record(record, depth + 1)?,
            Kind::Array(items) => {
                self.blocks(*b"[]", |walk, index| {
                    walk.value(*items, depth + 1).map_err(|it| it.in_item(index))
                })?;
            }
            Kind::Map(values) => {
                entries = self.blocks(*b"{}", |walk, _| {
                    let key = walk.input.string()?;
                    put_json(key, &mut walk.out);
                    walk.out.push(b':');
                    walk.value(*values, depth + 1).map_err(|it| it.in_field(key))
                })?;
            }
        }
        check_output(self.out.len())?;
        Ok(entries)
    }

    fn record(&mut self, record: &Record, depth: usize) -> Result<(), Failure> {
        self.out.push(b'{');
        for (position, field) in record.fields.iter().enumerate() {
            if position > 0 {
                self.out.push(b',');
            }
            self.out.extend_from_slice(field.key.as_bytes());
            check_output(self.out.len())?;
            self.value(field.type_id, depth).map_err(|it| it.in_field(&field.name))?;
        }
        self.out.push(b'}');
        Ok(())
    }

    /// Returns the number of items.
    fn blocks(
        &mut self,
        [open, close]: [u8; 2],
        item: impl Fn(&mut Self, usize) -> Result<usize, Failure>,
    ) -> Result<usize, Failure> {
        self.out.push(open);
        let mut total = 0;
        while let count @ 1.. = self.input.block()? {
            // An item takes at least a character and a comma.
            check_output(count.saturating_mul(2).saturating_add(self.out.len()))?;
            for _ in 0..count {
                if total > 0 {
                    self.out.push(b',');
                }
                item(self, total)?;
                total += 1;
            }
        }
        self.out.push(close);
        Ok(total)
    }

    fn union(&mut self, union: &Union, depth: usize) -> Result<(), Failure> {
        let position = self.input.index("branch", union.branches.len())?;
        let Branch { type_id, bare } = union.branches[position];
        let start = self.out.len();
        let entries = self.value(type_id, depth)?;
        let size = self.out.len() - start;
        let is_bare = match bare {
            Bare::Always => true,
            Bare::Never => false,
            Bare::UnlessOneEntry if entries != 1 => true,
            Bare::UnlessOneEntry | Bare::Sometimes => {
                self.work.spend(size / READ_BYTES_PER_UNIT)?;
                let json = Json::parse(str::from_utf8(&self.out[start..]).expect("JSON is UTF-8"))?;
                union.unwrapped(&json).is_none()
                    && union.select(&json, Origin::Document, self.types, &mut self.work)?
                        == Some(position)
            }
        };
        if !is_bare {
            self.work.spend(size / MOVED_BYTES_PER_UNIT)?;
            let mut prefix = vec![b'{'];
            put_json(&*self.types[type_id].name, &mut prefix);
            prefix.push(b':');
            self.out.splice(start..start, prefix);
            self.out.push(b'}');
        }
        Ok(())
    }
}
