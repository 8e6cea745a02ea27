//! The planted bugs of transactions.

use protocol::Bug;

use super::{PIPELINE_SWARM, PlantedBug, TRANSACTION_SWARM, Tier};
use crate::property::{
    COMMITTED_OFFSET_DURABLE, EXACTLY_ONCE, LOG_ORDER, MARKERS_MATCH_DECISION, PRODUCER_FENCING,
    READ_COMMITTED, REPLICAS_CONVERGE, TRANSACTION_ATOMICITY, TRANSACTIONS_COMPLETE,
    WRITE_IN_TRANSACTION,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // In protocol 1 the leader appends a transactional batch without asking the coordinator. A late
    // batch then opens a transaction that no marker ends (KAFKA-14402).
    PlantedBug {
        bug: Bug::ProduceSkipsVerification,
        title: "A transactional batch is appended without verification",
        tier: Tier::A,
        scenario: "late_produce_opens_no_transaction",
        properties: &[WRITE_IN_TRANSACTION],
    },
    // The coordinator confirms the partition, the transaction is aborted, and only then is the batch
    // appended (KAFKA-14884). A marker must void the verifications in progress, even if another one
    // has begun since.
    PlantedBug {
        bug: Bug::VerificationSurvivesMarker,
        title: "A verification from before a marker admits a batch after it",
        tier: Tier::A,
        scenario: "verification_does_not_survive_a_marker",
        properties: &[WRITE_IN_TRANSACTION],
    },
    // A deposed coordinator still sends the markers of a transaction that its successor has completed.
    // In protocol 1 only the coordinator epoch keeps them from ending the producer's next transaction.
    PlantedBug {
        bug: Bug::MarkerSkipsCoordinatorEpochCheck,
        title: "A partition accepts a deposed coordinator's marker",
        tier: Tier::A,
        scenario: "marker_of_deposed_coordinator_is_refused",
        properties: &[MARKERS_MATCH_DECISION],
    },
    // The coordinator sends a marker again after a lost response or a failover. The partition demands
    // a higher epoch although no transaction is open, and the coordinator gives up, so the transaction
    // stays prepared for ever (KAFKA-19999). Either rule alone prevents that, so the bug breaks both.
    PlantedBug {
        bug: Bug::RepeatedMarkerRejected,
        title: "A repeated protocol 2 marker is rejected",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[TRANSACTIONS_COMPLETE],
    },
    // A protocol 2 marker carries the epoch of the producer's next transaction. Once that is open, a
    // marker of the same epoch is late and must be refused (KAFKA-19446).
    PlantedBug {
        bug: Bug::EqualEpochMarkerEndsTransaction,
        title: "A late protocol 2 marker ends the next transaction",
        tier: Tier::A,
        scenario: "late_marker_does_not_end_next_transaction_in_protocol_2",
        properties: &[MARKERS_MATCH_DECISION],
    },
    // A marker above the high watermark may still be truncated. Until it is committed its transaction
    // is unstable, and the next leader may know nothing of its outcome.
    PlantedBug {
        bug: Bug::LastStableOffsetMovesOnAppend,
        title: "The last stable offset passes an uncommitted marker",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[READ_COMMITTED],
    },
    // A `read_committed` fetch reads beyond the last stable offset.
    // The fetch returns records of open transactions, which no aborted list can cover yet
    // (KAFKA-9807).
    PlantedBug {
        bug: Bug::ReadCommittedUpToHighWatermark,
        title: "A read_committed fetch reads beyond the last stable offset",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[READ_COMMITTED],
    },
    // A fetch waits at the last stable offset, and an abort marker wakes it. Its response has the
    // aborted records, but not the entry by which the consumer drops them (KAFKA-5376).
    PlantedBug {
        bug: Bug::ParkedFetchOmitsAbortedList,
        title: "A fetch that waited has no aborted list",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[READ_COMMITTED],
    },
    // An abort is indexed in the segment of its marker. A fetch that searches only the segment that it
    // reads misses every transaction that spans a roll.
    PlantedBug {
        bug: Bug::AbortedListOmitsLaterSegments,
        title: "The aborted list omits markers in later segments",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[READ_COMMITTED],
    },
    // Nothing shows while the replica follows. Once it leads, consumers receive the aborted records
    // that it replicated.
    PlantedBug {
        bug: Bug::FollowerSkipsTransactionIndex,
        title: "A follower does not index aborted transactions",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[READ_COMMITTED],
    },
    // The index of an unsynced segment may be incomplete after a crash. Unless recovery rebuilds it
    // from the markers, consumers receive aborted records.
    PlantedBug {
        bug: Bug::TransactionIndexNotRebuilt,
        title: "Recovery does not rebuild the transaction index",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[READ_COMMITTED],
    },
    // Without its marker, a transaction's remaining records seem open, or take the outcome of the
    // producer's next transaction. A marker must stay for as long as any of them does.
    PlantedBug {
        bug: Bug::CompactionDropsMarkerEarly,
        title: "Compaction removes a marker before its records",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[READ_COMMITTED, REPLICAS_CONVERGE],
    },
    // Consecutive transactions then share an epoch, so a late EndTxn ends the wrong one (KAFKA-17754).
    // Protocol 2 exists to prevent that (KIP-890), so the checker excuses nothing.
    PlantedBug {
        bug: Bug::EndTxnKeepsEpoch,
        title: "A protocol 2 transaction ends without an epoch bump",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[TRANSACTION_ATOMICITY, READ_COMMITTED, MARKERS_MATCH_DECISION],
    },
    // The producer writes to a partition that the next coordinator may not know. That coordinator
    // sends it no marker, so the transaction is torn or hangs.
    PlantedBug {
        bug: Bug::AddPartitionsAckBeforeCommit,
        title: "A partition counts as added before that is committed",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[WRITE_IN_TRANSACTION],
    },
    // If the coordinator fails, its successor finds the transaction ongoing and aborts it, although
    // some partitions have committed it.
    PlantedBug {
        bug: Bug::MarkersBeforePrepareCommitted,
        title: "Markers are sent before the outcome is committed",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[MARKERS_MATCH_DECISION],
    },
    // Two instances of a transactional id then have the same epoch. The zombie goes on committing, and
    // its records mix with those of its successor.
    PlantedBug {
        bug: Bug::InitProducerIdKeepsEpoch,
        title: "InitProducerId does not fence the previous producer",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[PRODUCER_FENCING, LOG_ORDER],
    },
    // The producer has received its new id, but the next coordinator knows only the old one and
    // refuses every request (KAFKA-20310).
    PlantedBug {
        bug: Bug::NextProducerIdNotStored,
        title: "The producer ids of an epoch overflow are not stored",
        tier: Tier::A,
        scenario: "epoch_overflow_survives_coordinator_failover",
        properties: &[TRANSACTIONS_COMPLETE],
    },
    // The coordinator completes a transaction that is still open in a partition. It hangs there, or
    // takes the outcome of the producer's next transaction.
    PlantedBug {
        bug: Bug::MarkerSenderGivesUp,
        title: "A marker that failed counts as written",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[MARKERS_MATCH_DECISION],
    },
    // In protocol 1 the duplicate of a marker has the producer epoch and the coordinator epoch of the
    // next transaction. The leader must recognise it by the tagged fields that an Ottla coordinator
    // adds.
    PlantedBug {
        bug: Bug::LateMarkerEndsNextTransaction,
        title: "A late protocol 1 marker ends the next transaction",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[MARKERS_MATCH_DECISION],
    },
    // A transaction whose outcome is committed may lack markers when its coordinator fails. Unless the
    // next one sends them, it stays prepared and blocks its producer and its partitions' consumers.
    PlantedBug {
        bug: Bug::LoadSkipsPreparedTransactions,
        title: "A new coordinator does not resume prepared transactions",
        tier: Tier::A,
        scenario: TRANSACTION_SWARM,
        properties: &[TRANSACTIONS_COMPLETE],
    },
    // The offset stays when its transaction aborts, so the group skips input whose output was
    // discarded.
    PlantedBug {
        bug: Bug::TransactionalOffsetAppliedAtOnce,
        title: "A transactional offset takes effect before its marker",
        tier: Tier::A,
        scenario: PIPELINE_SWARM,
        properties: &[EXACTLY_ONCE],
    },
    // Of two offsets, the one later in the log wins, as it does in compaction. The position of the
    // commit marker is irrelevant.
    PlantedBug {
        bug: Bug::PendingOffsetOverwritesLaterCommit,
        title: "A pending offset overwrites a later plain commit",
        tier: Tier::A,
        scenario: "pending_offset_waits_for_its_marker",
        properties: &[COMMITTED_OFFSET_DURABLE],
    },
    // OffsetFetch with `require_stable` ignores pending offsets.
    // A partition's next owner starts from the old offset while the transaction of the previous owner
    // is about to commit, so both process the same input (KIP-447).
    PlantedBug {
        bug: Bug::OffsetFetchIgnoresPendingOffsets,
        title: "OffsetFetch with require_stable ignores pending offsets",
        tier: Tier::A,
        scenario: PIPELINE_SWARM,
        properties: &[EXACTLY_ONCE],
    },
    // A missing entry makes an aborted transaction look committed.
    PlantedBug {
        bug: Bug::TransactionIndexNotVerified,
        title: "A transaction index is trusted without its checksum",
        tier: Tier::A,
        scenario: "damaged_transaction_index_reveals_no_aborted_record",
        properties: &[TRANSACTION_ATOMICITY],
    },
];
