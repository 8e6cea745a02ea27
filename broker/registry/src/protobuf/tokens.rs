//! The tokens of `.proto` text, and the escapes of its strings.

use crate::{Code, Error, error::Result, limits::NAME_BYTES_MAX, schema::is_identifier};

#[derive(Clone, Copy)]
pub(super) struct Tokens<'a> {
    all: &'a str,
    rest: &'a str,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(all: &'a str) -> Self {
        Self { all, rest: all }
    }

    /// A word or number with its dots, a string with its quotes, or one character. Empty at the end.
    pub(super) fn peek(&mut self) -> &'a str {
        loop {
            self.rest = self.rest.trim_start();
            self.rest = match self.rest.as_bytes() {
                [b'/', b'/', ..] => self.rest.split_once('\n').map_or("", |it| it.1),
                [b'/', b'*', ..] if self.rest[2..].contains("*/") => {
                    self.rest[2..].split_once("*/").map_or("", |it| it.1)
                }
                _ => break,
            };
        }
        let (bytes, mut length) = (self.rest.as_bytes(), 0);
        if let Some(quote @ (b'"' | b'\'')) = bytes.first() {
            length = 1;
            while let Some(byte) = bytes.get(length).filter(|it| *it != quote) {
                length += 1 + usize::from(*byte == b'\\');
            }
            return self.rest.get(..=length).unwrap_or(&self.rest[..1]);
        }
        while let Some(byte) = bytes.get(length) {
            let is_sign = matches!(byte, b'+' | b'-')
                && matches!(bytes[..length], [] | [b'0'..=b'9' | b'.' | b'-', .., b'e' | b'E']);
            if !(byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.') || is_sign) {
                break;
            }
            length += 1;
        }
        &self.rest[..self.rest.ceil_char_boundary(length.max(1))]
    }

    pub(super) fn next(&mut self) -> &'a str {
        let token = self.peek();
        self.rest = &self.rest[token.len()..];
        token
    }

    pub(super) fn accept(&mut self, token: &str) -> bool {
        self.peek() == token && self.next() == token
    }

    pub(super) fn expect(&mut self, token: &str) -> Result {
        self.take(token, |it| (it == token).then_some(()))
    }

    /// Takes the next token if `convert` accepts it.
    pub(super) fn take<T>(
        &mut self,
        expected: &str,
        convert: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<T> {
        let token = self.peek();
        let value = convert(token)
            .ok_or_else(|| self.error(&format!("expected {expected}, but found {token:?}")))?;
        self.next();
        Ok(value)
    }

    pub(super) fn error(&self, problem: &str) -> Error {
        let line = self.all[..self.all.len() - self.rest.len()].split('\n').count();
        Code::InvalidSchema.error(format!("line {line}: {problem}"))
    }

    pub(super) fn name(&mut self) -> Result<String> {
        self.take("a name", |it| {
            (it.len() <= NAME_BYTES_MAX && is_identifier(it)).then(|| it.to_owned())
        })
    }

    pub(super) fn dotted_name(&mut self) -> Result<String> {
        let is_valid = |it: &str| {
            it.len() <= NAME_BYTES_MAX
                && it.strip_prefix('.').unwrap_or(it).split('.').all(is_identifier)
        };
        let mut name = self.take("a name", |it| is_valid(it).then(|| it.to_owned()))?;
        // Formatters break a long name before a dot.
        while self.peek().starts_with('.') && is_valid(&format!("{name}{}", self.peek())) {
            name += self.next();
        }
        Ok(name)
    }

    pub(super) fn number(&mut self) -> Result<i32> {
        let sign = if self.accept("-") { -1 } else { 1 };
        self.take("a number", |token| (sign * integer(token)?).try_into().ok())
    }

    pub(super) fn is_at_string(&mut self) -> bool {
        self.peek().starts_with(['"', '\''])
    }

    /// Adjacent strings are one.
    pub(super) fn bytes(&mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        loop {
            bytes.extend(self.take("a string", |it| {
                unescape(it.strip_prefix(['"', '\''])?.strip_suffix(['"', '\''])?)
            })?);
            if !self.is_at_string() {
                return Ok(bytes);
            }
        }
    }

    pub(super) fn string(&mut self) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.bytes()?).into_owned())
    }
}

pub(super) fn integer(text: &str) -> Option<i128> {
    let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let (radix, digits) = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &digits[2..]),
        [b'0', ..] => (8, digits),
        _ => (10, digits),
    };
    Some(sign * i128::from(u64::from_str_radix(digits, radix).ok()?))
}

pub(super) fn unescape(mut text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some((plain, escaped)) = text.split_once('\\') {
        bytes.extend(plain.as_bytes());
        let first = *escaped.as_bytes().first()?;
        let (radix, digits_max, rest) = match first {
            b'0'..=b'7' => (8, 3, escaped),
            b'x' | b'X' => (16, 2, &escaped[1..]),
            b'u' => (16, 4, &escaped[1..]),
            b'U' => (16, 8, &escaped[1..]),
            _ => {
                bytes.push(
                    b"abtnvfr".iter().zip(7..).find(|it| *it.0 == first).map_or(first, |it| it.1),
                );
                text = escaped.get(1..)?;
                continue;
            }
        };
        let digits;
        (digits, text) = rest
            .split_at(rest.chars().take(digits_max).take_while(|it| it.is_digit(radix)).count());
        match (u32::from_str_radix(digits, radix).ok()?, digits_max) {
            (byte, ..=3) => bytes.push(byte.try_into().ok()?),
            (code, _) => bytes.extend(char::from_u32(code)?.to_string().as_bytes()),
        }
    }
    Some([&bytes, text.as_bytes()].concat())
}

pub(super) fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\'' | '\\' | '\n' | '\r' | '\t' => text.extend(character.escape_default()),
                ..' ' => text += &format!("\\{:03o}", u32::from(character)),
                _ => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("\\{byte:03o}")));
    }
    text
}
