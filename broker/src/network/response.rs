//! An encoded response: the header and body as chunks that share the records' memory.

use bytes::Bytes;
use protocol::{Chunks, CorrelationId, Message, ResponseHeader};

use super::memory_budget::MemoryPermit;

/// An encoded response, without its length prefix.
#[derive(Debug)]
pub(crate) struct EncodedResponse {
    pub(super) chunks: Vec<Bytes>,
    pub(super) permit: MemoryPermit,
}

impl EncodedResponse {
    pub(crate) fn new<M: Message>(correlation_id: CorrelationId, version: i16, body: &M) -> Self {
        Self::with_permit(MemoryPermit::default(), correlation_id, version, body)
    }

    /// Encodes a large response, which holds `permit` until it is sent.
    pub(crate) fn with_permit<M: Message>(
        permit: MemoryPermit,
        correlation_id: CorrelationId,
        version: i16,
        body: &M,
    ) -> Self {
        let mut chunks = Chunks::default();
        ResponseHeader { correlation_id }.write::<M>(version, &mut chunks);
        body.write(version, &mut chunks);
        Self { chunks: chunks.finish(), permit }
    }

    /// The response as one buffer, for embedding in an Envelope response.
    pub(crate) fn into_bytes(self) -> Bytes {
        match <[Bytes; 1]>::try_from(self.chunks) {
            Ok([bytes]) => bytes,
            Err(chunks) => chunks.concat().into(),
        }
    }
}
