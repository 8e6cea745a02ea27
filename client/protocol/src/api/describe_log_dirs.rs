//! DescribeLogDirs (key 35): a broker's log directories, with the replicas in each and their sizes
//! (KIP-113).
//!
//! | version | change |
//! |---|---|
//! | 2 | flexible |
//! | 3 | a top-level error code |
//! | 4 | total and usable bytes of the volume (KIP-827) |
//! | 5 | whether a directory is cordoned (KIP-1066) |

use crate::{ErrorCode, PartitionIndex, TopicName};

crate::api! {
    key DescribeLogDirs, versions 1..=5, flexible 2..;

    /// The partitions to describe.
    request DescribeLogDirsRequest {
        /// Null = all partitions.
        topics: Option<Vec<DescribableLogDirTopic>> { 1.. },
    }

    struct DescribableLogDirTopic {
        topic: TopicName { 1.. },
        partitions: Vec<PartitionIndex> { 1.. },
    }

    /// One result for each directory.
    response DescribeLogDirsResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 3.. },
        results: Vec<DescribeLogDirsResult> { 1.. },
    }

    struct DescribeLogDirsResult {
        error_code: ErrorCode { 1.. },
        log_dir: String { 1.. },
        topics: Vec<DescribeLogDirsTopic> { 1.. },
        /// The size of the volume; -1 = unknown.
        total_bytes: i64 { 4.., default -1 },
        usable_bytes: i64 { 4.., default -1 },
        /// Whether the directory takes no new replicas.
        is_cordoned: bool { 5.. },
        /// Ottla's extension: free space is below `ottla.log.dir.free.bytes.min`, so produce requests are refused.
        is_full: bool { 4.., tag 10000 },
        /// Ottla's extension: the directories with records that were set aside before a truncation.
        set_aside: Vec<SetAsideRecords> { 4.., tag 10001 },
    }

    struct SetAsideRecords {
        path: String { 4.. },
        bytes: i64 { 4.. },
        /// When the broker deletes the directory; -1 = never.
        expires_at_ms: i64 { 4.., default -1 },
    }

    struct DescribeLogDirsTopic {
        name: TopicName { 1.. },
        partitions: Vec<DescribeLogDirsPartition> { 1.. },
    }

    struct DescribeLogDirsPartition {
        partition_index: PartitionIndex { 1.. },
        /// The size of the log, in bytes.
        partition_size: i64 { 1.. },
        /// The distance from the log end offset up to the high watermark, or 0. For a future
        /// replica, the distance up to the current replica's log end offset.
        offset_lag: i64 { 1.. },
        /// Whether this is a future replica that is being moved to this directory.
        is_future_key: bool { 1.. },
    }
}
