//! The planted bugs of the schema registry.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::SCHEMAS_KEPT;

pub(super) const BUGS: &[Definition] = &[
    // Two registrations then get the same id.
    Definition {
        bug: Bug::RegistryIgnoresUncommitted,
        title: "The registry decides a change without the uncommitted ones",
        tier: Tier::A,
        scenario: "registry_swarm",
        properties: &[SCHEMAS_KEPT],
    },
    // A deserializer does not retry that error, and fails on a valid record.
    Definition {
        bug: Bug::RegistryServesStaleState,
        title: "A broker denies a schema before it has caught up",
        tier: Tier::A,
        scenario: "registry_swarm",
        properties: &[SCHEMAS_KEPT],
    },
];
