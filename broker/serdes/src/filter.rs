//! Selects records by text, key, header, time and JSON field.

mod field;
#[cfg(test)]
mod tests;

use std::{ops::Range, str::FromStr};

use memchr::memmem::Finder;

pub use self::field::FieldFilter;
use crate::{Part, Record, View};

/// The limit on a text to search for.
const TEXT_BYTES_MAX: usize = 256;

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
    value: Option<String>,
}

impl HeaderFilter {
    fn matches(&self, record: &impl Record) -> bool {
        record.headers().any(|(name, value)| {
            name == self.name.as_bytes()
                && self.value.as_ref().is_none_or(|wanted| value == Some(wanted.as_bytes()))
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
        Ok(Self { name: name.to_owned(), value: value.map(str::to_owned) })
    }
}

/// The forms of a text to search for, in lower case.
#[derive(Clone, Debug)]
struct Text(Vec<Finder<'static>>);

impl Text {
    /// Also matches the text as JSON writes it: with the required escapes, or in ASCII only.
    fn new(text: &str) -> Result<Self, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("the text is longer than {TEXT_BYTES_MAX} bytes"));
        }
        let quoted = serde_json::Value::from(text).to_string();
        let escaped = &quoted[1..quoted.len() - 1];
        let ascii = escaped.encode_utf16().map(|unit| match u8::try_from(unit) {
            Ok(byte @ ..0x80) => char::from(byte).to_string(),
            _ => format!("\\u{unit:04x}"),
        });
        let mut forms =
            [text, escaped, &ascii.collect::<String>()].map(str::to_ascii_lowercase).to_vec();
        forms.dedup();
        Ok(Self(forms.iter().map(|form| Finder::new(form).into_owned()).collect()))
    }

    /// The copy costs less than a search that ignores case, which stops at each likely prefix.
    fn is_in(&self, bytes: &[u8]) -> bool {
        let folded = bytes.to_ascii_lowercase();
        self.0.iter().any(|form| form.find(&folded).is_some())
    }

    fn is_in_record(&self, view: &View<'_, impl Record>) -> bool {
        let headers = view.record.headers().flat_map(|(name, value)| [Some(name), value]);
        let parts = [Part::Key, Part::Value].into_iter().map(|part| view.readable(part));
        headers.chain(parts).flatten().any(|bytes| self.is_in(bytes))
    }
}
