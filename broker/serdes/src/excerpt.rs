//! Untrusted text for an error message.

const CHARS_MAX: usize = 200;

/// The start of the text, with escapes for the characters that are not printable.
pub(crate) fn excerpt(text: &str) -> String {
    let mut shown = String::new();
    for (count, c) in text.chars().enumerate() {
        match c {
            _ if count == CHARS_MAX => return shown + "...",
            '"' | '\'' | '\\' => shown.push(c),
            _ => shown.extend(c.escape_debug()),
        }
    }
    shown
}
