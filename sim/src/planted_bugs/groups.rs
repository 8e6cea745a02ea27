//! The planted bugs of consumer groups.

use protocol::Bug;

use super::{GROUP_SWARM, PlantedBug, Tier};
use crate::property::{
    COMMIT_FENCING, COMMITTED_OFFSET_DURABLE, LIVE_MEMBER_NOT_FENCED, ONE_COORDINATOR,
    ONE_PARTITION_OWNER,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // A member is paused for longer than its session timeout. Another member takes over its
    // partitions, consumes and commits. The first member resumes and commits its old position, so the
    // next consumer reads those records again. A commit must carry the member id and generation, and
    // the coordinator must reject stale ones.
    PlantedBug {
        bug: Bug::OffsetCommitSkipsFencing,
        title: "OffsetCommit does not fence a zombie member",
        tier: Tier::A,
        scenario: GROUP_SWARM,
        properties: &[COMMIT_FENCING, COMMITTED_OFFSET_DURABLE],
    },
    // The coordinator assigns a partition to its new owner at once. The old owner keeps consuming
    // until its next heartbeat, so two healthy members process the same records (KAFKA-16147). A
    // partition is free only after its owner has acknowledged the revocation.
    PlantedBug {
        bug: Bug::AssignBeforeRevocation,
        title: "A partition is assigned before its owner has revoked it",
        tier: Tier::A,
        scenario: "partition_has_one_owner_across_rebalances",
        properties: &[ONE_PARTITION_OWNER, COMMIT_FENCING],
    },
    // The coordinator responds as soon as it has appended the offset. If it dies before a follower
    // fetches the record, the next coordinator lacks the commit, and the group consumes the records
    // again. The response must wait for the high watermark.
    PlantedBug {
        bug: Bug::OffsetCommitAckBeforeReplication,
        title: "An offset commit is acknowledged before it is replicated",
        tier: Tier::A,
        scenario: GROUP_SWARM,
        properties: &[COMMITTED_OFFSET_DURABLE],
    },
    // Leadership of an offsets partition moves, and the old leader keeps serving its groups as a
    // follower. Members that are still connected to it miss rebalances, and consume partitions that
    // have new owners. A coordinator must unload its groups when it loses leadership, and respond with
    // NOT_COORDINATOR.
    PlantedBug {
        bug: Bug::CoordinatorDoesNotResign,
        title: "A deposed coordinator keeps serving its groups",
        tier: Tier::B,
        scenario: "deposed_coordinator_stops_serving_offsets",
        properties: &[ONE_COORDINATOR],
    },
    // A coordinator's lease still assumes the full broker session.
    // The controller fences an isolated broker within seconds, and its successor rebalances the groups.
    // The old coordinator trusts its last confirmation for a whole session, and keeps responding to their
    // heartbeats. A lease must end before the earliest time at which its holder can be replaced.
    PlantedBug {
        bug: Bug::CoordinatorLeaseLastsSession,
        title: "A coordinator's lease outlasts its early fencing",
        tier: Tier::Canary,
        scenario: "coordinator_lease_ends_before_early_fencing",
        properties: &[ONE_COORDINATOR],
    },
    // The retention period of offsets must not run while the group has members, even if a partition is
    // idle and gets no commits, or the group is rebalancing when expiry is checked (KIP-211,
    // KAFKA-13636). Otherwise the partition's consumer resets its position after the next rebalance.
    PlantedBug {
        bug: Bug::OffsetsExpireWithMembers,
        title: "Offsets expire while the group has members",
        tier: Tier::B,
        scenario: "offsets_of_active_group_do_not_expire",
        properties: &[COMMITTED_OFFSET_DURABLE],
    },
    // The new leader of an offsets partition has all committed records, but its high watermark lags
    // for a moment. State loaded up to that offset lacks the last commits, so OffsetFetch returns an
    // older offset or none, and the member resets its position. The coordinator must first load up to
    // its log end offset at the time of its election.
    PlantedBug {
        bug: Bug::CoordinatorServesBeforeLoad,
        title: "A new coordinator serves requests before it has loaded its partition",
        tier: Tier::A,
        scenario: "new_coordinator_loads_before_serving",
        properties: &[COMMITTED_OFFSET_DURABLE],
    },
    // A commit is acknowledged at the high watermark, and reaches the view later, with others. A member
    // that takes over a partition in between would start at an older offset. OffsetFetch must first have
    // the view catch up.
    PlantedBug {
        bug: Bug::OffsetFetchReadsLaggingView,
        title: "OffsetFetch reads a view that lacks acknowledged commits",
        tier: Tier::Canary,
        scenario: "offset_fetch_returns_the_last_acknowledged_commit",
        properties: &[COMMITTED_OFFSET_DURABLE],
    },
    // A restarted static member joins with the same `group.instance.id` and must get a new member id.
    // If it gets the old one, the coordinator cannot distinguish the two processes, and an old process
    // that was only paused consumes and commits the same partitions. A join with the instance id must
    // fence all earlier processes (KIP-345).
    PlantedBug {
        bug: Bug::StaticMemberNotFenced,
        title: "A static member's old process is not fenced",
        tier: Tier::A,
        scenario: GROUP_SWARM,
        properties: &[COMMIT_FENCING, ONE_PARTITION_OWNER],
    },
    // The member acknowledges one revocation, and the response carries both a new epoch and the next
    // revocation. If that response is lost, the retry claims revoked partitions in the previous epoch.
    // The member is fenced, and its uncommitted records are processed twice (KAFKA-19974).
    PlantedBug {
        bug: Bug::EpochAdvancesBetweenRevocations,
        title: "A member's epoch advances between two revocations",
        tier: Tier::A,
        scenario: "lost_heartbeat_responses_fence_no_member",
        properties: &[LIVE_MEMBER_NOT_FENCED],
    },
    // The coordinator remembers one previous epoch. If it reconciles a member that retries with that
    // epoch, it overwrites the only epoch that the member knows, and a second lost response gets the
    // member fenced. The retry must get the lost response again.
    PlantedBug {
        bug: Bug::RetriedHeartbeatAdvancesEpoch,
        title: "A retried heartbeat advances the member's epoch again",
        tier: Tier::A,
        scenario: "lost_heartbeat_responses_fence_no_member",
        properties: &[LIVE_MEMBER_NOT_FENCED],
    },
    // Two fetches of a follower confirm a leadership as of the arrival of the first.
    // A follower cancels its fetch and sends another when it is assigned a further partition. Both wait
    // in the sockets of a paused leader, which resumes after it has been replaced, and serves its groups
    // for another lease. Only an incremental fetch is known to follow a response.
    PlantedBug {
        bug: Bug::QueuedFetchesConfirmLeadership,
        title: "Fetches that were queued during a pause renew a coordinator's lease",
        tier: Tier::Canary,
        scenario: "queued_fetches_do_not_renew_a_paused_coordinators_lease",
        properties: &[ONE_COORDINATOR, COMMITTED_OFFSET_DURABLE],
    },
    // A coordinator serves OffsetFetch while its lease lasts.
    // Only fencing waits for the lease. A reassignment moves the coordinator at once, so one that has
    // not received the metadata returns offsets that its successor has replaced.
    PlantedBug {
        bug: Bug::OffsetFetchTrustsLease,
        title: "A coordinator that was moved serves offsets until its lease ends",
        tier: Tier::Canary,
        scenario: "moved_coordinator_serves_no_stale_offsets",
        properties: &[COMMITTED_OFFSET_DURABLE],
    },
];
