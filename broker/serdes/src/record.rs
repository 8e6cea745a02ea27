//! The parts of a record, whichever type holds them.

use protocol::records::RecordRef;

/// A record of a fetched batch, or of a consumer.
pub trait Record {
    fn key(&self) -> Option<&[u8]>;
    fn value(&self) -> Option<&[u8]>;
    /// The names and values, in order.
    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)>;
}

/// The two parts of a record that have a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

impl Part {
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    pub fn of(self, record: &impl Record) -> Option<&[u8]> {
        match self {
            Self::Key => record.key(),
            Self::Value => record.value(),
        }
    }

    /// The subject under Confluent's default, the topic name strategy.
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }
}

/// The topic that a dead letter of a share group or of Connect comes from. Its schemas are that topic's.
pub fn dead_letter_origin<'a>(
    mut headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> Option<&'a str> {
    str::from_utf8(
        headers.find(|it| matches!(it.0, b"__dlq.errors.topic" | b"__connect.errors.topic"))?.1?,
    )
    .ok()
}

impl Record for RecordRef<'_> {
    fn key(&self) -> Option<&[u8]> {
        self.key
    }

    fn value(&self) -> Option<&[u8]> {
        self.value
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        RecordRef::headers(self)
    }
}

#[cfg(test)]
#[derive(Debug, Default)]
pub(crate) struct TestRecord<'a> {
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: Vec<(&'a [u8], Option<&'a [u8]>)>,
}

#[cfg(test)]
impl Record for TestRecord<'_> {
    fn key(&self) -> Option<&[u8]> {
        self.key
    }

    fn value(&self) -> Option<&[u8]> {
        self.value
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.headers.iter().copied()
    }
}
