//! Restores a backup into a running cluster. All progress is in that cluster, so a second run continues the first.

use std::time::Duration;

use archive::Note;
use client::Cluster;
use protocol::{GroupId, TopicName, acl::Acl};

use crate::{Backup, Error, Meter, Repository};

/// One topic to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicChoice {
    /// Its name in the backup.
    pub source: TopicName,
    /// Its name in the cluster.
    pub target: TopicName,
}

/// The options of [`restore`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Empty for the whole backup. Otherwise no users, quotas or configs of the cluster return, and only these topics'
    /// ACLs.
    pub topics: Vec<TopicChoice>,
    /// `None` keeps each topic's own, up to the number of brokers.
    pub replication_factor: Option<i16>,
    /// Whether groups get their positions in the topics that keep their names.
    pub restores_groups: bool,
    /// Whether ACLs return.
    pub restores_acls: bool,
    /// Whether schemas return. If not, clashing ids are not looked for.
    pub restores_schemas: bool,
    /// Whether a partial backup, or one whose cut has failed, may be restored.
    pub accepts_inconsistent: bool,
    /// Makes every check of the plan, and changes nothing.
    pub is_dry_run: bool,
    /// The longest wait without progress.
    pub timeout: Duration,
}

impl Default for RestoreOptions {
    fn default() -> Self {
        Self {
            topics: Vec::new(),
            replication_factor: None,
            restores_groups: true,
            restores_acls: true,
            restores_schemas: true,
            accepts_inconsistent: false,
            is_dry_run: false,
            timeout: Duration::from_secs(60),
        }
    }
}

/// The result of [`restore`]. In a dry run, it has the things that would return.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreReport {
    /// Sorted by their names in the cluster.
    pub topics: Vec<RestoredTopic>,
    /// The groups that got positions.
    pub groups: Vec<GroupId>,
    /// The ACLs that the cluster lacked.
    pub acls: Vec<Acl>,
    /// The names of the users.
    pub users: Vec<String>,
    /// The number of entities that got quotas.
    pub quota_count: usize,
    /// The number of resources, other than topics, that got configs.
    pub config_count: usize,
    /// Whether the cluster lacked any schemas.
    pub has_new_schemas: bool,
    /// The things that were left out, or that the cluster already has with another value.
    pub notes: Vec<Note>,
}

/// One topic of a [`RestoreReport`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RestoredTopic {
    /// Its names.
    pub choice: TopicChoice,
    /// The number of its partitions.
    pub partition_count: usize,
    /// The size of its batches in the backup.
    pub bytes: u64,
    /// The transactions that were open at the cut, counted in each partition. 0 in a dry run.
    pub aborted_transactions: u64,
    /// Whether an earlier run had finished it, so that this one left it alone.
    pub was_finished: bool,
}

/// Restores a backup from [`Repository::select`]. Success means that every batch is verified and committed, the open
/// transactions are aborted, and the topics are open to clients.
///
/// # Errors
/// [`Error::Refused`] before any change, if a topic exists or a schema id clashes. [`Error::Object`] names a missing or
/// damaged object. After any error the unfinished topics stay closed.
pub async fn restore(
    cluster: &Cluster,
    repository: &Repository,
    backup: &Backup,
    options: &RestoreOptions,
    meter: &Meter,
) -> Result<RestoreReport, Error> {
    todo!("package restore")
}
