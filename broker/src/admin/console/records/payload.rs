//! The JSON form of a key, a value or a header: decoded if it has a format, else text if it is
//! readable, and hexadecimal otherwise.

use std::fmt::Write as _;

use serde::Serialize;
use serdes::Decoded;

const REASON_CHARS_MAX: usize = 500;

/// The limits on the part of one record that a response holds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// For the key and for the value.
    pub(super) bytes_max: usize,
    pub(super) headers_max: usize,
    /// For a header's key and for its value.
    pub(super) header_bytes_max: usize,
}

impl Limits {
    /// For a list of records.
    pub(super) const PREVIEW: Self = Self { bytes_max: 512, headers_max: 8, header_bytes_max: 64 };
    /// For a single record.
    pub(super) const FULL: Self =
        Self { bytes_max: 1 << 20, headers_max: 256, header_bytes_max: 4 << 10 };
    /// For a download.
    pub(super) const WHOLE: Self =
        Self { bytes_max: 8 << 20, headers_max: 10_000, header_bytes_max: 1 << 20 };
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Payload {
    /// The stored size, in bytes.
    size: usize,
    is_text: bool,
    is_truncated: bool,
    pub(super) data: String,
    /// Present if `data` is the JSON that the bytes decode to.
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    /// The reason that the bytes are not decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Payload {
    pub(super) fn new(bytes: &[u8], bytes_max: usize) -> Self {
        let shown = &bytes[..bytes.len().min(bytes_max)];
        let is_truncated = shown.len() < bytes.len();
        let text = match str::from_utf8(shown) {
            // The limit may split a character.
            Err(error) if is_truncated && error.error_len().is_none() => {
                str::from_utf8(&shown[..error.valid_up_to()]).ok()
            }
            decoded => decoded.ok(),
        };
        let is_readable = |c: char| !c.is_control() || matches!(c, '\t' | '\n' | '\r');
        let text = text.filter(|text| text.chars().all(is_readable));
        Self {
            size: bytes.len(),
            is_text: text.is_some(),
            is_truncated,
            data: text.map_or_else(|| hex(shown), str::to_owned),
            format: None,
            schema_id: None,
            message: None,
            error: None,
        }
    }

    pub(super) fn decoded(
        bytes: &[u8],
        outcome: Result<Option<&Decoded>, &serdes::Error>,
        bytes_max: usize,
    ) -> Self {
        let Ok(Some(Decoded { json, format, schema_id, message, .. })) = outcome else {
            return Self { error: outcome.err().map(reason), ..Self::new(bytes, bytes_max) };
        };
        let shown = &json[..json.floor_char_boundary(bytes_max)];
        Self {
            size: bytes.len(),
            is_text: true,
            is_truncated: shown.len() < json.len(),
            data: shown.to_owned(),
            format: Some(format),
            schema_id: schema_id.map(|id| id.to_string()),
            message: message.clone(),
            error: None,
        }
    }
}

/// The message of an error, which may quote a schema.
pub(super) fn reason(error: &serdes::Error) -> String {
    error.to_string().chars().take(REASON_CHARS_MAX).collect()
}

fn hex(bytes: &[u8]) -> String {
    let mut digits = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        write!(digits, "{byte:02x}").expect("writing to a string cannot fail");
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8]) -> (bool, bool, String) {
        let payload = Payload::new(bytes, 4);
        assert_eq!(payload.size, bytes.len());
        (payload.is_text, payload.is_truncated, payload.data)
    }

    #[test]
    fn text_is_truncated_at_a_character_boundary() {
        assert_eq!(shown(b""), (true, false, String::new()));
        assert_eq!(shown(b"a\tb\n"), (true, false, "a\tb\n".to_owned()));
        assert_eq!(shown("abcé".as_bytes()), (true, true, "abc".to_owned()));
    }

    #[test]
    fn invalid_text_and_control_characters_are_hexadecimal() {
        assert_eq!(shown(b"a\xc3"), (false, false, "61c3".to_owned()));
        assert_eq!(shown(b"\0\0\0\x07!"), (false, true, "00000007".to_owned()));
    }
}
