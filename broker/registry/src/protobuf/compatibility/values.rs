//! The values that a field's type can hold, and the value of a field that a record lacks.

use std::{collections::BTreeSet, ops::RangeInclusive};

use super::steps;
use crate::{
    error::{Result, refuse, require},
    limits::{BYTES_PER_STEP, Budget},
    protobuf::{Constant, Field, Message, symbols::Type, tokens::integer},
};

pub(super) enum Values<'a> {
    Integers(Encoding, RangeInclusive<i128>),
    /// The numbers of a closed enum.
    Declared(&'a Message),
    Text,
    Bytes,
    Float,
    Double,
    Message(&'a str),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Encoding {
    Varint,
    ZigZag,
    Fixed32,
    Fixed64,
}

impl Values<'_> {
    pub(super) fn of_scalar(name: &str) -> Self {
        let signed = |encoding, bits: u32| {
            let half = 1_i128 << (bits - 1);
            Self::Integers(encoding, -half..=half - 1)
        };
        let unsigned = |encoding, bits: u32| Self::Integers(encoding, 0..=(1_i128 << bits) - 1);

        match name {
            "bool" => unsigned(Encoding::Varint, 1),
            "int32" => signed(Encoding::Varint, 32),
            "int64" => signed(Encoding::Varint, 64),
            "uint32" => unsigned(Encoding::Varint, 32),
            "uint64" => unsigned(Encoding::Varint, 64),
            "sint32" => signed(Encoding::ZigZag, 32),
            "sint64" => signed(Encoding::ZigZag, 64),
            "fixed32" => unsigned(Encoding::Fixed32, 32),
            "fixed64" => unsigned(Encoding::Fixed64, 64),
            "sfixed32" => signed(Encoding::Fixed32, 32),
            "sfixed64" => signed(Encoding::Fixed64, 64),
            "float" => Self::Float,
            "double" => Self::Double,
            "string" => Self::Text,
            _ => Self::Bytes,
        }
    }

    fn encoding(&self) -> Option<Encoding> {
        match self {
            Self::Integers(encoding, _) => Some(*encoding),
            Self::Declared(_) => Some(Encoding::Varint),
            _ => None,
        }
    }
}

/// Checks that the reader's type holds each value of the writer's. Each comes with its name.
pub(super) fn check_values(
    (read_name, read): (&str, Values<'_>),
    (written_name, written): (&str, Values<'_>),
    budget: &Budget,
) -> Result {
    let numbers = |declared: &Message| {
        let numbers = declared.fields.iter().map(|value| i128::from(value.number));
        budget.spend(declared.fields.len()).map(|()| numbers.collect::<BTreeSet<_>>())
    };

    let is_same_encoding = read.encoding() == written.encoding();
    let lost = match (read, written) {
        (Values::Message(read), Values::Message(written)) if read == written => None,
        (Values::Bytes, Values::Bytes | Values::Text)
        | (Values::Text, Values::Text)
        | (Values::Float, Values::Float)
        | (Values::Double, Values::Double) => None,
        (Values::Text, Values::Bytes) => {
            refuse!(Incompatible, "bytes cannot be read as string, since they may not be UTF-8")
        }
        (Values::Integers(_, read), Values::Integers(_, written)) if is_same_encoding => {
            [*written.end(), *written.start()].into_iter().find(|limit| !read.contains(limit))
        }
        (Values::Integers(_, read), Values::Declared(written)) if is_same_encoding => {
            numbers(written)?.into_iter().find(|number| !read.contains(number))
        }
        (Values::Declared(read), Values::Integers(_, mut written)) if is_same_encoding => {
            // The search ends at the first gap.
            let read = numbers(read)?;
            written.find(|number| !read.contains(number))
        }
        (Values::Declared(read), Values::Declared(written)) => {
            let read = numbers(read)?;
            numbers(written)?.into_iter().find(|number| !read.contains(number))
        }
        _ => refuse!(Incompatible, "{written_name} cannot be read as {read_name}"),
    };

    require!(
        lost.is_none(),
        Incompatible,
        "the writer's {written_name} may be {}, which the reader's {read_name} cannot hold",
        lost.unwrap_or_default()
    );
    Ok(())
}

/// A default, in a form that is equal for each spelling and for each compatible type.
#[derive(PartialEq)]
pub(super) enum DefaultValue<'a> {
    Integer(i128),
    /// The bits of a double.
    Real(u64),
    Bytes(&'a [u8]),
    /// That of a message, or one that does not fit its type, as a stored schema may have.
    Other(Option<&'a Constant>),
}

pub(super) fn default_of<'a>(
    field: &'a Field,
    of: Type<'_>,
    budget: &Budget,
) -> Result<DefaultValue<'a>> {
    budget.spend(field.options.len())?;
    let given = field.options.iter().find(|(name, _)| name == "default").map(|(_, value)| value);

    let value = match (of, given) {
        (Type::Message(..), _) => None,
        (Type::Enum(_, declared), None) => {
            declared.fields.first().map(|value| DefaultValue::Integer(value.number.into()))
        }
        (Type::Enum(_, declared), Some(Constant::Word(name))) => {
            budget.spend(steps(name) * declared.fields.len() / 16)?;
            let value = declared.fields.iter().find(|value| value.name == *name);
            value.map(|value| DefaultValue::Integer(value.number.into()))
        }
        (Type::Scalar("string" | "bytes"), None) => Some(DefaultValue::Bytes(&[])),
        (Type::Scalar(_), Some(Constant::Bytes(bytes))) => {
            budget.spend(bytes.len() / BYTES_PER_STEP)?;
            Some(DefaultValue::Bytes(bytes))
        }
        (Type::Scalar(name), None) => number(name, "0"),
        (Type::Scalar(name), Some(Constant::Word(word))) => {
            budget.spend(steps(word))?;
            number(name, word)
        }
        _ => None,
    };
    Ok(value.unwrap_or(DefaultValue::Other(given)))
}

fn number<'a>(scalar: &str, word: &str) -> Option<DefaultValue<'a>> {
    let real = || integer(word).map(|whole| whole as f64).or_else(|| word.parse().ok());
    let float = || real()?.to_string().parse::<f32>().ok();

    Some(match (scalar, word) {
        ("double", _) => DefaultValue::Real(real()?.to_bits()),
        ("float", _) => DefaultValue::Real(f64::from(float()?).to_bits()),
        (_, "false") => DefaultValue::Integer(0),
        (_, "true") => DefaultValue::Integer(1),
        _ => DefaultValue::Integer(integer(word)?),
    })
}
