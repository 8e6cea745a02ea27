//! The `//` and `/* */` comments that Java's Avro allows in a schema's JSON.

use std::borrow::Cow;

use crate::{
    error::{Result, refuse},
    limits::{BYTES_PER_STEP, Budget},
};

/// Replaces comments with spaces, so that a syntax error keeps its line and column.
pub(super) fn blank_out<'a>(text: &'a str, budget: &Budget) -> Result<Cow<'a, str>> {
    if !text.contains('/') {
        return Ok(Cow::Borrowed(text));
    }
    budget.spend(text.len() / BYTES_PER_STEP)?;

    let (mut json, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(start) = rest.find(['"', '/']) {
        json.push_str(&rest[..start]);
        rest = &rest[start..];

        let length = match rest.as_bytes() {
            [b'"', ..] => string_length(rest),
            [b'/', b'/', ..] => rest.find(['\n', '\r']).unwrap_or(rest.len()),
            [b'/', b'*', ..] => match rest[2..].find("*/") {
                Some(content) => content + "/**/".len(),
                None => refuse!(InvalidSchema, "a comment is not closed"),
            },
            // The JSON parser reports a lone slash.
            _ => break,
        };

        let token;
        (token, rest) = rest.split_at(length);
        if token.starts_with('"') {
            json.push_str(token);
        } else {
            json.extend(token.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
        }
    }

    json.push_str(rest);
    Ok(Cow::Owned(json))
}

/// The length of the string at the start of `text`, with its quotes. An unclosed one takes all.
fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    for (position, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'"' && !is_escaped {
            return position + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    text.len()
}
