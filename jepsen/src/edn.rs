//! EDN, Clojure's data notation and the format of Jepsen's histories.
//!
//! Supports all of EDN except ratios and integers beyond 64 bits. Independent of the history types.

use std::fmt;

mod parser;
#[cfg(test)]
mod tests;

use parser::Dialect;
pub use parser::EdnError;

/// An EDN value.
#[derive(Debug, Clone, PartialEq)]
pub enum Edn {
    Nil,
    Bool(bool),
    Int(i64),
    Float(f64),
    Char(char),
    String(String),
    Keyword(Name),
    Symbol(Name),
    List(Vec<Self>),
    Vector(Vec<Self>),
    /// Entries in source order. Duplicate keys are not checked.
    Map(Vec<(Self, Self)>),
    Set(Vec<Self>),
    /// `#tag value`. A tag begins with a letter.
    Tagged(Name, Box<Self>),
}

/// The text of a keyword, symbol or tag, without its `:` or `#` prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(String);

impl Name {
    /// Validates a name. `None` if the text would not parse back as one.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        let begins_like_a_number = {
            let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
            unsigned.starts_with(|c: char| c.is_ascii_digit())
        };
        let valid = !text.is_empty()
            && !begins_like_a_number
            && !text.starts_with([':', '#'])
            && !text.contains(ends_a_token)
            && !text.contains(['\\', '@', '^', '~', '`']);
        valid.then(|| Self(text.to_owned()))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether a character cannot be part of a number, a name or a keyword.
fn ends_a_token(c: char) -> bool {
    is_space(c) || c.is_control() || matches!(c, '(' | ')' | '[' | ']' | '{' | '}' | '"' | ';')
}

/// Commas are whitespace in EDN.
fn is_space(c: char) -> bool {
    c == ',' || c.is_whitespace()
}

impl Edn {
    /// Parses text that contains exactly one value.
    ///
    /// # Errors
    ///
    /// If the text is not a single valid value, or nests deeper than 64 levels.
    pub fn parse(text: &str) -> Result<Self, EdnError> {
        parser::parse(text, Dialect::Edn)
    }

    /// Parses one value as Clojure prints it, which is not always valid EDN.
    pub(crate) fn parse_clojure(text: &str) -> Result<Self, EdnError> {
        parser::parse(text, Dialect::Clojure)
    }

    /// Creates a keyword from a constant name.
    ///
    /// # Panics
    ///
    /// If `name` is not a valid [`Name`].
    #[must_use]
    pub fn keyword(name: &str) -> Self {
        Self::Keyword(Name::new(name).expect("a constant name is valid"))
    }

    /// Looks up a keyword in a map. A string key also matches, because JSON has no keywords.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        let Self::Map(entries) = self else { return None };
        entries.iter().find(|(key, _)| key.as_name() == Some(name)).map(|(_, value)| value)
    }

    /// The text of a keyword or a string.
    pub(crate) fn as_name(&self) -> Option<&str> {
        match self {
            Self::Keyword(name) => Some(name.as_str()),
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// The value as an integer. Strings are parsed too, because JSON object keys are always
    /// strings.
    pub(crate) fn as_int(&self) -> Option<i64> {
        match self {
            Self::Int(int) => Some(*int),
            Self::String(text) => text.parse().ok(),
            _ => None,
        }
    }

    /// The elements of a vector, a list or a set.
    pub(crate) fn as_elements(&self) -> Option<&[Self]> {
        match self {
            Self::Vector(elements) | Self::List(elements) | Self::Set(elements) => Some(elements),
            _ => None,
        }
    }
}

/// Writes the value on a single line.
impl fmt::Display for Edn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Bool(bool) => write!(f, "{bool}"),
            Self::Int(int) => write!(f, "{int}"),
            Self::Float(float) if float.is_nan() => f.write_str("##NaN"),
            Self::Float(float) if float.is_infinite() && *float > 0.0 => f.write_str("##Inf"),
            Self::Float(float) if float.is_infinite() => f.write_str("##-Inf"),
            Self::Float(float) => write!(f, "{float:?}"),
            Self::Char(char) => write_char(f, *char),
            Self::String(text) => write_string(f, text),
            Self::Keyword(name) => write!(f, ":{name}"),
            Self::Symbol(name) => write!(f, "{name}"),
            Self::List(elements) => write_all(f, "(", elements, ")"),
            Self::Vector(elements) => write_all(f, "[", elements, "]"),
            Self::Set(elements) => write_all(f, "#{", elements, "}"),
            Self::Map(entries) => write_map(f, entries),
            Self::Tagged(tag, value) => write!(f, "#{tag} {value}"),
        }
    }
}

fn write_all(f: &mut fmt::Formatter<'_>, open: &str, all: &[Edn], close: &str) -> fmt::Result {
    f.write_str(open)?;
    for (i, element) in all.iter().enumerate() {
        write!(f, "{}{element}", if i == 0 { "" } else { " " })?;
    }
    f.write_str(close)
}

fn write_map(f: &mut fmt::Formatter<'_>, entries: &[(Edn, Edn)]) -> fmt::Result {
    f.write_str("{")?;
    for (i, (key, value)) in entries.iter().enumerate() {
        write!(f, "{}{key} {value}", if i == 0 { "" } else { ", " })?;
    }
    f.write_str("}")
}

/// The characters that must be written by name.
const NAMED_CHARS: [(&str, char); 6] = [
    ("newline", '\n'),
    ("return", '\r'),
    ("space", ' '),
    ("tab", '\t'),
    ("formfeed", '\u{c}'),
    ("backspace", '\u{8}'),
];

fn write_char(f: &mut fmt::Formatter<'_>, char: char) -> fmt::Result {
    let named = NAMED_CHARS.iter().find(|(_, named)| *named == char);
    match named {
        Some((name, _)) => write!(f, "\\{name}"),
        None if char.is_control() || char.is_whitespace() => {
            write!(f, "\\u{:04x}", u32::from(char))
        }
        None => write!(f, "\\{char}"),
    }
}

fn write_string(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_str("\"")?;
    for char in text.chars() {
        match char {
            '"' => f.write_str("\\\"")?,
            '\\' => f.write_str("\\\\")?,
            '\n' => f.write_str("\\n")?,
            '\r' => f.write_str("\\r")?,
            '\t' => f.write_str("\\t")?,
            c if c.is_control() => write!(f, "\\u{:04x}", u32::from(c))?,
            c => write!(f, "{c}")?,
        }
    }
    f.write_str("\"")
}
