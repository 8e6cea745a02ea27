//! The encoding trait that every field type implements.
//!
//! A field's encoding depends only on the message version and on whether that version is flexible
//! (KIP-482); a [`Context`] carries both. There is no separate size function to keep consistent
//! with the encoder: sizes are computed by encoding into a counting [`Sink`].

use crate::{DecodeError, Reader, Sink, sink::Counter};

/// The version a value is encoded at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Context {
    /// The API version, or the version of a stored record.
    pub version: i16,
    /// Whether lengths are compact and structs end in tagged fields (KIP-482).
    pub flexible: bool,
}

/// A value with a wire encoding.
///
/// `encode` and `decode` are inverses at every version. The nullable methods exist because each
/// kind of type encodes null differently: length -1 for a string, 0 for a compact one, and a
/// leading byte of -1 for a struct.
pub trait Wire: Sized {
    /// Appends the value.
    fn encode(&self, out: &mut impl Sink, cx: Context);

    /// Reads the value.
    ///
    /// # Errors
    /// Malformed input. The reader's position is then unspecified.
    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError>;

    /// Appends a nullable value. The default, used by structs, writes a presence byte first.
    fn encode_nullable(value: Option<&Self>, out: &mut impl Sink, cx: Context) {
        match value {
            None => out.put(&[0xff]),
            Some(value) => {
                out.put(&[1]);
                value.encode(out, cx);
            }
        }
    }

    /// Reads a nullable value.
    ///
    /// # Errors
    /// As [`Wire::decode`].
    fn decode_nullable(from: &mut Reader, cx: Context) -> Result<Option<Self>, DecodeError> {
        match from.i8()? {
            n if n < 0 => Ok(None),
            _ => Self::decode(from, cx).map(Some),
        }
    }

    /// The field `throttle_time_ms`, if this is a response that has one in any version (KIP-219).
    fn throttle_time_ms_mut(&mut self) -> Option<&mut i32> {
        None
    }

    /// The encoded size, in bytes.
    fn size(&self, cx: Context) -> usize {
        let mut counter = Counter::default();
        self.encode(&mut counter, cx);
        counter.count()
    }
}
