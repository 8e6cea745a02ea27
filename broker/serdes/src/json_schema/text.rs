//! JSON text: checks it, and removes its white space without reordering or rounding anything.

use serde::de::IgnoredAny;
use serde_json::Value;

use crate::limits::DEPTH_MAX;

/// `Value` parses the string under this key as JSON, and restarts its limit on nesting there.
const RAW_VALUE_KEY: &str = "$serde_json::private::RawValue";

/// One JSON document on one line. `on_key` gets each key of an object, with its quotes.
pub(super) fn compact(text: &str, mut on_key: impl FnMut(&str)) -> Result<String, String> {
    // This does not recurse, and lets the loop below rely on the syntax.
    serde_json::from_str::<IgnoredAny>(text).map_err(not_json)?;
    let (bytes, mut line) = (text.as_bytes(), String::with_capacity(text.len()));
    let (mut at, mut copied, mut depth, mut string) = (0, 0, 0, 0..0);
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => {
                let start = at;
                at += 1;
                while bytes[at] != b'"' {
                    at += if bytes[at] == b'\\' { 2 } else { 1 };
                }
                string = start..at + 1;
            }
            b':' => on_key(&text[string.clone()]),
            b'[' | b'{' if depth == DEPTH_MAX => {
                return Err(format!("it is nested deeper than {DEPTH_MAX} levels"));
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            b' ' | b'\t' | b'\n' | b'\r' => {
                line.push_str(&text[copied..at]);
                copied = at + 1;
            }
            _ => {}
        }
        at += 1;
    }
    line.push_str(&text[copied..]);
    Ok(line)
}

pub(super) struct Document {
    pub(super) line: String,
    pub(super) value: Value,
    /// Whether `line` has a key twice in one object. `value` then has only the last.
    pub(super) repeats_a_key: bool,
}

pub(super) fn parse(text: &str) -> Result<Document, String> {
    let (mut keys, mut is_reserved) = (0, false);
    let line = compact(text, |key| {
        keys += 1;
        is_reserved |= key.len() > RAW_VALUE_KEY.len()
            && serde_json::from_str::<String>(key).is_ok_and(|key| key == RAW_VALUE_KEY);
    })?;
    if is_reserved {
        return Err(format!("the key {RAW_VALUE_KEY} is not supported"));
    }
    let value = serde_json::from_str(text).map_err(not_json)?;
    Ok(Document { line, repeats_a_key: count_keys(&value) < keys, value })
}

fn count_keys(value: &Value) -> usize {
    match value {
        Value::Object(members) => members.len() + members.values().map(count_keys).sum::<usize>(),
        Value::Array(items) => items.iter().map(count_keys).sum(),
        _ => 0,
    }
}

fn not_json(error: serde_json::Error) -> String {
    format!("it is not JSON: {error}")
}
