//! Producer options.

use std::{sync::Arc, time::Duration};

use protocol::records::{Compression, HEADER_SIZE};

use super::{accumulator::Settings, batch::Codec};
use crate::{
    backoff::Backoff,
    error::Error,
    partitioner::{ByKey, Partitioner},
};

/// Which replicas must acknowledge a record (`acks`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acks {
    /// No acknowledgement (`acks=0`): a record counts as sent once it is written to the socket.
    None,
    /// The leader only (`acks=1`). A record is lost if the leader fails before replicating it.
    Leader,
    /// All in-sync replicas.
    #[default]
    All,
}

/// Producer options. The defaults are Kafka's, which favour safety over speed.
///
/// ```
/// use std::time::Duration;
///
/// use client::{ProducerOptions, protocol::records::Compression};
///
/// let throughput_first = ProducerOptions {
///     compression: Compression::Lz4,
///     linger: Duration::from_millis(50),
///     batch_bytes: 256 << 10,
///     ..ProducerOptions::default()
/// };
/// # let _ = throughput_first;
/// ```
#[derive(Clone, Debug)]
pub struct ProducerOptions {
    /// Which replicas must acknowledge a record. Kafka's `acks`.
    pub acks: Acks,
    /// Whether brokers deduplicate retried batches, so that each is appended once and in order. Has
    /// no effect without [`Acks::All`]. Kafka's `enable.idempotence`.
    pub idempotence: bool,
    /// How batches are compressed. Kafka's `compression.type`.
    pub compression: Compression,
    /// The compression level, or `None` for Kafka's default.
    pub compression_level: Option<i32>,
    /// Chooses the partition of records that do not specify one. Kafka's `partitioner.class`.
    pub partitioner: Arc<dyn Partitioner>,
    /// How long a batch waits to fill. Kafka's `linger.ms`.
    pub linger: Duration,
    /// The uncompressed size at which a batch is sent without lingering. A larger record gets its
    /// own batch. Kafka's `batch.size`.
    pub batch_bytes: usize,
    /// The maximum bytes of batches in one request, which also limits a record's size. Kafka's
    /// `max.request.size`.
    pub request_bytes_max: usize,
    /// The maximum bytes of unacknowledged records. Further records wait. Kafka's `buffer.memory`.
    pub buffer_bytes: usize,
    /// How long a record may wait for topic metadata, and then again for buffer space. Kafka's
    /// `max.block.ms`.
    pub block_max: Duration,
    /// The time from queueing after which a record fails. If it is in flight then, its outcome is
    /// unknown. Kafka's `delivery.timeout.ms`.
    pub delivery_timeout: Duration,
    /// The maximum number of retries of a batch, within the delivery timeout. Kafka's `retries`.
    pub retries: u32,
    /// How long the leader waits for the in-sync replicas. The client waits slightly longer before
    /// it closes the connection. Kafka's `request.timeout.ms`.
    pub ack_timeout: Duration,
    /// The maximum number of requests in flight per broker: at least one, and also limited by the
    /// connection's `in_flight_max`. Per partition, at most five batches are in flight with
    /// idempotence, and one without it, to preserve order. Kafka's
    /// `max.in.flight.requests.per.connection`.
    pub in_flight_max: usize,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            acks: Acks::All,
            idempotence: true,
            compression: Compression::None,
            compression_level: None,
            partitioner: Arc::new(ByKey::default()),
            linger: Duration::from_millis(5),
            batch_bytes: 16 << 10,
            request_bytes_max: 1 << 20,
            buffer_bytes: 32 << 20,
            block_max: Duration::from_secs(60),
            delivery_timeout: Duration::from_secs(120),
            retries: u32::MAX,
            ack_timeout: Duration::from_secs(30),
            in_flight_max: 5,
        }
    }
}

/// The number of batches per producer that a partition retains to detect duplicates.
const BATCHES_RETAINED: usize = 5;

impl ProducerOptions {
    /// The size of the largest record that fits in a request and in the buffer, in bytes.
    pub(super) fn record_bytes_max(&self) -> Result<usize, Error> {
        let (name, limit) = match self.request_bytes_max <= self.buffer_bytes {
            true => ("request_bytes_max", self.request_bytes_max),
            false => ("buffer_bytes", self.buffer_bytes),
        };
        if limit <= HEADER_SIZE {
            let reason = format!("{limit} bytes must exceed a batch header of {HEADER_SIZE} bytes");
            return Err(Error::InvalidOption { name, reason });
        }
        Ok(limit - HEADER_SIZE)
    }

    pub(super) fn settings(&self, backoff: Backoff, is_transactional: bool) -> Settings {
        let is_idempotent = self.idempotence && self.acks == Acks::All;
        // Without sequence numbers, a retry would be appended after later batches.
        let in_flight_max =
            if is_idempotent { self.in_flight_max.clamp(1, BATCHES_RETAINED) } else { 1 };
        Settings {
            batch_bytes: self.batch_bytes,
            linger: self.linger,
            delivery_timeout: self.delivery_timeout,
            retries: self.retries,
            is_idempotent,
            is_transactional,
            in_flight_max,
            codec: Codec { compression: self.compression, level: self.compression_level },
            backoff,
        }
    }
}
