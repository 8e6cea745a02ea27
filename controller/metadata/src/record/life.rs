//! The record of the cluster's life.

use std::fmt;

use protocol::{
    Context, DecodeError, PartitionIndex, Reader, Sink, Timestamp, TopicId, Uuid, Wire,
};

protocol::stored! {
    /// The life that this metadata belongs to. It replaces the previous record.
    #[derive(Eq)]
    type 67, versions 0..=0;
    LifeRecord {
        /// Random, and never zero. Zero stands for a cluster below `metadata.version` 7.
        id: Uuid { 0.. },
        origin: LifeOrigin { 0.. },
        began_at: Timestamp { 0.. },
        /// The latest lives that it descends from, oldest first.
        ancestors: Vec<Uuid> { 0.. },
        /// The partitions whose uploads have schemas or offsets that the cluster has lost.
        kept_uploads: Vec<UploadShard> { 0.., tag 0 },
    }
}

protocol::wire_struct! {
    /// A partition of `_schemas` or `__consumer_offsets`.
    #[derive(Copy, Eq)]
    UploadShard {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
    }
}

/// How a life began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LifeOrigin {
    /// With empty metadata. It has no ancestor.
    #[default]
    Formatted = 0,
    /// With the upgrade of `metadata.version` that introduced lives.
    Upgraded = 1,
    /// With a disaster recovery.
    Recovered = 2,
}

impl fmt::Display for LifeOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Formatted => "formatted",
            Self::Upgraded => "upgraded",
            Self::Recovered => "recovered",
        })
    }
}

impl Wire for LifeOrigin {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        (*self as i8).encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        match i8::decode(from, cx)? {
            0 => Ok(Self::Formatted),
            1 => Ok(Self::Upgraded),
            2 => Ok(Self::Recovered),
            _ => Err(DecodeError::Invalid("unknown origin of a life")),
        }
    }
}
