//! The keys of transactions and their state.

const NO_LOADING: &str = "a new transaction coordinator does not read the log";
const ALWAYS_VERIFIED: &str = "transactional writes are always verified";
const NO_TWO_PHASE_COMMIT: &str = "two-phase commit (KIP-939) is not supported";
const NO_POLLING: &str = "the coordinator holds the request until it can add the partition";

metadata::config_keys! {
    /// Transactions and their state.
    pub(crate) TRANSACTION;

    /// The `min.insync.replicas` of the transaction state topic. If it is unset, a topic that starts with
    /// fewer than three replicas has the cluster's.
    "transaction.state.log.min.isr": Int = "2", at_least(1), high;
    /// The read buffer for loading transaction state, in bytes.
    "transaction.state.log.load.buffer.size": Int = "5242880",
        at_least(1), high, ignored(NO_LOADING);
    /// The replication factor of the transaction state topic. If it is unset, a smaller cluster puts one
    /// replica on each broker.
    "transaction.state.log.replication.factor": Short = "3",
        at_least(1), high;
    /// The partition count of the transaction state topic.
    "transaction.state.log.num.partitions": Int = "50", at_least(1), high;
    /// The segment size of the transaction state topic, in bytes.
    "transaction.state.log.segment.bytes": Int = "104857600",
        at_least(1), high;
    /// Whether the leader verifies that a transactional write belongs to an ongoing transaction.
    "transaction.partition.verification.enable": Boolean = "true",
        low, cluster_wide, ignored(ALWAYS_VERIFIED);
    /// How long an idle transactional id is kept, in milliseconds.
    "transactional.id.expiration.ms": Int = "604800000", at_least(1), high;
    /// The maximum transaction timeout that a producer may request, in milliseconds.
    "transaction.max.timeout.ms": Int = "900000", at_least(1), high;
    /// The interval between checks for timed-out transactions, in milliseconds.
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": Int = "10000",
        at_least(1), low;
    /// The interval between checks for expired transactional ids, in milliseconds.
    "transaction.remove.expired.transaction.cleanup.interval.ms": Int = "3600000",
        at_least(1), low;
    /// Whether transactions may take part in an external two-phase commit.
    "transaction.two.phase.commit.enable": Boolean = "false", low, ignored(NO_TWO_PHASE_COMMIT);
    /// How long the coordinator holds a request while the previous change of its transactional id
    /// completes, in milliseconds, before it responds with `CONCURRENT_TRANSACTIONS`.
    "add.partitions.to.txn.retry.backoff.max.ms": Int = "100",
        at_least(0), high;
    /// The backoff between retries of adding a partition to a transaction, in milliseconds.
    "add.partitions.to.txn.retry.backoff.ms": Int = "20", at_least(1), high, ignored(NO_POLLING);
}
