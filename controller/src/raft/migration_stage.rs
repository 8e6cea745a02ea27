//! Keeps a node with old metadata out of Raft, and then out of service: see [`crate::upgrade`].

use super::Quorum;

/// How far a node whose metadata needs a migration may go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum MigrationStage {
    /// It neither votes, campaigns nor follows a leader.
    #[default]
    Held,
    /// It takes part in Raft, but is not active if it is elected.
    Voting,
    /// It has saved the metadata as the leader of this term, and so may propose the migration.
    BackedUp { term: u64 },
}

impl Quorum {
    pub(crate) fn set_migration_stage(&self, stage: MigrationStage) {
        *self.migration_stage.lock() = stage;
    }

    /// Whether this node stays out of Raft. A newcomer does not, since it has no vote, and its image
    /// is not the cluster's yet.
    pub(crate) fn is_held(&self) -> bool {
        self.published.current().image.needs_migration()
            && *self.migration_stage.lock() == MigrationStage::Held
            && !self.is_catching_up()
    }

    /// Whether the leader of this term may decide anything.
    pub(super) fn may_decide_in(&self, term: u64) -> bool {
        !self.published.current().image.needs_migration()
            || *self.migration_stage.lock() == MigrationStage::BackedUp { term }
    }
}
