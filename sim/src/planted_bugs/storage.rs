//! The planted bugs of the log.

use protocol::Bug;

use super::{CLUSTER_SWARM, PlantedBug, Tier};
use crate::property::{
    ACKED_DURABLE, BEST_COPY_LEADS, COMPACTION_KEEPS_LATEST, CONTIGUOUS_SEQUENCES,
    FETCH_RESPONSE_INTACT, INDEX_MATCHES_LOG, LEADER_COMPLETENESS, LOG_MATCHING, LOG_ORDER,
    NO_CORRUPTION_REPLICATED, NO_DUPLICATE_BATCHES, NO_UNCOMMITTED_READ, RECOVERED_LOG_VALID,
    REPLICAS_CONVERGE, RETRIES_SUCCEED, SAFE_RETENTION, SAFE_TRUNCATION, SYNCED_DATA_DURABLE,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // A power loss during a write leaves the last pages of a segment torn or empty, although the file
    // has its full length. Recovery accepts them as records. They are served and replicated, or occupy
    // offsets that cannot be read, and the replicas diverge.
    PlantedBug {
        bug: Bug::RecoveryTrustsFileLength,
        title: "Recovery trusts the length of a segment file",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[
            RECOVERED_LOG_VALID,
            REPLICAS_CONVERGE,
            ACKED_DURABLE,
            NO_CORRUPTION_REPLICATED,
        ],
    },
    // Recovery does not validate the log below the recovery point. After a process crash, the next
    // process recovers records that are only in the page cache, and advances the recovery point past
    // them without a sync (KAFKA-10101). After a power loss, recovery skips the damaged part, and the
    // log has an undetected hole.
    PlantedBug {
        bug: Bug::RecoveryPointAheadOfSync,
        title: "The recovery point is ahead of the synced data",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[SYNCED_DATA_DURABLE, ACKED_DURABLE],
    },
    // After a follower truncates its log, the index still points to the positions of the removed
    // batches. New batches are written at other positions. An offset lookup then lands inside a batch,
    // or beyond the requested offset.
    PlantedBug {
        bug: Bug::IndexNotTruncated,
        title: "An index is not truncated with its log",
        tier: Tier::B,
        scenario: CLUSTER_SWARM,
        properties: &[INDEX_MATCHES_LOG, NO_UNCOMMITTED_READ],
    },
    // A bit flips on the leader's disk. The follower appends and syncs the corrupt batch, so two disks
    // hold the damage, and consumers receive it if the follower is elected. A follower must verify the
    // CRC of every batch.
    PlantedBug {
        bug: Bug::FollowerSkipsCrcCheck,
        title: "A follower does not check the CRC of replicated batches",
        tier: Tier::A,
        scenario: "lagging_follower_copies_no_corrupt_batch",
        properties: &[
            NO_CORRUPTION_REPLICATED,
            SYNCED_DATA_DURABLE,
            RECOVERED_LOG_VALID,
            LOG_MATCHING,
        ],
    },
    // A log switches to its copy in another log directory before that copy is synced.
    // The recovery point carries over, and the former log is removed. After a power loss, records
    // that were durable before the move are gone.
    PlantedBug {
        bug: Bug::SwitchBeforeCopyIsSynced,
        title: "A moved log switches to its copy before the copy is synced",
        tier: Tier::Canary,
        scenario: "moved_logs_survive_cluster_power_loss",
        properties: &[SYNCED_DATA_DURABLE],
    },
    // The switch to another log directory omits the batches appended since the last copy step.
    // The log keeps its end offset, so its files have a hole that later appends hide.
    PlantedBug {
        bug: Bug::SwitchSkipsLastAppends,
        title: "The switch to another log directory omits the last appends",
        tier: Tier::Canary,
        scenario: "moved_logs_survive_cluster_power_loss",
        properties: &[SYNCED_DATA_DURABLE],
    },
    // Retention deletes segments by age and size, whether or not they are replicated. A lagging
    // follower finds the leader's log start offset beyond its own log end, and restarts its log there.
    // Consumers receive OFFSET_OUT_OF_RANGE for records that were deleted before all replicas had
    // them.
    PlantedBug {
        bug: Bug::RetentionAboveHighWatermark,
        title: "Retention deletes records above the high watermark",
        tier: Tier::B,
        scenario: CLUSTER_SWARM,
        properties: &[SAFE_RETENTION],
    },
    // A leader whose clock is a month ahead deletes records that are seconds old. Its followers adopt
    // the new log start offset, so one wrong clock costs all copies.
    PlantedBug {
        bug: Bug::ExpiryTrustsLocalClock,
        title: "Data expires by a clock that is ahead of the majority's",
        tier: Tier::Canary,
        scenario: "clock_that_is_ahead_expires_no_record_early",
        properties: &[SAFE_RETENTION],
    },
    // The cleaner keeps only the last record of each key, even if that record is uncommitted. A new
    // leader may lack it, so it is truncated. The committed record that it superseded is already gone,
    // and the key has lost its value.
    PlantedBug {
        bug: Bug::CompactionAboveHighWatermark,
        title: "Compaction uses records above the high watermark",
        tier: Tier::B,
        scenario: CLUSTER_SWARM,
        properties: &[COMPACTION_KEEPS_LATEST],
    },
    // A replica that copies or recovers a compacted log rebuilds its leader epoch cache from the
    // batches, and misses an epoch that has none left. After it is elected, a follower whose log ends
    // in that epoch requests the epoch's end offset. It receives that of the previous epoch, and
    // truncates committed records. They are lost if it is elected before it fetches them again.
    // Compaction must keep the first batch of every epoch, even if it is empty.
    PlantedBug {
        bug: Bug::CompactionDropsEpoch,
        title: "Compaction leaves no batch of a leader epoch",
        tier: Tier::Canary,
        scenario: "compaction_keeps_leader_epoch_boundaries",
        properties: &[SAFE_TRUNCATION],
    },
    // A sync fails and the node exits, as it should. Linux keeps the pages and marks them clean. The
    // restarted node finds all batches intact, syncs them, which writes nothing, and acknowledges
    // further records. After the next power loss, the log has a hole below its recovery point. See
    // Rebello et al., "Can Applications Recover from fsync Failures?", 2020.
    PlantedBug {
        bug: Bug::FailedSyncStaysInPageCache,
        title: "Data lost by a failed sync is recovered from the page cache",
        tier: Tier::Canary,
        scenario: "restart_after_failed_fsync_ignores_page_cache",
        properties: &[SYNCED_DATA_DURABLE, RECOVERED_LOG_VALID],
    },
    // A producer has several batches in flight, the responses are lost, and it retries them all. The
    // leader recognizes only the last one, and rejects the others as out of sequence. The producer
    // must either bump its epoch and write duplicates, or give up with an unknown outcome, as our
    // client does.
    PlantedBug {
        bug: Bug::OnlyLastProducerBatchCached,
        title: "Only a producer's last batch is cached for duplicate detection",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[RETRIES_SUCCEED, NO_DUPLICATE_BATCHES, CONTIGUOUS_SEQUENCES],
    },
    // A leader appends a batch, the followers replicate it, and the leader dies before it responds.
    // The producer retries at the new leader, which has the batch but no producer state, and appends
    // it again. Followers and log recovery must derive producer state from the log.
    PlantedBug {
        bug: Bug::ProducerStateNotRebuilt,
        title: "Producer state is not rebuilt from the log",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[LOG_ORDER, NO_DUPLICATE_BATCHES, CONTIGUOUS_SEQUENCES],
    },
    // Pages that a read brings back from the device still count as verified.
    // A small read misses the page cache, and the kernel reads ahead. A later fetch finds its pages
    // cached, and sends the device's damage with `sendfile`, unchecked.
    PlantedBug {
        bug: Bug::EvictedPagesStayVerified,
        title: "Pages that return from the device still count as verified",
        tier: Tier::A,
        scenario: "read_ahead_does_not_bypass_verification",
        properties: &[FETCH_RESPONSE_INTACT],
    },
    // A truncation shortens a file in place, although a socket may hold its pages.
    // After an unclean election, a slow consumer of the old leader receives zeros and the new leader's
    // batches in the middle of a response, or never receives its end.
    PlantedBug {
        bug: Bug::TruncationChangesSentBytes,
        title: "A truncation changes bytes that a socket refers to",
        tier: Tier::A,
        scenario: "stalled_fetch_survives_truncation",
        properties: &[FETCH_RESPONSE_INTACT],
    },
    // Records count as durable once they are written to the journal, without its sync.
    // A power loss of all replicas then takes acknowledged records.
    PlantedBug {
        bug: Bug::JournalNotSynced,
        title: "The journal is not synced before an acknowledgement",
        tier: Tier::Canary,
        scenario: "synced_records_survive_cluster_power_loss",
        properties: &[SYNCED_DATA_DURABLE],
    },
    // A truncation leaves the marker that makes the log's journal entries count.
    // The next replay writes the truncated records over those that have replaced them.
    PlantedBug {
        bug: Bug::TruncationKeepsJournalEntries,
        title: "The journal revives truncated records",
        tier: Tier::Canary,
        scenario: "journal_revives_no_truncated_record",
        properties: &[RECOVERED_LOG_VALID, SYNCED_DATA_DURABLE],
    },
    // No CRC covers a batch's leader epoch. A log with a flipped one in its last batch wins the
    // election after a crash, and its followers replace their intact copies.
    PlantedBug {
        bug: Bug::RecoveryTrustsLastBatchEpoch,
        title: "Recovery trusts the leader epoch of a log's last batch",
        tier: Tier::A,
        scenario: "flipped_epoch_of_an_unsynced_batch_wins_no_election",
        properties: &[
            LOG_MATCHING,
            BEST_COPY_LEADS,
            LEADER_COMPLETENESS,
            SAFE_TRUNCATION,
            ACKED_DURABLE,
            REPLICAS_CONVERGE,
        ],
    },
];
