//! A bounds-checked reader for untrusted bytes. It never panics.

use bytes::Bytes;

/// The reason why decoding failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input ends before a field does.
    #[error("truncated input: {needed} bytes needed, {left} left")]
    Truncated {
        /// The number of bytes that the field needs.
        needed: usize,
        /// The number of bytes remaining.
        left: usize,
    },
    /// A negative length other than -1, which means null.
    #[error("negative length {0}")]
    NegativeLength(i32),
    /// A null in a field that is not nullable at this version.
    #[error("null in a field that is not nullable at this version")]
    UnexpectedNull,
    /// A varint that overflows its type.
    #[error("varint too long")]
    VarintTooLong,
    /// A string of more than 32767 bytes.
    #[error("string of {0} bytes exceeds the limit of 32767")]
    TextTooLong(usize),
    /// An array whose elements take no bytes, so that the input does not bound its length.
    #[error("array of {0} zero-byte elements")]
    EmptyElements(usize),
    /// The arrays together have more elements than the reader's limit.
    #[error("too many elements: an array of {0} exceeds the limit")]
    TooManyElements(usize),
    /// Tagged fields are out of order, or a tag is repeated.
    #[error("tag {0} is out of order")]
    TagOrder(u32),
    /// A message version that this build does not support.
    #[error("unsupported version {0}")]
    UnsupportedVersion(i16),
    /// A stored record of an unknown type.
    #[error("unknown record type {0}")]
    UnknownType(u32),
    /// A stored record of an unknown version.
    #[error("record type {record_type} has unknown version {version}")]
    UnknownVersion {
        /// The record's type.
        record_type: u32,
        /// The record's version.
        version: i16,
    },
    /// Bytes after the end of a stored record.
    #[error("{0} trailing bytes")]
    TrailingBytes(usize),
    /// An invalid value, such as an unknown enum variant.
    #[error("invalid value: {0}")]
    Invalid(&'static str),
}

/// A cursor over shared bytes. Slices taken from it share the frame's memory.
#[derive(Clone, Debug)]
pub struct Reader {
    bytes: Bytes,
    at: usize,
    elements_left: usize,
}

impl Reader {
    /// Creates a reader with no element limit.
    pub fn new(bytes: Bytes) -> Self {
        Self::with_elements_max(bytes, usize::MAX)
    }

    /// Creates a reader that decodes at most `elements_max` array elements and tagged fields in total.
    /// An element may take one byte on the wire, and many times that in the memory needed to process it.
    pub fn with_elements_max(bytes: Bytes, elements_max: usize) -> Self {
        Self { bytes, at: 0, elements_left: elements_max }
    }

    /// A reader over the next `length` bytes, which inherits the remaining element limit.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if fewer bytes remain.
    pub fn part(&mut self, length: usize) -> Result<Self, DecodeError> {
        Ok(Self::with_elements_max(self.share(length)?, self.elements_left))
    }

    /// Counts an array of `length` elements against the element limit.
    pub(crate) fn begin_array(&mut self, length: usize) -> Result<(), DecodeError> {
        let left = self.elements_left.checked_sub(length);
        self.elements_left = left.ok_or(DecodeError::TooManyElements(length))?;
        Ok(())
    }

    /// The number of bytes read so far.
    pub fn position(&self) -> usize {
        self.at
    }

    /// The number of bytes remaining.
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// The next `length` bytes, borrowed.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if fewer bytes remain.
    pub fn take(&mut self, length: usize) -> Result<&[u8], DecodeError> {
        let start = self.advance(length)?;
        Ok(&self.bytes[start..self.at])
    }

    /// The next `length` bytes, sharing the memory of the frame.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if fewer bytes remain.
    pub fn share(&mut self, length: usize) -> Result<Bytes, DecodeError> {
        let start = self.advance(length)?;
        Ok(self.bytes.slice(start..self.at))
    }

    /// The next `N` bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if fewer bytes remain.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    /// One signed byte.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] at the end of the input.
    pub fn i8(&mut self) -> Result<i8, DecodeError> {
        Ok(i8::from_be_bytes(self.array()?))
    }

    /// An unsigned varint of at most five bytes and 32 bits.
    ///
    /// # Errors
    /// [`DecodeError::VarintTooLong`], [`DecodeError::Truncated`].
    pub fn uvarint(&mut self) -> Result<u32, DecodeError> {
        let mut value = 0_u64;
        for shift in (0..35).step_by(7) {
            let [byte] = self.array()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return u32::try_from(value).map_err(|_| DecodeError::VarintTooLong);
            }
        }
        Err(DecodeError::VarintTooLong)
    }

    fn advance(&mut self, length: usize) -> Result<usize, DecodeError> {
        if length > self.remaining() {
            return Err(DecodeError::Truncated { needed: length, left: self.remaining() });
        }
        let start = self.at;
        self.at += length;
        Ok(start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Sink;

    fn uvarint(bytes: &[u8]) -> Result<(u32, usize), DecodeError> {
        let mut reader = Reader::new(Bytes::copy_from_slice(bytes));
        reader.uvarint().map(|value| (value, reader.remaining()))
    }

    #[test]
    fn varint_uses_minimal_length() {
        for (value, bytes) in [
            (0, &[0][..]),
            (127, &[0x7f]),
            (128, &[0x80, 1]),
            (16_383, &[0xff, 0x7f]),
            (16_384, &[0x80, 0x80, 1]),
            (1 << 28, &[0x80, 0x80, 0x80, 0x80, 1]),
            (u32::MAX, &[0xff, 0xff, 0xff, 0xff, 0x0f]),
        ] {
            let mut written = Vec::new();
            written.put_uvarint(value);
            assert_eq!(written, bytes);
            assert_eq!(uvarint(bytes), Ok((value, 0)));
        }
    }

    #[test]
    fn varint_may_be_zero_padded() {
        assert_eq!(uvarint(&[0x81, 0x80, 0x00, 7]), Ok((1, 1)));
    }

    #[test]
    fn overlong_varint_is_rejected() {
        assert_eq!(uvarint(&[0xff, 0xff, 0xff, 0xff, 0x10]), Err(DecodeError::VarintTooLong));
        assert_eq!(uvarint(&[0x80, 0x80, 0x80, 0x80, 0x80, 0]), Err(DecodeError::VarintTooLong));
    }

    #[test]
    fn truncated_varint_is_rejected() {
        for bytes in [&[][..], &[0x80], &[0xff, 0xff]] {
            assert_eq!(uvarint(bytes), Err(DecodeError::Truncated { needed: 1, left: 0 }));
        }
    }

    #[test]
    fn share_does_not_copy() {
        let frame = Bytes::from(vec![1, 2, 3, 4]);
        let mut reader = Reader::new(frame.clone());
        reader.take(1).unwrap();
        let shared = reader.share(2).unwrap();
        assert_eq!(shared, [2, 3].as_slice());
        assert_eq!(shared.as_ptr(), frame[1..].as_ptr());
        assert_eq!(reader.share(2), Err(DecodeError::Truncated { needed: 2, left: 1 }));
        assert_eq!((reader.position(), reader.remaining()), (3, 1));
    }
}
