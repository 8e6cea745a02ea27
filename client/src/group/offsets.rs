//! The OffsetCommit and OffsetFetch requests.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, GroupId, LeaderEpoch, Message, Offset, TopicId, TopicPartition,
    api::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
            OffsetCommitResponse,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic},
    },
};

use super::membership::GroupMetadata;
use crate::{by_topic::by_topic, connection::Connection, error::Error};

/// The last versions with topic names. Later versions use topic ids.
const COMMIT_BY_NAME_MAX: i16 = 9;
const FETCH_BY_NAME_MAX: i16 = 9;

/// Offsets by partition.
pub type Offsets = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// A committed offset.
///
/// ```
/// use client::{OffsetAndMetadata, protocol::Offset};
///
/// // Record 41 has been processed.
/// let done = OffsetAndMetadata::from(Offset(41).plus(1));
/// assert_eq!(done.offset, Offset(42));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    /// The offset of the next record to consume.
    pub offset: Offset,
    /// The leader epoch of the last consumed record, or -1 if unknown. It lets the next consumer
    /// detect truncation (KIP-320).
    pub leader_epoch: LeaderEpoch,
    /// Application-defined metadata.
    pub metadata: String,
}

impl From<Offset> for OffsetAndMetadata {
    fn from(offset: Offset) -> Self {
        Self { offset, ..Default::default() }
    }
}

pub(crate) fn commit_request(metadata: &GroupMetadata, offsets: &Offsets) -> OffsetCommitRequest {
    let partitions = offsets.iter().map(|(at, committed)| {
        let partition = OffsetCommitRequestPartition {
            partition_index: at.partition,
            committed_offset: committed.offset,
            committed_leader_epoch: committed.leader_epoch,
            committed_metadata: Some(committed.metadata.clone()),
        };
        (at, partition)
    });
    let topic =
        |(name, partitions)| OffsetCommitRequestTopic { name, partitions, ..Default::default() };
    OffsetCommitRequest {
        group_id: metadata.group_id.clone(),
        generation_id_or_member_epoch: metadata.generation_id.0,
        member_id: metadata.member_id.clone(),
        group_instance_id: metadata.instance_id.clone(),
        topics: by_topic(partitions).map(topic).collect(),
        ..Default::default()
    }
}

/// Commits offsets. On error, some may have been committed. An unknown-topic error is returned only
/// if all other partitions succeeded.
pub(crate) async fn commit(
    connection: &Connection,
    request: &OffsetCommitRequest,
) -> Result<(), Error> {
    let have_ids = request.topics.iter().all(|topic| topic.topic_id != TopicId::default());
    let last = if have_ids { *OffsetCommitRequest::VERSIONS.end() } else { COMMIT_BY_NAME_MAX };
    let versions = *OffsetCommitRequest::VERSIONS.start()..=last;
    let version = connection.version_within::<OffsetCommitRequest>(versions)?;
    let mut response = connection.call_at(request, version).await?;
    if version > COMMIT_BY_NAME_MAX {
        for topic in &mut response.topics {
            let requested =
                request.topics.iter().find(|requested| requested.topic_id == topic.topic_id);
            topic.name = requested.map(|requested| requested.name.clone()).unwrap_or_default();
        }
    }
    check_commit_response(response)
}

fn check_commit_response(response: OffsetCommitResponse) -> Result<(), Error> {
    let mut outcome = Ok(());
    for topic in response.topics {
        for entry in topic.partitions {
            let partition = entry.partition_index;
            let subject = TopicPartition { topic: topic.name.clone(), partition };
            match Error::check(entry.error_code, subject, None) {
                Err(gone) if gone.code().is_some_and(is_unknown_topic) => outcome = Err(gone),
                checked => checked?,
            }
        }
    }
    outcome
}

/// Whether the code means that the coordinator does not know the topic.
pub(super) fn is_unknown_topic(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
}

/// How OffsetFetch treats a partition for which an open transaction has an offset (KIP-447).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pending {
    /// Fails with the retriable UNSTABLE_OFFSET_COMMIT. A consumer must not start from an offset
    /// that is about to be replaced.
    Refuse,
    /// Returns the last committed offset.
    Ignore,
}

/// Fetches a group's committed offsets for `partitions`, or all of them for `None`. A partition
/// without a committed offset maps to `None`.
pub(crate) async fn fetch(
    connection: &Connection,
    group_id: &GroupId,
    partitions: Option<&BTreeSet<TopicPartition>>,
    pending: Pending,
) -> Result<BTreeMap<TopicPartition, Option<OffsetAndMetadata>>, Error> {
    let versions = *OffsetFetchRequest::VERSIONS.start()..=FETCH_BY_NAME_MAX;
    let version = connection.version_within::<OffsetFetchRequest>(versions)?;
    let topics = partitions.map(fetch_topics);
    let request = OffsetFetchRequest {
        group_id: group_id.clone(),
        topics: topics.clone(),
        groups: vec![OffsetFetchRequestGroup {
            group_id: group_id.clone(),
            topics,
            ..Default::default()
        }],
        require_stable: pending == Pending::Refuse,
    };
    let mut response = connection.call_at(&request, version).await?;
    let (code, topics) = match response.groups.pop() {
        Some(entry) => (entry.error_code, entry.topics),
        None => (response.error_code, response.topics),
    };
    Error::check(code, format_args!("group {group_id}"), None)?;
    let mut offsets = BTreeMap::new();
    for topic in topics {
        for entry in topic.partitions {
            let partition = entry.partition_index;
            let at = TopicPartition { topic: topic.name.clone(), partition };
            Error::check(entry.error_code, &at, None)?;
            let committed = OffsetAndMetadata {
                offset: entry.committed_offset,
                leader_epoch: entry.committed_leader_epoch,
                metadata: entry.metadata.unwrap_or_default(),
            };
            offsets.insert(at, Some(committed).filter(|committed| committed.offset.0 >= 0));
        }
    }
    match partitions.into_iter().flatten().find(|at| !offsets.contains_key(*at)) {
        Some(at) => {
            let message = "the partition is missing from the response";
            Err(Error::from_code(ErrorCode::UnknownServerError, at, Some(message)))
        }
        None => Ok(offsets),
    }
}

fn fetch_topics(partitions: &BTreeSet<TopicPartition>) -> Vec<OffsetFetchRequestTopic> {
    let topic = |(name, partition_indexes)| OffsetFetchRequestTopic {
        name,
        partition_indexes,
        ..Default::default()
    };
    by_topic(partitions.iter().map(|at| (at, at.partition))).map(topic).collect()
}

#[cfg(test)]
mod tests {
    use protocol::api::offset_commit::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};

    use super::*;

    #[test]
    fn unknown_topic_error_does_not_hide_other_errors() {
        let entry = |(name, error_code): (&str, ErrorCode)| OffsetCommitResponseTopic {
            name: name.into(),
            partitions: vec![OffsetCommitResponsePartition { error_code, ..Default::default() }],
            ..Default::default()
        };
        let code = |entries: &[(&str, ErrorCode)]| {
            let topics = entries.iter().copied().map(entry).collect();
            let response = OffsetCommitResponse { topics, ..Default::default() };
            check_commit_response(response).err().and_then(|error| error.code())
        };
        let gone = ("audit", ErrorCode::UnknownTopicOrPartition);
        assert_eq!(code(&[gone, ("orders", ErrorCode::None)]), Some(gone.1));
        let moved = ("orders", ErrorCode::NotCoordinator);
        assert_eq!(code(&[gone, moved]), Some(moved.1));
        assert_eq!(code(&[moved, gone]), Some(moved.1));
    }
}
