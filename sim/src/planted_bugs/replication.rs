//! The planted bugs of replication and the request path.

use protocol::Bug;

use super::{CLUSTER_SWARM, PlantedBug, Tier};
use crate::property::{
    ACKED_DURABLE, BEST_COPY_LEADS, COMMITTED_OFFSET_DURABLE, DELETION_COMPLETES,
    HIGH_WATERMARK_BOUNDS, ISR_RULES, LEADER_COMPLETENESS, LOG_MATCHING, MIN_ISR,
    NO_UNCOMMITTED_READ, ONE_LEADER_PER_EPOCH, QUOTA_RATE, REPLICAS_CONVERGE,
    REPLICATION_QUORUM_SUPERSET, SAFE_TRUNCATION, TIMELY_FAILOVER, TOPIC_IDENTITY,
    UNCLEAN_ONLY_IF_ALLOWED,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // A follower learns the high watermark one round trip late, so records above its own may be
    // committed. With two replicas in the ISR and two acknowledged records, the follower has both and
    // a high watermark that covers one. The leader epoch is bumped, and the follower truncates the
    // second record. If the leader dies before the follower fetches it again, the follower is elected,
    // the old leader truncates to match, and an acknowledged record is lost. A follower must truncate
    // to the leader's end offset of the follower's last epoch instead (KIP-101).
    PlantedBug {
        bug: Bug::TruncateToHighWatermark,
        title: "A follower truncates to its own high watermark",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[SAFE_TRUNCATION, ACKED_DURABLE, LEADER_COMPLETENESS],
    },
    // An isolated leader removes its silent followers from its local ISR. Its high watermark then
    // advances to its log end offset, and it acknowledges records that it alone has. Meanwhile the
    // controller elects another ISR member. When the network heals, the old leader truncates the
    // acknowledged records. Until the controller confirms a change, the leader must wait for a
    // superset of the controller's ISR (KIP-497).
    PlantedBug {
        bug: Bug::ShrinkIsrBeforeCommit,
        title: "A leader shrinks its ISR before the controller commits the change",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[
            REPLICATION_QUORUM_SUPERSET,
            ACKED_DURABLE,
            HIGH_WATERMARK_BOUNDS,
            LEADER_COMPLETENESS,
            LOG_MATCHING,
        ],
    },
    // A leader proposes to add a follower to the ISR. The controller commits the change, but the
    // response is slow. Meanwhile the leader advances its high watermark by the old ISR, so the new
    // member may lack acknowledged records. If the leader dies, the controller can elect that member.
    // A proposed replica must count toward the high watermark until the outcome is known (KIP-497).
    PlantedBug {
        bug: Bug::HighWatermarkIgnoresPendingIsr,
        title: "The high watermark ignores a pending ISR expansion",
        tier: Tier::B,
        scenario: CLUSTER_SWARM,
        properties: &[LEADER_COMPLETENESS, REPLICATION_QUORUM_SUPERSET, ACKED_DURABLE],
    },
    // With three replicas and `min.insync.replicas=2`, two replicas leave the ISR. The last one keeps
    // committing, then loses its unsynced records in a power loss. It is the only candidate, so it
    // leads again, and the other two truncate to its log: one power loss has destroyed committed
    // records. KIP-966 prevents this: the high watermark stops below the minimum, replicas that leave
    // the ISR then stay eligible, and a replica that shut down uncleanly does not.
    PlantedBug {
        bug: Bug::LastReplicaCommitsAlone,
        title: "The last in-sync replica commits alone",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[HIGH_WATERMARK_BOUNDS, ACKED_DURABLE],
    },
    // A follower catches up, then loses power and much of its log. While it restarts and registers
    // again, the leader proposes it for the ISR because of its last fetch, and the controller accepts.
    // If the leader dies now, the restarted broker is elected without the records. AlterPartition must
    // carry each replica's broker epoch, and the controller must reject a stale one (KIP-903).
    PlantedBug {
        bug: Bug::StaleBrokerEpochJoinsIsr,
        title: "A replica with a stale broker epoch joins the ISR",
        tier: Tier::B,
        scenario: CLUSTER_SWARM,
        properties: &[ISR_RULES, LEADER_COMPLETENESS, ACKED_DURABLE],
    },
    // Leadership moves from A to B and back. B writes a record that only it has, and A later writes
    // another at the same offset. B requests the end offset of its epoch. A does not have that epoch
    // and returns the start of its own next one, which is beyond B's record. B keeps the record, and
    // the logs diverge for good. The leader must return its largest epoch that is not above the
    // requested one, with that epoch's end offset (KIP-279).
    PlantedBug {
        bug: Bug::UnknownEpochEndsAtLaterEpoch,
        title: "An unknown leader epoch ends where a later epoch starts",
        tier: Tier::B,
        scenario: CLUSTER_SWARM,
        properties: &[ONE_LEADER_PER_EPOCH, LOG_MATCHING],
    },
    // A follower that missed a leader change keeps fetching at its old position. The leader takes the
    // fetch offset as proof of replication, although the follower's earlier records belong to another
    // epoch and may need truncation. It advances the high watermark over records that the follower
    // lacks, or returns records that the follower appends to a divergent log. A follower that detects
    // the divergence itself does not learn where it starts, and never catches up. Each fetch must
    // carry the leader epoch, and a leader of another epoch must reject it (KIP-320).
    PlantedBug {
        bug: Bug::FetchSkipsEpochCheck,
        title: "A leader does not check the leader epoch of a fetch",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[LOG_MATCHING, LEADER_COMPLETENESS, HIGH_WATERMARK_BOUNDS, ACKED_DURABLE],
    },
    // A follower serves a consumer up to its log end offset instead of its high watermark (KIP-392).
    // The follower in the consumer's rack has replicated records that another ISR member still lacks.
    // The consumer reads them, although the election of that member would truncate them.
    PlantedBug {
        bug: Bug::FollowerServesBeyondHighWatermark,
        title: "A follower serves a consumer beyond its high watermark",
        tier: Tier::Canary,
        scenario: "follower_serves_only_committed_records",
        properties: &[NO_UNCOMMITTED_READ],
    },
    // A new leader starts with the stale high watermark that it had as a follower. Committed records
    // may lie between that offset and the start of its epoch. A replica that joins the ISR at the
    // stale high watermark lacks them, and can be elected when the leader dies. It must also reach the
    // start offset of the leader's epoch (KAFKA-7128).
    PlantedBug {
        bug: Bug::ExpandIsrBeforeEpochStart,
        title: "A follower joins the ISR before it reaches the epoch's start offset",
        tier: Tier::B,
        scenario: CLUSTER_SWARM,
        properties: &[REPLICATION_QUORUM_SUPERSET, ACKED_DURABLE, LEADER_COMPLETENESS],
    },
    // While a fetch is in flight, the follower switches to a new leader and truncates. The old
    // leader's response then arrives and is appended to a log that it does not continue. A response
    // must be dropped unless the leader epoch of its request is still current (KAFKA-13266).
    PlantedBug {
        bug: Bug::AppendStaleFetchResponse,
        title: "A follower appends a fetch response from an earlier leader",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[LOG_MATCHING],
    },
    // With `min.insync.replicas=2`, a batch is appended while the ISR has three members. Both
    // followers leave the ISR while the produce request waits, the high watermark passes the batch on
    // the leader alone, and the producer receives a success. One disk failure now loses the record.
    // The ISR size must be checked again before the acknowledgement.
    PlantedBug {
        bug: Bug::MinIsrCheckedOnlyOnAppend,
        title: "min.insync.replicas is checked only on append",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[HIGH_WATERMARK_BOUNDS, MIN_ISR],
    },
    // The controller keeps a follower in the ELR, while the leader commits records without it.
    PlantedBug {
        bug: Bug::UnsetMinIsrIsOne,
        title: "A leader takes an unset min.insync.replicas for 1",
        tier: Tier::A,
        scenario: "unset_min_isr_refuses_one_of_three_copies",
        properties: &[HIGH_WATERMARK_BOUNDS, MIN_ISR],
    },
    // All ISR members of a partition are down, and an out-of-sync replica is up. The controller elects
    // it, which loses everything committed since it fell behind. With
    // `unclean.leader.election.enable=false`, the partition must stay offline.
    PlantedBug {
        bug: Bug::UncleanElectionWhileDisabled,
        title: "An unclean election happens although it is disabled",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[UNCLEAN_ONLY_IF_ALLOWED, ACKED_DURABLE],
    },
    // A topic is deleted and recreated while a broker is down. The broker returns, takes its old
    // directory for the new topic's, joins the ISR and is elected. The new topic now serves records of
    // the deleted one, at offsets that held other records. A log directory must be matched by topic id
    // (KIP-516).
    PlantedBug {
        bug: Bug::LogOpenedByTopicName,
        title: "A log is opened by topic name instead of topic id",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[TOPIC_IDENTITY, LOG_MATCHING],
    },
    // The producer receives a success before any follower has the batch. This is the canary: a
    // simulator that misses it within a few seeds is broken.
    PlantedBug {
        bug: Bug::AckBeforeReplication,
        title: "acks=all is acknowledged after the leader's own append",
        tier: Tier::Canary,
        scenario: CLUSTER_SWARM,
        properties: &[HIGH_WATERMARK_BOUNDS, MIN_ISR, ACKED_DURABLE],
    },
    // A leader is isolated from the other nodes but not from clients, and a successor takes over. A
    // consumer fetches from the old leader at its group's committed offset, which is beyond that
    // leader's log, and receives OFFSET_OUT_OF_RANGE. It resets by `auto.offset.reset`, and so reads
    // everything twice or skips records.
    PlantedBug {
        bug: Bug::DeposedLeaderReportsOutOfRange,
        title: "A deposed leader reports its successor's offsets as out of range",
        tier: Tier::A,
        scenario: "deposed_leader_does_not_report_out_of_range",
        properties: &[COMMITTED_OFFSET_DURABLE],
    },
    // A leader proposes a follower for the ISR, gets no response, and retries. The controller rejects
    // the retry because that broker is fenced, and the leader goes on acknowledging records without
    // it. After the broker is unfenced, the first request arrives and is still valid. The controller
    // accepts it, and may elect a replica that lacks acknowledged records. A rejection must bump the
    // partition epoch, which invalidates the earlier request.
    PlantedBug {
        bug: Bug::StaleAlterPartitionExpandsIsr,
        title: "A delayed AlterPartition request adds a rejected replica",
        tier: Tier::A,
        scenario: "replayed_alter_partition_does_not_expand_isr",
        properties: &[ACKED_DURABLE, LEADER_COMPLETENESS],
    },
    // A producer's last record is acknowledged. The followers' fetches stay parked at the leader, so
    // they miss the new high watermark for half a second. Meanwhile all replicas but one follower
    // fail. That one is elected, but below `min.insync.replicas` it cannot advance its high watermark.
    // Acknowledged records, which may have been read already, are hidden from consumers until another
    // replica returns.
    PlantedBug {
        bug: Bug::ParkedFetchMissesHighWatermark,
        title: "A parked fetch is not completed when the high watermark advances",
        tier: Tier::Canary,
        scenario: "last_follower_serves_recently_acked_records",
        properties: &[REPLICAS_CONVERGE],
    },
    // The removing replicas delete their logs while the adding ones are still copying. The committed
    // records are then on fewer brokers than before, and one more failure can lose them.
    PlantedBug {
        bug: Bug::ReassignmentCompletesEarly,
        title: "A reassignment completes before its adding replicas are in the ISR",
        tier: Tier::Canary,
        scenario: "reassignment_survives_a_crash_at_any_stage",
        properties: &[ISR_RULES],
    },
    // The original replicas fail during a reassignment, and the adding ones commit further records. The
    // cancellation deletes the only logs that have them.
    PlantedBug {
        bug: Bug::CancelDropsLastInSyncReplica,
        title: "A cancellation removes the adding replicas although only they are in sync",
        tier: Tier::Canary,
        scenario: "cancellation_waits_for_the_original_replicas",
        properties: &[ISR_RULES],
    },
    // No record is lost, but moving partitions off a full broker frees no space.
    PlantedBug {
        bug: Bug::RemovedReplicaKeepsLog,
        title: "A broker keeps the log of a replica that a reassignment removed",
        tier: Tier::Canary,
        scenario: "removed_replica_is_deleted_and_can_return",
        properties: &[DELETION_COMPLETES],
    },
    // A broker reports `throttle_time_ms`, but keeps serving the connection.
    // Well-behaved clients then still obey their quota, which hides the bug. A producer with acks=0 gets
    // no response that could slow it, and is not limited at all.
    PlantedBug {
        bug: Bug::ThrottledConnectionKeepsReading,
        title: "A throttled connection is not muted",
        tier: Tier::Canary,
        scenario: "producer_without_acks_is_held_to_its_quota",
        properties: &[QUOTA_RATE],
    },
    // The last known leader may have lost more to a power loss than the others. As the leader it makes them
    // truncate their copies.
    PlantedBug {
        bug: Bug::ElectionIgnoresLogs,
        title: "An election without a complete replica ignores the logs",
        tier: Tier::A,
        scenario: "most_complete_log_leads_after_power_loss",
        properties: &[BEST_COPY_LEADS],
    },
    // A half-copied replica then leads, the move completes, and the only complete log is removed.
    PlantedBug {
        bug: Bug::ElectionSkipsUnregisteredBroker,
        title: "An election does not wait for an unregistered broker",
        tier: Tier::A,
        scenario: "move_waits_for_its_unregistered_source",
        properties: &[UNCLEAN_ONLY_IF_ALLOWED],
    },
    // After a power loss, the broker with the most records may be the last to return.
    PlantedBug {
        bug: Bug::ElectionSkipsFencedBroker,
        title: "An election does not wait for a broker that is down",
        tier: Tier::A,
        scenario: "only_an_unclean_election_gives_up_stopped_brokers",
        properties: &[UNCLEAN_ONLY_IF_ALLOWED],
    },
    // A clean shutdown keeps the replica in the ELR, although its files were lost afterwards.
    PlantedBug {
        bug: Bug::ShortLogStaysEligible,
        title: "A log that ends below its recovery point stays eligible",
        tier: Tier::A,
        scenario: "shortened_log_does_not_lead_after_a_clean_stop",
        properties: &[ACKED_DURABLE, LEADER_COMPLETENESS],
    },
    // Its broker still sends heartbeats, so writes with acks=all wait for it.
    PlantedBug {
        bug: Bug::HungReplicaStaysInIsr,
        title: "A replica whose file system hangs stays in the ISR",
        tier: Tier::A,
        scenario: "hung_file_system_costs_its_isr_places_within_10_s",
        properties: &[TIMELY_FAILOVER],
    },
];
