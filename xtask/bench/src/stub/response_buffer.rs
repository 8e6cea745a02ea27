//! Encodes the stub's responses into a reused buffer.

use super::{FETCH_VERSION, Stub};
use anyhow::Result;
use protocol::api::fetch::FetchRequest;
use protocol::{CorrelationId, Message, ResponseHeader, Sink};

/// The size of a frame's length prefix.
const LENGTH_BYTES: usize = size_of::<u32>();

/// A buffer that never shrinks. The response is `bytes[..end]`.
#[derive(Debug, Default)]
pub(super) struct ResponseBuffer {
    bytes: Vec<u8>,
    end: usize,
    correlation_id: CorrelationId,
}

impl Sink for ResponseBuffer {
    fn put(&mut self, bytes: &[u8]) {
        self.extend(bytes.len()).copy_from_slice(bytes);
    }
}

impl ResponseBuffer {
    /// Starts a new response, discarding any partial one.
    pub(super) fn start(&mut self, correlation_id: CorrelationId) {
        self.correlation_id = correlation_id;
        self.end = LENGTH_BYTES;
        self.bytes.resize(self.bytes.len().max(LENGTH_BYTES), 0);
    }

    pub(super) fn put_message<M: Message>(&mut self, message: &M, version: i16) {
        ResponseHeader { correlation_id: self.correlation_id }.write::<M>(version, self);
        message.write(version, self);
    }

    /// Encodes a Fetch response, reading records straight into the buffer. Returns the size of the
    /// records in bytes.
    pub(super) fn put_fetch_response(
        &mut self,
        request: &FetchRequest,
        stub: &Stub,
    ) -> Result<usize> {
        const { assert!(FETCH_VERSION == 11, "the encoding below is Fetch v11") };
        const NONE: i32 = -1;
        let mut total = 0;
        self.put(&self.correlation_id.0.to_be_bytes());
        self.put(&[0; 4 + 2 + 4]); // throttle time, error, session
        self.put_count(request.topics.len());
        for topic in &request.topics {
            let name = topic.topic.as_str().as_bytes();
            self.put(
                &u16::try_from(name.len()).expect("topic name length fits in u16").to_be_bytes(),
            );
            self.put(name);
            self.put_count(topic.partitions.len());
            for requested in &topic.partitions {
                let partition = stub.partition(requested.partition.0)?;
                let bytes_max = u64::try_from(requested.partition_max_bytes).unwrap_or_default();
                let found = partition.find(requested.fetch_offset.0, bytes_max)?;
                self.put(&requested.partition.0.to_be_bytes());
                self.put(&[0; 2]); // error
                self.put(&found.high_watermark.to_be_bytes());
                self.put(&found.high_watermark.to_be_bytes()); // last stable offset
                self.put(&[0; 8]); // log start offset
                self.put(&NONE.to_be_bytes()); // aborted transactions
                self.put(&NONE.to_be_bytes()); // preferred read replica
                self.put_count(found.size);
                partition.read(found, self.extend(found.size))?;
                total += found.size;
            }
        }
        Ok(total)
    }

    fn put_count(&mut self, count: usize) {
        self.put(&i32::try_from(count).expect("count fits in i32").to_be_bytes());
    }

    /// Writes the length prefix and returns the whole frame.
    pub(super) fn finish(&mut self) -> &[u8] {
        let length = u32::try_from(self.end - LENGTH_BYTES).expect("a response is below 2 GiB");
        self.bytes[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
        &self.bytes[..self.end]
    }

    /// Extends the response by `size` bytes, and returns them to be filled.
    fn extend(&mut self, size: usize) -> &mut [u8] {
        let start = self.end;
        self.end += size;
        if self.bytes.len() < self.end {
            self.bytes.resize(self.end, 0);
        }
        &mut self.bytes[start..self.end]
    }
}
