//! Text and numbers for people. Text from a history must stay text in terminals and pages.

use std::fmt::{self, Write as _};

/// The limit on the characters of a text from a history.
const CHARS_MAX: usize = 400;

/// One line of bounded length, with control and bidirectional formatting characters escaped.
pub(crate) fn printable(text: &str) -> String {
    let mut line = String::new();
    for (count, char) in text.chars().enumerate() {
        if count == CHARS_MAX {
            return line + " ...";
        }
        let moves_text = matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if char.is_control() || moves_text {
            line.extend(char.escape_default());
        } else {
            line.push(char);
        }
    }
    line
}

/// Displays text as the content of an HTML element or a quoted attribute.
pub(super) struct Escaped<'t>(pub &'t str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|char| match char {
            '&' => f.write_str("&amp;"),
            '<' => f.write_str("&lt;"),
            '>' => f.write_str("&gt;"),
            '"' => f.write_str("&quot;"),
            '\'' => f.write_str("&#39;"),
            _ => f.write_char(char),
        })
    }
}

/// A number with commas between the thousands.
pub(super) fn grouped(number: usize) -> String {
    match (number / 1000, number % 1000) {
        (0, rest) => rest.to_string(),
        (thousands, rest) => format!("{},{rest:03}", grouped(thousands)),
    }
}

/// For example `1 fault` or `1,200 faults`.
pub(super) fn counted(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A number with about three significant digits, and no trailing zeros.
pub(super) fn rounded(number: f64) -> String {
    let decimals = [100.0, 10.0, 1.0].iter().take_while(|bound| number < **bound).count();
    let text = format!("{number:.decimals$}");
    if decimals == 0 { text } else { text.trim_end_matches('0').trim_end_matches('.').to_owned() }
}

/// A duration in the unit that suits it.
pub(super) fn duration(nanos: i64) -> String {
    let (unit, name) = match nanos {
        0 | 1_000_000_000.. => (1e9, "s"),
        1_000_000.. => (1e6, "ms"),
        1_000.. => (1e3, "µs"),
        _ => (1.0, "ns"),
    };
    format!("{} {name}", rounded(nanos as f64 / unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_long_text_is_truncated() {
        assert_eq!(printable("a\u{1b}[2J\n\u{202e}é"), "a\\u{1b}[2J\\n\\u{202e}é");
        assert_eq!(printable(&"é".repeat(CHARS_MAX + 1)), "é".repeat(CHARS_MAX) + " ...");
    }

    #[test]
    fn numbers_are_short() {
        assert_eq!([0, 999, 1_002_030].map(grouped), ["0", "999", "1,002,030"]);
        assert_eq!(
            [0.0, 0.25, 10.0, 12.34, 1200.4].map(rounded),
            ["0", "0.25", "10", "12.3", "1200"]
        );
        assert_eq!([0, 1500, 20_000_000].map(duration), ["0 s", "1.5 µs", "20 ms"]);
    }
}
