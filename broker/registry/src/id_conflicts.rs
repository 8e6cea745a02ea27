//! Records that give a known id another schema, as two leaders of Confluent's registry can leave them.
//!
//! An id keeps its first schema while a version holds it, so the later record is set aside. It is not dropped: a reader
//! that compaction overtakes may see the end of the first schema only after it. The next change writes its tombstone,
//! since compaction could otherwise put it first.

use std::sync::Arc;

use crate::{
    RawRecord, Registry,
    limits::Work,
    state::{Index, Version},
};

/// The versions that are set aside.
#[derive(Clone, Default)]
pub(crate) struct SetAside {
    by_key: Index<()>,
    by_id: Index<i32>,
}

impl SetAside {
    fn insert(&mut self, version: Version) {
        self.remove(&version.subject, version.number);
        let version = Arc::new(version);
        self.by_key.set((), &version, true);
        self.by_id.set(version.id, &version, true);
    }

    fn remove(&mut self, subject: &str, number: i32) {
        if let Some(version) = self.by_key.get(subject, number).cloned() {
            self.by_key.set((), &version, false);
            self.by_id.set(version.id, &version, false);
        }
    }

    /// Applies the soft deletion of a subject's versions up to `last`.
    pub(crate) fn soft_delete(&mut self, subject: &str, last: i32) {
        let before = self.by_key.clone();
        for version in before.in_subject((), subject).filter(|it| it.number <= last) {
            self.insert(version.soft_deleted());
        }
    }
}

impl Registry {
    /// The number of records that are ignored because their id names another schema.
    pub fn id_conflict_count(&self) -> usize {
        self.set_aside.by_key.len()
    }

    /// Names each of those records.
    pub fn id_conflicts(&self) -> impl Iterator<Item = String> + use<'_> {
        let versions = self.set_aside.by_key.all(());
        versions.map(|it| format!("id {} in version {} of {}", it.id, it.number, it.subject))
    }

    /// Applies the record of a version, or with `None` its tombstone.
    pub(crate) fn replace_version(&mut self, subject: &str, number: i32, new: Option<Version>) {
        self.set_aside.remove(subject, number);
        let old = self.versions.get(subject, number).cloned();

        match new {
            Some(new) if self.contradicts_its_id(&new) => {
                if old.as_ref().is_some_and(|old| old.id != new.id) {
                    self.remove(subject, number);
                }
                self.set_aside.insert(new);
            }
            Some(new) => self.insert(new),
            None => self.remove(subject, number),
        }

        if let Some(old) = old
            && self.by_id.in_context(old.id, old.context()).next().is_none()
        {
            let waiting = self.set_aside.by_id.clone();
            for version in waiting.in_context(old.id, old.context()) {
                self.replace_version(&version.subject, version.number, Some(version.clone()));
            }
        }
    }

    /// Other registries may store one schema in several spellings under its id.
    fn contradicts_its_id(&self, new: &Version) -> bool {
        let Some(holder) = self.by_id.in_context(new.id, new.context()).next() else {
            return false;
        };
        if holder.schema.text == new.schema.text {
            return false;
        }

        let [first, later] =
            [holder, new].map(|version| self.fingerprint(version, &Work::default()).ok().flatten());
        first.is_none() || first != later
    }

    /// The tombstones of the records that are set aside, except where the key is also that of the id's holder.
    pub(crate) fn id_conflict_tombstones(&self) -> Vec<RawRecord> {
        let versions = self.set_aside.by_key.all(());
        versions
            .filter(|it| self.version(&it.subject, it.number).is_none())
            .flat_map(|it| self.tombstones(&it.key()))
            .collect()
    }
}
