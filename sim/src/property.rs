//! The properties that the simulator checks, and the error that reports a violation of one.
//!
//! Each constant holds the name of a property, as do [`Violation::property`] and the lists of the planted
//! bugs. An anomaly that Jepsen's checker finds, such as `lost-write`, has a name but no constant.

use std::fmt;

use protocol::TopicPartition;

macro_rules! properties {
    ($( $(#[$doc:meta])* $constant:ident: $name:literal, )+) => {
        $( $(#[$doc])* pub(crate) const $constant: &str = $name; )+

        #[cfg(test)]
        const NAMES: &[&str] = &[$( $name, )+];
    };
}

properties! {
    // Replicated logs
    /// A record acknowledged with acks=all is on the leader and on every replica that may become
    /// leader.
    ACKED_DURABLE: "acked-durable",
    /// Replicas that have a batch with the same offset and leader epoch agree up to that batch.
    LOG_MATCHING: "log-matching",
    /// Only one process of the elected broker appends in a leader epoch.
    ONE_LEADER_PER_EPOCH: "one-leader-per-epoch",
    /// The leader, and every replica that may become leader, has all committed records.
    LEADER_COMPLETENESS: "leader-completeness",
    /// An election that compares the logs of all replicas keeps every committed record that one has.
    BEST_COPY_LEADS: "best-copy-leads",
    /// A damaged or missing file is rebuilt or replaced from another replica, once faults have ended.
    DAMAGE_REPAIRED: "damage-repaired",
    /// A broker finds no damage that no fault has injected. A repair would otherwise hide a missing sync.
    NO_FALSE_DAMAGE: "no-false-damage",
    /// Consumers receive only committed records.
    NO_UNCOMMITTED_READ: "no-uncommitted-read",
    /// A leader waits for every replica that the controller may elect.
    REPLICATION_QUORUM_SUPERSET: "replication-quorum-superset",
    /// An unclean election happens only if the configuration or an operator allows it.
    UNCLEAN_ONLY_IF_ALLOWED: "unclean-only-if-allowed",
    /// The high watermark stays within the log and within the replicated records, and a leader does
    /// not lower it.
    HIGH_WATERMARK_BOUNDS: "high-watermark-bounds",
    /// Data served under a topic id belongs to that topic, not to an earlier one of the same name.
    TOPIC_IDENTITY: "topic-identity",
    /// An acks=all produce is acknowledged only with at least `min.insync.replicas` replicas.
    MIN_ISR: "min-isr",
    /// A leader never truncates, and a follower truncates no committed record that its leader has.
    SAFE_TRUNCATION: "safe-truncation",
    /// Offsets and producer sequences in a log are in order, with no gaps but those of compaction.
    LOG_ORDER: "log-order",
    /// A leader acknowledges a batch only in the epoch of its append. In a synced topic, no follower's
    /// fetch acknowledges an unsynced record; with `flush.messages=1`, no acks=1 response does.
    VALID_ACKNOWLEDGEMENT: "valid-acknowledgement",

    // Controller quorum
    /// At most one controller is active in a term, and none after one of a later term.
    ELECTION_SAFETY: "election-safety",
    /// A committed entry of the metadata log is on a quorum of disks and never changes.
    METADATA_LOG_DURABLE: "metadata-log-durable",
    /// Controllers apply each entry once, in order, and reach the same image.
    STATE_MACHINE_SAFETY: "state-machine-safety",

    // Metadata
    /// Admin requests are linearizable.
    METADATA_LINEARIZABLE: "metadata-linearizable",
    /// An acknowledged metadata change is never lost.
    ACKED_CHANGE_DURABLE: "acked-change-durable",
    /// The ISR and the ELR are well-formed, and only eligible brokers join the ISR.
    ISR_RULES: "isr-rules",
    /// Partition, leader and broker epochs increase with every change that they count.
    EPOCHS_INCREASE: "epochs-increase",
    /// A broker's image is the result of a prefix of the metadata log.
    PUBLISHED_PREFIX: "published-prefix",
    /// No topic id is used for two topics.
    UNIQUE_TOPIC_IDS: "unique-topic-ids",
    /// A node that has applied a revocation, or has started since, enforces it. Before it has the
    /// current ACLs, it gives only super users a result.
    ACLS_ENFORCED: "acls-enforced",
    /// A connection whose SASL session has expired is served only after it re-authenticates.
    SESSIONS_EXPIRE: "sessions-expire",
    /// A node that has applied the deletion or change of a credential never accepts it again. A
    /// deletion also ends its sessions.
    CREDENTIALS_REVOKED: "credentials-revoked",

    // Consumer groups
    /// A partition has at most one owner in a group.
    ONE_PARTITION_OWNER: "one-partition-owner",
    /// A member cannot commit offsets of a partition that it has lost.
    COMMIT_FENCING: "commit-fencing",
    /// An acknowledged offset commit is never lost, and a consumer resumes from it.
    COMMITTED_OFFSET_DURABLE: "committed-offset-durable",
    /// A deposed coordinator stops serving its groups.
    ONE_COORDINATOR: "one-coordinator",
    /// The generations that a member sees increase.
    GENERATIONS_INCREASE: "generations-increase",
    /// Once faults end, a group consumes its partitions to their ends.
    GROUP_PROGRESS: "group-progress",
    /// A member that keeps sending heartbeats is not fenced.
    LIVE_MEMBER_NOT_FENCED: "live-member-not-fenced",

    // Share groups
    /// A share group finishes a record only once it is accepted, rejected or exhausted.
    NO_RECORD_SKIPPED: "no-record-skipped",
    /// No fetch that is sent after a confirmed accept or reject gets the record.
    NO_DELIVERY_AFTER_ACCEPT: "no-delivery-after-accept",
    /// In one leader epoch, a lock ends early only through its member or its session, and the next
    /// delivery waits for the back-off.
    ONE_RECORD_HOLDER: "one-record-holder",
    /// A record's delivery count rises by one with each delivery, up to the limit.
    DELIVERY_COUNTS: "delivery-counts",
    /// Acquired ranges are ordered, disjoint and within the record limit. They have records of the
    /// log, and under `read_committed` no aborted one.
    ACQUIRED_RANGES_VALID: "acquired-ranges-valid",
    /// The dead-letter topic has every rejected or exhausted record, and no accepted one.
    DEAD_LETTERS_MATCH: "dead-letters-match",

    // Streams groups
    /// A task has at most one active owner, and no process holds it twice.
    ONE_TASK_OWNER: "one-task-owner",

    // Idempotent producers
    /// A batch of an idempotent producer is in the log at most once.
    NO_DUPLICATE_BATCHES: "no-duplicate-batches",
    /// The sequences of a producer in a partition have no gaps.
    CONTIGUOUS_SEQUENCES: "contiguous-sequences",
    /// No two producer sessions share a producer id.
    ONE_SESSION_PER_PRODUCER_ID: "one-session-per-producer-id",

    // Transactions
    /// A transaction takes effect in all its partitions or in none, as its producer was told.
    TRANSACTION_ATOMICITY: "transaction-atomicity",
    /// A transactional batch belongs to an ongoing transaction that includes its partition.
    WRITE_IN_TRANSACTION: "write-in-transaction",
    /// A producer commits nothing after another one has initialised its transactional id.
    PRODUCER_FENCING: "producer-fencing",
    /// A `read_committed` consumer receives the records of committed transactions, and none of an
    /// aborted or open one.
    READ_COMMITTED: "read-committed",
    /// Once faults end, every last stable offset reaches its high watermark.
    LSO_ADVANCES: "lso-advances",
    /// Offsets and output commit together, so a pipeline's output equals its input exactly once.
    EXACTLY_ONCE: "exactly-once",
    /// A marker ends a transaction only with the outcome that the coordinator has committed, and
    /// the coordinator completes a transaction only after all its markers.
    MARKERS_MATCH_DECISION: "markers-match-decision",
    /// Once faults end, no transaction stays ongoing or prepared, and its producer can go on.
    TRANSACTIONS_COMPLETE: "transactions-complete",

    // Storage
    /// Recovery yields a prefix of the written log in which every batch is intact, with the leader epochs,
    /// producers and aborted transactions of those batches.
    RECOVERED_LOG_VALID: "recovered-log-valid",
    /// Data reported as synced survives a power loss.
    SYNCED_DATA_DURABLE: "synced-data-durable",
    /// Index entries point to the batches that they name.
    INDEX_MATCHES_LOG: "index-matches-log",
    /// No replica copies a corrupt batch.
    NO_CORRUPTION_REPLICATED: "no-corruption-replicated",
    /// A Fetch response has the batches that were appended, whatever happens to their file during
    /// the send. If the device has damaged them, it has an error or is not completed.
    FETCH_RESPONSE_INTACT: "fetch-response-intact",
    /// Retention deletes only committed records below the last stable offset, and deleted records
    /// do not return.
    SAFE_RETENTION: "safe-retention",
    /// No node deletes the last copy of an acknowledged record, except by due retention, compaction, a
    /// user's deletion, or the expiry or eviction of an entry of the trash. Nor does it delete the last upload
    /// of a schema or of a group's offset.
    LAST_COPY_KEPT: "last-copy-kept",
    /// Compaction keeps the latest committed value of every key, and revives no deleted one.
    COMPACTION_KEEPS_LATEST: "compaction-keeps-latest",

    // Tiered storage
    /// The highest manifest names only complete objects, without a gap. No key gets two contents.
    REMOTE_LOG_COMPLETE: "remote-log-complete",
    /// A remote log has the committed batches below the last stable offset, with their leader epochs and
    /// aborted transactions, and every leader continues it.
    REMOTE_LOG_COMMITTED: "remote-log-committed",
    /// No local log starts above the tiered offset of the highest manifest.
    TIERS_COVER_LOG: "tiers-cover-log",
    /// Fetch, ListOffsets and OffsetForLeaderEpoch answer as an untiered log would.
    TIERED_READS_MATCH: "tiered-reads-match",
    /// A replica that started at the tiered offset has the producer state of the whole log.
    TIERED_PRODUCERS_MATCH: "tiered-producers-match",
    /// A restored topic serves the committed records of the bucket, and changes no object that it does not own.
    RESTORE_MATCHES: "restore-matches",
    /// A cluster neither deletes nor overwrites an object of another life without an operator's takeover.
    LIVES_ISOLATED: "lives-isolated",
    /// Produce, failover and reads of the tail go on while the object store fails.
    STORE_OFF_PRODUCE_PATH: "store-off-produce-path",
    /// Once faults end, closed segments are copied, orphans are deleted, and an idle cluster sends no request.
    TIERING_SETTLES: "tiering-settles",

    // Mirrors
    /// A mirror has the source's committed batches at their offsets, never continues a diverged log, and lacks only
    /// offsets that the source has deleted.
    MIRROR_MATCHES_SOURCE: "mirror-matches-source",
    /// No local record or marker is appended to a mirror topic before its stop.
    MIRROR_READ_ONLY: "mirror-read-only",
    /// Once faults end, topics, partitions, configs and records follow the source, or a justified problem is reported.
    MIRROR_CONVERGES: "mirror-converges",
    /// A copied group offset is beyond neither the mirror's records nor the source's commits.
    MIRROR_SKIPS_NO_RECORD: "mirror-skips-no-record",
    /// A promotion completes, with every record of the source and every group at its offsets.
    PROMOTION_LOSES_NOTHING: "promotion-loses-nothing",
    /// A stopped mirror aborts its open transactions, and then neither fences nor deduplicates a producer that has
    /// the id of a copied one.
    MIRROR_STOPS_CLEANLY: "mirror-stops-cleanly",

    // Backups
    /// A backup has the records that were acknowledged before its run, the state of compacted topics at its cut, and the
    /// settings. `prune` leaves it intact, and a restore brings it back. In a healthy cluster it is complete.
    BACKUP_IS_WHOLE: "backup-is-whole",
    /// In a backup that calls itself consistent, each transaction is whole or absent, with its offsets. No group is beyond
    /// its input, or lacks input that it has not consumed.
    BACKUP_IS_CONSISTENT: "backup-is-consistent",

    // Liveness, once faults end
    /// A controller becomes active.
    CONTROLLER_ELECTED: "controller-elected",
    /// Every partition gets a leader.
    LEADERS_ELECTED: "leaders-elected",
    /// All replicas join the ISR and have equal, fully committed logs.
    REPLICAS_CONVERGE: "replicas-converge",
    /// A producer that retries for long enough succeeds.
    RETRIES_SUCCEED: "retries-succeed",
    /// The logs of deleted topics are removed from all brokers, and leave the trash when they are due.
    DELETION_COMPLETES: "deletion-completes",
    /// An unresponsive broker, or one with a slow disk, loses its leaderships within the documented time.
    TIMELY_FAILOVER: "timely-failover",
    /// On a healthy cluster, a waiting request completes as soon as it can, and no sooner.
    TIMELY_RESPONSE: "timely-response",
    /// Without clients, a healed cluster stops changing its logs, and sends little but heartbeats.
    CLUSTER_SETTLES: "cluster-settles",
    /// Without faults, a unit of work takes a bounded number of connections, syncs, segments, store requests
    /// and bytes between the nodes.
    BOUNDED_COSTS: "bounded-costs",
    /// A cluster in which a partition has long refused writes or reads is not reported as healthy.
    NO_FALSE_HEALTH: "no-false-health",
    /// While a tolerable fault lasts, every partition that could work acknowledges and serves records.
    PROGRESS_UNDER_FAULT: "progress-under-fault",
    /// After a rehearsed loss, everything works that was predicted to. With one node or disk lost, the prediction is exact.
    REHEARSAL_HOLDS: "rehearsal-holds",
    /// In a quiet cluster every node is ready, and the descriptions of its replicas and transactions are true.
    REPORTS_MATCH: "reports-match",
    /// An id names one schema for ever, every broker has each acknowledged version, and neighbouring versions are compatible.
    SCHEMAS_KEPT: "schemas-kept",
    /// A broker that responds, on a disk as fast as its peers', keeps its leaderships.
    NO_FALSE_FAILOVER: "no-false-failover",

    // Results of workloads
    /// Acknowledged records are in the final log, once and in order.
    ACKED_RECORDS_PRESENT: "acked-records-present",
    /// Consumed records have no gaps and match the final log.
    READS_MATCH_LOG: "reads-match-log",
    /// InitProducerId never returns the same producer id twice, nor one of a cluster whose topics it has taken over.
    UNIQUE_PRODUCER_IDS: "unique-producer-ids",
    /// A recreated topic holds no record of the deleted one.
    RECREATED_TOPIC_IS_CLEAN: "recreated-topic-is-clean",
    /// An undeleted topic has its acknowledged records at their offsets, the true outcomes of its
    /// transactions, and the positions of its groups.
    UNDELETE_RESTORES: "undelete-restores",
    /// The balancer moves nothing in an even cluster, during a restart, or during a large outage.
    BALANCER_RESTRAINT: "balancer-restraint",
    /// A response, and the state after it, are those that the protocol prescribes.
    PROTOCOL_CONFORMANCE: "protocol-conformance",
    /// A throttled client finishes at about the rate of its quota.
    QUOTA_RATE: "quota-rate",
}

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    /// The name of the property, such as [`LOG_MATCHING`].
    pub(crate) property: &'static str,
    /// The affected partition, if there is one.
    pub(crate) partition: Option<TopicPartition>,
    /// The evidence.
    pub(crate) details: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { property, partition, details } = self;
        match partition {
            Some(partition) => write!(f, "{property} is violated, in {partition}: {details}"),
            None => write!(f, "{property} is violated: {details}"),
        }
    }
}

impl std::error::Error for Violation {}

/// A violation as a check reports it. The caller adds the partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) property: &'static str,
    pub(crate) details: String,
}

/// The result of a check.
pub(crate) type Verdict = Result<(), Finding>;

/// Returns a [`Finding`] from the enclosing function unless the condition holds.
macro_rules! demand {
    ($condition:expr, $property:expr, $($details:tt)+) => {
        if !$condition {
            return Err($crate::property::Finding {
                property: $property,
                details: format!($($details)+),
            });
        }
    };
}
pub(crate) use demand;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique() {
        assert_eq!(BTreeSet::from_iter(NAMES).len(), NAMES.len());
    }

    /// `cargo xtask sim` splits its input at spaces, commas and colons.
    #[test]
    fn names_are_kebab_case() {
        for name in NAMES {
            assert!(name.chars().all(|c| c.is_ascii_lowercase() || c == '-'), "{name}");
        }
    }

    #[test]
    fn violation_shows_its_property() {
        let violation =
            Violation { property: LOG_MATCHING, partition: None, details: "x".to_owned() };
        assert_eq!(violation.to_string(), "log-matching is violated: x");
    }
}
