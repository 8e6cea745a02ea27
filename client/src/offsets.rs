//! Offset specifications, and their resolution with ListOffsets.

use std::collections::BTreeMap;

use protocol::{
    LeaderEpoch, Message, Offset, Timestamp, TopicName, TopicPartition,
    api::list_offsets::{
        EARLIEST, LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse,
        ListOffsetsTopic, MAX_TIMESTAMP,
    },
};

use crate::{connection::Connection, error::Error};

/// The first ListOffsets version that supports [`MAX_TIMESTAMP`].
const MAX_TIMESTAMP_FROM: i16 = 7;

/// A position in a partition, given as an offset, an end of the log or a timestamp.
///
/// ```
/// use client::{OffsetSpec, protocol::Timestamp};
///
/// // The first record written on or after 1 January 2026, UTC.
/// let this_year = OffsetSpec::Time(Timestamp(1_767_225_600_000));
/// # let _ = this_year;
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// An explicit offset.
    At(Offset),
    /// The log start offset.
    Beginning,
    /// The offset after the last record that is visible to the consumer.
    End,
    /// The first record with this timestamp or a later one, in milliseconds since the Unix epoch. A
    /// consumer seeks to the end if there is none.
    Time(Timestamp),
    /// The record with the largest timestamp. A consumer seeks to the end if there is none.
    LatestTime,
}

/// Which transactional records a consumer sees (`isolation.level`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// All records below the high watermark, including those of open and aborted transactions.
    ReadUncommitted,
    /// Non-transactional and committed records below the last stable offset.
    #[default]
    ReadCommitted,
}

impl Isolation {
    pub(crate) fn level(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}

/// The result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    /// The offset, or `None` if no record matches.
    pub offset: Option<Offset>,
    /// The record's timestamp, or `None` for the start or end of the log.
    pub timestamp: Option<Timestamp>,
    /// The leader epoch at the offset, or `None` if the broker does not report it.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// One partition's ListOffsets query: a timestamp or sentinel, and the current leader epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OffsetQuery {
    timestamp: Timestamp,
    leader_epoch: LeaderEpoch,
}

impl OffsetQuery {
    /// Returns `None` for an explicit offset, which needs no lookup.
    pub(crate) fn new(spec: OffsetSpec, leader_epoch: LeaderEpoch) -> Option<Self> {
        let timestamp = match spec {
            OffsetSpec::At(_) => return None,
            OffsetSpec::Beginning => EARLIEST,
            OffsetSpec::End => LATEST,
            OffsetSpec::Time(timestamp) => Timestamp(timestamp.0.max(0)),
            OffsetSpec::LatestTime => MAX_TIMESTAMP,
        };
        Some(Self { timestamp, leader_epoch })
    }

    /// Whether this is a lookup by timestamp, which may match no record.
    pub(crate) fn is_by_time(&self) -> bool {
        self.timestamp >= Timestamp(0) || self.timestamp == MAX_TIMESTAMP
    }

    /// The query for the end of the same partition.
    pub(crate) fn for_log_end(&self) -> Self {
        Self { timestamp: LATEST, ..*self }
    }
}

/// Sends ListOffsets to the leader of these partitions.
pub(crate) async fn list(
    connection: &Connection,
    isolation: Isolation,
    queries: &BTreeMap<TopicPartition, OffsetQuery>,
) -> Result<BTreeMap<TopicPartition, Result<ListedOffset, Error>>, Error> {
    let needs_max = queries.values().any(|query| query.timestamp == MAX_TIMESTAMP);
    let versions = ListOffsetsRequest::VERSIONS;
    let min = if needs_max { MAX_TIMESTAMP_FROM } else { *versions.start() };
    let version = connection.version_within::<ListOffsetsRequest>(min..=*versions.end())?;
    let request = ListOffsetsRequest {
        isolation_level: isolation.level(),
        topics: by_topic(queries),
        ..Default::default()
    };
    Ok(parse_response(connection.call_at(&request, version).await?))
}

fn by_topic(queries: &BTreeMap<TopicPartition, OffsetQuery>) -> Vec<ListOffsetsTopic> {
    let mut topics: BTreeMap<&TopicName, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (TopicPartition { topic, partition }, query) in queries {
        topics.entry(topic).or_default().push(ListOffsetsPartition {
            partition_index: *partition,
            current_leader_epoch: query.leader_epoch,
            timestamp: query.timestamp,
        });
    }
    let topic =
        |(name, partitions): (&TopicName, _)| ListOffsetsTopic { name: name.clone(), partitions };
    topics.into_iter().map(topic).collect()
}

fn parse_response(
    response: ListOffsetsResponse,
) -> BTreeMap<TopicPartition, Result<ListedOffset, Error>> {
    let mut results = BTreeMap::new();
    for topic in response.topics {
        for entry in topic.partitions {
            let partition =
                TopicPartition { topic: topic.name.clone(), partition: entry.partition_index };
            let found = Error::check(entry.error_code, &partition, None).map(|()| ListedOffset {
                offset: Some(entry.offset).filter(|offset| offset.0 >= 0),
                timestamp: Some(entry.timestamp).filter(|timestamp| timestamp.0 >= 0),
                leader_epoch: Some(entry.leader_epoch).filter(|epoch| epoch.0 >= 0),
            });
            results.insert(partition, found);
        }
    }
    results
}
