//! Text from a cluster or a disk, made safe to print to a terminal.

use std::path::Path;

/// Escapes control characters, and those that reorder the text around them.
#[must_use]
pub fn printable(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        if needs_escape(c) {
            safe.extend(c.escape_default());
        } else {
            safe.push(c);
        }
    }
    safe
}

pub(crate) fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.,:/".contains(c);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// A flag with its value, for a shell. A value that starts with a dash must be attached to its flag.
pub(crate) fn flag(name: &str, value: &str) -> String {
    format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, shell_word(value))
}

/// The flags with which a suggested command reaches the same cluster.
pub(crate) fn connection_flags(bootstrap: &str, command_config: Option<&Path>) -> String {
    let bootstrap = flag("--bootstrap", bootstrap);
    match command_config {
        Some(file) => format!("{bootstrap} {}", flag("--command-config", &file.to_string_lossy())),
        None => bootstrap,
    }
}

/// Like [`printable`], with JSON's escapes, so that the document stays equal. JSON itself escapes
/// the characters below the space.
pub(crate) fn printable_json(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for c in json.chars() {
        if c > ' ' && needs_escape(c) {
            safe.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            safe.push(c);
        }
    }
    safe
}

fn needs_escape(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable("ü \x1b[2J\n\u{202e}"), r"ü \u{1b}[2J\n\u{202e}");
        assert_eq!(printable_json("\"ü\u{9b}\u{202e}\""), r#""ü\u009b\u202e""#);
    }
}
