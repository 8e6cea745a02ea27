//! A regular expression that selects topics, groups or keys by their whole name.

use regex::bytes::{Regex, RegexBuilder};

/// The maximum length of a pattern, which allows a list of several hundred names.
const PATTERN_BYTES_MAX: usize = 16 << 10;

/// The memory limit of a compiled pattern, and of its matching cache.
const COMPILED_BYTES_MAX: usize = 2 << 20;

/// A compiled pattern. The default, like the empty pattern, matches nothing.
#[derive(Clone, Debug, Default)]
pub struct NamePattern(Option<Regex>);

impl NamePattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// Why the pattern is invalid or too large.
    pub fn new(pattern: &str) -> Result<Self, String> {
        if pattern.len() > PATTERN_BYTES_MAX {
            return Err(format!("a pattern may have at most {PATTERN_BYTES_MAX} bytes"));
        }
        let regex = (!pattern.is_empty()).then(|| compile(pattern, COMPILED_BYTES_MAX));
        regex.transpose().map(Self).map_err(|error| {
            // The lines before the last one draw the pattern.
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("'{pattern}' is not a valid regular expression: {reason}")
        })
    }

    /// Whether the whole name matches.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        self.0.as_ref().is_some_and(|regex| regex.is_match(name.as_bytes()))
    }
}

/// Compiles a pattern to match whole values, in linear time. Character classes are ASCII.
pub(super) fn compile(pattern: &str, bytes_max: usize) -> Result<Regex, regex::Error> {
    let build = |pattern: &str| {
        let mut builder = RegexBuilder::new(pattern);
        builder.unicode(false).size_limit(bytes_max).dfa_size_limit(bytes_max);
        builder.build()
    };
    // The pattern alone comes first, so that an unbalanced parenthesis can't close the group.
    build(pattern).and_then(|_| build(&format!("^(?:{pattern})$")))
}
