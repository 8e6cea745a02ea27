//! Decides which manifests and checkpoints `prune` deletes.

use std::time::Duration;

use protocol::Timestamp;

use crate::{Manifest, Root};

/// How long roots are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// For a backup, from its cut.
    pub backups: Duration,
    /// For all checkpoints of a run, from its last one.
    pub checkpoints: Duration,
}

/// The roots to delete, in that order: a run's checkpoint 0 precedes its others. The newest backup, the newest complete
/// one, and the newest that is complete and consistent are never among them.
#[must_use]
pub fn expired_roots(roots: &[(Root, Manifest)], keep: Keep, now: Timestamp) -> Vec<Root> {
    todo!("package store")
}
