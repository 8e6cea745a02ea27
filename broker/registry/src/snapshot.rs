//! The records that bring a registry's state into another topic.

use serde_json::json;

use crate::{RawRecord, Registry, record::Key, subject::GLOBAL};

/// The field that tells the mode of an unfinished restore from an operator's.
const RESTORING: &str = "restoring";

impl Registry {
    /// The state after these records, by their offsets.
    pub fn from_records<'a>(records: impl IntoIterator<Item = (i64, &'a RawRecord)>) -> Self {
        let mut registry = Self::default();
        records.into_iter().for_each(|(offset, record)| _ = registry.replay(offset, record));
        registry
    }

    /// Records that give this state in an empty topic.
    pub fn snapshot(&self) -> Vec<RawRecord> {
        self.records_missing_from(&Self::default())
    }

    /// The first id or version that means something else in `other`.
    pub fn conflict_with(&self, other: &Self) -> Option<String> {
        self.versions.all(()).find_map(|own| {
            if other
                .by_id
                .in_context(own.id, own.context())
                .next()
                .is_some_and(|it| it.schema != own.schema)
            {
                return Some(format!("the id {}", own.id));
            }
            other
                .version(&own.subject, own.number)
                .filter(|it| it.id != own.id)
                .map(|_| format!("version {} of {}", own.number, own.subject))
        })
    }

    /// Whether this state has given out an id that `other` has not reached, or uses for another schema. If so, `other`
    /// does not descend from it.
    pub fn is_ahead_of(&self, other: &Self) -> bool {
        self.contexts().any(|context| self.max_id(context) > other.max_id(context))
            || self.conflict_with(other).is_some()
    }

    /// Whether the records of a snapshot have begun, and not ended.
    pub fn is_restoring(&self) -> bool {
        let mode = self.settings.get(&Key::Mode(GLOBAL.to_owned()));
        mode.is_some_and(|mode| mode.contains_key(RESTORING))
    }

    /// Records that add this state to `other`, whose own settings stay. From the first until the last, it is read-only.
    pub fn records_missing_from(&self, other: &Self) -> Vec<RawRecord> {
        let (mode, mut records) = (Key::Mode(GLOBAL.to_owned()), Vec::new());
        for (at, context) in
            self.contexts().enumerate().filter(|(_, it)| self.max_id(it) > other.max_id(it))
        {
            records.extend((at > 0).then(|| Key::Context(context.to_owned()).record(json!({}))));
            records.push(self.max_id_record(context));
        }
        records.extend(
            self.versions
                .all(())
                .filter(|it| other.version(&it.subject, it.number).is_none())
                .map(|it| it.record(it.is_deleted)),
        );
        let settings = self
            .settings
            .iter()
            .filter(|(key, _)| **key != mode && !other.settings.contains_key(key));
        records.extend(settings.map(|(key, value)| key.record(value.clone().into())));
        let final_mode = [other, self]
            .into_iter()
            .filter_map(|it| it.settings.get(&mode))
            .find(|it| !it.contains_key(RESTORING));
        if !records.is_empty() || other.settings.get(&mode) != final_mode {
            records.insert(0, mode.record(json!({ "mode": "READONLY_OVERRIDE", RESTORING: true })));
            records.push(
                final_mode
                    .map_or_else(|| (mode.to_bytes(), None), |it| mode.record(it.clone().into())),
            );
        }
        records
    }
}
