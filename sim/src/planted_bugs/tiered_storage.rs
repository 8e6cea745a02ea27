//! The planted bugs of tiered storage.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{
    REMOTE_LOG_COMMITTED, REMOTE_LOG_COMPLETE, SAFE_RETENTION, TIERED_PRODUCERS_MATCH,
    TIERED_READS_MATCH, TIERS_COVER_LOG,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // Size retention counts a segment in both tiers.
    // The log seems larger than it is, so the leader deletes records that `retention.bytes` should keep
    // (KAFKA-20732).
    PlantedBug {
        bug: Bug::SizeRetentionCountsCopiesTwice,
        title: "size retention counts a segment in both tiers",
        tier: Tier::A,
        scenario: "tiered_log_answers_like_an_untiered_one",
        properties: &[SAFE_RETENTION],
    },
    // Local retention deletes segments that are not in the bucket.
    // While copies fail, the records are then in neither tier.
    PlantedBug {
        bug: Bug::LocalRetentionIgnoresTieredOffset,
        title: "local retention deletes segments that are not in the bucket",
        tier: Tier::A,
        scenario: "produce_and_tail_reads_outlast_a_store_outage",
        properties: &[TIERS_COVER_LOG],
    },
    // A leader copies a segment that ends above the last stable offset.
    // The segment's index cannot list a transaction that is aborted later, so its records count as committed.
    PlantedBug {
        bug: Bug::CopyPassesLastStableOffset,
        title: "a leader copies a segment that ends above the last stable offset",
        tier: Tier::A,
        scenario: "tiered_transaction_swarm",
        properties: &[REMOTE_LOG_COMMITTED],
    },
    // A copy leaves out a segment's last batch.
    // The manifest covers offsets that no object has.
    PlantedBug {
        bug: Bug::CopyOmitsLastBatch,
        title: "a copy leaves out a segment's last batch",
        tier: Tier::A,
        scenario: "tiered_log_answers_like_an_untiered_one",
        properties: &[REMOTE_LOG_COMPLETE],
    },
    // A remote segment lists only the aborted transactions whose marker it has.
    // A `read_committed` consumer gets the aborted records of a transaction that ends in a later segment
    // (KAFKA-17801).
    PlantedBug {
        bug: Bug::RemoteAbortedListOmitsLaterMarkers,
        title: "a remote segment lists only the aborted transactions whose marker it has",
        tier: Tier::A,
        scenario: "tiered_transaction_swarm",
        properties: &[REMOTE_LOG_COMMITTED],
    },
    // A leader takes its manifest as confirmed without the read barrier.
    // A deposed leader deletes local records by a manifest that its successor has never seen.
    PlantedBug {
        bug: Bug::ManifestSkipsReadBarrier,
        title: "a leader takes its manifest as confirmed without the read barrier",
        tier: Tier::A,
        scenario: "deposed_leader_with_a_store_deletes_nothing",
        properties: &[TIERS_COVER_LOG],
    },
    // A leader takes a manifest as stored although the write has failed.
    // It deletes local records, and the previous manifest, although the bucket has no later one.
    PlantedBug {
        bug: Bug::FailedManifestWriteIsConfirmed,
        title: "a leader takes a manifest as stored although the write has failed",
        tier: Tier::A,
        scenario: "produce_and_tail_reads_outlast_a_store_outage",
        properties: &[TIERS_COVER_LOG, REMOTE_LOG_COMPLETE],
    },
    // A leader deletes the objects of a later leader as orphans.
    // A deposed leader that still reaches the store deletes its successor's manifest.
    PlantedBug {
        bug: Bug::SweepDeletesLaterEpochs,
        title: "a leader deletes the objects of a later leader as orphans",
        tier: Tier::A,
        scenario: "deposed_leader_with_a_store_deletes_nothing",
        properties: &[REMOTE_LOG_COMPLETE],
    },
    // An uncleanly elected replica leads without comparing its log with the bucket.
    // It gives tiered offsets to new records, so the tiers diverge (KAFKA-15241).
    PlantedBug {
        bug: Bug::UncleanLeaderIgnoresManifest,
        title: "an uncleanly elected replica leads without comparing its log with the bucket",
        tier: Tier::A,
        scenario: "unclean_leader_keeps_the_tiered_records",
        properties: &[REMOTE_LOG_COMMITTED],
    },
    // A replica that starts at the tiered offset has no producer state.
    // As leader it would accept duplicates, and overlook open transactions.
    PlantedBug {
        bug: Bug::TieredStartOmitsProducers,
        title: "a replica that starts at the tiered offset has no producer state",
        tier: Tier::A,
        scenario: "new_replica_starts_at_the_tiered_offset",
        properties: &[TIERED_PRODUCERS_MATCH],
    },
    // The next leader serves the deleted records again (KAFKA-15351).
    PlantedBug {
        bug: Bug::DeleteRecordsSkipsManifest,
        title: "DeleteRecords is acknowledged before the bucket has the log start offset",
        tier: Tier::A,
        scenario: "tiered_log_answers_like_an_untiered_one",
        properties: &[SAFE_RETENTION],
    },
    // A search by timestamp finds remote records below the log start offset.
    // After DeleteRecords within a remote segment, ListOffsets returns an offset that is out of range.
    PlantedBug {
        bug: Bug::RemoteSearchIgnoresLogStart,
        title: "a search by timestamp finds remote records below the log start offset",
        tier: Tier::A,
        scenario: "tiered_log_answers_like_an_untiered_one",
        properties: &[TIERED_READS_MATCH],
    },
    // An old epoch seems to end at the local log start offset, so a consumer overlooks a truncation.
    PlantedBug {
        bug: Bug::EpochEndIgnoresRemoteEpochs,
        title: "OffsetForLeaderEpoch ignores the leader epochs of remote segments",
        tier: Tier::A,
        scenario: "tiered_log_answers_like_an_untiered_one",
        properties: &[TIERED_READS_MATCH],
    },
    // A read skips a remote segment that is missing.
    // The consumer gets later records instead of an error.
    PlantedBug {
        bug: Bug::MissingRemoteSegmentIsSkipped,
        title: "a read skips a remote segment that is missing",
        tier: Tier::A,
        scenario: "missing_or_damaged_object_is_never_skipped",
        properties: &[TIERED_READS_MATCH],
    },
    // A read does not verify the batches that it has downloaded.
    // A flipped bit reaches the consumer. The batch's own CRC does not cover its offset and leader epoch.
    PlantedBug {
        bug: Bug::RemoteChunkNotVerified,
        title: "a read does not verify the batches that it has downloaded",
        tier: Tier::A,
        scenario: "missing_or_damaged_object_is_never_skipped",
        properties: &[TIERED_READS_MATCH],
    },
];
