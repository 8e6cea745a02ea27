//! Encodes a JSON number, string or boolean as the value of a field.

use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use prost_reflect::{
    Kind,
    prost::encoding::{WireType, encode_varint},
};

use super::{fields::zigzag, well_known::has_null};
use crate::format::integer;
use crate::{excerpt::excerpt, failure::Failure};

/// The bytes of the value, without a tag or a length.
pub(super) fn encode(kind: &Kind, json: &str) -> Result<Vec<u8>, Failure> {
    let string = string(json);
    let bytes = match kind {
        Kind::String => string.map(String::into_bytes),
        Kind::Bytes => string.as_deref().and_then(base64),
        // A number may be quoted.
        _ => bits(kind, json, string.as_deref().unwrap_or(json)).map(|bits| {
            let mut bytes = Vec::new();
            match kind.wire_type() {
                WireType::ThirtyTwoBit => bytes.extend(&bits.to_le_bytes()[..4]),
                WireType::SixtyFourBit => bytes.extend(bits.to_le_bytes()),
                _ => encode_varint(bits, &mut bytes),
            }
            bytes
        }),
    };
    bytes.ok_or_else(|| match kind {
        Kind::Bytes => expected("a string of base64", json),
        Kind::Enum(it) => expected(&format!("a value of {}", it.full_name()), json),
        _ => expected(&format!("{kind:?}"), json),
    })
}

pub(super) fn expected(kind: &str, json: &str) -> Failure {
    format!("expected {kind}, but found {}", excerpt(json)).into()
}

pub(super) fn string(json: &str) -> Option<String> {
    json.starts_with('"').then(|| serde_json::from_str(json).ok()).flatten()
}

/// Either alphabet, with or without padding.
fn base64(text: &str) -> Option<Vec<u8>> {
    let standard = text.trim_end_matches('=').replace('-', "+").replace('_', "/");
    BASE64_STANDARD_NO_PAD.decode(standard).ok()
}

fn bits(kind: &Kind, json: &str, text: &str) -> Option<u64> {
    let int32 = || Some(i64::from(i32::try_from(integer(text)?).ok()?));
    let int64 = || i64::try_from(integer(text)?).ok();
    // A number that is too large parses as infinity.
    let is_special = matches!(text, "NaN" | "Infinity" | "-Infinity");
    match kind {
        Kind::Bool => text.parse::<bool>().ok().map(u64::from),
        Kind::Double => {
            text.parse().ok().filter(|it: &f64| is_special || it.is_finite()).map(f64::to_bits)
        }
        Kind::Float => {
            let number = text.parse().ok().filter(|it: &f32| is_special || it.is_finite())?;
            Some(number.to_bits().into())
        }
        Kind::Enum(_) if json == "null" => has_null(kind).then_some(0),
        Kind::Enum(names) => {
            let named = names.get_value_by_name(text).map(|it| it.number().into());
            named.or_else(int32).map(i64::cast_unsigned)
        }
        Kind::Int32 | Kind::Sfixed32 => int32().map(i64::cast_unsigned),
        Kind::Int64 | Kind::Sfixed64 => int64().map(i64::cast_unsigned),
        Kind::Sint32 => int32().map(zigzag),
        Kind::Sint64 => int64().map(zigzag),
        Kind::Uint32 | Kind::Fixed32 => u32::try_from(integer(text)?).ok().map(u64::from),
        Kind::Uint64 | Kind::Fixed64 => u64::try_from(integer(text)?).ok(),
        Kind::String | Kind::Bytes | Kind::Message(_) => None,
    }
}
