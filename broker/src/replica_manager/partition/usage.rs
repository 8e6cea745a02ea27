//! A replica's disk usage and backlogs, for metrics.

use protocol::DirectoryId;
use storage::CleanerBacklog;

use super::Partition;

/// The sizes of one replica at one time.
#[derive(Debug)]
pub(crate) struct ReplicaUsage {
    pub(crate) directory: DirectoryId,
    pub(crate) bytes: u64,
    pub(crate) cleaner: CleanerBacklog,
    /// The records between the last stable offset and the high watermark. 0 on a follower.
    pub(crate) unstable_records: i64,
}

impl Partition {
    pub(crate) fn usage(&self) -> ReplicaUsage {
        let state = self.state();
        let replica = &state.replica;
        ReplicaUsage {
            directory: self.log_dir.id(),
            bytes: state.log.size_in_bytes(),
            cleaner: state.log.cleaner_backlog(),
            unstable_records: match replica.leader() {
                Ok(_) => replica.high_watermark().0 - replica.last_stable_offset().0,
                Err(_) => 0,
            },
        }
    }
}
