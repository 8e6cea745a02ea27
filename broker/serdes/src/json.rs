//! Reads JSON one level at a time. Unlike a tree, this keeps the digits of numbers, and the order
//! and repetition of keys.

use std::fmt;

use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;

pub(crate) type Entry<'a> = (String, &'a RawValue);

pub(crate) enum Json<'a> {
    Null,
    Boolean(bool),
    Number(&'a str),
    String(String),
    Array(Vec<&'a RawValue>),
    Object(Vec<Entry<'a>>),
}

impl<'a> Json<'a> {
    /// The text is one well-formed value, without space around it.
    pub(crate) fn parse(text: &'a str) -> Result<Self, String> {
        let json = match text.as_bytes().first() {
            Some(b'n') => Ok(Self::Null),
            Some(b't') => Ok(Self::Boolean(true)),
            Some(b'f') => Ok(Self::Boolean(false)),
            Some(b'"') => serde_json::from_str(text).map(Self::String),
            Some(b'[') => serde_json::from_str(text).map(Self::Array),
            Some(b'{') => serde_json::Deserializer::from_str(text).deserialize_map(Entries),
            _ => Ok(Self::Number(text)),
        };
        // Only the escapes were not checked with the whole document.
        json.map_err(|_| "a string has half of a surrogate pair".to_owned())
    }
}

struct Entries;

impl<'a> Visitor<'a> for Entries {
    type Value = Json<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Json<'a>, A::Error> {
        let entries = std::iter::from_fn(|| map.next_entry().transpose());
        entries.collect::<Result<_, _>>().map(Json::Object)
    }
}

/// Appends a string or an integer.
pub(crate) fn put_json(value: &(impl serde::Serialize + ?Sized), out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("writing to a vector cannot fail");
}
