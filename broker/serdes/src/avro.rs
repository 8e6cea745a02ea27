//! Avro's binary encoding to plain JSON, and back.
//!
//! A union is its bare value, or `{"branch": value}` where that would select another branch. Bytes
//! are base64, decimals are strings of digits, and dates and times are ISO 8601.
//!
//! [`AvroSchema::use_specified_json`] switches to the JSON encoding of Avro's specification.

mod binary;
mod compile;
mod decimal;
mod decode;
mod encode;
mod scalar;
mod temporal;
#[cfg(test)]
mod tests;
mod type_table;
mod union;

use self::{
    scalar::Scalar,
    type_table::{Kind, Type, TypeId},
    union::Bare,
};
use crate::sample::Sampler;
use crate::{failure::Failure, schema::Source};

#[derive(Debug)]
pub(crate) struct AvroSchema {
    types: Vec<Type>,
    root: TypeId,
    /// Whether the root is plain `bytes`, which Confluent's serializers write without a length.
    is_bare_bytes: bool,
}

impl AvroSchema {
    pub(crate) fn compile(source: &Source) -> Result<Self, String> {
        compile::compile(source)
    }

    /// The datum as one line of JSON, with fields in the schema's order.
    pub(crate) fn decode(&self, bytes: &[u8]) -> Result<String, String> {
        decode::decode(self, bytes).map_err(Failure::message)
    }

    /// Appends the datum. After an error, `out` may have a part of it.
    pub(crate) fn encode(&self, json: &str, out: &mut Vec<u8>) -> Result<(), String> {
        encode::encode(self, json, out).map_err(Failure::message)
    }

    /// Switches to Avro's own JSON encoding. A union names its branch unless it is null, bytes are
    /// a string with one character for each, and a logical type is its underlying type.
    pub(crate) fn use_specified_json(&mut self) {
        let null = |of: &Type| matches!(of.kind, Kind::Scalar(Scalar::Null));
        let is_null: Vec<_> = self.types.iter().map(null).collect();

        for Type { kind, .. } in &mut self.types {
            match kind {
                Kind::Scalar(scalar) => scalar.use_specified_json(),
                Kind::Union(union) => {
                    for branch in &mut union.branches {
                        branch.bare =
                            if is_null[branch.type_id] { Bare::Always } else { Bare::Never };
                    }
                }
                Kind::Array(_) | Kind::Map(_) | Kind::Record(_) => {}
            }
        }
    }

    /// Like [`Self::decode`], for the body of a record.
    pub(crate) fn decode_body(&self, body: &[u8]) -> Result<String, String> {
        if !self.is_bare_bytes {
            return self.decode(body);
        }
        let mut datum = Vec::new();
        binary::put_bytes(body, &mut datum);
        self.decode(&datum)
    }

    /// Like [`Self::encode`], for the body of a record.
    pub(crate) fn encode_body(&self, json: &str, out: &mut Vec<u8>) -> Result<(), String> {
        let start = out.len();
        self.encode(json, out)?;
        if self.is_bare_bytes {
            let continued = out[start..].iter().take_while(|byte| **byte >= 0x80).count();
            out.drain(start..=start + continued);
        }
        Ok(())
    }

    pub(crate) fn sample(&self, sampler: &Sampler) -> String {
        self.sample_of(self.root, sampler)
    }

    fn sample_of(&self, id: TypeId, sampler: &Sampler) -> String {
        match &self.types[id].kind {
            Kind::Scalar(scalar) => scalar.sample(),
            Kind::Array(item) => sampler.array(|| self.sample_of(*item, sampler)),
            Kind::Map(_) => "{}".to_owned(),
            Kind::Record(record) => sampler.object(
                record.fields.iter().map(|it| (&*it.name, self.sample_of(it.type_id, sampler))),
            ),
            Kind::Union(union) => {
                // A null ends a recursion.
                let is_null =
                    |id: &TypeId| matches!(self.types[*id].kind, Kind::Scalar(Scalar::Null));
                let branch = union
                    .branches
                    .iter()
                    .map(|it| it.type_id)
                    .min_by_key(|id| is_null(id) == sampler.shows_optional());
                branch.map_or_else(|| "null".to_owned(), |id| self.sample_of(id, sampler))
            }
        }
    }
}
