//! Deletion. After a soft one, records can still be read by their ids. Only then may a permanent one follow.

use serde_json::{Value, json};

use super::{Call, Right};
use crate::{
    error::{Result, refuse, require},
    record::Key,
    state::Version,
    subject,
};

impl Call<'_> {
    pub(super) fn delete_version(&mut self, subject: &str, version: &str) -> Result<Value> {
        let version @ Version { number, .. } = self.find_version(subject, version, true)?;
        let is_permanent = self.request.flag("permanent");
        require!(
            is_permanent || !version.is_deleted,
            VersionSoftDeleted,
            "version {number} of {subject} is soft-deleted already"
        );
        require!(
            !is_permanent || version.is_deleted,
            VersionNotSoftDeleted,
            "version {number} of {subject} must be soft-deleted first"
        );
        self.check_deletion(subject, &[version], is_permanent)?;
        match is_permanent {
            true => self.erase(subject, &[version]),
            false => self.records.push(version.record(true)),
        }
        Ok(json!(number))
    }

    pub(super) fn delete_subject(&mut self, subject: &str) -> Result<Value> {
        self.require_subject(subject, true)?;
        let (deleted, live): (Vec<_>, Vec<_>) =
            self.registry.versions_of(subject).partition(|it| it.is_deleted);
        let is_permanent = self.request.flag("permanent");
        require!(
            is_permanent || !live.is_empty(),
            SubjectSoftDeleted,
            "{subject} is soft-deleted already"
        );
        require!(
            !is_permanent || live.is_empty(),
            SubjectNotSoftDeleted,
            "{subject} must be soft-deleted first"
        );
        let versions = if is_permanent { deleted } else { live };
        self.check_deletion(subject, &versions, is_permanent)?;
        if is_permanent {
            self.erase(subject, &versions);
        } else {
            // Compaction drops the earlier record of this key, so this one covers those versions too.
            let last = self.registry.versions_of(subject).next_back().map(|it| it.number);
            self.records
                .push(Key::DeleteSubject(subject.to_owned()).record(json!({ "version": last })));
        }
        Ok(versions.iter().map(|it| it.number).collect())
    }

    /// `versions` is in order.
    fn check_deletion(&self, subject: &str, versions: &[&Version], is_permanent: bool) -> Result {
        self.require_writable(subject)?;
        let stays = |it: &&Version| {
            *it.subject != *subject
                || versions.binary_search_by_key(&it.number, |it| it.number).is_err()
        };
        for Version { number, .. } in versions {
            if let Some(by) = self
                .registry
                .referrers
                .all((subject.to_owned(), *number))
                .filter(stays)
                .find(|it| is_permanent || !it.is_deleted)
            {
                let name = if self.may(Right::Describe, &by.subject) {
                    &by.subject
                } else {
                    "another subject"
                };
                refuse!(
                    Referenced,
                    "version {} of {name} refers to version {number} of {subject}",
                    by.number
                );
            }
        }
        Ok(())
    }

    fn erase(&mut self, subject: &str, versions: &[&Version]) {
        let registry = self.registry;
        let is_all = registry.versions_of(subject).nth(versions.len()).is_none();
        let settings = [Key::Config(subject.to_owned()), Key::Mode(subject.to_owned())]
            .into_iter()
            .filter(|key| is_all && registry.settings.contains_key(key));
        self.records.push(registry.max_id_record(subject::split(subject).0));
        self.records.extend(
            versions
                .iter()
                .rev()
                .map(|it| it.key())
                .chain(settings)
                .flat_map(|key| registry.tombstones(&key)),
        );
    }
}
