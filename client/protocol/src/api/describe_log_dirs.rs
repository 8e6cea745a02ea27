//! DescribeLogDirs (key 35): which logs are in which directory of a broker, and how large they are (KIP-113).
//!
//! | version | change |
//! |---|---|
//! | 2 | flexible |
//! | 3 | an error for the whole request |
//! | 4 | how large the volume is, and how much of it is free (KIP-827) |

use crate::{ErrorCode, PartitionIndex, TopicName};

crate::api! {
    key DescribeLogDirs, versions 1..=4, flexible 2..;

    /// Asks a broker for the logs of some partitions, or of all.
    request DescribeLogDirsRequest {
        /// Null = all.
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
        /// Of the whole volume; -1 = not known.
        total_bytes: i64 { 4.., default -1 },
        usable_bytes: i64 { 4.., default -1 },
        /// Ottla's extension: free space is below `ottla.log.dir.free.bytes.min`, so produce requests are refused.
        is_full: bool { 4.., tag 10000 },
    }

    struct DescribeLogDirsTopic {
        name: TopicName { 1.. },
        partitions: Vec<DescribeLogDirsPartition> { 1.. },
    }

    struct DescribeLogDirsPartition {
        partition_index: PartitionIndex { 1.. },
        /// In bytes.
        partition_size: i64 { 1.. },
        /// How many committed records the log lacks.
        offset_lag: i64 { 1.. },
        /// Whether it's on its way into this directory.
        is_future_key: bool { 1.. },
    }
}
