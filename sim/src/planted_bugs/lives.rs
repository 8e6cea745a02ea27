//! The planted bugs that take two lives of a cluster for one.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{
    ACKED_RECORDS_PRESENT, LAST_COPY_KEPT, LIVES_ISOLATED, RESTORE_MATCHES, SCHEMAS_KEPT,
    UNIQUE_PRODUCER_IDS,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // A rehearsal of the recovery then replaces the manifests of the running cluster.
    PlantedBug {
        bug: Bug::RecoveryWritesWithoutTakeover,
        title: "A recovered cluster writes to the bucket before the operator finishes the recovery",
        tier: Tier::Canary,
        scenario: "old_backup_swarm",
        properties: &[LIVES_ISOLATED],
    },
    // After the loss of all disks, that upload has the last copy of the schemas or the offsets.
    PlantedBug {
        bug: Bug::UploadReplacesUnread,
        title: "An upload deletes its predecessors unread",
        tier: Tier::Canary,
        scenario: "lost_disks_swarm",
        properties: &[LAST_COPY_KEPT, SCHEMAS_KEPT],
    },
    // The newest topic of a name wins, which is the stray cluster's.
    PlantedBug {
        bug: Bug::RestoreMixesLives,
        title: "A restore takes all lives of a cluster id for one",
        tier: Tier::Canary,
        scenario: "stray_life_swarm",
        properties: &[RESTORE_MATCHES],
    },
    // A restore then returns records that nobody can decode.
    PlantedBug {
        bug: Bug::NewStoreLacksUploads,
        title: "A new bucket does not get the schemas and offsets that have not changed",
        tier: Tier::Canary,
        scenario: "lost_store_swarm",
        properties: &[RESTORE_MATCHES],
    },
    // Only after a clean stop: an uncleanly elected leader has always waited for the bucket.
    PlantedBug {
        bug: Bug::RolledBackLogYieldsToBucket,
        title: "A leader on rolled-back disks takes writes at offsets that the bucket has",
        tier: Tier::A,
        scenario: "rollback_swarm",
        properties: &[ACKED_RECORDS_PRESENT, LIVES_ISOLATED],
    },
    // Its consumers skip to the local start offset.
    PlantedBug {
        bug: Bug::RecoverySkipsRemoteLogs,
        title: "An adopted topic does not find its records in the bucket",
        tier: Tier::Canary,
        scenario: "old_backup_swarm",
        properties: &[ACKED_RECORDS_PRESENT],
    },
    // A partition drops the batches of one producer as duplicates of the other's.
    PlantedBug {
        bug: Bug::ClustersShareProducerIds,
        title: "A standby gives out the producer ids of its primary",
        tier: Tier::Canary,
        scenario: "way_back_swarm",
        properties: &[UNIQUE_PRODUCER_IDS],
    },
    // Copied records may carry that id, and are then decoded with another schema.
    PlantedBug {
        bug: Bug::TakeoverReusesSchemaIds,
        title: "After a failover, the registry gives out an id that the primary has used",
        tier: Tier::Canary,
        scenario: "way_back_swarm",
        properties: &[SCHEMAS_KEPT],
    },
    // The old primary then gives the standby's ids to other schemas.
    PlantedBug {
        bug: Bug::ExclusionHidesSchemaIds,
        title: "A mirror that excludes `_schemas` does not compare the schema ids",
        tier: Tier::Canary,
        scenario: "way_back_swarm",
        properties: &[SCHEMAS_KEPT],
    },
];
