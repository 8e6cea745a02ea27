//! The JSON form of a record, of a transaction marker, and of a batch that cannot be read.

use protocol::records::{BatchHeader, RecordRef};
use serde::Serialize;
use serdes::{Part, View};

use super::{
    super::listing::Long,
    payload::{Limits, Payload},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    /// A record outside a transaction.
    Plain,
    Committed,
    Aborted,
    /// A transactional record at or above the last stable offset.
    Unstable,
    CommitMarker,
    AbortMarker,
    /// A batch that could not be decoded.
    Unreadable,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    partition: i32,
    offset: Long,
    timestamp: i64,
    pub(super) kind: Kind,
    key: Option<Payload>,
    pub(super) value: Option<Payload>,
    headers: Vec<(Payload, Option<Payload>)>,
    header_count: usize,
    compression: Option<&'static str>,
    producer_id: Option<Long>,
    pub(super) error: Option<String>,
}

impl Row {
    pub(super) fn new(partition: i32, offset: i64, header: &BatchHeader, kind: Kind) -> Self {
        Self {
            partition,
            offset: Long(offset),
            timestamp: header.max_timestamp.0,
            kind,
            key: None,
            value: None,
            headers: Vec::new(),
            header_count: 0,
            compression: header.attributes.compression().ok().map(|codec| codec.name()),
            producer_id: header.has_producer_id().then_some(Long(header.producer_id.0)),
            error: None,
        }
    }

    pub(super) fn with_record(
        self,
        timestamp: i64,
        view: &View<'_, RecordRef<'_>>,
        limits: Limits,
    ) -> Self {
        let record = view.record;
        let whole = |part: Part| {
            Some(Payload::decoded(part.of(record)?, view.decoded(part), limits.bytes_max))
        };
        let short = |bytes| Payload::new(bytes, limits.header_bytes_max);
        let headers = record.headers().take(limits.headers_max);
        Self {
            timestamp,
            key: whole(Part::Key),
            value: whole(Part::Value),
            headers: headers.map(|(key, value)| (short(key), value.map(short))).collect(),
            header_count: record.headers().count(),
            ..self
        }
    }
}
