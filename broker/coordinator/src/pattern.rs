//! The regular expressions that clients send, with the syntax and the guarantees of RE2.

use regex::bytes::{Regex, RegexBuilder};

/// The memory limit of a compiled pattern: even a short one can be very large.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// Compiles a pattern to match whole names. As in RE2, character classes are ASCII and matching
/// takes linear time.
pub(crate) fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    let pattern = &expand_quotes(pattern);
    let build = |pattern: &str| {
        RegexBuilder::new(pattern).unicode(false).size_limit(COMPILED_BYTES_MAX).build()
    };
    // Compile the pattern alone first, so that an unbalanced parenthesis can't close the anchoring
    // group.
    build(pattern).and_then(|_| build(&format!("^(?:{pattern})$")))
}

/// Replaces each `\Q..\E` section with escaped characters. Java's `Pattern.quote` produces this
/// syntax, and the `regex` crate doesn't support it.
fn expand_quotes(mut pattern: &str) -> String {
    let mut escaped = String::with_capacity(pattern.len());
    while let Some(at) = pattern.find('\\') {
        let (before, rest) = pattern.split_at(at);
        escaped.push_str(before);
        pattern = match rest.strip_prefix("\\Q") {
            Some(quoted) => {
                let (quoted, rest) = quoted.split_once("\\E").unwrap_or((quoted, ""));
                escaped.push_str(&regex::escape(quoted));
                rest
            }
            None => {
                let end = rest.char_indices().nth(2).map_or(rest.len(), |(end, _)| end);
                escaped.push_str(&rest[..end]);
                &rest[end..]
            }
        };
    }
    escaped + pattern
}
