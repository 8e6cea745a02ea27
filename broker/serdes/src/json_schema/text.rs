//! JSON text: checks it, and removes its white space without reordering or rounding anything.

use serde_json::Value;

use crate::{json::well_formed, limits::DEPTH_MAX};

/// One JSON document on one line. `on_key` is called for each key of an object.
pub(super) fn compact(text: &str, mut on_key: impl FnMut()) -> Result<String, String> {
    // The loop below relies on the syntax.
    let text = well_formed(text)?;
    let (bytes, mut line) = (text.as_bytes(), String::with_capacity(text.len()));
    let (mut at, mut copied, mut depth) = (0, 0, 0);
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => {
                at += 1;
                while bytes[at] != b'"' {
                    at += if bytes[at] == b'\\' { 2 } else { 1 };
                }
            }
            b':' => on_key(),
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
    let mut keys = 0;
    let line = compact(text, || keys += 1)?;
    let value = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
    Ok(Document { line, repeats_a_key: count_keys(&value) < keys, value })
}

fn count_keys(value: &Value) -> usize {
    match value {
        Value::Object(members) => members.len() + members.values().map(count_keys).sum::<usize>(),
        Value::Array(items) => items.iter().map(count_keys).sum(),
        _ => 0,
    }
}
