//! The wire encoding of the protocol's primitive types.
//!
//! Decoding is bounded. An array's length may not exceed the remaining bytes. Its initial
//! allocation is at most [`RESERVE_FACTOR`] times those bytes, and grows only as elements are
//! decoded.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;

use crate::{Context, DecodeError, Reader, Sink, Wire};

/// An array initially reserves at most this many bytes per remaining input byte, which is enough
/// for normal requests. It then grows by a quarter at a time, so that the old and new allocations
/// together take little more than twice the size of its elements.
const RESERVE_FACTOR: usize = 4;

/// Decoding any input as any message of this crate allocates at most this many bytes per input
/// byte, plus a constant for the frame's reference count. The worst case is an array of empty
/// strings, one byte each on the wire, that is being reallocated inside an array that overstates
/// its length.
pub const DECODED_BYTES_PER_BYTE_MAX: usize = 2 * size_of::<String>() + RESERVE_FACTOR;

macro_rules! integers {
    ($($type:ty),*) => {$(
        impl Wire for $type {
            fn encode(&self, out: &mut impl Sink, _: Context) {
                out.put(&self.to_be_bytes());
            }

            fn decode(from: &mut Reader, _: Context) -> Result<Self, DecodeError> {
                Ok(Self::from_be_bytes(from.array()?))
            }
        }
    )*};
}

integers!(i8, i16, u16, i32, u32, i64, u64, f64);

impl Wire for bool {
    fn encode(&self, out: &mut impl Sink, _: Context) {
        out.put(&[u8::from(*self)]);
    }

    fn decode(from: &mut Reader, _: Context) -> Result<Self, DecodeError> {
        Ok(from.i8()? != 0)
    }
}

/// The encoding of a length prefix.
#[derive(Clone, Copy)]
enum Length {
    /// An `i16`, with -1 for null. Flexible versions use a varint of the length plus one.
    Short,
    /// An `i32`, with -1 for null. Flexible versions use a varint of the length plus one.
    Long,
}

impl Length {
    fn encode(self, length: Option<usize>, out: &mut impl Sink, cx: Context) {
        if cx.flexible {
            let plus_one = length.map_or(0, |length| length + 1);
            return out.put_uvarint(u32::try_from(plus_one).expect("a message is below 2 GiB"));
        }
        match self {
            Self::Short => {
                let length = length.map_or(-1, |length| {
                    i16::try_from(length).expect("strings are truncated to fit an i16 length")
                });
                out.put(&length.to_be_bytes());
            }
            Self::Long => {
                let length = length
                    .map_or(-1, |length| i32::try_from(length).expect("a message is below 2 GiB"));
                out.put(&length.to_be_bytes());
            }
        }
    }

    fn decode(self, from: &mut Reader, cx: Context) -> Result<Option<usize>, DecodeError> {
        if cx.flexible {
            return Ok(from.uvarint()?.checked_sub(1).map(|length| length as usize));
        }
        let length = match self {
            Self::Short => i32::from(i16::from_be_bytes(from.array()?)),
            Self::Long => i32::from_be_bytes(from.array()?),
        };
        match length {
            -1 => Ok(None),
            length => {
                usize::try_from(length).map(Some).map_err(|_| DecodeError::NegativeLength(length))
            }
        }
    }
}

/// Implements `encode` and `decode` through the nullable methods, for types whose length prefix
/// encodes null.
macro_rules! plain_from_nullable {
    () => {
        fn encode(&self, out: &mut impl Sink, cx: Context) {
            Self::encode_nullable(Some(self), out, cx);
        }

        fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
            Self::decode_nullable(from, cx)?.ok_or(DecodeError::UnexpectedNull)
        }
    };
}

/// The maximum string length in bytes, in both classic and flexible versions.
const TEXT_BYTES_MAX: usize = i16::MAX.unsigned_abs() as usize;

/// Encodes a string. One that is too long, such as an error message that quotes a request, is
/// truncated.
fn put_text(text: Option<&str>, out: &mut impl Sink, cx: Context) {
    let text = text.map(|text| &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
    Length::Short.encode(text.map(str::len), out, cx);
    out.put(text.unwrap_or_default().as_bytes());
}

/// Decodes a string. As in Kafka, invalid UTF-8 is replaced, since some clients send group ids or
/// offset metadata in the user's encoding.
fn take_text(from: &mut Reader, cx: Context) -> Result<Option<Cow<'_, str>>, DecodeError> {
    let Some(length) = Length::Short.decode(from, cx)? else { return Ok(None) };
    if length > TEXT_BYTES_MAX {
        return Err(DecodeError::TextTooLong(length));
    }
    let text = String::from_utf8_lossy(from.take(length)?);
    // A replacement character takes three bytes, so the result may be too long to encode again.
    if text.len() > TEXT_BYTES_MAX {
        return Err(DecodeError::TextTooLong(text.len()));
    }
    Ok(Some(text))
}

impl Wire for String {
    plain_from_nullable!();

    fn encode_nullable(value: Option<&Self>, out: &mut impl Sink, cx: Context) {
        put_text(value.map(Self::as_str), out, cx);
    }

    fn decode_nullable(from: &mut Reader, cx: Context) -> Result<Option<Self>, DecodeError> {
        Ok(take_text(from, cx)?.map(Cow::into_owned))
    }
}

impl Wire for Arc<str> {
    plain_from_nullable!();

    fn encode_nullable(value: Option<&Self>, out: &mut impl Sink, cx: Context) {
        put_text(value.map(|text| &**text), out, cx);
    }

    fn decode_nullable(from: &mut Reader, cx: Context) -> Result<Option<Self>, DecodeError> {
        // `Arc::default` avoids the allocation that `Arc::from` makes even for an empty string.
        Ok(take_text(from, cx)?.map(|text| match &*text {
            "" => Self::default(),
            text => Self::from(text),
        }))
    }
}

/// Decoded bytes share the frame's memory, and are encoded without a copy.
impl Wire for Bytes {
    plain_from_nullable!();

    fn encode_nullable(value: Option<&Self>, out: &mut impl Sink, cx: Context) {
        Length::Long.encode(value.map(|value| out.shared_len(value)), out, cx);
        if let Some(value) = value {
            out.put_shared(value);
        }
    }

    fn decode_nullable(from: &mut Reader, cx: Context) -> Result<Option<Self>, DecodeError> {
        Length::Long.decode(from, cx)?.map(|length| from.share(length)).transpose()
    }
}

impl<T: Wire> Wire for Vec<T> {
    plain_from_nullable!();

    fn encode_nullable(value: Option<&Self>, out: &mut impl Sink, cx: Context) {
        Length::Long.encode(value.map(Self::len), out, cx);
        for element in value.into_iter().flatten() {
            element.encode(out, cx);
        }
    }

    fn decode_nullable(from: &mut Reader, cx: Context) -> Result<Option<Self>, DecodeError> {
        let Some(length) = Length::Long.decode(from, cx)? else { return Ok(None) };
        // Every element takes at least one byte, so a larger length is invalid.
        if length > from.remaining() {
            return Err(DecodeError::Truncated { needed: length, left: from.remaining() });
        }
        from.begin_array(length)?;
        let capacity_max = from.remaining() * RESERVE_FACTOR / size_of::<T>().max(1);
        let mut elements = Self::with_capacity(length.min(capacity_max));
        for _ in 0..length {
            let start = from.position();
            let element = T::decode(from, cx)?;
            if elements.len() == elements.capacity() {
                let left = length - elements.len();
                elements.reserve_exact(left.min(elements.len() / 4 + 4));
            }
            elements.push(element);
            if from.position() == start {
                return Err(DecodeError::EmptyElements(length));
            }
        }
        Ok(Some(elements))
    }
}

/// `None` is encoded as null. The message macros check that the version allows it.
impl<T: Wire> Wire for Option<T> {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        T::encode_nullable(self.as_ref(), out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        T::decode_nullable(from, cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLASSIC: Context = Context { version: 0, flexible: false };
    const FLEXIBLE: Context = Context { version: 0, flexible: true };

    fn decode<T: Wire>(bytes: &[u8], cx: Context) -> Result<T, DecodeError> {
        T::decode(&mut Reader::new(Bytes::copy_from_slice(bytes)), cx)
    }

    #[test]
    fn null_differs_from_empty() {
        assert_eq!(decode(&[0xff, 0xff], CLASSIC), Ok(None::<String>));
        assert_eq!(decode(&[0, 0], CLASSIC), Ok(Some(String::new())));
        assert_eq!(decode(&[0], FLEXIBLE), Ok(None::<Vec<i32>>));
        assert_eq!(decode(&[1], FLEXIBLE), Ok(Some(Vec::<i32>::new())));
        assert_eq!(decode::<String>(&[0xff, 0xff], CLASSIC), Err(DecodeError::UnexpectedNull));
        assert_eq!(decode::<Bytes>(&[0], FLEXIBLE), Err(DecodeError::UnexpectedNull));
    }

    #[test]
    fn negative_length_is_rejected() {
        let minus_two = (-2_i32).to_be_bytes();
        assert_eq!(decode::<Bytes>(&minus_two, CLASSIC), Err(DecodeError::NegativeLength(-2)));
        assert_eq!(decode::<Vec<i8>>(&minus_two, CLASSIC), Err(DecodeError::NegativeLength(-2)));
        assert_eq!(decode::<String>(&[0xff, 0xfe], CLASSIC), Err(DecodeError::NegativeLength(-2)));
    }

    #[test]
    fn invalid_utf8_is_replaced() {
        assert_eq!(decode(b"\0\x04B\xfcro", CLASSIC), Ok("B\u{fffd}ro".to_owned()));
        assert_eq!(decode(&[2, 0xc3], FLEXIBLE), Ok(Arc::<str>::from("\u{fffd}")));
        let long = [&[0x40, 0][..], &[0xff; 0x4000]].concat();
        assert_eq!(decode::<String>(&long, CLASSIC), Err(DecodeError::TextTooLong(0xc000)));
    }

    #[test]
    fn long_string_is_truncated_at_a_char_boundary() {
        let long = format!("x{}", "ß".repeat(20_000));
        let mut written = Vec::new();
        long.encode(&mut written, CLASSIC);
        assert_eq!(decode::<String>(&written, CLASSIC).unwrap(), long[..32_767]);
        let longer = format!("xx{}", "ß".repeat(20_000));
        written.clear();
        longer.encode(&mut written, CLASSIC);
        assert_eq!(decode::<String>(&written, CLASSIC).unwrap(), longer[..32_766]);
        written.clear();
        longer.encode(&mut written, FLEXIBLE);
        assert_eq!(decode::<String>(&written, FLEXIBLE).unwrap(), longer[..32_766]);
    }

    #[test]
    fn any_nonzero_byte_is_true() {
        assert_eq!(
            [0, 1, 2, 0xff].map(|byte| decode(&[byte], CLASSIC)),
            [false, true, true, true].map(Ok)
        );
    }

    #[test]
    fn element_limit_spans_nested_arrays() {
        let bytes = Bytes::from_static(&[3, 2, 7, 2, 8]);
        let decode = |elements_max| {
            let mut from = Reader::with_elements_max(bytes.clone(), elements_max);
            Vec::<Vec<i8>>::decode(&mut from, FLEXIBLE)
        };
        assert_eq!(decode(4), Ok(vec![vec![7], vec![8]]));
        assert_eq!(decode(3), Err(DecodeError::TooManyElements(1)));
    }

    #[test]
    fn element_limit_counts_tagged_fields() {
        let start = |elements_max| {
            let mut from = Reader::with_elements_max(Bytes::from_static(&[2]), elements_max);
            crate::__private::Tags::start(&mut from).err()
        };
        assert_eq!(start(2), None);
        assert_eq!(start(1), Some(DecodeError::TooManyElements(2)));
    }

    #[test]
    fn array_of_zero_byte_elements_is_rejected() {
        crate::wire_struct! { Empty {} }
        assert_eq!(
            decode::<Vec<Empty>>(&[0, 0, 0, 2, 9, 9], CLASSIC),
            Err(DecodeError::EmptyElements(2))
        );
    }
}
