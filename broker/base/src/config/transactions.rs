//! The transaction coordinator's settings and those of the transaction state topic.

use std::time::Duration;

use coordinator::transaction::TransactionConfig;
use protocol::ProducerEpoch;

use super::{ConfigError, sources::Settings};

/// The settings of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionSettings {
    /// The settings of the coordinator's state machine.
    pub coordinator: TransactionConfig,
    /// The settings with which `__transaction_state` is created.
    pub topic: TransactionsTopic,
    /// The interval between a leader's checks for hanging transactions.
    pub hanging_check_interval: Duration,
    /// `ottla.backup.hold.max.ms`: how long a backup may have commits refused. Zero allows no holds.
    pub hold_length_max: Duration,
}

/// The settings with which `__transaction_state` is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionsTopic {
    /// `transaction.state.log.num.partitions`.
    pub partitions: i32,
    /// `transaction.state.log.min.isr`, if it is set.
    pub min_insync_replicas: Option<i64>,
    /// `transaction.state.log.segment.bytes`.
    pub segment_bytes: i64,
}

impl TransactionSettings {
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        let int = |key| i32::try_from(settings.number(key)).expect("the key's type is int");
        let short = |key| i16::try_from(settings.number(key)).expect("the key's type is short");
        Ok(Self {
            coordinator: TransactionConfig {
                timeout_max: settings.millis("transaction.max.timeout.ms")?,
                timeout_check_interval: settings
                    .millis("transaction.abort.timed.out.transaction.cleanup.interval.ms")?,
                id_expiration: settings.millis("transactional.id.expiration.ms")?,
                id_expiration_check_interval: settings
                    .millis("transaction.remove.expired.transaction.cleanup.interval.ms")?,
                transition_wait_max: settings
                    .millis("add.partitions.to.txn.retry.backoff.max.ms")?,
                producer_epoch_max: ProducerEpoch(short("ottla.transaction.producer.epoch.max")),
            },
            topic: TransactionsTopic {
                partitions: int("transaction.state.log.num.partitions"),
                min_insync_replicas: settings.set_number("transaction.state.log.min.isr"),
                segment_bytes: settings.number("transaction.state.log.segment.bytes"),
            },
            hanging_check_interval: settings
                .millis("ottla.transaction.hanging.check.interval.ms")?,
            hold_length_max: settings.millis("ottla.backup.hold.max.ms")?,
        })
    }
}
