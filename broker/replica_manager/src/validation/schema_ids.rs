//! Collects the schemas that a batch's records name, for topics with `confluent.*.schema.validation`.

use std::{collections::BTreeSet, fmt::Debug};

use futures_util::future::BoxFuture;
use metadata::config::TopicConfig;
use protocol::{
    ErrorCode, TopicName,
    records::{RecordField, RecordInfo},
};
use registry::SchemaId;

use super::RefusedBatch;

/// The limit on the different schemas of a batch's keys, and on those of its values. Each costs a lookup.
const IDS_MAX: usize = 1000;

/// The schemas of a batch's keys and of its values, where the topic validates them.
pub type SchemaIds = [BTreeSet<SchemaId>; 2];

/// The registry, as a partition sees it.
pub trait SchemaCheck: Debug + Sync {
    /// Requires that each schema is registered for the topic.
    fn check<'a>(
        &'a self,
        topic: &'a TopicName,
        config: &'a TopicConfig,
        ids: &'a SchemaIds,
    ) -> BoxFuture<'a, Result<(), RefusedBatch>>;
}

#[derive(Default)]
pub(super) struct Collector {
    is_validated: [bool; 2],
    /// Those of the current record, and the last that were added to `ids`.
    current: [Option<SchemaId>; 2],
    last: [Option<SchemaId>; 2],
    /// The part whose schema the current header names.
    header: Option<usize>,
    pub(super) ids: SchemaIds,
}

impl Collector {
    /// `None` if the topic validates nothing.
    pub(super) fn new(config: &TopicConfig) -> Option<Self> {
        let is_validated = config.schema_validation.map(|it| it.is_some());
        is_validated.contains(&true).then(|| Self { is_validated, ..Self::default() })
    }

    /// As in Confluent's deserializers, the last header wins over the prefix.
    #[inline]
    pub(super) fn add_field(&mut self, field: RecordField, start: &[u8]) {
        match (field, self.header) {
            (RecordField::Key, _) => self.current[0] = SchemaId::split(start).map(|it| it.0),
            (RecordField::Value, _) => self.current[1] = SchemaId::split(start).map(|it| it.0),
            (RecordField::HeaderKey, _) => {
                self.header = SchemaId::HEADERS.iter().position(|it| it.as_bytes() == start)
            }
            (RecordField::HeaderValue, Some(part)) => {
                self.current[part] = SchemaId::split_header(start).map(|it| it.0)
            }
            (RecordField::HeaderValue, None) => {}
        }
    }

    /// Returns the name of a part that lacks its schema. A null needs none.
    #[inline]
    pub(super) fn end_record(
        &mut self,
        record: &RecordInfo,
    ) -> Result<Option<&'static str>, RefusedBatch> {
        for (part, name, is_present) in [(0, "key", record.has_key), (1, "value", record.has_value)]
        {
            if !(is_present && self.is_validated[part]) {
                continue;
            }
            let Some(id) = self.current[part] else { return Ok(Some(name)) };
            if self.last[part].replace(id) != Some(id)
                && self.ids[part].insert(id)
                && self.ids[part].len() > IDS_MAX
            {
                return Err(RefusedBatch::new(
                    ErrorCode::InvalidRecord,
                    format!("The batch names more than {IDS_MAX} schemas."),
                ));
            }
        }
        Ok(None)
    }
}
