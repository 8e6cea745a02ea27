//! Internal topics.

use crate::Part;

#[derive(Clone, Copy, Debug)]
pub(crate) struct InternalTopic;

impl InternalTopic {
    pub(crate) fn named(_topic: &str) -> Option<Self> {
        None
    }

    /// The key or the value as JSON. The key says which type the value has.
    pub(crate) fn decode(self, _part: Part, _key: &[u8], _bytes: &[u8]) -> Result<String, String> {
        unimplemented!()
    }
}
