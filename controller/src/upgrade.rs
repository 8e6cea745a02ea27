//! Moves a cluster to a higher `metadata.version`.
//!
//! | module | job |
//! |---|---|
//! | `survey` | finds the levels that the other controllers support |
//! | `migration` | raises metadata from before the previous release, once no older node runs |
//! | `automatic` | raises the previous release's level, a week after all nodes run this one |

pub(crate) mod automatic;
pub(crate) mod migration;
pub(crate) mod survey;

pub use migration::{MIGRATION_ADVICE, MigrationBackup};
