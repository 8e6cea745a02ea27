//! The options of a transactional producer.

use std::time::Duration;

use protocol::{TransactionProtocol, TransactionalId};

use crate::{error::Error, producer::ProducerOptions};

/// The longest string that the non-flexible versions of a request can carry, in bytes.
const ID_BYTES_MAX: usize = i16::MAX as usize;

/// The options of a transactional producer. The defaults are Kafka's.
///
/// ```
/// use std::time::Duration;
///
/// let mut options = client::TransactionOptions::new("billing-1");
/// options.timeout = Duration::from_secs(10);
/// options.producer.linger = Duration::from_millis(20);
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TransactionOptions {
    /// Identifies the producer across restarts. A new producer with this id fences the earlier
    /// ones. Kafka's `transactional.id`.
    pub transactional_id: TransactionalId,
    /// The time from a transaction's first write after which the coordinator aborts it. At most the
    /// brokers' `transaction.max.timeout.ms`. Kafka's `transaction.timeout.ms`.
    pub timeout: Duration,
    /// The newest protocol to use. Protocol 2 (KIP-890) also needs a cluster that has finalized
    /// `transaction.version` 2.
    pub protocol_max: TransactionProtocol,
    /// Batching, retries and limits. `acks` and `idempotence` are ignored, because transactions
    /// need all replicas and sequence numbers. `block_max` also limits each wait for a coordinator.
    pub producer: ProducerOptions,
}

impl TransactionOptions {
    /// The default options for a transactional id.
    #[must_use]
    pub fn new(transactional_id: impl Into<TransactionalId>) -> Self {
        Self {
            transactional_id: transactional_id.into(),
            timeout: Duration::from_secs(60),
            protocol_max: TransactionProtocol::V2,
            producer: ProducerOptions::default(),
        }
    }

    pub(super) fn validate(&self) -> Result<(), Error> {
        let bytes = self.transactional_id.as_str().len();
        if !(1..=ID_BYTES_MAX).contains(&bytes) {
            let reason = format!("it has {bytes} bytes, and must have 1 to {ID_BYTES_MAX}");
            return Err(Error::InvalidOption { name: "transactional_id", reason });
        }
        self.producer.record_bytes_max().map(drop)
    }
}
