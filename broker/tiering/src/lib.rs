#![doc = include_str!("../README.md")]

mod batches;
mod deletion;
mod descent;
mod download;
mod identity;
mod key;
mod lineage;
mod log_search;
mod lost_offsets;
mod manifest;
pub mod restore;
mod retention;
mod rollback;
mod sealed;
mod segment_index;
mod store;
mod sweep;
#[cfg(test)]
mod test_data;
mod topic_list;
mod trash;
mod truncation;
mod uploads;

pub use batches::{
    BatchLimits, first_at_or_after, max_timestamp, select_batches, too_large_first_batch,
};
pub use deletion::DeletionMarker;
pub use descent::{Ancestry, Descent, Upload};
pub use download::{ReadRate, batches_in_prefix};
pub use identity::{Heartbeat, StoreIdentity};
pub use key::{Directory, Kind, ObjectId, ObjectKey, log_prefix};
pub use lineage::{
    FollowerLog, FollowerStart, Lineage, LocalLog, SnapshotLocation, TieredStart, follower_start,
};
pub use log_search::LogSearch;
pub use lost_offsets::LostOffsets;
pub use manifest::{
    ConfigEntry, Entry, EpochStart, Location, Manifest, Origin, Page, TopicDescription,
};
pub use retention::{CopyLag, Retention, copy_backlog, is_roll_due, local_start, next_to_copy};
pub use rollback::{
    BatchDigest, Histories, OtherHistory, Overlap, Probe, Reconciliation, Standing,
};
pub use sealed::{Damaged, seal, unseal};
pub use segment_index::{AbortedRange, CHUNKS_PER_PART, Chunk, SegmentIndex};
pub use store::{
    DELETE_KEYS_MAX, Listing, ObjectStore, Progress, StoreError, StoreErrorKind, StoreFuture,
};
pub use sweep::{Sweep, SweepScope, Verdict};
pub use topic_list::{ListedTopic, TopicsUpload};
pub use trash::{TrashedRange, Trashing};
pub use uploads::{
    CommittedOffset, GroupOffsets, OffsetsUpload, SchemasRecord, SchemasUpload, UploadDirectory,
    UploadKind,
};
