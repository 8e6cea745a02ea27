//! The two types of record that hold an offset: a commit, by topic name, and a parked offset, by
//! the id of a deleted topic.
//!
//! In memory a parked offset has a name too, which no topic can have. So transactions, tombstones
//! and the caller's overlay treat both types alike.

use protocol::{
    GroupId, Timestamp, TopicId, TopicName, TopicPartition,
    group_record::{
        CoordinatorRecord, OffsetCommitKey, OffsetCommitValue, ParkedOffsetKey, ParkedOffsetValue,
    },
};

/// A topic name cannot contain `/`.
const PARKED_PREFIX: &str = "parked/";

/// The name under which a deleted topic's offsets are parked.
pub(crate) fn parked_name(topic_id: TopicId) -> TopicName {
    TopicName::from(format!("{PARKED_PREFIX}{topic_id}").as_str())
}

/// The deleted topic whose offsets are parked under `name`; `None` for the name of a topic.
#[must_use]
pub fn parked_topic_id(name: &TopicName) -> Option<TopicId> {
    name.as_str().strip_prefix(PARKED_PREFIX)?.parse().ok()
}

/// A committed or a parked offset, or the tombstone of one.
#[derive(Clone, Debug, PartialEq)]
pub struct OffsetRecord {
    /// The group that committed it.
    pub group_id: GroupId,
    /// See [`parked_topic_id`].
    pub partition: TopicPartition,
    /// `None` is a tombstone.
    pub value: Option<OffsetCommitValue>,
}

impl OffsetRecord {
    /// `None` for a record of another type.
    #[must_use]
    pub fn of(record: &CoordinatorRecord) -> Option<Self> {
        match record {
            CoordinatorRecord::OffsetCommit(key, value) => Some(Self {
                group_id: key.group.clone(),
                partition: TopicPartition { topic: key.topic.clone(), partition: key.partition },
                value: value.clone(),
            }),
            CoordinatorRecord::ParkedOffset(key, value) => Some(Self {
                group_id: key.group.clone(),
                partition: TopicPartition {
                    topic: parked_name(key.topic_id),
                    partition: key.partition,
                },
                value: value.as_ref().map(|parked| OffsetCommitValue {
                    offset: parked.offset,
                    leader_epoch: parked.leader_epoch,
                    metadata: parked.metadata.clone(),
                    commit_timestamp: parked.commit_timestamp,
                    expire_timestamp: Timestamp(-1),
                    topic_id: key.topic_id,
                    is_copied: parked.is_copied,
                    rewound_from: parked.rewound_from,
                }),
            }),
            _ => None,
        }
    }
}

impl From<OffsetRecord> for CoordinatorRecord {
    fn from(OffsetRecord { group_id: group, partition, value }: OffsetRecord) -> Self {
        let TopicPartition { topic, partition } = partition;
        let Some(topic_id) = parked_topic_id(&topic) else {
            return Self::OffsetCommit(OffsetCommitKey { group, topic, partition }, value);
        };

        let value = value.map(|committed| ParkedOffsetValue {
            offset: committed.offset,
            leader_epoch: committed.leader_epoch,
            metadata: committed.metadata,
            commit_timestamp: committed.commit_timestamp,
            is_copied: committed.is_copied,
            rewound_from: committed.rewound_from,
        });
        Self::ParkedOffset(ParkedOffsetKey { group, topic_id, partition }, value)
    }
}
