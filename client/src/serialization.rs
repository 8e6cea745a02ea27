//! Serializers and deserializers for keys and values.
//!
//! Records hold bytes, and the codec is chosen per call. It is not part of the producer's or
//! consumer's type, so one client can handle topics with different formats. A custom codec
//! implements [`Serialize`], [`Deserialize`] or both.
//!
//! ```
//! use client::{Json, ProducerRecord, Text};
//! # fn main() -> Result<(), client::Error> {
//!
//! #[derive(serde::Serialize)]
//! struct Position {
//!     latitude: f64,
//!     longitude: f64,
//! }
//!
//! let position = Position { latitude: 48.2, longitude: 16.4 };
//! let record = ProducerRecord::to("positions")
//!     .key_as(&Text, "truck-7")?
//!     .value_as(&Json, &position)?
//!     .header("source", "gps");
//! assert_eq!(record.key.as_deref(), Some(&b"truck-7"[..]));
//! assert_eq!(record.value.as_deref(), Some(&br#"{"latitude":48.2,"longitude":16.4}"#[..]));
//! # Ok(())
//! # }
//! ```

use std::fmt;

use bytes::Bytes;
use protocol::TopicName;
use serde::de::DeserializeOwned;

use crate::error::Error;

/// A codec's error. Any error type or string converts to it with `into()`.
pub type CodecError = Box<dyn std::error::Error + Send + Sync>;

/// Serializes values of type `T`.
///
/// ```
/// use bytes::Bytes;
/// use client::{ProducerRecord, protocol::TopicName, serialization::{CodecError, Serialize}};
///
/// /// The format of Kafka's LongSerializer.
/// struct Long;
///
/// impl Serialize<i64> for Long {
///     fn serialize(&self, _: &TopicName, value: &i64) -> Result<Option<Bytes>, CodecError> {
///         Ok(Some(Bytes::copy_from_slice(&value.to_be_bytes())))
///     }
/// }
///
/// let record = ProducerRecord::to("totals").value_as(&Long, &258)?;
/// assert_eq!(record.value.as_deref(), Some(&[0, 0, 0, 0, 0, 0, 1, 2][..]));
/// # Ok::<(), client::Error>(())
/// ```
pub trait Serialize<T: ?Sized> {
    /// Serializes a value for `topic`. `None` means null.
    ///
    /// # Errors
    /// If the value cannot be serialized.
    fn serialize(&self, topic: &TopicName, value: &T) -> Result<Option<Bytes>, CodecError>;
}

/// Deserializes values of type `T`.
///
/// ```
/// use bytes::Bytes;
/// use client::{protocol::TopicName, serialization::{Deserialize, CodecError, not_null}};
///
/// /// The format of Kafka's LongDeserializer.
/// struct Long;
///
/// impl Deserialize<i64> for Long {
///     fn deserialize(&self, _: &TopicName, bytes: Option<&Bytes>) -> Result<i64, CodecError> {
///         Ok(i64::from_be_bytes(not_null(bytes)?.as_ref().try_into()?))
///     }
/// }
///
/// let topic = TopicName::from("totals");
/// assert_eq!(Long.deserialize(&topic, Some(&Bytes::from_static(&[0; 8]))).unwrap(), 0);
/// assert!(Long.deserialize(&topic, Some(&Bytes::from_static(b"12"))).is_err());
/// assert!(Long.deserialize(&topic, None).is_err());
/// ```
pub trait Deserialize<T> {
    /// Deserializes bytes from `topic`. `None` means null.
    ///
    /// # Errors
    /// If the bytes are not a valid `T`.
    fn deserialize(&self, topic: &TopicName, bytes: Option<&Bytes>) -> Result<T, CodecError>;
}

/// Rejects null, for codecs that cannot represent it.
///
/// # Errors
/// If `bytes` is `None`. Wrap the codec in [`Nullable`] to accept null.
pub fn not_null(bytes: Option<&Bytes>) -> Result<&Bytes, CodecError> {
    bytes.ok_or_else(|| "unexpected null".into())
}

/// Passes bytes through unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Raw;

impl<T: AsRef<[u8]> + ?Sized> Serialize<T> for Raw {
    fn serialize(&self, _: &TopicName, value: &T) -> Result<Option<Bytes>, CodecError> {
        Ok(Some(Bytes::copy_from_slice(value.as_ref())))
    }
}

impl<T: From<Bytes>> Deserialize<T> for Raw {
    fn deserialize(&self, _: &TopicName, bytes: Option<&Bytes>) -> Result<T, CodecError> {
        Ok(T::from(not_null(bytes)?.clone()))
    }
}

/// UTF-8 text. Invalid UTF-8 is an error and is never replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Text;

impl<T: AsRef<str> + ?Sized> Serialize<T> for Text {
    fn serialize(&self, _: &TopicName, value: &T) -> Result<Option<Bytes>, CodecError> {
        Ok(Some(Bytes::copy_from_slice(value.as_ref().as_bytes())))
    }
}

impl<T: From<String>> Deserialize<T> for Text {
    fn deserialize(&self, _: &TopicName, bytes: Option<&Bytes>) -> Result<T, CodecError> {
        Ok(T::from(std::str::from_utf8(not_null(bytes)?)?.to_owned()))
    }
}

/// Compact JSON, for any serde type.
///
/// JSON's `null` is an ordinary four-byte value. For a tombstone, use [`Nullable`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Json;

impl<T: serde::Serialize + ?Sized> Serialize<T> for Json {
    fn serialize(&self, _: &TopicName, value: &T) -> Result<Option<Bytes>, CodecError> {
        Ok(Some(serde_json::to_vec(value)?.into()))
    }
}

impl<T: DeserializeOwned> Deserialize<T> for Json {
    fn deserialize(&self, _: &TopicName, bytes: Option<&Bytes>) -> Result<T, CodecError> {
        Ok(serde_json::from_slice(not_null(bytes)?)?)
    }
}

/// Wraps a codec so that `None` maps to null and back.
///
/// ```
/// use client::{Nullable, ProducerRecord, Text};
///
/// // Deletes the key in a compacted topic.
/// let record = ProducerRecord::to("names")
///     .key_as(&Text, "truck-7")?
///     .value_as(&Nullable(Text), &None::<String>)?;
/// assert_eq!(record.value, None);
/// # Ok::<(), client::Error>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Nullable<C>(pub C);

impl<T, C: Serialize<T>> Serialize<Option<T>> for Nullable<C> {
    fn serialize(&self, topic: &TopicName, value: &Option<T>) -> Result<Option<Bytes>, CodecError> {
        value.as_ref().map_or(Ok(None), |value| self.0.serialize(topic, value))
    }
}

impl<T, C: Deserialize<T>> Deserialize<Option<T>> for Nullable<C> {
    fn deserialize(
        &self,
        topic: &TopicName,
        bytes: Option<&Bytes>,
    ) -> Result<Option<T>, CodecError> {
        bytes.map(|bytes| self.0.deserialize(topic, Some(bytes))).transpose()
    }
}

/// The part of a record that a codec was applied to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Key => "key",
            Self::Value => "value",
        })
    }
}

impl Part {
    /// Wraps a codec's error with the topic and the part.
    pub(crate) fn error(self, topic: &TopicName, reason: CodecError) -> Error {
        Error::Serialization { topic: topic.clone(), part: self, source: reason.into() }
    }
}

#[cfg(test)]
mod tests;
