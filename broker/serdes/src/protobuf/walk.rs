//! The limits and the errors that decoding and encoding share.

use prost_reflect::MessageDescriptor;

use crate::limits::{DEPTH_MAX, OUTPUT_BYTES_MAX};

/// The JSON key of the fields that the schema lacks. Its value is their wire format, in base64.
pub(super) const UNKNOWN: &str = "@unknown";

/// The fields that a record has. Each needs some memory, but may take only two bytes.
const FIELDS_MAX: usize = 1 << 21;

/// The fields that the messages of a record declare. An absent one takes time, but no bytes.
const DECLARED_FIELDS_MAX: usize = 1 << 24;

/// The work on one record so far.
#[derive(Debug, Default)]
pub(super) struct Budget {
    /// The nesting of the JSON.
    depth: usize,
    fields: usize,
    declared_fields: usize,
}

impl Budget {
    pub(super) fn enter(&mut self) -> Result<(), Fault> {
        self.depth += 1;
        check(self.depth, DEPTH_MAX, "levels of nesting")
    }

    pub(super) fn leave(&mut self) {
        self.depth -= 1;
    }

    pub(super) fn count_field(&mut self) -> Result<(), Fault> {
        self.fields += 1;
        check(self.fields, FIELDS_MAX, "fields")
    }

    pub(super) fn count_message(&mut self, message: &MessageDescriptor) -> Result<(), Fault> {
        self.declared_fields += message.fields().len();
        check(self.declared_fields, DECLARED_FIELDS_MAX, "fields, with the absent ones")
    }
}

pub(super) fn check_output(output: &[u8]) -> Result<(), Fault> {
    check(output.len(), OUTPUT_BYTES_MAX, "bytes of output")
}

fn check(count: usize, limit: usize, unit: &str) -> Result<(), Fault> {
    if count > limit { Err(format!("more than {limit} {unit}").into()) } else { Ok(()) }
}

/// An error, with the path of its field.
#[derive(Debug)]
pub(super) struct Fault {
    path: String,
    reason: String,
}

impl Fault {
    /// Puts a field's name, or an index in brackets, before the path.
    pub(super) fn within(mut self, step: &str) -> Self {
        let dot = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        self.path = format!("{step}{dot}{}", self.path);
        self
    }

    pub(super) fn into_message(self) -> String {
        match &*self.path {
            "" => self.reason,
            path => format!("field {}: {}", shortened(path), self.reason),
        }
    }
}

impl<T: Into<String>> From<T> for Fault {
    fn from(reason: T) -> Self {
        Self { path: String::new(), reason: reason.into() }
    }
}

/// The start of a text that an error quotes.
pub(super) fn shortened(text: &str) -> String {
    const CHARACTERS_MAX: usize = 200;
    match text.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
