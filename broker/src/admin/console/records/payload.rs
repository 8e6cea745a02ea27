//! The JSON form of a key, a value or a header: text if it is readable, and hexadecimal otherwise.

use std::fmt::Write as _;

use serde::Serialize;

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
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Payload {
    /// The whole size, in bytes.
    size: usize,
    is_text: bool,
    is_truncated: bool,
    pub(super) data: String,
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
        }
    }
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
