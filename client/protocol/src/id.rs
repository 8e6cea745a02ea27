//! Newtypes for Kafka's ids, offsets and epochs, so that mixing them up is a compile error.

use std::{fmt, sync::Arc};

use crate::{Context, DecodeError, Reader, Sink, Wire};

/// Declares integer newtypes, each with a default and a wire encoding.
macro_rules! numbers {
    ($($(#[$meta:meta])* $name:ident($inner:ty) = $default:expr;)*) => {$(
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $inner);

        impl Default for $name {
            fn default() -> Self {
                Self($default)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({})", stringify!($name), self.0)
            }
        }

        impl From<$inner> for $name {
            fn from(value: $inner) -> Self {
                Self(value)
            }
        }

        impl Wire for $name {
            fn encode(&self, out: &mut impl Sink, cx: Context) {
                self.0.encode(out, cx);
            }

            fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
                <$inner>::decode(from, cx).map(Self)
            }
        }
    )*};
}

numbers! {
    /// A record's position in a partition. -1 = none.
    Offset(i64) = 0;
    /// A partition's leader epoch, incremented on each leader change. -1 = unknown.
    LeaderEpoch(i32) = -1;
    /// A partition's state version, incremented by the controller on each change.
    PartitionEpoch(i32) = 0;
    /// A partition's number within its topic.
    PartitionIndex(i32) = 0;
    /// A node's `node.id`. -1 = none.
    BrokerId(i32) = -1;
    /// The epoch of a broker's registration. It increases with each registration.
    BrokerEpoch(i64) = -1;
    /// The id of an idempotent or transactional producer. -1 = none.
    ProducerId(i64) = -1;
    /// The epoch of a producer id, used to fence older instances. -1 = none.
    ProducerEpoch(i16) = -1;
    /// A record's sequence number per producer id, epoch and partition; wraps from 2^31 - 1 to 0.
    /// -1 = none.
    Sequence(i32) = -1;
    /// Wall-clock milliseconds since the Unix epoch. -1 = none.
    Timestamp(i64) = -1;
    /// A classic group's generation, incremented by each rebalance. -1 = none.
    GenerationId(i32) = -1;
    /// A consumer group's epoch, incremented by each change that needs a new assignment (KIP-848).
    GroupEpoch(i32) = 0;
    /// The group epoch that a member has reconciled to (KIP-848). In a heartbeat, 0 = join, -1 =
    /// leave, -2 = a static member leaves temporarily.
    MemberEpoch(i32) = 0;
    /// Pairs a response with its request.
    CorrelationId(i32) = 0;
}

impl Offset {
    /// This offset plus `count`.
    #[must_use]
    pub fn plus(self, count: i64) -> Self {
        Self(self.0 + count)
    }
}

impl Sequence {
    /// This sequence plus `count`, wrapping from 2^31 - 1 to 0.
    #[must_use]
    pub fn plus(self, count: i32) -> Self {
        const MODULUS: i64 = 1 << 31;
        let sum = (i64::from(self.0) + i64::from(count)).rem_euclid(MODULUS);
        Self(i32::try_from(sum).expect("the sum is reduced modulo 2^31"))
    }
}

/// A 16-byte unique id of a topic, a log directory or a broker incarnation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Uuid(pub [u8; 16]);

impl Uuid {
    /// All zero bytes: no id.
    pub const ZERO: Self = Self([0; 16]);

    /// The reserved directory id of a replica whose log is lost (KIP-858).
    pub const LOST: Self = Self([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

    /// Creates a version 4 UUID from sixteen random bytes. As in Kafka, its text form never starts
    /// with a dash, which a command line would parse as an option.
    ///
    /// Returns `None` if it would; the caller then retries with new bytes.
    #[must_use]
    pub fn from_random(mut bytes: [u8; 16]) -> Option<Self> {
        bytes[6] = (bytes[6] & 0x0f) | 0x40;
        bytes[8] = (bytes[8] & 0x3f) | 0x80;
        let id = Self(bytes);
        (!id.to_string().starts_with('-')).then_some(id)
    }
}

const BASE64_URL: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// Formats as in Kafka: 22 characters of URL-safe base64 without padding.
impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::with_capacity(22);
        for group in self.0.chunks(3) {
            let mut bits = 0_u32;
            for (index, byte) in group.iter().enumerate() {
                bits |= u32::from(*byte) << (16 - 8 * index);
            }
            for position in 0..=group.len() {
                let six = (bits >> (18 - 6 * position)) & 0x3f;
                text.push(char::from(BASE64_URL[six as usize]));
            }
        }
        f.write_str(&text)
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Uuid({self})")
    }
}

impl std::str::FromStr for Uuid {
    type Err = DecodeError;

    fn from_str(text: &str) -> Result<Self, DecodeError> {
        const ERROR: DecodeError = DecodeError::Invalid("an id must be 22 characters of base64url");
        let mut bits = 0_u128;
        let mut digits = 0;
        for byte in text.trim_end_matches('=').bytes() {
            let six = BASE64_URL.iter().position(|&c| c == byte).ok_or(ERROR)?;
            digits += 1;
            // The last digit holds two bits of the id and four of padding.
            let (width, six) = if digits == 22 { (2, six >> 4) } else { (6, six) };
            bits = (bits << width) | six as u128;
        }
        if digits == 22 { Ok(Self(bits.to_be_bytes())) } else { Err(ERROR) }
    }
}

impl Wire for Uuid {
    fn encode(&self, out: &mut impl Sink, _: Context) {
        out.put(&self.0);
    }

    fn decode(from: &mut Reader, _: Context) -> Result<Self, DecodeError> {
        from.array().map(Self)
    }
}

/// A topic's id (KIP-516). A recreated topic gets a new one.
pub type TopicId = Uuid;
/// A log directory's id (KIP-858).
pub type DirectoryId = Uuid;

/// Declares string newtypes that are cheap to clone, each with a wire encoding.
macro_rules! names {
    ($($(#[$meta:meta])* $name:ident;)*) => {$(
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(Arc<str>);

        impl $name {
            /// The name as a string slice.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl<T: Into<Arc<str>>> From<T> for $name {
            fn from(name: T) -> Self {
                Self(name.into())
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", &*self.0)
            }
        }

        impl Wire for $name {
            fn encode(&self, out: &mut impl Sink, cx: Context) {
                self.0.encode(out, cx);
            }

            fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
                Arc::decode(from, cx).map(Self)
            }

            fn encode_nullable(value: Option<&Self>, out: &mut impl Sink, cx: Context) {
                Arc::encode_nullable(value.map(|name| &name.0), out, cx);
            }

            fn decode_nullable(
                from: &mut Reader,
                cx: Context,
            ) -> Result<Option<Self>, DecodeError> {
                Ok(Arc::decode_nullable(from, cx)?.map(Self))
            }
        }
    )*};
}

names! {
    /// A topic's name. It is not validated here; the controller does that.
    TopicName;
    /// A group's `group.id`.
    GroupId;
    /// A group member's id, valid for the lifetime of its process. Empty = not assigned yet.
    MemberId;
    /// A static member's `group.instance.id`, which preserves its membership across restarts
    /// (KIP-345).
    GroupInstanceId;
    /// A producer's `transactional.id`.
    TransactionalId;
}

/// A topic name and a partition index.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition index.
    pub partition: PartitionIndex,
}

/// Formats as `topic-partition`, which is also the name of the log's directory.
impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

#[cfg(test)]
mod tests;
