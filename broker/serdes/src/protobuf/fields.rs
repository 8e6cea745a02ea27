//! Protobuf's wire format: a message is a sequence of numbered fields.

pub(super) use prost_reflect::prost::encoding::WireType;
use prost_reflect::{
    FieldDescriptor,
    prost::encoding::{decode_key, decode_varint, encode_key, encode_varint},
};

use crate::limits::DEPTH_MAX;

const TRUNCATED: &str = "the data ends within a field";
const MALFORMED_TAG: &str = "a field's tag is malformed";

/// One occurrence of a field.
#[derive(Clone, Copy, Debug)]
pub(super) struct Field<'a> {
    pub(super) number: u32,
    pub(super) wire_type: WireType,
    /// Without the tag, the length, or the end of a group.
    pub(super) bytes: &'a [u8],
}

impl<'a> Field<'a> {
    pub(super) fn delimited(number: u32, bytes: &'a [u8]) -> Self {
        Self { number, wire_type: WireType::LengthDelimited, bytes }
    }

    /// Takes a field off the front.
    pub(super) fn read(input: &mut &'a [u8]) -> Result<Self, &'static str> {
        let (number, wire_type) = decode_key(input).map_err(|_| MALFORMED_TAG)?;
        Self::read_value(number, wire_type, input)
    }

    /// Takes a value without a tag off the front, as in a packed list.
    pub(super) fn read_value(
        number: u32,
        wire_type: WireType,
        input: &mut &'a [u8],
    ) -> Result<Self, &'static str> {
        let length = match wire_type {
            WireType::Varint => {
                let mut rest = *input;
                varint(&mut rest)?;
                input.len() - rest.len()
            }
            WireType::ThirtyTwoBit => 4,
            WireType::SixtyFourBit => 8,
            WireType::LengthDelimited => usize::try_from(varint(input)?).map_err(|_| TRUNCATED)?,
            WireType::StartGroup => {
                return Ok(Self { number, wire_type, bytes: read_group(number, input)? });
            }
            WireType::EndGroup => return Err(MALFORMED_TAG),
        };
        Ok(Self { number, wire_type, bytes: input.split_off(..length).ok_or(TRUNCATED)? })
    }

    /// The bits of a varint or of a fixed-size number.
    pub(super) fn bits(mut self) -> u64 {
        match self.wire_type {
            WireType::Varint => varint(&mut self.bytes).unwrap_or_default(),
            WireType::ThirtyTwoBit | WireType::SixtyFourBit => {
                self.bytes.iter().rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte))
            }
            _ => 0,
        }
    }

    pub(super) fn write(self, out: &mut Vec<u8>) {
        encode_key(self.number, self.wire_type, out);
        if self.wire_type == WireType::LengthDelimited {
            encode_varint(self.bytes.len() as u64, out);
        }
        out.extend_from_slice(self.bytes);
        if self.wire_type == WireType::StartGroup {
            encode_key(self.number, WireType::EndGroup, out);
        }
    }
}

fn read_group<'a>(number: u32, input: &mut &'a [u8]) -> Result<&'a [u8], &'static str> {
    let (start, mut open) = (*input, vec![number]);
    loop {
        let body = &start[..start.len() - input.len()];
        match decode_key(input).map_err(|_| MALFORMED_TAG)? {
            (_, WireType::StartGroup) if open.len() >= DEPTH_MAX => {
                return Err("groups are nested too deeply");
            }
            (number, WireType::StartGroup) => open.push(number),
            (number, WireType::EndGroup) if open.last() == Some(&number) => {
                open.pop();
            }
            (number, wire_type) => {
                Field::read_value(number, wire_type, input)?;
            }
        }
        if open.is_empty() {
            return Ok(body);
        }
    }
}

pub(super) fn varint(input: &mut &[u8]) -> Result<u64, &'static str> {
    decode_varint(input).map_err(|_| "a varint is malformed")
}

pub(super) fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)).cast_unsigned()
}

pub(super) fn unzigzag(bits: u64) -> i64 {
    (bits >> 1).cast_signed() ^ -(bits & 1).cast_signed()
}

/// The wire type of one value of the field.
pub(super) fn wire_type(field: &FieldDescriptor) -> WireType {
    if field.is_group() { WireType::StartGroup } else { field.kind().wire_type() }
}

/// The occurrences of one field, among fields that are sorted by number.
pub(super) fn numbered<'a, 'b>(fields: &'a [Field<'b>], number: u32) -> &'a [Field<'b>] {
    let rest = &fields[fields.partition_point(|it| it.number < number)..];
    &rest[..rest.partition_point(|it| it.number == number)]
}
