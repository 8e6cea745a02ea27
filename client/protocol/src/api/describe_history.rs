//! DescribeHistory (key 10064, an Ottla extension): the samples of traffic and lag that one broker
//! keeps for the console's charts.
//!
//! Samples fall on multiples of their interval since the Unix epoch, so those of all brokers line up.

use crate::{ErrorCode, GroupId, TopicId};

/// The bytes that producers wrote in an interval.
pub const BYTES_IN: i8 = 0;
/// The bytes that consumers read in an interval.
pub const BYTES_OUT: i8 = 1;
/// The records that producers wrote in an interval.
pub const RECORDS_IN: i8 = 2;
/// A group's lag in one topic, in records.
pub const LAG: i8 = 3;
/// The number of brokers that were serving in an interval, with the responding one. A sum of fewer
/// brokers' traffic is partial.
pub const BROKERS: i8 = 4;

/// The value of an interval without a sample.
pub const UNKNOWN: i64 = -1;

crate::api! {
    key DescribeHistory, versions 0..=0, flexible 0..;

    /// Selects the lag of a group, the traffic of a topic, or else the broker's whole traffic. It
    /// needs Describe on the group, the topic or the cluster.
    request DescribeHistoryRequest {
        group_id: Option<GroupId> { 0.. },
        /// Zero selects no topic. It is ignored with a `group_id`.
        topic_id: TopicId { 0.. },
        /// The length of an interval. One that the broker does not keep gets INVALID_REQUEST.
        interval_ms: i32 { 0.. },
        /// The end of the first interval, in milliseconds since the Unix epoch.
        first_timestamp: i64 { 0.. },
        /// The number of intervals. More than the broker keeps get INVALID_REQUEST.
        count: i32 { 0.. },
    }

    /// There are no series if the broker takes no samples, or has none of the group.
    response DescribeHistoryResponse {
        error_code: ErrorCode { 0.. },
        /// Whether samples of the selection may be missing because the broker reached a limit.
        is_limited: bool { 0.. },
        series: Vec<HistorySeries> { 0.. },
    }

    struct HistorySeries {
        /// One of this module's constants. A client skips a measure that it does not know.
        measure: i8 { 0.. },
        /// The topic of a lag. Zero is the series of no topic, which is 0 wherever the broker sampled
        /// the group.
        topic_id: TopicId { 0.. },
        /// One for each interval, oldest first, or [`UNKNOWN`].
        values: Vec<i64> { 0.. },
    }
}
