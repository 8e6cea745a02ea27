//! The `--format` template: literal text with placeholders for a record's fields.
//!
//! The syntax is kcat's. The other text layouts, such as `-K` and Kafka's `print.key=true`, are
//! also converted to a template, so there is one printing path.

use std::{
    io::{self, Write},
    str::FromStr,
};

use client::ConsumerRecord;
use protocol::records::TimestampType;
use serdes::Part;

use super::shown::Shown;
use crate::escape::{SyntaxError, parse_escape};

/// The syntax reference in `--help`.
pub(super) const HELP: &str = "\
Format strings (-f), in kcat's syntax:
  %s, %v  value          %S, %V  its length in bytes, -1 for null
  %k      key            %K      its length in bytes, -1 for null
  %t      topic          %T      timestamp, in milliseconds since 1970
  %p      partition      %h      headers: name=value,name=value
  %o      offset         %e      epoch of the leader that appended the record
  %R      length of the value as four bytes, big-endian, -1 for null
  %d      delivery count, with --share-group
  %%      a percent sign
  \\n \\r \\t \\0 \\xNN \\\\  escapes; no newline is added";

/// Literal text with placeholders for a record's fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Template {
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Piece {
    Text(Vec<u8>),
    Field(Field),
}

/// A field of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Topic,
    Partition,
    Offset,
    LeaderEpoch,
    DeliveryCount,
    Timestamp,
    /// CreateTime or LogAppendTime. Format strings have no placeholder for it.
    TimestampType,
    Key,
    KeyLength,
    Value,
    ValueLength,
    ValueLengthInBinary,
    Headers(Headers),
}

/// How headers are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Headers {
    /// `name=value,name=value`, as kcat does.
    Equals,
    /// `name:value,name:value`, or NO_HEADERS, as Kafka's console consumer does.
    Colon,
}

/// The texts that are printed for nulls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Nulls<'a> {
    /// For a null key or value.
    pub(super) text: &'a [u8],
    /// For a null header value.
    pub(super) header_text: &'a [u8],
}

impl Template {
    pub(super) fn new(pieces: impl IntoIterator<Item = Piece>) -> Self {
        Self { pieces: pieces.into_iter().collect() }
    }

    pub(super) fn has(&self, field: Field) -> bool {
        self.pieces.contains(&Piece::Field(field))
    }

    /// Prints one record.
    pub(super) fn print(
        &self,
        shown: &Shown<'_>,
        nulls: Nulls<'_>,
        out: &mut impl Write,
    ) -> io::Result<()> {
        for piece in &self.pieces {
            match piece {
                Piece::Text(bytes) => out.write_all(bytes)?,
                Piece::Field(field) => field.print(shown, nulls, out)?,
            }
        }
        Ok(())
    }
}

impl Field {
    fn from_placeholder(name: char) -> Option<Self> {
        Some(match name {
            't' => Self::Topic,
            'p' => Self::Partition,
            'o' => Self::Offset,
            'e' => Self::LeaderEpoch,
            'd' => Self::DeliveryCount,
            'T' => Self::Timestamp,
            'k' => Self::Key,
            'K' => Self::KeyLength,
            's' | 'v' => Self::Value,
            'S' | 'V' => Self::ValueLength,
            'R' => Self::ValueLengthInBinary,
            'h' => Self::Headers(Headers::Equals),
            _ => return None,
        })
    }

    fn print(self, shown: &Shown<'_>, nulls: Nulls<'_>, out: &mut impl Write) -> io::Result<()> {
        let Shown { record, delivery_count, .. } = shown;
        // A length is that of the printed text, so that it can frame a decoded part.
        let (key, value) = (|| shown.text(Part::Key), || shown.text(Part::Value));
        match self {
            Self::Topic => out.write_all(record.partition.topic.as_str().as_bytes()),
            Self::Partition => write!(out, "{}", record.partition.partition),
            Self::Offset => write!(out, "{}", record.offset),
            Self::LeaderEpoch => write!(out, "{}", record.leader_epoch),
            Self::DeliveryCount => write!(out, "{}", delivery_count.unwrap_or(-1)),
            Self::Timestamp => write!(out, "{}", record.timestamp),
            Self::TimestampType => out.write_all(match record.timestamp_type {
                TimestampType::CreateTime => b"CreateTime",
                TimestampType::LogAppendTime => b"LogAppendTime",
            }),
            Self::Key => out.write_all(key().as_deref().unwrap_or(nulls.text)),
            Self::KeyLength => write!(out, "{}", length(key().as_deref())),
            Self::Value => out.write_all(value().as_deref().unwrap_or(nulls.text)),
            Self::ValueLength => write!(out, "{}", length(value().as_deref())),
            Self::ValueLengthInBinary => out.write_all(&length(value().as_deref()).to_be_bytes()),
            Self::Headers(headers) => headers.print(record, nulls, out),
        }
    }
}

impl Headers {
    fn print(
        self,
        record: &ConsumerRecord,
        nulls: Nulls<'_>,
        out: &mut impl Write,
    ) -> io::Result<()> {
        let (separator, none) = match self {
            Self::Equals => (b"=", ""),
            Self::Colon => (b":", "NO_HEADERS"),
        };
        if record.headers.is_empty() {
            return out.write_all(none.as_bytes());
        }
        for (index, (name, value)) in record.headers.iter().enumerate() {
            if index > 0 {
                out.write_all(b",")?;
            }
            out.write_all(name.as_bytes())?;
            out.write_all(separator)?;
            out.write_all(value.as_deref().unwrap_or(nulls.header_text))?;
        }
        Ok(())
    }
}

/// The length as the record format stores it: -1 for null.
fn length(bytes: Option<&[u8]>) -> i32 {
    let length = |bytes: &[u8]| i32::try_from(bytes.len()).expect("a record is below 2 GiB");
    bytes.map_or(-1, length)
}

impl FromStr for Template {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Self, SyntaxError> {
        let mut pieces = Vec::new();
        let mut literal = Vec::new();
        let mut at = 0;
        while at < text.len() {
            match text.as_bytes()[at] {
                b'\\' => {
                    let (byte, length) = parse_escape(text, at)?;
                    literal.push(byte);
                    at += length;
                }
                b'%' => {
                    if let Some(field) = field(text, at)? {
                        if !literal.is_empty() {
                            pieces.push(Piece::Text(std::mem::take(&mut literal)));
                        }
                        pieces.push(Piece::Field(field));
                    } else {
                        literal.push(b'%');
                    }
                    at += 2;
                }
                byte => {
                    literal.push(byte);
                    at += 1;
                }
            }
        }
        if !literal.is_empty() {
            pieces.push(Piece::Text(literal));
        }
        Ok(Self { pieces })
    }
}

/// Parses the placeholder whose percent sign is at `at`. `None` for `%%`.
fn field(text: &str, at: usize) -> Result<Option<Field>, SyntaxError> {
    match text[at..].chars().nth(1) {
        Some('%') => Ok(None),
        Some(name) => Field::from_placeholder(name).map(Some).ok_or_else(|| {
            let message = format!(
                "unknown field %{name}: --help lists the fields; use %% for a percent sign"
            );
            SyntaxError::new(text, at..at + 1 + name.len_utf8(), message)
        }),
        None => {
            let message = "incomplete placeholder; use %% for a percent sign";
            Err(SyntaxError::new(text, at..at + 1, message))
        }
    }
}

#[cfg(test)]
mod tests;
