//! The records that a replica knows it lacks, as part of a partition's state.

use std::fmt;

use protocol::{BrokerId, Context, DecodeError, Offset, Reader, Sink, Wire};

protocol::wire_struct! {
    /// A range of offsets that one replica has lost.
    #[derive(Copy, Eq)]
    ReplicaDamage {
        broker: BrokerId { 0.. },
        start_offset: Offset { 0.. },
        /// The offset after the range.
        end_offset: Offset { 0.. },
        kind: DamageKind { 0.. },
    }
}

/// How a replica has lost a range, or is otherwise impaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum DamageKind {
    /// The range is unreadable, and the log continues after it.
    #[default]
    Hole = 0,
    /// The log ends at the start of the range, which it once had.
    LostTail = 1,
    /// A hole that no other replica can fill. It does not make this replica worse than the others.
    NoCopy = 2,
    /// The replica has these committed records, and refuses to follow a leader that lacks them.
    MissingOnLeader = 3,
    /// A hole whose repair waits for free space.
    NoSpace = 4,
    /// Writes to the log keep failing. The range is empty.
    Unwritable = 5,
}

impl DamageKind {
    /// Whether the range is unreadable, and the log continues after it.
    #[must_use]
    pub fn is_hole(self) -> bool {
        matches!(self, Self::Hole | Self::NoCopy | Self::NoSpace)
    }
}

impl Wire for DamageKind {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        (*self as i8).encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        match i8::decode(from, cx)? {
            0 => Ok(Self::Hole),
            1 => Ok(Self::LostTail),
            2 => Ok(Self::NoCopy),
            3 => Ok(Self::MissingOnLeader),
            4 => Ok(Self::NoSpace),
            5 => Ok(Self::Unwritable),
            _ => Err(DecodeError::Invalid("unknown kind of damage")),
        }
    }
}

impl fmt::Display for ReplicaDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last) = (self.start_offset, self.end_offset.plus(-1));
        match self.kind {
            DamageKind::LostTail if last < first && first > Offset(0) => {
                write!(f, "no checkpoint confirms that the log ends at {first}")
            }
            DamageKind::LostTail if last < first => write!(f, "the log is missing"),
            DamageKind::LostTail => {
                write!(f, "the log has lost its end, offsets {first} to {last}")
            }
            DamageKind::Hole => write!(f, "offsets {first} to {last} are unreadable"),
            DamageKind::MissingOnLeader => write!(
                f,
                "it keeps the committed offsets {first} to {last}, which the leader lacks"
            ),
            DamageKind::NoSpace => write!(
                f,
                "offsets {first} to {last} are unreadable, and the repair lacks free space"
            ),
            DamageKind::Unwritable => write!(f, "writes to the log fail"),
            DamageKind::NoCopy => {
                write!(f, "offsets {first} to {last} are unreadable, and no replica has a copy")
            }
        }
    }
}
