#![doc = include_str!("../README.md")]

mod create;
mod cut;
mod error;
mod groups;
mod meter;
mod packs;
mod prune;
mod repository;
mod restore;
mod schemas;
#[cfg(test)]
mod tests;
mod verify;
mod walk;

pub use archive;
pub use create::{CreateOptions, create};
pub use error::Error;
pub use meter::{Meter, Progress, Stage};
pub use prune::{PruneReport, prune};
pub use repository::{Backup, BadObject, Catalog, Repository, Selector};
pub use restore::{RestoreOptions, RestoreReport, RestoredTopic, TopicChoice, restore};
pub use schemas::restore_schemas;
pub use verify::{VerifyReport, verify};
