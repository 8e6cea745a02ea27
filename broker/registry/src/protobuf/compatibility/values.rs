//! The values that a field's type can hold, and the value of a field that a record lacks.

use std::{collections::BTreeSet, ops::RangeInclusive};

use super::steps;
use crate::{
    error::{Result, refuse, require},
    limits::Budget,
    protobuf::{Constant, Field, Message, scalar::plain_default, symbols::Type},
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

/// A field's default, in a form that is equal for each spelling and for each compatible type. A
/// message has none.
pub(super) fn default_of(field: &Field, of: Type<'_>, budget: &Budget) -> Result<Option<Constant>> {
    let given = field.options.iter().find(|(name, _)| name == "default").map(|(_, value)| value);
    budget.spend(field.options.len() + given.map_or(0, Constant::steps))?;
    let number = |number: i32| Constant::Word(number.to_string());

    Ok(match (of, given) {
        (Type::Message(..), _) => None,
        (Type::Enum(_, declared), None) => {
            declared.fields.first().map(|value| number(value.number))
        }
        (Type::Enum(_, declared), Some(Constant::Word(name))) => {
            budget.spend(steps(name) * declared.fields.len() / 16)?;
            let named = declared.fields.iter().find(|value| value.name == *name);
            named.map(|value| number(value.number))
        }
        (Type::Scalar("string" | "bytes"), None) => Some(Constant::Bytes(Vec::new())),
        (Type::Scalar(_), None) => Some(number(0)),
        (_, Some(given)) => Some(match plain_default(of, given) {
            Constant::Word(word) if word == "false" => number(0),
            Constant::Word(word) if word == "true" => number(1),
            plain => plain,
        }),
    })
}
