//! An encoded response: the header and body as chunks that share the records' memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{Chunks, CorrelationId, ErrorCode, Message, ResponseHeader, Sink};

use super::memory_budget::MemoryPermit;

/// An encoded response, without its length prefix.
#[derive(Debug)]
pub(crate) struct EncodedResponse {
    pub(super) chunks: Vec<Bytes>,
    pub(super) permit: MemoryPermit,
    pub(super) errors: ErrorCounts,
}

/// How often each error code occurs in a response, whether for all of it or for one item. A
/// response without errors allocates nothing.
pub(crate) type ErrorCounts = BTreeMap<ErrorCode, u64>;

/// Counts the error codes while a response is encoded.
#[derive(Default)]
struct Encoder {
    chunks: Chunks,
    errors: ErrorCounts,
}

impl Sink for Encoder {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.chunks.put(bytes);
    }

    #[inline]
    fn put_shared(&mut self, bytes: &Bytes) {
        self.chunks.put_shared(bytes);
    }

    fn put_error_code(&mut self, error: ErrorCode) {
        if !error.is_none() {
            *self.errors.entry(error).or_default() += 1;
        }
        self.chunks.put_error_code(error);
    }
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
        let mut encoder = Encoder::default();
        ResponseHeader { correlation_id }.write::<M>(version, &mut encoder);
        body.write(version, &mut encoder);
        Self { chunks: encoder.chunks.finish(), permit, errors: encoder.errors }
    }

    /// A frame without a response header: a token after a SaslHandshake of version 0.
    pub(crate) fn bare(bytes: Bytes) -> Self {
        let chunks = if bytes.is_empty() { Vec::new() } else { vec![bytes] };
        Self { chunks, permit: MemoryPermit::default(), errors: ErrorCounts::new() }
    }

    /// The response as one buffer, for embedding in an Envelope response.
    pub(crate) fn into_bytes(self) -> Bytes {
        match <[Bytes; 1]>::try_from(self.chunks) {
            Ok([bytes]) => bytes,
            Err(chunks) => chunks.concat().into(),
        }
    }
}
