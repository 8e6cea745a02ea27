//! The planted bugs that revert a fix of our own code, so that the swarm can be measured against them.

use protocol::Bug;

use super::{GROUP_SWARM, PlantedBug, Tier};
use crate::property::{
    ACKED_DURABLE, BEST_COPY_LEADS, COMMIT_FENCING, COMMITTED_OFFSET_DURABLE, DELETION_COMPLETES,
    HIGH_WATERMARK_BOUNDS, INDEX_MATCHES_LOG, ISR_RULES, LEADER_COMPLETENESS, LOG_MATCHING,
    NO_FALSE_DAMAGE, NO_FALSE_FAILOVER, ONE_PARTITION_OWNER, PROGRESS_UNDER_FAULT,
    PROTOCOL_CONFORMANCE, READS_MATCH_LOG, RECOVERED_LOG_VALID, REPLICAS_CONVERGE,
    REPLICATION_QUORUM_SUPERSET, RETRIES_SUCCEED, SAFE_RETENTION, SAFE_TRUNCATION, TIMELY_RESPONSE,
    TOPIC_IDENTITY,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // The checkpoint is stale from a truncation until the next sync.
    PlantedBug {
        bug: Bug::EmptiedLogKeepsTruncatedEpoch,
        title: "An emptied log takes a truncated leader epoch from its checkpoint",
        tier: Tier::A,
        scenario: "emptied_log_forgets_its_truncated_epochs",
        properties: &[INDEX_MATCHES_LOG, RECOVERED_LOG_VALID, LOG_MATCHING],
    },
    // A power loss empties the time index, and retention then ages the segment by its first batch.
    // No scenario detects it: `time_index_of_a_reactivated_segment_survives_a_power_loss` pins the fix.
    PlantedBug {
        bug: Bug::ReopenedIndexNotSynced,
        title: "No sync covers the indexes of a segment that a truncation makes active again",
        tier: Tier::B,
        scenario: "divergence_swarm",
        properties: &[NO_FALSE_DAMAGE, INDEX_MATCHES_LOG, SAFE_RETENTION],
    },
    // Recovery assigns no epoch in a hole, so the cache lacks one that the marker began.
    PlantedBug {
        bug: Bug::CorrectedMarkerGetsPreviousEpoch,
        title: "A repair gives a corrected marker the cached leader epoch instead of its own",
        tier: Tier::A,
        scenario: "corrected_marker_keeps_its_epoch",
        properties: &[REPLICAS_CONVERGE, LOG_MATCHING],
    },
    // A restore reads only the bucket, and returns the deleted records.
    PlantedBug {
        bug: Bug::DeleteRecordsTrustsRecordedStart,
        title: "DeleteRecords is acknowledged once the controller has the log start offset of a full store",
        tier: Tier::A,
        scenario: "delete_records_waits_for_a_full_store",
        properties: &[SAFE_RETENTION],
    },
    // Its next commit overwrites the offsets of their new owner.
    PlantedBug {
        bug: Bug::RemovedMemberRejoinsWithPartitions,
        title: "A removed classic member rejoins a consumer group under its old id, with its partitions",
        tier: Tier::B,
        scenario: GROUP_SWARM,
        properties: &[COMMIT_FENCING, COMMITTED_OFFSET_DURABLE, ONE_PARTITION_OWNER],
    },
    // A log with a lowered epoch wins, and its followers replace their intact copies.
    PlantedBug {
        bug: Bug::ElectionTrustsLastBatchEpoch,
        title: "An election trusts the leader epoch of a log's last batch, which nothing confirms",
        tier: Tier::A,
        scenario: "lowered_epoch_of_a_last_batch_is_not_replicated",
        properties: &[
            LOG_MATCHING,
            BEST_COPY_LEADS,
            LEADER_COMPLETENESS,
            SAFE_TRUNCATION,
            ACKED_DURABLE,
        ],
    },
    // The leader has copied the same batches again, so the late fetch no longer diverges.
    PlantedBug {
        bug: Bug::MirrorCountsFetchBeforeTruncation,
        title: "A mirror's leader counts a fetch that its follower sent before a truncation",
        tier: Tier::A,
        scenario: "late_fetch_commits_no_recopied_batch",
        properties: &[HIGH_WATERMARK_BOUNDS, LEADER_COMPLETENESS, REPLICATION_QUORUM_SUPERSET],
    },
    // One more lost disk then loses acknowledged records.
    PlantedBug {
        bug: Bug::ReversedMoveDropsCopy,
        title: "A move back to the original replicas drops an adding replica that has a needed copy",
        tier: Tier::A,
        scenario: "return_to_the_original_replicas_keeps_two_copies",
        properties: &[ACKED_DURABLE, ISR_RULES],
    },
    // The retry of an earlier batch looks like a gap, and the client sends it again in a new epoch.
    PlantedBug {
        bug: Bug::SnapshotKeepsOnlyLastBatch,
        title: "A producer snapshot has only each producer's last batch",
        tier: Tier::A,
        scenario: "log_conforms_to_model",
        properties: &[PROTOCOL_CONFORMANCE],
    },
    // It skips the records that have replaced the ones that it read.
    PlantedBug {
        bug: Bug::ConsumerMissesLostEpoch,
        title: "A consumer keeps its position although the leader lacks its whole leader epoch",
        tier: Tier::A,
        scenario: "consumer_detects_the_loss_of_a_whole_epoch",
        properties: &[READS_MATCH_LOG],
    },
    // On a half-empty disk, the replica never rejoins the ISR.
    PlantedBug {
        bug: Bug::TrashNeedsSpaceForWholeTail,
        title: "A truncation into the trash waits for the space to copy all of its records",
        tier: Tier::Canary,
        scenario: "tail_larger_than_the_free_space_is_set_aside",
        properties: &[REPLICAS_CONVERGE, PROGRESS_UNDER_FAULT],
    },
    // Deleting a topic then frees no space.
    PlantedBug {
        bug: Bug::TrashNeverYields,
        title: "The trash keeps its entries although the disk is full",
        tier: Tier::Canary,
        scenario: "deleted_topic_yields_to_a_full_disk",
        properties: &[DELETION_COMPLETES],
    },
    // On a small disk, that segment has most of the data.
    PlantedBug {
        bug: Bug::DeleteRecordsKeepsActiveSegment,
        title: "A leader keeps an active segment whose records DeleteRecords has removed",
        tier: Tier::Canary,
        scenario: "delete_records_frees_the_active_segment",
        properties: &[DELETION_COMPLETES],
    },
    // It joins the ISR with the records of a deleted topic.
    PlantedBug {
        bug: Bug::LogWithoutIdAdoptedByName,
        title: "A log without a topic id passes for the current topic of its name",
        tier: Tier::A,
        scenario: "log_without_an_id_joins_no_recreated_topic",
        properties: &[TOPIC_IDENTITY, LOG_MATCHING, RECOVERED_LOG_VALID],
    },
    // In an outage of DNS, one new topic then stops all of the leader's partitions.
    PlantedBug {
        bug: Bug::FetcherReconnectsByFreshLookup,
        title: "A follower closes its connection to add a partition, and each new one needs a lookup",
        tier: Tier::A,
        scenario: "new_topic_needs_no_new_connection",
        properties: &[RETRIES_SUCCEED, PROGRESS_UNDER_FAULT],
    },
    // It joins the ISR, gets its leaderships back, and commits nothing.
    PlantedBug {
        bug: Bug::UnreachableBrokerLeads,
        title: "Elections ignore that the followers cannot connect to a broker",
        tier: Tier::A,
        scenario: "unreachable_preferred_replica_does_not_lead",
        properties: &[NO_FALSE_FAILOVER],
    },
    // A few slow clients then delay all others.
    PlantedBug {
        bug: Bug::BudgetIgnoresSizeClasses,
        title: "Large requests and responses may hold a whole memory budget",
        tier: Tier::A,
        scenario: "slow_consumers_take_turns_and_delay_no_small_batch",
        properties: &[TIMELY_RESPONSE],
    },
];
