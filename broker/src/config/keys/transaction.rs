//! The keys of transactions and their state.

const TRANSACTIONS: &str = "transactions are not supported yet";

metadata::config_keys! {
    /// Transactions and their state.
    pub(crate) TRANSACTION;

    /// The `min.insync.replicas` of the transaction state topic.
    "transaction.state.log.min.isr": Int = "2", at_least(1), high, ignored(TRANSACTIONS);
    /// The read buffer for loading transaction state, in bytes.
    "transaction.state.log.load.buffer.size": Int = "5242880",
        at_least(1), high, ignored(TRANSACTIONS);
    /// The replication factor of the transaction state topic.
    "transaction.state.log.replication.factor": Short = "3",
        at_least(1), high, ignored(TRANSACTIONS);
    /// The partition count of the transaction state topic.
    "transaction.state.log.num.partitions": Int = "50", at_least(1), high, ignored(TRANSACTIONS);
    /// The segment size of the transaction state topic, in bytes.
    "transaction.state.log.segment.bytes": Int = "104857600",
        at_least(1), high, ignored(TRANSACTIONS);
    /// Whether the leader verifies that a transactional write belongs to an ongoing transaction.
    "transaction.partition.verification.enable": Boolean = "true",
        low, cluster_wide, ignored(TRANSACTIONS);
    /// How long an idle transactional id is kept, in milliseconds.
    "transactional.id.expiration.ms": Int = "604800000", at_least(1), high, ignored(TRANSACTIONS);
    /// The maximum transaction timeout that a producer may request, in milliseconds.
    "transaction.max.timeout.ms": Int = "900000", at_least(1), high, ignored(TRANSACTIONS);
    /// The interval between checks for timed-out transactions, in milliseconds.
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": Int = "10000",
        at_least(1), low, ignored(TRANSACTIONS);
    /// The interval between checks for expired transactional ids, in milliseconds.
    "transaction.remove.expired.transaction.cleanup.interval.ms": Int = "3600000",
        at_least(1), low, ignored(TRANSACTIONS);
    /// Whether transactions may take part in an external two-phase commit.
    "transaction.two.phase.commit.enable": Boolean = "false", low, ignored(TRANSACTIONS);
    /// The maximum time for which adding a partition to a transaction is retried, in milliseconds.
    "add.partitions.to.txn.retry.backoff.max.ms": Int = "100",
        at_least(0), high, ignored(TRANSACTIONS);
    /// The backoff between retries of adding a partition to a transaction, in milliseconds.
    "add.partitions.to.txn.retry.backoff.ms": Int = "20", at_least(1), high, ignored(TRANSACTIONS);
}
