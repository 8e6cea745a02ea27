//! The syntax of a schema's regular expressions: ECMA 262, with what other dialects add to it.

use std::fmt;

use regex_syntax::ast;

const TEXT_BYTES_MAX: usize = 8192;

/// The cost of parsing. Slow syntax counts as memory too.
const BYTES_PER_CHARACTER: usize = 256;
const BYTES_PER_UNICODE_CLASS: usize = 16 << 10;
const BYTES_PER_CASELESS_CLASS: usize = 256 << 10;

const SPACES: &str = r"\t-\r\x20\xA0\x{2028}\x{2029}\x{FEFF}\p{Zs}";

/// Why a pattern cannot be matched. It displays as the end of a sentence about the pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unsupported {
    TooLong,
    TooLarge,
    Syntax(String),
}

impl Unsupported {
    /// From an error of the `regex` crates, which quotes the pattern before the reason.
    pub fn syntax(error: &dyn std::error::Error) -> Self {
        Self::Syntax(error.to_string().rsplit("error: ").next().unwrap_or_default().to_owned())
    }
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong => f.write_str("is too long"),
            Self::TooLarge => f.write_str("is too large"),
            Self::Syntax(reason) => write!(f, "is not supported: {reason}"),
        }
    }
}

/// A pattern in the syntax of the `regex` crates, which is not parsed yet.
#[derive(Debug)]
pub struct Translated(String);

impl Translated {
    /// Spells out ECMA 262's classes, which are narrower than Unicode's.
    pub fn new(pattern: &str) -> Result<Self, Unsupported> {
        let (mut text, mut chars) = (String::new(), pattern.chars());
        while let Some(c) = chars.next() {
            match (c == '\\').then(|| chars.next()).flatten() {
                Some(escaped) => push_escape(escaped, &mut text),
                None => text.push(c),
            }
            if text.len() > TEXT_BYTES_MAX {
                return Err(Unsupported::TooLong);
            }
        }
        Ok(Self(text))
    }

    pub fn text(&self) -> &str {
        &self.0
    }

    /// The cost of parsing it. The caller charges that first, because the parser cannot be interrupted.
    pub fn parsing_bytes(&self) -> usize {
        let text = &self.0;
        let groups = text.split("(?").skip(1);
        let mut flags = groups.flat_map(|rest| {
            rest.chars().take_while(|flag| flag.is_ascii_alphabetic() || *flag == '-')
        });
        let caseless_classes =
            if flags.any(|flag| flag == 'i') { text.matches(['[', '\\']).count() } else { 0 };
        let unicode_classes = text.matches(r"\p").count() + text.matches(r"\P").count();

        Self::parsing_bytes_of(text.len())
            + unicode_classes * BYTES_PER_UNICODE_CLASS
            + caseless_classes * BYTES_PER_CASELESS_CLASS
    }

    /// The cost of parsing a pattern of this length that has no classes.
    pub fn parsing_bytes_of(length: usize) -> usize {
        length.saturating_mul(BYTES_PER_CHARACTER)
    }
}

fn push_escape(escaped: char, text: &mut String) {
    let negation = if escaped.is_ascii_uppercase() { "^" } else { "" };
    match escaped {
        'd' | 'D' => text.extend(["[", negation, "0-9]"]),
        'w' | 'W' => text.extend(["[", negation, "A-Za-z0-9_]"]),
        's' | 'S' => text.extend(["[", negation, SPACES, "]"]),
        // These are literals in ECMA 262.
        'a' | '<' | '>' => text.push(escaped),
        _ => text.extend(['\\', escaped]),
    }
}

/// Why a pattern is not a regular expression, if it is not. Look-around and back-references are valid, although they
/// cannot be matched here. So is what only the `regex` crates' dialect allows, such as the `[]a(]` of Python and Java.
pub(crate) fn flaw(pattern: &str) -> Option<&'static str> {
    let is_other_dialect =
        || pattern.len() <= TEXT_BYTES_MAX && ast::parse::Parser::new().parse(pattern).is_ok();
    check_structure(pattern).err().filter(|_| !is_other_dialect())
}

/// Checks the groups, classes and repetitions by ECMA 262. Every escape passes.
fn check_structure(pattern: &str) -> Result<(), &'static str> {
    let (mut chars, mut open_groups, mut previous) = (pattern.chars(), 0_usize, '|');
    while let Some(c) = chars.next() {
        match c {
            '\\' => _ = chars.next().ok_or("it ends with a backslash")?,
            '[' => check_class(&mut chars)?,
            '(' => open_groups += 1,
            ')' => open_groups = open_groups.checked_sub(1).ok_or("a group is not opened")?,
            '?' if previous == '(' => {}
            '*' | '+' | '?' if matches!(previous, '(' | '|') => {
                return Err("a repetition has nothing to repeat");
            }
            '{' if is_descending_count(chars.as_str()) => {
                return Err("a repetition's minimum exceeds its maximum");
            }
            _ => {}
        }
        previous = c;
    }
    if open_groups == 0 { Ok(()) } else { Err("a group is not closed") }
}

/// Consumes a class after its `[`.
fn check_class(chars: &mut std::str::Chars<'_>) -> Result<(), &'static str> {
    // An escape such as `\x7A` has several characters, so ranges are checked only before the first escape.
    let mut has_escape = false;
    loop {
        match chars.next().ok_or("a class is not closed")? {
            ']' => return Ok(()),
            '\\' => {
                chars.next();
                has_escape = true;
            }
            '^' => {}
            first => {
                let mut ahead = chars.clone();
                let (Some('-'), Some(last)) = (ahead.next(), ahead.next()) else { continue };
                if has_escape || matches!(last, ']' | '\\') {
                    continue;
                }
                if last < first {
                    return Err("a range of a class is out of order");
                }
                *chars = ahead;
            }
        }
    }
}

/// Whether the text after a `{` is like `5,2}`.
fn is_descending_count(text: &str) -> bool {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != ',').unwrap_or(text.len());
    let (counts, rest) = text.split_at(end);
    let Some((min, max)) = counts.split_once(',').filter(|_| rest.starts_with('}')) else {
        return false;
    };
    matches!((min.parse::<u64>(), max.parse::<u64>()), (Ok(min), Ok(max)) if min > max)
}
