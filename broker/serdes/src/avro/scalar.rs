//! The types that contain no others, in both directions.

use std::{collections::HashMap, str::FromStr, sync::Arc};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use registry::{hyphenated, parse_uuid};

use super::{
    binary::{Input, put_bytes, put_count, put_long},
    decimal::Decimal,
    temporal::Temporal,
};
use crate::{
    excerpt::excerpt,
    failure::{Failure, some_of},
    format::{float_json, integer},
    json::{Json, put_json},
};

#[derive(Debug)]
pub(super) enum Scalar {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String,
    UuidString,
    Enum {
        symbols: Vec<Arc<str>>,
        positions: HashMap<Arc<str>, usize>,
    },
    Temporal(Temporal),
    /// `bytes`, or a `fixed` with its size.
    Binary(Option<usize>, Form),
}

/// The JSON form of `bytes` or a `fixed`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Form {
    Base64,
    /// A string with one character, up to U+00FF, for each byte.
    Latin1,
    Uuid,
    Decimal(Decimal),
}

/// The source of JSON. In a schema's default, bytes are a string of code points up to 255.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Document,
    Default,
}

impl Scalar {
    /// Drops the logical type, and writes bytes as Avro's specification does.
    pub(super) fn use_specified_json(&mut self) {
        match self {
            Self::Temporal(temporal) => {
                *self = if temporal.is_int() { Self::Int } else { Self::Long };
            }
            Self::UuidString => *self = Self::String,
            Self::Binary(_, form) => *form = Form::Latin1,
            _ => {}
        }
    }

    /// A bare value in a union belongs to the branch of the lowest rank that accepts it. The order
    /// loses no digits, and takes text for base64 last.
    pub(super) fn rank(&self) -> u8 {
        match self {
            Self::Null | Self::Boolean => 0,
            Self::Int => 1,
            Self::Long => 2,
            Self::Enum { .. } => 3,
            Self::Temporal(_) | Self::UuidString | Self::Binary(_, Form::Uuid) => 4,
            Self::String => 5,
            Self::Double => 6,
            Self::Float => 7,
            Self::Binary(_, Form::Decimal(_)) => 8,
            Self::Binary(_, Form::Base64 | Form::Latin1) => 9,
        }
    }

    pub(super) fn expected(&self) -> String {
        match self {
            Self::Null => "null".to_owned(),
            Self::Boolean => "a boolean".to_owned(),
            Self::Int => "an int".to_owned(),
            Self::Long => "a long".to_owned(),
            Self::Float => "a float".to_owned(),
            Self::Double => "a double".to_owned(),
            Self::String => "a string".to_owned(),
            Self::UuidString | Self::Binary(_, Form::Uuid) => "a UUID".to_owned(),
            Self::Enum { symbols, .. } => {
                format!("one of {}", some_of(symbols.iter().map(|it| excerpt(it)), ", "))
            }
            Self::Temporal(temporal) => temporal.expected(),
            Self::Binary(_, Form::Decimal(decimal)) => decimal.expected(),
            Self::Binary(Some(size), Form::Base64) => format!("{size} bytes in base64"),
            Self::Binary(None, Form::Base64) => "bytes in base64".to_owned(),
            Self::Binary(Some(size), Form::Latin1) => format!("{size} characters up to U+00FF"),
            Self::Binary(None, Form::Latin1) => "characters up to U+00FF".to_owned(),
        }
    }

    /// A value of this type, as JSON.
    pub(super) fn sample(&self) -> String {
        let text = match self {
            Self::Null => return "null".to_owned(),
            Self::Boolean => return "false".to_owned(),
            Self::Int | Self::Long | Self::Float | Self::Double => return "0".to_owned(),
            Self::String => String::new(),
            Self::UuidString | Self::Binary(_, Form::Uuid) => hyphenated(&[0; 16]),
            Self::Enum { symbols, .. } => {
                symbols.first().map(ToString::to_string).unwrap_or_default()
            }
            Self::Temporal(temporal) => temporal.text(0).unwrap_or_default(),
            Self::Binary(_, Form::Decimal(_)) => "0".to_owned(),
            Self::Binary(size, Form::Latin1) => "\0".repeat(size.unwrap_or(0).min(256)),
            Self::Binary(size, Form::Base64) => {
                STANDARD.encode([0; 256].get(..size.unwrap_or(0)).unwrap_or_default())
            }
        };
        serde_json::Value::from(text).to_string()
    }

    /// Appends the next value as JSON.
    pub(super) fn decode(&self, input: &mut Input<'_>, out: &mut Vec<u8>) -> Result<(), Failure> {
        match self {
            Self::Null => out.extend_from_slice(b"null"),
            Self::Boolean => match input.array()? {
                [0] => out.extend_from_slice(b"false"),
                [1] => out.extend_from_slice(b"true"),
                [byte] => return Err(format!("a boolean has the value {byte}").into()),
            },
            Self::Int => put_json(&input.int()?, out),
            Self::Long => put_json(&input.long()?, out),
            Self::Float => out.extend(float_json(f32::from_le_bytes(input.array()?)).as_bytes()),
            Self::Double => out.extend(float_json(f64::from_le_bytes(input.array()?)).as_bytes()),
            Self::String | Self::UuidString => put_json(input.string()?, out),
            Self::Enum { symbols, .. } => {
                put_json(&*symbols[input.index("symbol", symbols.len())?], out);
            }
            Self::Temporal(temporal) => {
                let number = if temporal.is_int() { input.int()?.into() } else { input.long()? };
                match temporal.text(number) {
                    Some(text) => put_json(text.as_str(), out),
                    None => put_json(&number, out),
                }
            }
            Self::Binary(size, form) => {
                let bytes =
                    if let Some(size) = size { input.take(*size)? } else { input.bytes()? };
                let text = match (form, bytes.try_into()) {
                    (Form::Decimal(decimal), _) => decimal.text(bytes)?,
                    (Form::Uuid, Ok(uuid)) => hyphenated(uuid),
                    (Form::Latin1, _) => bytes.iter().copied().map(char::from).collect(),
                    _ => STANDARD.encode(bytes),
                };
                put_json(text.as_str(), out);
            }
        }
        Ok(())
    }

    /// Appends the value as Avro. `None` if it is not of this type.
    pub(super) fn encode(&self, json: &Json<'_>, origin: Origin, out: &mut Vec<u8>) -> Option<()> {
        match (self, json) {
            (Self::Null, Json::Null) => {}
            (Self::Boolean, Json::Boolean(value)) => out.push((*value).into()),
            (Self::Int, Json::Number(text)) => {
                put_long(i32::try_from(integer(text)?).ok()?.into(), out)
            }
            (Self::Long, Json::Number(text)) => put_long(integer(text)?.try_into().ok()?, out),
            (Self::Float, _) => out.extend(float::<f32>(json)?.to_le_bytes()),
            (Self::Double, _) => out.extend(float::<f64>(json)?.to_le_bytes()),
            (Self::UuidString, Json::String(text))
                if origin == Origin::Document && parse_uuid(text).is_none() =>
            {
                return None;
            }
            (Self::String | Self::UuidString, Json::String(text)) => {
                put_bytes(text.as_bytes(), out);
            }
            (Self::Enum { positions, .. }, Json::String(text)) => {
                put_count(*positions.get(text.as_str())?, out);
            }
            (Self::Temporal(temporal), Json::String(text)) => put_long(temporal.number(text)?, out),
            (Self::Temporal(temporal), _) => {
                if temporal.is_int() { Self::Int } else { Self::Long }.encode(json, origin, out)?;
            }
            (Self::Binary(size, form), _) => match (size, form.bytes(json, *size, origin)?) {
                (None, bytes) => put_bytes(&bytes, out),
                (Some(size), bytes) if bytes.len() == *size => out.extend(bytes),
                _ => return None,
            },
            _ => return None,
        }
        Some(())
    }
}

impl Form {
    fn bytes(self, json: &Json<'_>, size: Option<usize>, origin: Origin) -> Option<Vec<u8>> {
        match (self, json) {
            (_, Json::String(text))
                if origin == Origin::Default || matches!(self, Self::Latin1) =>
            {
                text.chars().map(|it| u8::try_from(it).ok()).collect()
            }
            (Self::Base64, Json::String(text)) => STANDARD.decode(text).ok(),
            (Self::Uuid, Json::String(text)) => parse_uuid(text).map(Vec::from),
            (Self::Decimal(decimal), Json::String(text)) => decimal.bytes(text, size),
            (Self::Decimal(decimal), Json::Number(text)) => decimal.bytes(text, size),
            _ => None,
        }
    }
}

/// A number that overflows is refused, and does not become infinite.
fn float<F: FromStr + Into<f64> + Copy>(json: &Json<'_>) -> Option<F> {
    match json {
        Json::Number(text) => text.parse().ok().filter(|number: &F| (*number).into().is_finite()),
        Json::String(text) if matches!(text.as_str(), "NaN" | "Infinity" | "-Infinity") => {
            text.parse().ok()
        }
        _ => None,
    }
}
