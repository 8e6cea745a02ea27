//! The primitives of Avro's binary encoding.

use crate::failure::Failure;

const TRUNCATED: &str = "the data ends early";

/// The bytes that are not read yet.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    pub(super) fn take(&mut self, count: usize) -> Result<&'a [u8], Failure> {
        Ok(self.0.split_off(..count).ok_or(TRUNCATED)?)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Failure> {
        let (array, rest) = self.0.split_first_chunk().ok_or(TRUNCATED)?;
        self.0 = rest;
        Ok(*array)
    }

    pub(super) fn long(&mut self) -> Result<i64, Failure> {
        let mut zigzag = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            if shift == 63 && byte > 1 {
                break;
            }
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        Err("a number exceeds 64 bits".into())
    }

    pub(super) fn int(&mut self) -> Result<i32, Failure> {
        i32::try_from(self.long()?).map_err(|_| "an int exceeds 32 bits".into())
    }

    /// The position of a branch or a symbol, of which there are `count`.
    pub(super) fn index(&mut self, noun: &str, count: usize) -> Result<usize, Failure> {
        let index = self.long()?;
        let valid = usize::try_from(index).ok().filter(|index| *index < count);
        valid.ok_or_else(|| format!("there is no {noun} {index}").into())
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8], Failure> {
        let length = usize::try_from(self.long()?).map_err(|_| "a length is negative")?;
        self.take(length)
    }

    pub(super) fn string(&mut self) -> Result<&'a str, Failure> {
        str::from_utf8(self.bytes()?).map_err(|_| "a string is not UTF-8".into())
    }

    /// The number of items in the next block of an array or a map; 0 ends it.
    pub(super) fn block(&mut self) -> Result<usize, Failure> {
        let count = self.long()?;
        if count < 0 {
            // The block's size follows, for readers that skip it.
            self.long()?;
        }
        Ok(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX))
    }
}

pub(super) fn put_long(number: i64, out: &mut Vec<u8>) {
    let mut zigzag = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag.to_le_bytes()[0] | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag.to_le_bytes()[0]);
}

pub(super) fn put_count(count: usize, out: &mut Vec<u8>) {
    put_long(i64::try_from(count).expect("a length fits in 63 bits"), out);
}

pub(super) fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_count(bytes.len(), out);
    out.extend_from_slice(bytes);
}
