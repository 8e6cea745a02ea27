#![doc = include_str!("../README.md")]

mod checksums;
mod clean_shutdown;
mod cleaner;
mod config;
mod deleted_files;
pub mod disk;
mod error;
mod file_range;
pub mod formats;
mod journal;
mod leader_epoch_cache;
mod log;
mod log_dir;
mod meta_properties;
mod no_wait;
mod offset_checkpoint;
mod offset_index;
mod page_tracker;
mod partition_metadata;
mod producer_snapshot;
mod range_set;
mod read_buffer;
mod recent_epochs;
mod replay;
mod retention_record;
mod scan;
mod segment;
mod segment_file;
mod sparse_index;
mod time_index;
pub mod trash;
mod txn_index;
mod walk;

pub use cleaner::{CleanedSegment, Cleaner, CleanerStep, LogToClean};
pub use config::{LogConfig, RecoveryConfig};
pub use deleted_files::DeletedFiles;
pub use error::Error;
pub use file_range::{FileRange, RangeCheck};
pub use journal::{Journal, JournalSync};
pub use leader_epoch_cache::{EpochEnd, EpochEntry, LeaderEpochCache};
pub use log::{
    AgeLookup, BootCheckpoint, CheckOutcome, ChecksumJob, CleanerBacklog, CopyProgress, CopySource,
    DeletionJob, ExpiredSegments, Fetched, FirstBatch, HoleSearch, Log, LogCopy, Repair,
    RepairPlan, RepairStep, RollJob, SearchOutcome, SegmentCheck, SegmentSummary, Slice,
    SnapshotRead, StartJob, StartReason, SwapJob, SwitchFailure, SyncJob, TimestampOffset,
    TimestampSearch, ZeroCopy, ZeroCopyTerms,
};
pub use log_dir::{FoundLogs, LogDir, MoveDir, MoveRole, Removal, StoppedLog, StoppedLogDir};
pub use meta_properties::MetaProperties;
pub use no_wait::NoWaitScope;
pub use producer_snapshot::{EncodedSnapshot, ProducerState};
pub use properties;
pub use read_buffer::{ReadBuffer, idle_buffer_bytes, limit_idle_buffers, release_idle_buffers};
pub use replay::{Replay, read_marker};
pub use trash::LogExtent;
pub use txn_index::{AbortedLookup, AbortedTxn};
pub use walk::Hole;
