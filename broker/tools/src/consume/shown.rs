//! A record as it is printed: with its decoded key and value.

use std::borrow::Cow;

use client::ConsumerRecord;
use serdes::{Decoded, Part};

use crate::printable::printable_json;

/// `Ok(None)` is a part that is printed as it is stored.
type Outcome<'a> = Result<Option<&'a Decoded>, &'a serdes::Error>;

#[derive(Debug)]
pub(super) struct Shown<'a> {
    pub(super) record: &'a ConsumerRecord,
    /// Only a share group's records have one.
    pub(super) delivery_count: Option<i16>,
    pub(super) key: Outcome<'a>,
    pub(super) value: Outcome<'a>,
    pub(super) is_on_terminal: bool,
}

impl<'a> Shown<'a> {
    #[cfg(test)]
    pub(super) fn stored(record: &'a ConsumerRecord) -> Self {
        Self { record, delivery_count: None, key: Ok(None), value: Ok(None), is_on_terminal: false }
    }

    /// The stored bytes of a part, and the outcome of decoding them.
    pub(super) fn part(&self, part: Part) -> (Option<&'a [u8]>, Outcome<'a>) {
        match part {
            Part::Key => (self.record.key.as_deref(), self.key),
            Part::Value => (self.record.value.as_deref(), self.value),
        }
    }

    /// The part in a text layout. `None` if it is null.
    pub(super) fn text(&self, part: Part) -> Option<Cow<'a, [u8]>> {
        let (bytes, outcome) = self.part(part);
        Some(match outcome {
            Ok(Some(decoded)) => match self.escaped(decoded.text()) {
                Cow::Borrowed(text) => text.as_bytes().into(),
                Cow::Owned(text) => text.into_bytes().into(),
            },
            Err(_) if self.is_on_terminal => bytes?.escape_ascii().collect(),
            _ => bytes?.into(),
        })
    }

    /// Decoded JSON that is safe for the output.
    pub(super) fn escaped(&self, json: &'a str) -> Cow<'a, str> {
        if self.is_on_terminal { printable_json(json).into() } else { json.into() }
    }
}
