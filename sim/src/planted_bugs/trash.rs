//! The planted bugs of the trash.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{LAST_COPY_KEPT, UNDELETE_RESTORES};

pub(super) const BUGS: &[PlantedBug] = &[
    // After a lossy election, it may have the only copy of acknowledged records.
    PlantedBug {
        bug: Bug::RemovedReplicaSkipsTrash,
        title: "A removed replica is deleted although the leader may lack its records",
        tier: Tier::Canary,
        scenario: "trash_keeps_lost_and_deleted_records_until_they_expire",
        properties: &[LAST_COPY_KEPT],
    },
    // The undelete then succeeds, and brings back an empty topic.
    PlantedBug {
        bug: Bug::DeletedTopicSkipsTrash,
        title: "A broker erases the log of a topic that can be undeleted",
        tier: Tier::Canary,
        scenario: "undelete_applies_the_outcomes_of_transactions",
        properties: &[LAST_COPY_KEPT],
    },
    // The undeleted topic lacks the records that only the bucket had.
    PlantedBug {
        bug: Bug::DeletionPurgesObjects,
        title: "The deletion of a tiered topic starts the purge of its objects",
        tier: Tier::Canary,
        scenario: "deleted_topic_keeps_its_objects_until_its_purge",
        properties: &[LAST_COPY_KEPT],
    },
    // The transaction has then taken effect in its other partitions only.
    PlantedBug {
        bug: Bug::UndeleteIgnoresOutcomes,
        title: "A restored log aborts a transaction whose commit was recorded",
        tier: Tier::Canary,
        scenario: "undelete_applies_the_outcomes_of_transactions",
        properties: &[UNDELETE_RESTORES],
    },
    // After the undelete, every group starts from its `auto.offset.reset`.
    PlantedBug {
        bug: Bug::DeletionDropsGroupOffsets,
        title: "The deletion of a topic removes its groups' offsets for good",
        tier: Tier::Canary,
        scenario: "undelete_returns_the_positions_of_groups",
        properties: &[UNDELETE_RESTORES],
    },
];
