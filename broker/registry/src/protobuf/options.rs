//! Options in a descriptor, where they are the fields and extensions of messages such as `FieldOptions`. One that is
//! not defined, or does not fit its type, is left out.

use std::borrow::Cow;

use super::{
    Constant, Field, Message, Options,
    serialize::map_entry,
    symbols::{Symbols, Type, parent_scope},
    tokens::integer,
    wire::{Builder, Fields, Value, read_value},
};
use crate::error::Result;

/// A message, with the scope of its type names.
type Scoped<'a> = (&'a str, Cow<'a, Message>);

impl Symbols<'_> {
    /// `kind` is such as `Field`, and `scope` is the place of the options.
    pub(super) fn encode_options(
        &self,
        kind: &str,
        options: &Options,
        scope: &str,
    ) -> Result<Vec<u8>> {
        if options.is_empty() {
            Ok(Vec::new())
        } else {
            self.encode_message(&self.options_of(kind)?, options, scope)
        }
    }

    pub(super) fn decode_options(&self, kind: &str, bytes: Option<&[u8]>) -> Result<Options> {
        let Some(bytes) = bytes else { return Ok(Options::new()) };
        let mut options = Options::new();
        for (name, value) in self.decode_message(&self.options_of(kind)?, bytes)? {
            let values = if let Constant::List(items) = value { items } else { vec![value] };
            options.extend(
                values.into_iter().map(|it| (name.replace('[', "(").replace(']', ")"), it)),
            );
        }
        Ok(options)
    }

    fn options_of(&self, kind: &str) -> Result<Scoped<'_>> {
        let field =
            Field { type_name: format!("google.protobuf.{kind}Options"), ..Field::default() };
        Ok(self.message_of(&field, "")?.unwrap_or_default())
    }

    fn message_of<'s>(&'s self, field: &Field, scope: &'s str) -> Result<Option<Scoped<'s>>> {
        Ok(match (map_entry(field), self.resolve(scope, &field.type_name)?) {
            (Some(entry), _) => Some((scope, Cow::Owned(entry))),
            (None, Type::Message(name, message)) => Some((name, Cow::Borrowed(message))),
            _ => None,
        })
    }

    fn encode_message(
        &self,
        (own, message): &Scoped<'_>,
        options: &Options,
        scope: &str,
    ) -> Result<Vec<u8>> {
        let mut out = Builder::default();
        for (path, value) in options {
            self.budget.spend(1 + message.fields.len() / 16)?;
            let (found, rest) = match path
                .strip_prefix(['(', '['])
                .and_then(|it| it.split_once([')', ']']))
            {
                Some((name, rest)) => (
                    self.find(&self.extensions, scope, name)?
                        .map(|(name, it)| (it.0, parent_scope(name))),
                    rest,
                ),
                None => {
                    let (name, rest) = path.split_at(path.find('.').unwrap_or(path.len()));
                    (message.fields.iter().find(|it| it.name == name).map(|it| (it, *own)), rest)
                }
            };
            let Some((field, own)) = found else { continue };
            // `a.b = 1` is `a = { b: 1 }`. A reader merges the occurrences of `a`.
            let values: Cow<'_, [Constant]> = match (rest.strip_prefix('.'), value) {
                (Some(rest), _) => {
                    let nested = Constant::Aggregate(vec![(rest.to_owned(), value.clone())]);
                    self.budget.spend(nested.steps())?;
                    vec![nested].into()
                }
                (None, Constant::List(items)) => items.into(),
                (None, one) => std::slice::from_ref(one).into(),
            };
            for value in values.iter() {
                let encoded = match (self.message_of(field, own)?, value) {
                    (Some(inner), Constant::Aggregate(entries)) => Some(Value::Bytes(
                        self.budget.nested(|| self.encode_message(&inner, entries, scope))?,
                    )),
                    (Some(_), _) => None,
                    (None, _) => encode_scalar(self.scalar_of(field, own)?, value),
                };
                out.0.extend(encoded.map(|it| (field.number, it)));
            }
        }
        Ok(out.finish())
    }

    /// An enum's values are searched one by one.
    fn scalar_of(&self, field: &Field, scope: &str) -> Result<Type<'_>> {
        let resolved = self.resolve(scope, &field.type_name)?;
        self.budget.spend(if let Type::Enum(_, it) = resolved {
            1 + it.fields.len() / 16
        } else {
            1
        })?;
        Ok(resolved)
    }

    fn decode_message(&self, (own, message): &Scoped<'_>, bytes: &[u8]) -> Result<Options> {
        let (mut fields, mut options) = (Fields::read(bytes)?.0, Options::new());
        fields.sort_by_key(|it| it.0);
        for run in fields.chunk_by(|a, b| a.0 == b.0) {
            self.budget.spend(run.len() + (message.fields.len() + self.extensions.len()) / 16)?;
            let extension = || {
                self.extensions.iter().find(|(_, (field, of))| {
                    field.number == run[0].0 && own.ends_with(of.trim_start_matches('.'))
                })
            };
            let found = message
                .fields
                .iter()
                .find(|it| it.number == run[0].0)
                .map(|it| (it.name.clone(), it, *own));
            let Some((name, field, own)) = found.or_else(|| {
                extension().map(|(name, it)| (format!("[{name}]"), it.0, parent_scope(name)))
            }) else {
                continue;
            };
            let is_list = field.label == "repeated" || field.key.is_some();
            let mut values = match self.message_of(field, own)? {
                Some(inner) => {
                    let parts = Vec::from_iter(Fields(run.to_vec()).all(field.number));
                    let decode = |bytes: &[u8]| {
                        self.budget
                            .nested(|| self.decode_message(&inner, bytes))
                            .map(Constant::Aggregate)
                    };
                    if is_list {
                        parts.into_iter().map(decode).collect::<Result<_>>()?
                    } else {
                        vec![decode(&parts.concat())?]
                    }
                }
                None => {
                    let unpacked = run.iter().flat_map(|it| unpack(&field.type_name, it.1.clone()));
                    unpacked
                        .map(|it| Ok(decode_scalar(self.scalar_of(field, own)?, &it)))
                        .collect::<Result<_>>()?
                }
            };
            self.budget.spend(values.len() * name.len() / 16)?;
            options.extend(
                if is_list { Some(Constant::List(values)) } else { values.pop() }
                    .map(|it| (name, it)),
            );
        }
        Ok(options)
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "two's complement")]
fn encode_scalar(of: Type<'_>, value: &Constant) -> Option<Value<Vec<u8>>> {
    let word = match (of, value) {
        (Type::Scalar("string" | "bytes"), Constant::Bytes(bytes)) => {
            return Some(Value::Bytes(bytes.clone()));
        }
        (Type::Enum(_, it), Constant::Word(word)) => {
            return Some(Value::Varint(
                it.fields.iter().find(|it| it.name == *word)?.number as u64,
            ));
        }
        (_, Constant::Word(word)) => word,
        _ => return None,
    };
    Some(match of.name() {
        "string" | "bytes" => return None,
        "bool" => Value::Varint((word == "true").into()),
        "float" => Value::Fixed32(word.parse::<f32>().ok()?.to_bits()),
        "double" => Value::Fixed64(word.parse::<f64>().ok()?.to_bits()),
        "fixed32" | "sfixed32" => Value::Fixed32(integer(word)? as u32),
        "fixed64" | "sfixed64" => Value::Fixed64(integer(word)? as u64),
        "sint32" | "sint64" => {
            Value::Varint(integer(word).map(|it| (it << 1) ^ (it >> 127))? as u64)
        }
        _ => Value::Varint(integer(word)? as u64),
    })
}

fn unpack<'a>(type_name: &str, value: Value<&'a [u8]>) -> Vec<Value<&'a [u8]>> {
    let wire_type = match type_name {
        "string" | "bytes" => return vec![value],
        "double" | "fixed64" | "sfixed64" => 1,
        "float" | "fixed32" | "sfixed32" => 5,
        _ => 0,
    };
    if let Value::Bytes(mut packed) = value {
        std::iter::from_fn(|| read_value(wire_type, &mut packed)).collect()
    } else {
        vec![value]
    }
}

fn decode_scalar(of: Type<'_>, value: &Value<&[u8]>) -> Constant {
    if let (Type::Enum(_, it), Value::Varint(bits)) = (of, value)
        && let Some(found) = it.fields.iter().find(|it| i64::from(it.number) == bits.cast_signed())
    {
        return Constant::Word(found.name.clone());
    }
    Constant::Word(match (of.name(), value) {
        (_, Value::Bytes(bytes)) => return Constant::Bytes(bytes.to_vec()),
        ("bool", Value::Varint(bits)) => (*bits != 0).to_string(),
        ("float", Value::Fixed32(bits)) => format!("{:?}", f32::from_bits(*bits)).to_lowercase(),
        ("double", Value::Fixed64(bits)) => format!("{:?}", f64::from_bits(*bits)).to_lowercase(),
        ("sfixed32", Value::Fixed32(bits)) => bits.cast_signed().to_string(),
        (_, Value::Fixed32(bits)) => bits.to_string(),
        ("sint32" | "sint64", Value::Varint(bits)) => {
            ((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed()).to_string()
        }
        ("uint64" | "fixed64", Value::Varint(bits) | Value::Fixed64(bits)) => bits.to_string(),
        (_, Value::Varint(bits) | Value::Fixed64(bits)) => bits.cast_signed().to_string(),
    })
}
