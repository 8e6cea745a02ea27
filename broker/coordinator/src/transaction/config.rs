//! The transaction coordinator's configuration.

use std::time::Duration;

use protocol::ProducerEpoch;

/// The broker configuration that applies to transactions, with Kafka's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`.
    pub timeout_max: Duration,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
    pub timeout_check_interval: Duration,
    /// `transactional.id.expiration.ms`.
    pub id_expiration: Duration,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub id_expiration_check_interval: Duration,
    /// `add.partitions.to.txn.retry.backoff.max.ms`: how long a request waits for the id's previous
    /// transition before it gets CONCURRENT_TRANSACTIONS.
    pub transition_wait_max: Duration,
    /// `ottla.transaction.producer.epoch.max`: the highest epoch that a producer gets. It is below
    /// `i16::MAX`, because the next epoch is needed to fence that producer.
    pub producer_epoch_max: ProducerEpoch,
}

impl Default for TransactionConfig {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            timeout_max: Duration::from_mins(15),
            timeout_check_interval: Duration::from_secs(10),
            id_expiration: Duration::from_hours(7 * 24),
            id_expiration_check_interval: Duration::from_hours(1),
            transition_wait_max: Duration::from_millis(100),
            producer_epoch_max: ProducerEpoch(i16::MAX - 1),
        }
    }
}

/// The first of the periodic checks after `time`. They are aligned to the origin of the clock, so
/// that loading the state machine again does not postpone them.
pub(super) fn next_check(time: Duration, interval: Duration) -> Duration {
    let past_ms = time.as_millis() % interval.as_millis().max(1);
    time - Duration::from_millis(u64::try_from(past_ms).unwrap_or(0)) + interval
}
