//! The planted bugs of the schema registry.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::SCHEMAS_KEPT;

pub(super) const BUGS: &[PlantedBug] = &[
    // Two registrations then get the same id.
    PlantedBug {
        bug: Bug::RegistryIgnoresUncommitted,
        title: "The registry decides a change without the uncommitted ones",
        tier: Tier::A,
        scenario: "registry_swarm",
        properties: &[SCHEMAS_KEPT],
    },
    // A deserializer does not retry that error, and fails on a valid record.
    PlantedBug {
        bug: Bug::RegistryServesStaleState,
        title: "A broker denies a schema before it has caught up",
        tier: Tier::A,
        scenario: "registry_swarm",
        properties: &[SCHEMAS_KEPT],
    },
];
