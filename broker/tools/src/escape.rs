//! Backslash escapes in flag values: `\n`, `\t`, `\x1f`.
//!
//! A syntax error marks its position in the text, like a compiler's.

use std::{fmt, ops::Range};

/// A syntax error and its position in the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) struct SyntaxError {
    text: String,
    /// A byte range on character boundaries.
    at: Range<usize>,
    message: String,
}

impl SyntaxError {
    /// Creates an error for a range of `text`. The range is clamped to the text.
    pub(crate) fn new(text: &str, at: Range<usize>, message: impl Into<String>) -> Self {
        let (start, end) = (at.start.min(text.len()), at.end.min(text.len()));
        Self { text: text.to_owned(), at: start..end.max(start), message: message.into() }
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = |range: Range<usize>| self.text.get(range).unwrap_or("").chars().count();
        let (before, width) = (columns(0..self.at.start), columns(self.at.clone()).max(1));
        // A line break in the text would misalign the marker below it.
        let text = self.text.replace(char::is_control, " ");
        write!(f, "{}", self.message)?;
        if text.is_empty() {
            return Ok(());
        }
        writeln!(f, "\n  {text}")?;
        write!(f, "  {:before$}{:^<width$}", "", "")
    }
}

/// Replaces the escapes in a text with their bytes.
pub(crate) fn unescape(text: &str) -> Result<Vec<u8>, SyntaxError> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut at = 0;
    while at < text.len() {
        if text.as_bytes()[at] == b'\\' {
            let (byte, length) = parse_escape(text, at)?;
            bytes.push(byte);
            at += length;
        } else {
            bytes.push(text.as_bytes()[at]);
            at += 1;
        }
    }
    Ok(bytes)
}

/// Parses the escape whose backslash is at `at`. Returns its byte and its length in the text.
pub(crate) fn parse_escape(text: &str, at: usize) -> Result<(u8, usize), SyntaxError> {
    let rest = &text[at..];
    let error = |length: usize, message: String| SyntaxError::new(text, at..at + length, message);
    let Some(letter) = rest.chars().nth(1) else {
        return Err(error(1, r"incomplete escape; use \\ for a backslash".to_owned()));
    };
    let byte = match letter {
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        '0' => 0,
        '\\' => b'\\',
        'x' => {
            let digits =
                rest.get(2..4).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
            let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
            let invalid_hex =
                || error(2, r"\x needs two hexadecimal digits, as in \x1f".to_owned());
            return Ok((byte.ok_or_else(invalid_hex)?, 4));
        }
        other => {
            let message = format!(r"unknown escape \{other}; supported: \n \r \t \0 \xNN \\");
            return Err(error(1 + other.len_utf8(), message));
        }
    };
    Ok((byte, 2))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn escapes_decode_to_bytes() {
        assert_eq!(unescape(r"a\tb\n\r\0\\").unwrap(), b"a\tb\n\r\0\\");
        assert_eq!(unescape(r"\x1f\xFFü").unwrap(), [b"\x1f\xff", "ü".as_bytes()].concat());
        assert_eq!(unescape("").unwrap(), b"");
    }

    #[test]
    fn syntax_error_marks_its_position() {
        let line = |text| unescape(text).unwrap_err().to_string();
        assert!(line(r"ab\q").ends_with("\n  ab\\q\n    ^^"), "{}", line(r"ab\q"));
        assert!(line(r"ü\").ends_with("\n  ü\\\n   ^"), "{}", line(r"ü\"));
        assert!(line(r"\xü0").contains("two hexadecimal digits"));
        assert!(line(r"\x+1").contains("two hexadecimal digits"));
        assert!(line("a\n\\x1").ends_with("\n  a \\x1\n    ^^"));
    }

    proptest! {
        #[test]
        fn unescape_never_panics(text in r"[\\nxtü0-9]*|.*") {
            if let Err(error) = unescape(&text) {
                prop_assert!(error.to_string().ends_with('^'));
            }
        }

        #[test]
        fn text_without_escapes_is_unchanged(text in r"[^\\]*") {
            prop_assert_eq!(unescape(&text).unwrap(), text.into_bytes());
        }
    }
}
