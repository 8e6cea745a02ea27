//! Protobuf's wire format, for descriptors.

use crate::{Code, error::Result};

#[derive(Clone)]
pub(super) enum Value<B> {
    Varint(u64),
    Fixed64(u64),
    Bytes(B),
    Fixed32(u32),
}

impl Value<&[u8]> {
    pub(super) fn is_zero(&self) -> bool {
        matches!(self, Self::Varint(0) | Self::Fixed64(0) | Self::Fixed32(0) | Self::Bytes([]))
    }
}

/// The fields of a message that is being read.
pub(super) struct Fields<'a>(pub(super) Vec<(i32, Value<&'a [u8]>)>);

impl<'a> Fields<'a> {
    pub(super) fn read(mut bytes: &'a [u8]) -> Result<Self> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            let field = varint(&mut bytes).and_then(|tag| {
                Some(((tag >> 3).try_into().ok()?, read_value(tag & 7, &mut bytes)?))
            });
            fields.push(field.ok_or_else(|| {
                Code::InvalidSchema.error("it is base64, but no FileDescriptorProto")
            })?);
        }
        Ok(Self(fields))
    }

    pub(super) fn all(&self, number: i32) -> impl Iterator<Item = &'a [u8]> {
        self.0.iter().filter_map(move |it| match it {
            (found, Value::Bytes(bytes)) if *found == number => Some(*bytes),
            _ => None,
        })
    }

    /// The first field that is not among these, or that the methods below cannot return.
    pub(super) fn unexpected(&self, delimited: &[i32], varints: &[i32]) -> Option<i32> {
        let is_expected = |(number, value): &&(i32, Value<&[u8]>)| match value {
            Value::Bytes(_) => delimited.contains(number),
            Value::Varint(bits) => {
                varints.contains(number) && i32::try_from(bits.cast_signed()).is_ok()
            }
            Value::Fixed64(_) | Value::Fixed32(_) => false,
        };
        self.0.iter().find(|field| !is_expected(field)).map(|(number, _)| *number)
    }

    pub(super) fn messages<T>(
        &self,
        number: i32,
        mut read: impl FnMut(&Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.all(number).map(|it| read(&Self::read(it)?)).collect()
    }

    pub(super) fn texts(&self, number: i32) -> impl Iterator<Item = String> {
        self.all(number).map(|it| String::from_utf8_lossy(it).into_owned())
    }

    pub(super) fn text(&self, number: i32) -> String {
        self.texts(number).last().unwrap_or_default()
    }

    pub(super) fn numbers(&self, number: i32) -> impl Iterator<Item = i32> {
        self.0.iter().filter_map(move |it| match it {
            (found, Value::Varint(bits)) if *found == number => bits.cast_signed().try_into().ok(),
            _ => None,
        })
    }

    pub(super) fn number(&self, number: i32) -> i32 {
        self.numbers(number).last().unwrap_or_default()
    }
}

pub(super) fn read_value<'a>(wire_type: u64, bytes: &mut &'a [u8]) -> Option<Value<&'a [u8]>> {
    Some(match wire_type {
        0 => Value::Varint(varint(bytes)?),
        1 => Value::Fixed64(u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?)),
        2 => {
            let length: usize = varint(bytes)?.try_into().ok()?;
            Value::Bytes(bytes.split_off(..length)?)
        }
        5 => Value::Fixed32(u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?)),
        _ => return None,
    })
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().take(10).position(|byte| *byte < 0x80)?;
    Some(
        bytes
            .split_off(..=last)?
            .iter()
            .rev()
            .fold(0, |bits, byte| bits << 7 | u64::from(byte & 0x7f)),
    )
}

/// A message that is being written. Its fields end up in the order of their numbers.
#[derive(Default)]
pub(super) struct Builder(pub(super) Vec<(i32, Value<Vec<u8>>)>);

impl Builder {
    pub(super) fn named(name: &str) -> Self {
        Self(vec![(1, Value::Bytes(name.into()))])
    }

    pub(super) fn bytes(&mut self, number: i32, bytes: impl Into<Vec<u8>>) -> &mut Self {
        self.0.push((number, Value::Bytes(bytes.into())));
        self
    }

    pub(super) fn unless_empty(&mut self, number: i32, bytes: impl AsRef<[u8]>) -> &mut Self {
        if bytes.as_ref().is_empty() { self } else { self.bytes(number, bytes.as_ref()) }
    }

    pub(super) fn number(&mut self, number: i32, value: impl TryInto<i64>) -> &mut Self {
        self.0.push((number, Value::Varint(value.try_into().unwrap_or(0).cast_unsigned())));
        self
    }

    pub(super) fn finish(&mut self) -> Vec<u8> {
        let mut out = Vec::new();
        self.0.sort_by_key(|it| it.0);
        for (number, value) in self.0.drain(..) {
            let (wire_type, prefix, bytes) = match value {
                Value::Varint(bits) => (0, Some(bits), Vec::new()),
                Value::Fixed64(bits) => (1, None, bits.to_le_bytes().into()),
                Value::Bytes(bytes) => (2, Some(bytes.len() as u64), bytes),
                Value::Fixed32(bits) => (5, None, bits.to_le_bytes().into()),
            };
            for mut bits in
                std::iter::once(u64::from(number.unsigned_abs()) << 3 | wire_type).chain(prefix)
            {
                while bits >= 0x80 {
                    out.push(bits.to_le_bytes()[0] | 0x80);
                    bits >>= 7;
                }
                out.push(bits.to_le_bytes()[0]);
            }
            out.extend(bytes);
        }
        out
    }
}
