//! The planted bugs of the controllers.

use protocol::Bug;

use super::{CLUSTER_SWARM, PlantedBug, Tier};
use crate::property::{
    ACKED_CHANGE_DURABLE, ACKED_DURABLE, ACKED_RECORDS_PRESENT, ACLS_ENFORCED, BALANCER_RESTRAINT,
    CONTROLLER_ELECTED, CREDENTIALS_REVOKED, ELECTION_SAFETY, EPOCHS_INCREASE, LAST_COPY_KEPT,
    LEADER_COMPLETENESS, METADATA_LINEARIZABLE, METADATA_LOG_DURABLE, NO_FALSE_FAILOVER,
    ONE_LEADER_PER_EPOCH, ONE_SESSION_PER_PRODUCER_ID, PUBLISHED_PREFIX, REHEARSAL_HOLDS,
    REPLICAS_CONVERGE, REPLICATION_QUORUM_SUPERSET, SESSIONS_EXPIRE, STATE_MACHINE_SAFETY,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // A controller grants a vote, loses power, and restarts without a record of it. It votes for
    // another candidate in the same term, and two leaders of that term write different entries at the
    // same index.
    PlantedBug {
        bug: Bug::VoteBeforeSync,
        title: "A vote is granted before it is synced",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[ELECTION_SAFETY, ACKED_CHANGE_DURABLE],
    },
    // A follower acknowledges an entry and loses it in a power loss. The leader has counted the
    // acknowledgement and responded to the client. With one more controller down, the remaining
    // majority can elect a leader without the entry: a topic whose creation was acknowledged does not
    // exist.
    PlantedBug {
        bug: Bug::AppendAckBeforeSync,
        title: "A Raft log entry is acknowledged before it is synced",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[METADATA_LOG_DURABLE, ACKED_CHANGE_DURABLE],
    },
    // A snapshot holds a later state than its index. A controller that restores or receives it applies
    // the entries in between a second time and diverges from its peers: an epoch is bumped twice, or a
    // block of producer ids is allocated twice. State and index must be written atomically.
    PlantedBug {
        bug: Bug::AppliedIndexWrittenSeparately,
        title: "A snapshot's state and applied index are not written atomically",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[STATE_MACHINE_SAFETY, EPOCHS_INCREASE, ONE_SESSION_PER_PRODUCER_ID],
    },
    // The active controller is isolated from the other voters, but not from brokers and clients. It
    // keeps accepting heartbeats and serves stale metadata, so its brokers never move to the new
    // controller. A controller may act as active only while a majority has responded to it recently.
    PlantedBug {
        bug: Bug::ActiveWithoutQuorumCheck,
        title: "A controller stays active without a quorum",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[ELECTION_SAFETY, CONTROLLER_ELECTED, METADATA_LINEARIZABLE],
    },
    // A controller elects a partition leader and publishes the record before a majority has it. The
    // controller dies, the record is lost, and its successor elects another leader with the same
    // leader epoch. Two brokers append in one epoch, and their divergence cannot be detected.
    PlantedBug {
        bug: Bug::PublishUncommittedMetadata,
        title: "A controller publishes uncommitted metadata",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[
            ACKED_CHANGE_DURABLE,
            METADATA_LINEARIZABLE,
            REPLICATION_QUORUM_SUPERSET,
            ONE_LEADER_PER_EPOCH,
            PUBLISHED_PREFIX,
        ],
    },
    // Before KIP-368, a connection kept its principal for as long as it stayed open. A client whose
    // token had expired, or whose password had been deleted, only had to avoid reconnecting.
    PlantedBug {
        bug: Bug::SessionOutlivesExpiry,
        title: "A SASL session serves requests after its expiry",
        tier: Tier::Canary,
        scenario: "session_is_renewed_with_requests_in_flight_or_expires",
        properties: &[SESSIONS_EXPIRE],
    },
    // A restarted controller authorizes with the ACLs in its store.
    // A controller rebuilds its image from its own log before it hears from the quorum. If an ACL was
    // revoked while it was down, its holder can use this controller until it has caught up, which takes
    // as long as the controller is cut off.
    PlantedBug {
        bug: Bug::ControllerServesStoredAcls,
        title: "A restarted controller authorizes with its stored ACLs",
        tier: Tier::Canary,
        scenario: "node_serves_only_super_users_until_acls_are_loaded",
        properties: &[ACLS_ENFORCED],
    },
    // A broker adds the ACLs of a snapshot to those that it had.
    // A snapshot has no record of a removal. A broker that was cut off during a revocation, and catches
    // up from a snapshot, keeps the revoked ACL in force until it restarts.
    PlantedBug {
        bug: Bug::SnapshotKeepsRevokedAcls,
        title: "A broker keeps revoked ACLs across a snapshot",
        tier: Tier::Canary,
        scenario: "revoked_acl_stays_revoked",
        properties: &[PUBLISHED_PREFIX, ACLS_ENFORCED],
    },
    // A controller accepts the users that it was formatted with whenever it knows no leader.
    // It needs them only until it has its first metadata, to admit the brokers. Later, each restart or
    // election would let a deleted initial user log in again, or one with its first password.
    PlantedBug {
        bug: Bug::LeaderlessControllerAcceptsInitialUsers,
        title: "A controller without a leader accepts its initial users",
        tier: Tier::Canary,
        scenario: "revoked_credential_stays_revoked",
        properties: &[CREDENTIALS_REVOKED],
    },
    // A node ends a session only if its image lacks the user. A broker that applies the deletion and a
    // new user of that name in one step then keeps the sessions of the leaked password.
    PlantedBug {
        bug: Bug::SessionOutlivesRecreatedUser,
        title: "A session outlives the deletion of a user that is created again",
        tier: Tier::Canary,
        scenario: "deleted_user_loses_its_sessions",
        properties: &[CREDENTIALS_REVOKED],
    },
    // The leader stays active while a quorum has responded within an election timeout, because those
    // voters vote for no other candidate during that time. A voter that restarts does not remember its
    // last response. If it votes at once, two controllers are active, and the first serves metadata
    // that the second has already changed.
    PlantedBug {
        bug: Bug::VoteImmediatelyAfterRestart,
        title: "A restarted controller votes immediately",
        tier: Tier::A,
        scenario: "restarted_voter_respects_leader_lease",
        properties: &[ELECTION_SAFETY, METADATA_LINEARIZABLE],
    },
    // A broker loses power and returns before its session expires. The controller takes it for the
    // previous process, so it stays in the ISR without its unsynced records. Every start must register
    // again, with the broker epoch of the last clean shutdown if there was one, so that no two
    // processes serve with the same broker epoch.
    PlantedBug {
        bug: Bug::RestartedBrokerKeepsRegistration,
        title: "A restarted broker keeps its registration",
        tier: Tier::A,
        scenario: CLUSTER_SWARM,
        properties: &[EPOCHS_INCREASE, REPLICAS_CONVERGE, ACKED_DURABLE, LEADER_COMPLETENESS],
    },
    // A change is committed on two of three controllers. One of them gets an empty disk while the
    // other is briefly down. The wiped voter and the third controller form a quorum that lacks the
    // change. In KIP-853, such a voter has a new identity, which the quorum must admit first.
    PlantedBug {
        bug: Bug::WipedVoterVotes,
        title: "A controller that lost its disk votes immediately",
        tier: Tier::A,
        scenario: "wiped_voter_does_not_elect_stale_controller",
        properties: &[METADATA_LOG_DURABLE, STATE_MACHINE_SAFETY, ACKED_CHANGE_DURABLE],
    },
    // A tool changes a configuration through one broker and reads it back through another, which has
    // not applied the change yet. The acknowledged change appears to be lost. Apache Kafka behaves
    // this way, and its tools wait and retry.
    PlantedBug {
        bug: Bug::DescribeConfigsSkipsReadBarrier,
        title: "DescribeConfigs skips the read barrier",
        tier: Tier::Canary,
        scenario: "config_change_is_visible_on_all_brokers",
        properties: &[METADATA_LINEARIZABLE],
    },
    // One follower's report is enough to fence a broker.
    // A broker that the controller cannot reach also has a broken link to one follower. The controller
    // believes that follower, although another one still gets responses, and deposes a leader that is
    // serving its clients. A response to any witness must refute the others' reports.
    PlantedBug {
        bug: Bug::OneWitnessFencesBroker,
        title: "One follower's report fences a responsive broker",
        tier: Tier::Canary,
        scenario: "one_broken_link_deposes_no_leader",
        properties: &[NO_FALSE_FAILOVER],
    },
    // A leader that is removed from the voters stays the active controller.
    // openraft lets an observer lead. An operator who removes a controller in order to switch it off
    // would then cause an unplanned failover. The leader must fall silent once its removal is committed
    // (Ongaro 2014, section 4.2.2).
    PlantedBug {
        bug: Bug::RemovedLeaderStaysActive,
        title: "A removed voter stays the active controller",
        tier: Tier::A,
        scenario: "removed_leader_hands_over",
        properties: &[CONTROLLER_ELECTED],
    },
    // A leader needs no acknowledgement for its lease whenever the quorum has one voter.
    // That voter is another controller while the leader of two voters removes itself. If the two are
    // then cut off from each other, the other elects itself, and both are active.
    PlantedBug {
        bug: Bug::LeaseAssumesSoleVoterIsLeader,
        title: "A leader that is removing itself keeps its lease without the remaining voter",
        tier: Tier::A,
        scenario: "leader_cut_off_during_its_removal_loses_its_lease",
        properties: &[ELECTION_SAFETY],
    },
    // A replica that left the ISR after the survivor's last entry lacks committed records. As the leader
    // it makes the other replicas truncate them.
    PlantedBug {
        bug: Bug::RecoveryTrustsStaleIsr,
        title: "A recovery elects leaders from its stale ISR",
        tier: Tier::A,
        scenario: "stale_survivor_elects_the_most_complete_log",
        properties: &[ACKED_DURABLE, LEADER_COMPLETENESS],
    },
    // After a crash, the high watermark of a returning broker no longer shows that its last records were
    // committed, so it truncates them without setting them aside.
    PlantedBug {
        bug: Bug::RecoveryElectionNotLossy,
        title: "A recovery does not record its elections as lossy",
        tier: Tier::A,
        scenario: "lost_broker_returns_and_sets_its_records_aside",
        properties: &[LAST_COPY_KEPT, ACKED_RECORDS_PRESENT],
    },
    // The blocks that the lost entries allocated are allocated again. A partition then takes the batches
    // of a new producer for duplicates of an earlier one's.
    PlantedBug {
        bug: Bug::RecoveryKeepsProducerIds,
        title: "A recovery does not advance the producer ids",
        tier: Tier::A,
        scenario: "old_backup_is_restored_and_loses_no_log",
        properties: &[EPOCHS_INCREASE],
    },
    // It takes a topic that was created after the backup for one that was deleted.
    PlantedBug {
        bug: Bug::RecoveryDeletesUnknownLogs,
        title: "A broker deletes the logs that recovered metadata lacks",
        tier: Tier::A,
        scenario: "old_backup_is_restored_and_loses_no_log",
        properties: &[ACKED_RECORDS_PRESENT],
    },
    // If a majority of the old controllers returns, two quorums then elect leaders for one partition.
    PlantedBug {
        bug: Bug::BrokerAcceptsOlderGeneration,
        title: "A broker follows the controllers of an older generation",
        tier: Tier::A,
        scenario: "old_controllers_return_and_stop",
        properties: &[PUBLISHED_PREFIX],
    },
    // The balancer rebuilds the replicas of a broker as soon as it is fenced.
    // Every rolling restart then copies each broker's data twice: away from it, and back. The balancer
    // must wait for `ottla.balancer.broker.gone.ms`.
    PlantedBug {
        bug: Bug::BalancerReactsToRestart,
        title: "The balancer rebuilds the replicas of a broker that only restarts",
        tier: Tier::Canary,
        scenario: "balancer_ignores_rolling_restart",
        properties: &[BALANCER_RESTRAINT],
    },
    // The balancer goes on while a rack or over a third of the brokers is down.
    // It then copies a large part of the cluster's data to the brokers that already carry the extra
    // load, although the outage will probably end for all brokers at once.
    PlantedBug {
        bug: Bug::BalancerIgnoresOutage,
        title: "The balancer rebuilds replicas while a rack is down",
        tier: Tier::Canary,
        scenario: "balancer_pauses_while_a_rack_is_down",
        properties: &[BALANCER_RESTRAINT],
    },
    // A broker uses any controller that has its cluster id.
    // A node that was formatted again as its own quorum has none of the topics. A broker that applies its
    // metadata gives up every log.
    PlantedBug {
        bug: Bug::BrokerFollowsOtherQuorum,
        title: "A broker follows a controller of another quorum",
        tier: Tier::A,
        scenario: "stranger_at_a_controllers_address_stops_no_node",
        properties: &[PUBLISHED_PREFIX],
    },
    // The active controller gets no responses from itself, so it takes its own clone for itself after
    // a move. The other nodes then send their requests to the clone.
    PlantedBug {
        bug: Bug::CloneTakesVotersAddress,
        title: "A clone takes the address of a running voter",
        tier: Tier::A,
        scenario: "cloned_voter_takes_no_address",
        properties: &[ELECTION_SAFETY],
    },
    // A spare node that was recovered from a backup then stops every healthy controller, for good.
    PlantedBug {
        bug: Bug::ControllerYieldsToDrill,
        title: "A controller stops for a generation that no broker has joined",
        tier: Tier::A,
        scenario: "drill_stops_no_controller",
        properties: &[CONTROLLER_ELECTED],
    },
    // One connection to a spare node is then enough to leave a healthy quorum, which stops in turn.
    PlantedBug {
        bug: Bug::BrokerJoinsDrill,
        title: "A broker joins a newer generation while its own quorum works",
        tier: Tier::A,
        scenario: "brokers_refuse_a_drill_at_a_controllers_address",
        properties: &[PUBLISHED_PREFIX, CONTROLLER_ELECTED],
    },
    // A controller keeps its connection to a node that refuses to be the voter at that address.
    // The connection is healthy, so the name is never resolved again, and no leader is elected.
    PlantedBug {
        bug: Bug::RaftKeepsWrongPeer,
        title: "A controller keeps its connection to the wrong voter",
        tier: Tier::A,
        scenario: "nodes_recover_from_swapped_addresses",
        properties: &[CONTROLLER_ELECTED],
    },
    // The operator is told that the cluster survives a loss, after which producers fail.
    PlantedBug {
        bug: Bug::RehearsalIgnoresMinIsr,
        title: "A rehearsal ignores the minimum ISR",
        tier: Tier::A,
        scenario: "rehearsal_swarm",
        properties: &[REHEARSAL_HOLDS],
    },
    // No promise of such a rehearsal is ever broken, so only the exact comparison finds it.
    PlantedBug {
        bug: Bug::RehearsalOnlyWarns,
        title: "A rehearsal warns of every partition that loses a replica",
        tier: Tier::A,
        scenario: "rehearsal_swarm",
        properties: &[REHEARSAL_HOLDS],
    },
];
