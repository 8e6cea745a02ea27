//! The records of the coordinators' topics as JSON: a `type`, and the fields in snake case.

mod fields;
mod json;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use protocol::{
    DecodeError, Versioned,
    group_record::CoordinatorRecord,
    share_record::{ShareChangeKey, ShareChangeValue, ShareSnapshotKey, ShareSnapshotValue},
    transaction_record::{TransactionLogKey, TransactionLogValue},
};

use self::json::ToJson;
use crate::Part;

#[derive(Clone, Copy, Debug)]
pub(crate) enum InternalTopic {
    ConsumerOffsets,
    TransactionState,
    ShareGroupState,
}

impl InternalTopic {
    pub(crate) fn named(topic: &str) -> Option<Self> {
        match topic {
            "__consumer_offsets" => Some(Self::ConsumerOffsets),
            "__transaction_state" => Some(Self::TransactionState),
            "__share_group_state" => Some(Self::ShareGroupState),
            _ => None,
        }
    }

    /// The key or the value as JSON. The key says which type the value has.
    pub(crate) fn decode(self, part: Part, key: &[u8], bytes: &[u8]) -> Result<String, String> {
        let (key, value) = match part {
            Part::Key => (bytes, None),
            Part::Value => (key, Some(Bytes::copy_from_slice(bytes))),
        };
        let record_type = key.first_chunk().ok_or("the key is too short to name a record type")?;
        let record_type = i16::from_be_bytes(*record_type);
        let key = Bytes::copy_from_slice(key);
        let json = match (self, record_type) {
            (Self::ConsumerOffsets, _) => group_record(key, value),
            (Self::TransactionState, 0) => {
                record::<TransactionLogKey, TransactionLogValue>("TransactionLog", key, value)
            }
            (Self::ShareGroupState, 0) => {
                record::<ShareSnapshotKey, ShareSnapshotValue>("ShareSnapshot", key, value)
            }
            (Self::ShareGroupState, 10000) => {
                record::<ShareChangeKey, ShareChangeValue>("ShareChange", key, value)
            }
            _ => Ok(None),
        };
        match json {
            Ok(Some(json)) => Ok(json),
            Ok(None) | Err(DecodeError::UnknownType(_)) => {
                Err(format!("the key has the unknown record type {record_type}"))
            }
            Err(DecodeError::UnsupportedVersion(version)) => Err(format!(
                "the value of record type {record_type} has the unknown version {version}"
            )),
            Err(error) => Err(format!("it is not a valid record of type {record_type}: {error}")),
        }
    }
}

/// The value if there is one, or else the key.
fn typed(name: &str, key: &dyn ToJson, value: Option<&impl ToJson>) -> String {
    let mut object = String::new();
    value.map_or(key, |value| value).write(&mut object);
    format!("{{\"type\":\"{name}\",{}", &object[1..])
}

fn record<K: Versioned + ToJson, V: Versioned + ToJson>(
    name: &str,
    key: Bytes,
    value: Option<Bytes>,
) -> Result<Option<String>, DecodeError> {
    let (key, value) = (K::from_bytes(key)?, value.map(V::from_bytes).transpose()?);
    Ok(Some(typed(name, &key, value.as_ref())))
}

fn group_record(key: Bytes, value: Option<Bytes>) -> Result<Option<String>, DecodeError> {
    macro_rules! by_type {
        ($($name:ident)*) => {
            match CoordinatorRecord::from_bytes(key, value)? {
                $(CoordinatorRecord::$name(key, value) => {
                    Ok(Some(typed(stringify!($name), &key, value.as_ref())))
                })*
                _ => Ok(None),
            }
        };
    }
    by_type! {
        OffsetCommit GroupMetadata ConsumerGroupMetadata ConsumerGroupPartitionMetadata
        ConsumerGroupMemberMetadata ConsumerGroupTargetAssignmentMetadata
        ConsumerGroupTargetAssignmentMember ConsumerGroupCurrentMemberAssignment
        ConsumerGroupRegularExpression ShareGroupMemberMetadata ShareGroupMetadata
        ShareGroupTargetAssignmentMetadata ShareGroupTargetAssignmentMember
        ShareGroupCurrentMemberAssignment ShareGroupStatePartitionMetadata StreamsGroupMetadata
        StreamsGroupMemberMetadata StreamsGroupTargetAssignmentMetadata
        StreamsGroupTargetAssignmentMember StreamsGroupCurrentMemberAssignment StreamsGroupTopology
        ParkedOffset
    }
}
