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

macro_rules! record_enum {
    (
        $(#[$enum_meta:meta])* $enum:ident:
        $($(#[$meta:meta])* $name:ident($key:ident, $value:ident),)*
    ) => {
        $(#[$enum_meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $enum {
            $( $(#[$meta])* $name($key, Option<$value>), )*
        }

        impl $enum {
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
                let version = self.value_version();
                match self {
                    $( Self::$name(key, value) => (
                        key.to_bytes(*$key::VERSIONS.end()),
                        value.as_ref().map(|value| value.to_bytes(version)),
                    ), )*
                }
            }

            /// Decodes a record's key and value.
            ///
            /// # Errors
            /// [`DecodeError::UnknownType`] for a key type that a newer broker may have written, or
            /// another error for malformed bytes.
            pub fn from_bytes(key: Bytes, value: Option<Bytes>) -> Result<Self, DecodeError> {
                let record_type = i16::from_be_bytes(Reader::new(key.clone()).array()?);
                $(
                    if $key::VERSIONS.contains(&record_type) {
                        let value = value.map($value::from_bytes).transpose()?;
                        return Ok(Self::$name($key::from_bytes(key)?, value));
                    }
                )*
                Err(DecodeError::UnknownType(record_type.cast_unsigned().into()))
            }
        }
    };
}

/// [`GroupRecord`] is released and can be matched exhaustively, so further types join only
/// [`CoordinatorRecord`].
macro_rules! group_records {
    (both { $($both:tt)* } further { $($further:tt)* }) => {
        record_enum! {
            /// The key and value of an offset, a classic group or a consumer group; `None` is a
            /// tombstone. [`CoordinatorRecord`] has the other types too.
            GroupRecord: $($both)*
        }
        record_enum! {
            /// A record's key and value; `None` is a tombstone.
            #[non_exhaustive]
            CoordinatorRecord: $($both)* $($further)*
        }
    };
}

group_records! {
    both {
        /// A group's committed offset for one partition.
        OffsetCommit(OffsetCommitKey, OffsetCommitValue),
        /// A classic group's metadata and members.
        GroupMetadata(GroupMetadataKey, GroupMetadataValue),
        /// A consumer group's epoch.
        ConsumerGroupMetadata(ConsumerGroupMetadataKey, ConsumerGroupMetadataValue),
        /// A consumer group's subscribed topic metadata, written before Kafka 4.1.
        ConsumerGroupPartitionMetadata(
            ConsumerGroupPartitionMetadataKey,
            ConsumerGroupPartitionMetadataValue
        ),
        /// A consumer group member's metadata and subscription.
        ConsumerGroupMemberMetadata(
            ConsumerGroupMemberMetadataKey,
            ConsumerGroupMemberMetadataValue
        ),
        /// The group epoch of a consumer group's target assignment.
        ConsumerGroupTargetAssignmentMetadata(
            ConsumerGroupTargetAssignmentMetadataKey,
            ConsumerGroupTargetAssignmentMetadataValue
        ),
        /// A member's target assignment.
        ConsumerGroupTargetAssignmentMember(
            ConsumerGroupTargetAssignmentMemberKey,
            ConsumerGroupTargetAssignmentMemberValue
        ),
        /// A member's current assignment.
        ConsumerGroupCurrentMemberAssignment(
            ConsumerGroupCurrentMemberAssignmentKey,
            ConsumerGroupCurrentMemberAssignmentValue
        ),
        /// The topics that match a subscribed regular expression.
        ConsumerGroupRegularExpression(
            ConsumerGroupRegularExpressionKey,
            ConsumerGroupRegularExpressionValue
        ),
    }
    further {
        /// A share group member's metadata and subscription.
        ShareGroupMemberMetadata(
            ShareGroupMemberMetadataKey,
            ShareGroupMemberMetadataValue
        ),
        /// A share group's epoch.
        ShareGroupMetadata(
            ShareGroupMetadataKey,
            ShareGroupMetadataValue
        ),
        /// The group epoch of a share group's target assignment.
        ShareGroupTargetAssignmentMetadata(
            ShareGroupTargetAssignmentMetadataKey,
            ShareGroupTargetAssignmentMetadataValue
        ),
        /// A share group member's target assignment.
        ShareGroupTargetAssignmentMember(
            ShareGroupTargetAssignmentMemberKey,
            ShareGroupTargetAssignmentMemberValue
        ),
        /// A share group member's current assignment.
        ShareGroupCurrentMemberAssignment(
            ShareGroupCurrentMemberAssignmentKey,
            ShareGroupCurrentMemberAssignmentValue
        ),
        /// The partitions for which a share group has state at the share coordinator.
        ShareGroupStatePartitionMetadata(
            ShareGroupStatePartitionMetadataKey,
            ShareGroupStatePartitionMetadataValue
        ),
        /// A Streams group's epoch.
        StreamsGroupMetadata(
            StreamsGroupMetadataKey,
            StreamsGroupMetadataValue
        ),
        /// A Streams group member's metadata.
        StreamsGroupMemberMetadata(
            StreamsGroupMemberMetadataKey,
            StreamsGroupMemberMetadataValue
        ),
        /// The group epoch of a Streams group's target assignment.
        StreamsGroupTargetAssignmentMetadata(
            StreamsGroupTargetAssignmentMetadataKey,
            StreamsGroupTargetAssignmentMetadataValue
        ),
        /// A Streams group member's target tasks.
        StreamsGroupTargetAssignmentMember(
            StreamsGroupTargetAssignmentMemberKey,
            StreamsGroupTargetAssignmentMemberValue
        ),
        /// A Streams group member's current tasks.
        StreamsGroupCurrentMemberAssignment(
            StreamsGroupCurrentMemberAssignmentKey,
            StreamsGroupCurrentMemberAssignmentValue
        ),
        /// A Streams group's topology.
        StreamsGroupTopology(
            StreamsGroupTopologyKey,
            StreamsGroupTopologyValue
        ),
        /// A group's committed offset for a partition of a topic that can be undeleted.
        ParkedOffset(ParkedOffsetKey, ParkedOffsetValue),
    }
}
