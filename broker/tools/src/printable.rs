//! Text from a cluster or a disk, made safe to print to a terminal.

/// Escapes control characters, and those that reorder the text around them.
#[must_use]
pub fn printable(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            safe.extend(c.escape_default());
        } else {
            safe.push(c);
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable("ü \x1b[2J\n\u{202e}"), r"ü \u{1b}[2J\n\u{202e}");
    }
}
