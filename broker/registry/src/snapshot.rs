//! The records that bring a registry's state into another topic.

use std::collections::BTreeMap;

use serde_json::json;

use crate::{
    RawRecord, Registry,
    record::Key,
    state::Version,
    subject::{GLOBAL, qualify},
};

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

    /// This state without the version numbers that `other` has given to other ids, as a registry does that serves while
    /// its snapshot is out of reach. Each such version moves behind its subject's last one. It is soft-deleted there, so
    /// that its id resolves and it is not the latest. References follow it.
    #[must_use]
    pub fn renumbered_for(&self, other: &Self) -> Self {
        let moved = self.free_numbers(other);
        let new_number = |subject: &str, number| moved.get(&(subject.to_owned(), number)).copied();

        let mut changed: Vec<(&Version, Version)> = Vec::new();
        for own in self.versions.all(()) {
            let mut schema = own.schema.clone();
            for reference in &mut schema.references {
                let subject = qualify(own.context(), &reference.subject);
                reference.version =
                    new_number(&subject, reference.version).unwrap_or(reference.version);
            }
            match new_number(&own.subject, own.number) {
                Some(number) => changed.push((own, own.renumbered(number, schema).soft_deleted())),
                None if schema != own.schema => {
                    changed.push((own, own.renumbered(own.number, schema)))
                }
                None => {}
            }
        }

        let mut renumbered = self.clone();
        for (old, _) in &changed {
            renumbered.remove(&old.subject, old.number);
        }
        for (_, new) in changed {
            renumbered.insert(new);
        }
        renumbered
    }

    /// A new number for each subject and version that has another id in `other`.
    fn free_numbers(&self, other: &Self) -> BTreeMap<(String, i32), i32> {
        let mut moved = BTreeMap::new();
        let mut last_numbers: BTreeMap<&str, i32> = BTreeMap::new();
        for own in self.versions.all(()) {
            let subject = &*own.subject;
            if other.version(subject, own.number).is_none_or(|theirs| theirs.id == own.id) {
                continue;
            }

            // An earlier load may have moved it already.
            let loaded = other.by_id.in_subject(own.id, subject).next();
            let number = loaded.map_or_else(
                || {
                    let last = last_numbers.entry(subject).or_insert_with(|| {
                        let versions = self.versions_of(subject).chain(other.versions_of(subject));
                        versions.map(|version| version.number).max().unwrap_or(0)
                    });
                    *last = last.saturating_add(1);
                    *last
                },
                |version| version.number,
            );
            moved.insert((subject.to_owned(), own.number), number);
        }
        moved
    }

    /// Whether `other` may not descend from this state: it has not reached one of its ids, uses one for another schema,
    /// or has lost records since.
    pub fn is_ahead_of(&self, other: &Self) -> bool {
        self.contexts().any(|context| self.max_id(context) > other.max_id(context))
            || !other.id_differences(self).conflicting.is_empty()
            || other.has_lost_records_since(self)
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
