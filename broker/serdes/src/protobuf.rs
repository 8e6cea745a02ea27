//! Protobuf.

use crate::schema::Source;

#[derive(Debug)]
pub(crate) struct ProtobufSchema;

/// Splits the message indexes off the front.
pub(crate) fn split_indexes(_bytes: &[u8]) -> Result<(Vec<usize>, &[u8]), String> {
    unimplemented!()
}

impl ProtobufSchema {
    pub(crate) fn compile(_source: &Source) -> Result<Self, String> {
        unimplemented!()
    }

    pub(crate) fn find_message(&self, _name: Option<&str>) -> Result<Vec<usize>, String> {
        unimplemented!()
    }

    pub(crate) fn decode(&self, _indexes: &[usize], _bytes: &[u8]) -> Result<String, String> {
        unimplemented!()
    }

    /// Appends the message indexes and the message.
    pub(crate) fn encode(&self, _indexes: &[usize], _json: &str, _out: &mut Vec<u8>) -> Result<(), String> {
        unimplemented!()
    }
}
