//! Java's properties format, in which `server.properties`, `meta.properties` and the properties of
//! clients are written.
//!
//! The parser handles comments, the three separators, escapes and line continuations as
//! `java.util.Properties` does. Unlike Java, it ignores invisible characters that editors add: byte
//! order marks and trailing whitespace. It does no I/O and does not interpret keys.

mod encoding;

pub use encoding::decode;

/// One `key=value` entry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Property {
    /// The line on which the entry starts, counted from 1.
    pub line: usize,
    /// The unescaped key.
    pub key: String,
    /// The unescaped value.
    pub value: String,
}

/// A `\u` escape that is not followed by four hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct BadEscape {
    /// The line on which the property starts.
    pub line: usize,
}

/// Parses all properties, in order. Duplicate keys are preserved.
///
/// # Errors
/// The first malformed escape.
pub fn parse(text: &str) -> Result<Vec<Property>, BadEscape> {
    logical_lines(text)
        .into_iter()
        .map(|(line, content)| property(line, &content).ok_or(BadEscape { line }))
        .collect()
}

/// Escapes a value so that this parser and Java's read it back unchanged.
#[must_use]
pub fn escape(text: &str) -> String {
    let escape_unit = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii_graphic() && !br"\=:#!".contains(&byte) => {
            char::from(byte).to_string()
        }
        _ => format!("\\u{unit:04X}"),
    };
    text.encode_utf16().map(escape_unit).collect()
}

/// Whitespace within a line: Java's, the no-break space, the byte order mark and DOS's end of file.
fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0c' | '\u{a0}' | '\u{feff}' | '\x1a')
}

/// Splits the text into logical lines: drops comments and blank lines, and joins continuations.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let indent = |line: &str| line.chars().take_while(|c| matches!(c, ' ' | '\t')).count();
    let mut natural = text.split('\n').zip(1..).peekable();
    let mut lines = Vec::new();
    while let Some((first, number)) = natural.next() {
        if first.trim_start_matches(is_blank).chars().next().is_none_or(|c| "#!".contains(c)) {
            continue;
        }
        let (mut line, mut joined) = (first, String::new());
        loop {
            let content = line.trim_matches(is_blank);
            joined.push_str(content);
            let backslashes = content.len() - content.trim_end_matches('\\').len();
            if backslashes.is_multiple_of(2) {
                break;
            }
            joined.pop();
            // Java reads a trailing backslash and space as an escaped space. Treat it as a
            // continuation with stray whitespace only after a comma, or if the next line is
            // indented further.
            let is_continued = line.ends_with('\\')
                || joined.trim_end().ends_with(',')
                || natural.peek().is_some_and(|(next, _)| indent(next) > indent(first));
            if !is_continued {
                joined.push_str("\\ ");
                break;
            }
            let Some((next, _)) = natural.next() else { break };
            line = next;
        }
        lines.push((number, joined));
    }
    lines
}

/// Splits a line at its first unescaped separator, and unescapes both parts. `None` for a malformed
/// escape.
fn property(line: usize, content: &str) -> Option<Property> {
    let mut escaped = false;
    let end = content.find(|c: char| {
        let ends = !escaped && (is_blank(c) || c == '=' || c == ':');
        escaped = !escaped && c == '\\';
        ends
    });
    let (key, rest) = content.split_at(end.unwrap_or(content.len()));
    let rest = rest.trim_start_matches(is_blank);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    let value = rest.trim_start_matches(is_blank);
    Some(Property { line, key: unescape(key)?, value: unescape(value)? })
}

/// Resolves backslash escapes. The text is assembled as UTF-16, because a supplementary code point
/// is written as two `\u` escapes.
fn unescape(text: &str) -> Option<String> {
    let mut units = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let plain = match c {
            '\\' => match chars.next() {
                None => break,
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\x0c',
                Some('u') => {
                    let digits = chars.as_str().get(..4)?;
                    if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                        return None;
                    }
                    units.push(u16::from_str_radix(digits, 16).ok()?);
                    chars.nth(3);
                    continue;
                }
                Some(other) => other,
            },
            other => other,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pairs(text: &str) -> Vec<(String, String)> {
        parse(text).unwrap().into_iter().map(|p| (p.key, p.value)).collect()
    }

    fn pair(text: &str) -> (String, String) {
        let mut all = pairs(text);
        assert_eq!(all.len(), 1, "{text:?}");
        all.remove(0)
    }

    #[test]
    fn splits_at_the_first_separator() {
        for text in ["k=v", "k:v", "k v", "k = v", "k\t:\tv", "  k=v", "k   v", "\x0ck\x0cv"] {
            assert_eq!(pair(text), ("k".into(), "v".into()), "{text:?}");
        }
        assert_eq!(pair("listeners=PLAINTEXT://:9092").1, "PLAINTEXT://:9092");
        assert_eq!(pair("a==b").1, "=b");
        assert_eq!(pair("a = = b").1, "= b");
        assert_eq!(pair("alone"), ("alone".into(), String::new()));
        assert_eq!(pair("k=trailing  ").1, "trailing");
    }

    #[test]
    fn skips_comments_and_blank_lines() {
        assert!(pairs("# one\n  ! two\n\n   \n#ends with \\\n").is_empty());
        assert_eq!(pairs("a=1 # no comment"), [("a".into(), "1 # no comment".into())]);
    }

    #[test]
    fn trailing_backslash_continues_the_line() {
        assert_eq!(pair("dirs=/a,\\\n    /b,\\\r\n\t/c").1, "/a,/b,/c");
        assert_eq!(pair("k=even\\\\\n").1, "even\\");
        assert_eq!(pair("k=odd\\\\\\\nnext").1, "odd\\next");
        // In a continuation line, `#` does not start a comment.
        assert_eq!(pair("k=a\\\n#b").1, "a#b");
        assert_eq!(pair("k=end\\").1, "end");
    }

    #[test]
    fn resolves_escapes() {
        assert_eq!(pair(r"a\=b\:c\ d=e"), ("a=b:c d".into(), "e".into()));
        assert_eq!(pair(r"k=\t\n\r\f\z\#").1, "\t\n\r\x0cz#");
        assert_eq!(pair(r"k=\u0041\u00e4").1, "Aä");
        assert_eq!(pair(r"k=\uD83D\uDE00").1, "\u{1f600}");
        assert_eq!(pair(r"path=C:\\kafka").1, r"C:\kafka");
    }

    #[test]
    fn bad_escape_reports_its_line() {
        for text in ["a=1\nb=\\u12", "a=1\nb=\\u12g4", "a=1\nb=\\uD83D", "#\nb=\\u+123"] {
            assert_eq!(parse(text), Err(BadEscape { line: 2 }), "{text:?}");
        }
    }

    #[test]
    fn property_reports_its_first_line() {
        let lines: Vec<_> = parse("a=1\n\n# c\nb=\\\n2\nc=3").unwrap();
        assert_eq!(lines.iter().map(|p| p.line).collect::<Vec<_>>(), [1, 4, 6]);
    }

    #[test]
    fn escaped_space_does_not_continue_the_line() {
        let expected = [("a".into(), "x ".into()), ("b".into(), "2".into())];
        assert_eq!(pairs("a=x\\ \nb=2"), expected);
        assert_eq!(pair("a=x,\\ \ny").1, "x,y");
        assert_eq!(pair("a=x \\ \n  y").1, "x y");
    }

    proptest! {
        #[test]
        fn escaped_properties_round_trip(
            entries in prop::collection::vec(("[^\\x00]{1,12}", any::<String>()), 0..8),
        ) {
            let text: String =
                entries.iter().map(|(k, v)| format!("{} = {}\n", escape(k), escape(v))).collect();
            prop_assert_eq!(pairs(&text), entries);
        }

        #[test]
        fn arbitrary_text_never_panics(text in any::<String>()) {
            let _ = parse(&text);
        }

        #[test]
        fn syntax_heavy_text_never_panics(text in "[\\\\u0dD8=: #!a\n\r\t]{0,40}") {
            let _ = parse(&text);
        }
    }
}
