//! Selects records by text, key, header, time and JSON field.

mod field;
#[cfg(test)]
mod tests;

use std::{iter::successors, ops::Range, str::FromStr, sync::LazyLock};

use memchr::memmem::Finder;
use regex::Regex;

pub use self::field::FieldFilter;
use crate::{Part, Record, View};

/// The limit on a text to search for.
const TEXT_BYTES_MAX: usize = 256;

/// The limit on JSON within the strings of JSON.
const ESCAPE_LEVELS_MAX: usize = 4;

/// Conditions that a record must all meet. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    text: Option<Text>,
    /// The whole key, as it is stored or decoded.
    pub key: Option<Vec<u8>>,
    pub headers: Vec<HeaderFilter>,
    pub fields: Vec<FieldFilter>,
    /// Timestamps, in milliseconds since 1970.
    pub time: Option<Range<i64>>,
}

impl Filter {
    /// Requires a text in the key, the value or a header, ignoring ASCII case.
    ///
    /// # Errors
    /// The text is too long.
    pub fn search(&mut self, text: &str) -> Result<(), String> {
        self.text = Some(Text::new(text)?);
        Ok(())
    }

    /// Whether every record matches.
    pub fn is_empty(&self) -> bool {
        let Self { text, key, headers, fields, time } = self;
        text.is_none() && key.is_none() && headers.is_empty() && fields.is_empty() && time.is_none()
    }

    /// The conditions that need no decoding come first.
    pub fn matches(&self, view: &View<'_, impl Record>, timestamp: i64) -> bool {
        self.time.as_ref().is_none_or(|time| time.contains(&timestamp))
            && self.headers.iter().all(|header| header.matches(view.record))
            && self.key.as_ref().is_none_or(|key| has_key(view, key))
            && self.text.as_ref().is_none_or(|text| text.is_in_record(view))
            && self.fields.iter().all(|field| field.matches(view))
    }
}

fn has_key(view: &View<'_, impl Record>, key: &[u8]) -> bool {
    view.record.key() == Some(key)
        || view.decoded(Part::Key).ok().flatten().is_some_and(|decoded| {
            let string = || serde_json::from_str::<String>(&decoded.json).ok();
            decoded.json.as_bytes() == key || string().is_some_and(|it| it.as_bytes() == key)
        })
}

/// `NAME` for a header with any value, or `NAME=VALUE`.
#[derive(Clone, Debug)]
pub struct HeaderFilter {
    name: String,
    /// As given, and without its quotes.
    value: Option<Vec<String>>,
}

impl HeaderFilter {
    fn matches(&self, record: &impl Record) -> bool {
        record.headers().any(|(name, value)| {
            name == self.name.as_bytes()
                && self
                    .value
                    .as_ref()
                    .is_none_or(|wanted| wanted.iter().any(|it| value == Some(it.as_bytes())))
        })
    }
}

impl FromStr for HeaderFilter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text.split_once('=').map_or((text, None), |it| (it.0, Some(it.1)));
        if name.is_empty() {
            return Err("expected NAME or NAME=VALUE".to_owned());
        }
        Ok(Self {
            name: name.to_owned(),
            value: value.map(|it| field::unquoted(it).into_iter().chain([it.to_owned()]).collect()),
        })
    }
}

/// Conditions that are joined by `&&`. Within quotes, that is text.
#[derive(Clone, Debug)]
pub struct Conditions<T>(pub Vec<T>);

impl<T: FromStr<Err = String>> FromStr for Conditions<T> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        static TOKENS: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r#""(\\.|[^"\\])*"|\B'[^']*'|(?<and>\s*&&\s*)"#)
                .expect("the pattern is valid")
        });
        let (mut conditions, mut start) = (Vec::new(), 0);
        for and in TOKENS.captures_iter(text).filter_map(|it| it.name("and")) {
            conditions.push(text[start..and.start()].parse()?);
            start = and.end();
        }
        conditions.push(text[start..].parse()?);
        Ok(Self(conditions))
    }
}

/// Replaces JSON's escapes by their characters. `None` if there is none.
fn unescape(mut bytes: &[u8]) -> Option<Vec<u8>> {
    let (size, mut plain) = (bytes.len(), Vec::new());
    while let Some(at) = memchr::memchr(b'\\', bytes) {
        plain.extend_from_slice(&bytes[..at]);
        bytes = &bytes[at..];
        let units = bytes.chunks_exact(6).map_while(|it| {
            u16::from_str_radix(str::from_utf8(it.strip_prefix(b"\\u")?).ok()?, 16).ok()
        });
        let (character, length) = match (
            char::decode_utf16(units).next(),
            b"\"\\/'bfnrt".iter().position(|it| bytes.get(1) == Some(it)),
        ) {
            (Some(Ok(character)), _) => (character, 6 * character.len_utf16()),
            (_, Some(short)) => (b"\"\\/'\x08\x0c\n\r\t"[short].into(), 2),
            _ => ('\\', 1),
        };
        plain.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        bytes = &bytes[length..];
    }
    (plain.len() + bytes.len() < size).then(|| [&plain, bytes].concat())
}

/// A text to search for, in lower case.
#[derive(Clone, Debug)]
struct Text(Box<Finder<'static>>);

impl Text {
    fn new(text: &str) -> Result<Self, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("the text is longer than {TEXT_BYTES_MAX} bytes"));
        }
        Ok(Self(Box::new(Finder::new(&text.to_ascii_lowercase()).into_owned())))
    }

    /// A writer of JSON may escape any character, so the bytes are also searched without their escapes.
    fn is_in(&self, bytes: &[u8]) -> bool {
        // The copy costs less than a search that ignores case, which stops at each likely prefix.
        let has_text = |bytes: &[u8]| self.0.find(&bytes.to_ascii_lowercase()).is_some();
        has_text(bytes)
            || successors(unescape(bytes), |it| unescape(it))
                .take(ESCAPE_LEVELS_MAX)
                .any(|it| has_text(&it))
    }

    fn is_in_record(&self, view: &View<'_, impl Record>) -> bool {
        let headers = view.record.headers().flat_map(|(name, value)| [Some(name), value]);
        let parts = [Part::Key, Part::Value].into_iter().map(|part| view.readable(part));
        headers.chain(parts).flatten().any(|bytes| self.is_in(bytes))
    }
}
