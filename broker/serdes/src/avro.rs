//! Avro.

use crate::schema::Source;

#[derive(Debug)]
pub(crate) struct AvroSchema;

impl AvroSchema {
    pub(crate) fn compile(_source: &Source) -> Result<Self, String> {
        unimplemented!()
    }

    pub(crate) fn decode(&self, _bytes: &[u8]) -> Result<String, String> {
        unimplemented!()
    }

    pub(crate) fn encode(&self, _json: &str, _out: &mut Vec<u8>) -> Result<(), String> {
        unimplemented!()
    }
}
