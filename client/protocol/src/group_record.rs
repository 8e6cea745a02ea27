//! The records of `__consumer_offsets`: committed offsets and group metadata, in Kafka's key and
//! value formats. The latest record of a key wins, and a null value is a tombstone.
//!
//! A key starts with its 16-bit type, and a value with its
//! version.

mod consumer_group_current_member_assignment;
mod consumer_group_member_metadata;
mod consumer_group_metadata;
mod consumer_group_partition_metadata;
mod consumer_group_regular_expression;
mod consumer_group_target_assignment_member;
mod consumer_group_target_assignment_metadata;
mod group_metadata;
mod offset_commit;
mod parked_offset;
mod share_group;
mod streams_group;
#[cfg(test)]
mod tests;

use bytes::Bytes;

pub use self::{
    consumer_group_current_member_assignment::*, consumer_group_member_metadata::*,
    consumer_group_metadata::*, consumer_group_partition_metadata::*,
    consumer_group_regular_expression::*, consumer_group_target_assignment_member::*,
    consumer_group_target_assignment_metadata::*, group_metadata::*, offset_commit::*,
    parked_offset::*, share_group::*, streams_group::*,
};
use crate::{DecodeError, Reader, Timestamp, Versioned};

/// A record's key and value; `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum CoordinatorRecord {
    /// A group's committed offset for one partition.
    OffsetCommit(OffsetCommitKey, Option<OffsetCommitValue>),
    /// A classic group's metadata and members.
    GroupMetadata(GroupMetadataKey, Option<GroupMetadataValue>),
    /// A consumer group's epoch.
    ConsumerGroupMetadata(ConsumerGroupMetadataKey, Option<ConsumerGroupMetadataValue>),
    /// A consumer group's subscribed topic metadata, written before Kafka 4.1.
    ConsumerGroupPartitionMetadata(
        ConsumerGroupPartitionMetadataKey,
        Option<ConsumerGroupPartitionMetadataValue>,
    ),
    /// A consumer group member's metadata and subscription.
    ConsumerGroupMemberMetadata(
        ConsumerGroupMemberMetadataKey,
        Option<ConsumerGroupMemberMetadataValue>,
    ),
    /// The group epoch of a consumer group's target assignment.
    ConsumerGroupTargetAssignmentMetadata(
        ConsumerGroupTargetAssignmentMetadataKey,
        Option<ConsumerGroupTargetAssignmentMetadataValue>,
    ),
    /// A member's target assignment.
    ConsumerGroupTargetAssignmentMember(
        ConsumerGroupTargetAssignmentMemberKey,
        Option<ConsumerGroupTargetAssignmentMemberValue>,
    ),
    /// A member's current assignment.
    ConsumerGroupCurrentMemberAssignment(
        ConsumerGroupCurrentMemberAssignmentKey,
        Option<ConsumerGroupCurrentMemberAssignmentValue>,
    ),
    /// The topics that match a subscribed regular expression.
    ConsumerGroupRegularExpression(
        ConsumerGroupRegularExpressionKey,
        Option<ConsumerGroupRegularExpressionValue>,
    ),
    /// A share group member's metadata and subscription.
    ShareGroupMemberMetadata(ShareGroupMemberMetadataKey, Option<ShareGroupMemberMetadataValue>),
    /// A share group's epoch.
    ShareGroupMetadata(ShareGroupMetadataKey, Option<ShareGroupMetadataValue>),
    /// The group epoch of a share group's target assignment.
    ShareGroupTargetAssignmentMetadata(
        ShareGroupTargetAssignmentMetadataKey,
        Option<ShareGroupTargetAssignmentMetadataValue>,
    ),
    /// A share group member's target assignment.
    ShareGroupTargetAssignmentMember(
        ShareGroupTargetAssignmentMemberKey,
        Option<ShareGroupTargetAssignmentMemberValue>,
    ),
    /// A share group member's current assignment.
    ShareGroupCurrentMemberAssignment(
        ShareGroupCurrentMemberAssignmentKey,
        Option<ShareGroupCurrentMemberAssignmentValue>,
    ),
    /// The partitions for which a share group has state at the share coordinator.
    ShareGroupStatePartitionMetadata(
        ShareGroupStatePartitionMetadataKey,
        Option<ShareGroupStatePartitionMetadataValue>,
    ),
    /// A Streams group's epoch.
    StreamsGroupMetadata(StreamsGroupMetadataKey, Option<StreamsGroupMetadataValue>),
    /// A Streams group member's metadata.
    StreamsGroupMemberMetadata(
        StreamsGroupMemberMetadataKey,
        Option<StreamsGroupMemberMetadataValue>,
    ),
    /// The group epoch of a Streams group's target assignment.
    StreamsGroupTargetAssignmentMetadata(
        StreamsGroupTargetAssignmentMetadataKey,
        Option<StreamsGroupTargetAssignmentMetadataValue>,
    ),
    /// A Streams group member's target tasks.
    StreamsGroupTargetAssignmentMember(
        StreamsGroupTargetAssignmentMemberKey,
        Option<StreamsGroupTargetAssignmentMemberValue>,
    ),
    /// A Streams group member's current tasks.
    StreamsGroupCurrentMemberAssignment(
        StreamsGroupCurrentMemberAssignmentKey,
        Option<StreamsGroupCurrentMemberAssignmentValue>,
    ),
    /// A Streams group's topology.
    StreamsGroupTopology(StreamsGroupTopologyKey, Option<StreamsGroupTopologyValue>),
    /// A group's committed offset for a partition of a topic that can be undeleted.
    ParkedOffset(ParkedOffsetKey, Option<ParkedOffsetValue>),
}

impl CoordinatorRecord {
    fn value_version(&self) -> i16 {
        match self {
            // Only version 1 has `expire_timestamp`.
            Self::OffsetCommit(_, Some(value)) if value.expire_timestamp != Timestamp(-1) => 1,
            Self::OffsetCommit(..) => 4,
            Self::GroupMetadata(..) => 3,
            _ => 0,
        }
    }

    /// Encodes the key and value at the versions that Kafka 4.2 writes.
    #[must_use]
    pub fn to_bytes(&self) -> (Bytes, Option<Bytes>) {
        match self {
            Self::OffsetCommit(key, value) => self.encode(key, value.as_ref()),
            Self::GroupMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::ConsumerGroupMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::ConsumerGroupPartitionMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::ConsumerGroupMemberMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::ConsumerGroupTargetAssignmentMetadata(key, value) => {
                self.encode(key, value.as_ref())
            }
            Self::ConsumerGroupTargetAssignmentMember(key, value) => {
                self.encode(key, value.as_ref())
            }
            Self::ConsumerGroupCurrentMemberAssignment(key, value) => {
                self.encode(key, value.as_ref())
            }
            Self::ConsumerGroupRegularExpression(key, value) => self.encode(key, value.as_ref()),
            Self::ShareGroupMemberMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::ShareGroupMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::ShareGroupTargetAssignmentMetadata(key, value) => {
                self.encode(key, value.as_ref())
            }
            Self::ShareGroupTargetAssignmentMember(key, value) => self.encode(key, value.as_ref()),
            Self::ShareGroupCurrentMemberAssignment(key, value) => self.encode(key, value.as_ref()),
            Self::ShareGroupStatePartitionMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::StreamsGroupMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::StreamsGroupMemberMetadata(key, value) => self.encode(key, value.as_ref()),
            Self::StreamsGroupTargetAssignmentMetadata(key, value) => {
                self.encode(key, value.as_ref())
            }
            Self::StreamsGroupTargetAssignmentMember(key, value) => {
                self.encode(key, value.as_ref())
            }
            Self::StreamsGroupCurrentMemberAssignment(key, value) => {
                self.encode(key, value.as_ref())
            }
            Self::StreamsGroupTopology(key, value) => self.encode(key, value.as_ref()),
            Self::ParkedOffset(key, value) => self.encode(key, value.as_ref()),
        }
    }

    fn encode<K: Versioned>(
        &self,
        key: &K,
        value: Option<&impl Versioned>,
    ) -> (Bytes, Option<Bytes>) {
        let value = value.map(|value| value.to_bytes(self.value_version()));
        (key.to_bytes(*K::VERSIONS.end()), value)
    }

    /// Decodes a record's key and value.
    ///
    /// # Errors
    /// [`DecodeError::UnknownType`] for a key type that a newer broker may have written, or
    /// another error for malformed bytes.
    pub fn from_bytes(key: Bytes, value: Option<Bytes>) -> Result<Self, DecodeError> {
        let record_type = i16::from_be_bytes(Reader::new(key.clone()).array()?);
        let record = EncodedRecord { record_type, key, value };

        let decoded = record
            .decode_as(Self::OffsetCommit)
            .or_else(|| record.decode_as(Self::GroupMetadata))
            .or_else(|| record.decode_as(Self::ConsumerGroupMetadata))
            .or_else(|| record.decode_as(Self::ConsumerGroupPartitionMetadata))
            .or_else(|| record.decode_as(Self::ConsumerGroupMemberMetadata))
            .or_else(|| record.decode_as(Self::ConsumerGroupTargetAssignmentMetadata))
            .or_else(|| record.decode_as(Self::ConsumerGroupTargetAssignmentMember))
            .or_else(|| record.decode_as(Self::ConsumerGroupCurrentMemberAssignment))
            .or_else(|| record.decode_as(Self::ConsumerGroupRegularExpression))
            .or_else(|| record.decode_as(Self::ShareGroupMemberMetadata))
            .or_else(|| record.decode_as(Self::ShareGroupMetadata))
            .or_else(|| record.decode_as(Self::ShareGroupTargetAssignmentMetadata))
            .or_else(|| record.decode_as(Self::ShareGroupTargetAssignmentMember))
            .or_else(|| record.decode_as(Self::ShareGroupCurrentMemberAssignment))
            .or_else(|| record.decode_as(Self::ShareGroupStatePartitionMetadata))
            .or_else(|| record.decode_as(Self::StreamsGroupMetadata))
            .or_else(|| record.decode_as(Self::StreamsGroupMemberMetadata))
            .or_else(|| record.decode_as(Self::StreamsGroupTargetAssignmentMetadata))
            .or_else(|| record.decode_as(Self::StreamsGroupTargetAssignmentMember))
            .or_else(|| record.decode_as(Self::StreamsGroupCurrentMemberAssignment))
            .or_else(|| record.decode_as(Self::StreamsGroupTopology))
            .or_else(|| record.decode_as(Self::ParkedOffset));
        decoded.unwrap_or(Err(DecodeError::UnknownType(record_type.cast_unsigned().into())))
    }
}

struct EncodedRecord {
    record_type: i16,
    key: Bytes,
    value: Option<Bytes>,
}

impl EncodedRecord {
    /// Decodes the record as `variant`. Returns `None` if its key has another type.
    fn decode_as<K: Versioned, V: Versioned>(
        &self,
        variant: fn(K, Option<V>) -> CoordinatorRecord,
    ) -> Option<Result<CoordinatorRecord, DecodeError>> {
        K::VERSIONS.contains(&self.record_type).then(|| {
            let value = self.value.clone().map(V::from_bytes).transpose()?;
            Ok(variant(K::from_bytes(self.key.clone())?, value))
        })
    }
}
