//! Avro's binary encoding to plain JSON, and back.
//!
//! A union is its bare value, or `{"branch": value}` where that would select another branch. Bytes
//! are base64, decimals are strings of digits, and dates and times are ISO 8601.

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

use self::type_table::{Type, TypeId};
use crate::{failure::Failure, schema::Source};

#[derive(Debug)]
pub(crate) struct AvroSchema {
    types: Vec<Type>,
    root: TypeId,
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
}
