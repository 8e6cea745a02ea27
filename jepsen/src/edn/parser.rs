//! The EDN parser. It bounds the nesting depth and never panics.

use super::{Edn, NAMED_CHARS, Name, ends_a_token, is_space};

/// The nesting limit. An operation needs seven levels.
const DEPTH_MAX: usize = 64;

/// An EDN syntax error and its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{what} at byte {at}")]
pub struct EdnError {
    /// Byte position in the text.
    pub at: usize,
    pub what: &'static str,
}

/// The accepted syntax.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Edn,
    /// Also what Clojure prints for exceptions and other objects: hexadecimal numbers, ratios,
    /// regular expressions, vars and namespaced maps. Tokens that are not EDN become strings.
    Clojure,
}

pub(super) fn parse(text: &str, dialect: Dialect) -> Result<Edn, EdnError> {
    let mut parser = Parser { text, at: 0, dialect };
    let value = parser.value(0)?;
    parser.skip_space(0)?;
    if parser.at < text.len() {
        return Err(parser.error("more than one value"));
    }
    Ok(value)
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
    dialect: Dialect,
}

impl<'a> Parser<'a> {
    /// The result for a token that is not EDN.
    fn foreign(&self, token: &str, error: EdnError) -> Result<Edn, EdnError> {
        let is_accepted = self.dialect == Dialect::Clojure && !token.is_empty();
        if is_accepted { Ok(Edn::String(token.to_owned())) } else { Err(error) }
    }

    fn error(&self, what: &'static str) -> EdnError {
        EdnError { at: self.at, what }
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let char = self.peek()?;
        self.at += char.len_utf8();
        Some(char)
    }

    fn consume(&mut self, prefix: &str) -> bool {
        let taken = self.rest().starts_with(prefix);
        if taken {
            self.at += prefix.len();
        }
        taken
    }

    /// Skips spaces, comments and discarded values.
    fn skip_space(&mut self, depth: usize) -> Result<(), EdnError> {
        loop {
            let rest = self.rest();
            self.at += rest.len() - rest.trim_start_matches(is_space).len();
            if self.consume(";") {
                let rest = self.rest();
                self.at += rest.find('\n').unwrap_or(rest.len());
            } else if self.consume("#_") {
                self.value(depth + 1)?;
            } else {
                return Ok(());
            }
        }
    }

    fn value(&mut self, depth: usize) -> Result<Edn, EdnError> {
        if depth > DEPTH_MAX {
            return Err(self.error("nesting too deep"));
        }
        self.skip_space(depth)?;
        match self.peek() {
            None => Err(self.error("expected a value")),
            Some('(') => Ok(Edn::List(self.elements(depth, ')')?)),
            Some('[') => Ok(Edn::Vector(self.elements(depth, ']')?)),
            Some('{') => self.map(depth),
            Some('"') => self.string(),
            Some('\\') => self.char(),
            Some(':') => self.keyword(),
            Some('#') => self.dispatch(depth),
            Some(_) => self.atom(),
        }
    }

    /// Parses a bracketed sequence, starting at its opening bracket.
    fn elements(&mut self, depth: usize, close: char) -> Result<Vec<Edn>, EdnError> {
        self.next();
        let mut elements = Vec::new();
        loop {
            self.skip_space(depth)?;
            match self.peek() {
                None => return Err(self.error("unclosed bracket")),
                Some(char) if char == close => {
                    self.next();
                    return Ok(elements);
                }
                Some(_) => elements.push(self.value(depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Edn, EdnError> {
        let mut elements = self.elements(depth, '}')?.into_iter();
        let mut entries = Vec::with_capacity(elements.len() / 2);
        while let Some(key) = elements.next() {
            let value = elements.next().ok_or_else(|| self.error("map key without a value"))?;
            entries.push((key, value));
        }
        Ok(Edn::Map(entries))
    }

    fn dispatch(&mut self, depth: usize) -> Result<Edn, EdnError> {
        self.next();
        if self.peek() == Some('{') {
            return Ok(Edn::Set(self.elements(depth, '}')?));
        }
        if self.consume("#") {
            return match self.token() {
                "Inf" => Ok(Edn::Float(f64::INFINITY)),
                "-Inf" => Ok(Edn::Float(f64::NEG_INFINITY)),
                "NaN" => Ok(Edn::Float(f64::NAN)),
                _ => Err(self.error("unknown symbolic value")),
            };
        }
        if self.dialect == Dialect::Clojure {
            match self.peek() {
                Some('"') => return self.string(),
                Some('\'') => return Ok(Edn::String(self.token().to_owned())),
                Some(':') => {
                    self.token();
                    return self.value(depth + 1);
                }
                _ => {}
            }
        }
        let tag = Name::new(self.token()).ok_or_else(|| self.error("invalid tag"))?;
        Ok(Edn::Tagged(tag, Box::new(self.value(depth + 1)?)))
    }

    fn keyword(&mut self) -> Result<Edn, EdnError> {
        self.next();
        let token = self.token();
        match Name::new(token) {
            Some(name) => Ok(Edn::Keyword(name)),
            None => self.foreign(token, self.error("invalid keyword")),
        }
    }

    /// Parses a character literal: a single character, a name, or a `\u` escape.
    fn char(&mut self) -> Result<Edn, EdnError> {
        self.next();
        let first = self.next().ok_or_else(|| self.error("expected a character"))?;
        if first.is_whitespace() || first.is_control() {
            return Err(self.error("whitespace or control character must be written by name"));
        }
        let start = self.at - first.len_utf8();
        self.token();
        let name = &self.text[start..self.at];
        if name.chars().nth(1).is_none() {
            return Ok(Edn::Char(first));
        }
        let named = NAMED_CHARS.iter().find(|(known, _)| *known == name).map(|(_, char)| *char);
        let hex = || name.strip_prefix('u').filter(|hex| hex.len() == 4).and_then(scalar);
        named.or_else(hex).map(Edn::Char).ok_or_else(|| self.error("unknown character name"))
    }

    fn string(&mut self) -> Result<Edn, EdnError> {
        self.next();
        let mut text = String::new();
        loop {
            match self.next() {
                None => return Err(self.error("unclosed string")),
                Some('"') => return Ok(Edn::String(text)),
                Some('\\') => text.push(self.escaped()?),
                Some(char) => text.push(char),
            }
        }
    }

    fn escaped(&mut self) -> Result<char, EdnError> {
        match self.next() {
            Some('n') => Ok('\n'),
            Some('r') => Ok('\r'),
            Some('t') => Ok('\t'),
            Some('b') => Ok('\u{8}'),
            Some('f') => Ok('\u{c}'),
            Some(char @ ('"' | '\\')) => Ok(char),
            Some('u') => {
                let hex = self.rest().get(..4).and_then(scalar);
                self.at += if hex.is_some() { 4 } else { 0 };
                hex.ok_or_else(|| self.error("invalid unicode escape"))
            }
            Some(char) if self.dialect == Dialect::Clojure => Ok(char),
            _ => Err(self.error("unknown escape sequence")),
        }
    }

    /// Parses a number, a symbol, `nil`, `true` or `false`.
    fn atom(&mut self) -> Result<Edn, EdnError> {
        let start = self.at;
        let token = self.token();
        let invalid = |what| self.foreign(token, EdnError { at: start, what });
        match token {
            "nil" => return Ok(Edn::Nil),
            "true" => return Ok(Edn::Bool(true)),
            "false" => return Ok(Edn::Bool(false)),
            _ => {}
        }
        let unsigned = token.strip_prefix(['+', '-']).unwrap_or(token);
        if unsigned.starts_with(|c: char| c.is_ascii_digit()) {
            return number(token).map_or_else(|| invalid("invalid or out-of-range number"), Ok);
        }
        Name::new(token).map_or_else(|| invalid("invalid symbol"), |name| Ok(Edn::Symbol(name)))
    }

    /// Consumes the characters up to the next delimiter; the result may be empty.
    fn token(&mut self) -> &'a str {
        let rest = self.rest();
        let token = &rest[..rest.find(ends_a_token).unwrap_or(rest.len())];
        self.at += token.len();
        token
    }
}

fn number(token: &str) -> Option<Edn> {
    if token.contains(['.', 'e', 'E', 'M']) {
        let float: f64 = token.strip_suffix('M').unwrap_or(token).parse().ok()?;
        return float.is_finite().then_some(Edn::Float(float));
    }
    token.strip_suffix('N').unwrap_or(token).parse().ok().map(Edn::Int)
}

/// Converts hexadecimal digits to a character. `from_str_radix` alone would accept a sign.
fn scalar(hex: &str) -> Option<char> {
    let digits = hex.bytes().all(|byte| byte.is_ascii_hexdigit());
    digits.then(|| u32::from_str_radix(hex, 16).ok()).flatten().and_then(char::from_u32)
}
