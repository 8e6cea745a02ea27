//! DescribeMetadata (key 10006, an Ottla extension): a broker's metadata image as snapshot records,
//! one page of topics at a time.

use bytes::Bytes;

use crate::{ErrorCode, TopicName};

/// The client may describe every topic.
pub const TOPICS_ALL_VISIBLE: i8 = 1;

/// The pages leave out topics that the client may not describe.
pub const TOPICS_SOME_HIDDEN: i8 = 2;

crate::api! {
    key DescribeMetadata, versions 0..=0, flexible 0..;

    /// Requests one page. A page never splits a topic.
    request DescribeMetadataRequest {
        /// Null = all topics. Unknown names are skipped.
        topics: Option<Vec<TopicName>> { 0.. },
        /// The `next_topic` of the previous page. Null = the first page, which also has everything
        /// that does not belong to a topic.
        first_topic: Option<TopicName> { 0.. },
        /// Whether to include the record of the cluster's life.
        include_life: bool { 0.., tag 0 },
    }

    /// One page, from one image. Later pages may come from later images.
    response DescribeMetadataResponse {
        error_code: ErrorCode { 0.. },
        /// The image includes the metadata log up to this index.
        index: i64 { 0.., default -1 },
        /// Encoded metadata records. A configuration record has a null value if the value is
        /// sensitive, or the client may not describe it.
        records: Vec<Bytes> { 0.. },
        /// The `first_topic` of the next request; null after the last page.
        next_topic: Option<TopicName> { 0.. },
        /// On the first page of a request for all topics: [`TOPICS_ALL_VISIBLE`] or
        /// [`TOPICS_SOME_HIDDEN`]. Otherwise 0.
        topic_visibility: i8 { 0.., tag 0 },
        /// The topics of this page that the unfinished restore of a backup keeps closed to clients.
        restoring_topics: Vec<TopicName> { 0.., tag 1 },
    }
}
