//! The planted bugs of share groups.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{
    DEAD_LETTERS_MATCH, DELIVERY_COUNTS, GROUP_PROGRESS, NO_DELIVERY_AFTER_ACCEPT,
    NO_RECORD_SKIPPED, ONE_RECORD_HOLDER,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // Acquisition is not stored, so the records that members held at a failover are in no stored
    // range. A new leader must deliver them, although finished ranges follow (KAFKA-18494).
    PlantedBug {
        bug: Bug::ShareHolesFinishedOnLoad,
        title: "A new leader treats the holes between stored ranges as finished",
        tier: Tier::A,
        scenario: "held_records_are_delivered_after_leader_crash",
        properties: &[NO_RECORD_SKIPPED],
    },
    // The accept exists only in the leader's memory, so the next leader delivers the record again.
    // KAFKA-19436 also acted on a write that was still under way.
    PlantedBug {
        bug: Bug::ShareAckBeforeStore,
        title: "An acknowledgement is confirmed before the share coordinator has stored it",
        tier: Tier::A,
        scenario: "unstored_accept_is_not_confirmed",
        properties: &[NO_DELIVERY_AFTER_ACCEPT],
    },
    // The expiry of the last attempt's lock makes the record available, so one that hangs its
    // consumers never reaches the dead-letter topic (KAFKA-19476).
    PlantedBug {
        bug: Bug::LockExpiryIgnoresDeliveryLimit,
        title: "A record whose lock expires is delivered beyond the delivery limit",
        tier: Tier::A,
        scenario: "expired_record_is_dead_lettered_at_the_limit",
        properties: &[DELIVERY_COUNTS],
    },
    // A record that crashes its consumer then never reaches the delivery limit (KAFKA-19972).
    PlantedBug {
        bug: Bug::SessionCloseTakesBackDelivery,
        title: "The end of a share session takes back the delivery counts of its records",
        tier: Tier::A,
        scenario: "closed_share_session_releases_its_records",
        properties: &[DELIVERY_COUNTS],
    },
    // The closed session's later records stay locked until their locks expire (KAFKA-19953).
    PlantedBug {
        bug: Bug::ReleaseStopsAtOtherMember,
        title: "The release at the end of a share session stops at another member's record",
        tier: Tier::A,
        scenario: "closed_share_session_releases_its_records",
        properties: &[DELIVERY_COUNTS],
    },
    // A member that has reconnected loses its locks, and its acknowledgements fail (KAFKA-19950).
    PlantedBug {
        bug: Bug::OldConnectionEndsShareSession,
        title: "The close of a member's old connection ends its new share session",
        tier: Tier::A,
        scenario: "share_session_outlives_its_old_connection",
        properties: &[ONE_RECORD_HOLDER],
    },
    // The fetch waits for its whole `MaxWaitMs` beside records that it could acquire (KAFKA-19227).
    PlantedBug {
        bug: Bug::ShareFetchMissesFreedLimit,
        title: "A waiting ShareFetch is not woken when the limit admits records again",
        tier: Tier::A,
        scenario: "waiting_share_fetch_wakes_below_the_limit",
        properties: &[GROUP_PROGRESS],
    },
    // The deposed leader confirms an accept that its successor does not know, so the record is
    // delivered again. KAFKA-19456 also weakened the epochs of writes.
    PlantedBug {
        bug: Bug::ShareWriteSkipsLeaderEpoch,
        title: "The share coordinator stores the write of a deposed leader",
        tier: Tier::A,
        scenario: "deposed_leader_neither_delivers_nor_confirms",
        properties: &[NO_DELIVERY_AFTER_ACCEPT],
    },
    // A share group starts a subscribed topic's new partition at `latest`.
    // The group skips the records that were written before its first fetch of that partition
    // (KAFKA-20742).
    PlantedBug {
        bug: Bug::NewSharePartitionStartsAtLatest,
        title: "A share group starts a subscribed topic's new partition at latest",
        tier: Tier::A,
        scenario: "new_partition_is_shared_from_its_start",
        properties: &[NO_RECORD_SKIPPED],
    },
    // A member that dies during the failover keeps its partitions, and no other member gets them
    // (KAFKA-18931).
    PlantedBug {
        bug: Bug::LoadedShareMemberNeverExpires,
        title: "A share group member that a new coordinator loads has no session timer",
        tier: Tier::A,
        scenario: "loaded_share_member_expires",
        properties: &[GROUP_PROGRESS],
    },
    // Only a write tells a leader that the state was replaced. Without one before a session's first
    // fetch, the group skips the records that it was reset to. KAFKA-20910 has the same effect.
    PlantedBug {
        bug: Bug::AlteredOffsetsKeepOldState,
        title: "A leader serves new share sessions from the state before an offset change",
        tier: Tier::A,
        scenario: "altered_share_offset_replaces_the_loaded_state",
        properties: &[NO_RECORD_SKIPPED],
    },
    // The start offset that `latest` resolves to is not stored.
    // An idle consumer that reconnects resolves `latest` again, and skips the records in between, as
    // in Kafka 4.4.
    PlantedBug {
        bug: Bug::LatestStartOffsetNotStored,
        title: "The start offset that latest resolves to is not stored",
        tier: Tier::A,
        scenario: "idle_share_group_skips_no_record",
        properties: &[NO_RECORD_SKIPPED],
    },
    // A record that is rejected while its dead-letter topic is missing or unavailable is lost, as in
    // Kafka 4.4.
    PlantedBug {
        bug: Bug::FailedDeadLetterDropped,
        title: "A record is finished although its dead-letter write has failed",
        tier: Tier::A,
        scenario: "rejected_record_waits_for_its_dead_letter_topic",
        properties: &[DEAD_LETTERS_MATCH],
    },
    // Acquisition writes nothing, so nothing else fences a deposed leader. It delivers records whose
    // accept its successor has confirmed.
    PlantedBug {
        bug: Bug::DeposedLeaderDelivers,
        title: "A leader acquires records without confirming its leadership",
        tier: Tier::A,
        scenario: "deposed_leader_neither_delivers_nor_confirms",
        properties: &[NO_DELIVERY_AFTER_ACCEPT],
    },
];
