//! The checks of a bucket that outlives a cluster's disks. They need no model of the replicas, so they also hold
//! after a rollback.
//!
//! - `lives-isolated`: a cluster neither deletes nor overwrites an object of another life, unless an operator has
//!   requested a takeover.
//! - `last-copy-kept`: the last upload that has a schema or a group's offset stays. Only the names that a workload
//!   reports count, since others may have been deleted by a client.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tiering::{Kind, ObjectKey};

use super::Observer;
use crate::property::{LAST_COPY_KEPT, LIVES_ISOLATED, Verdict, demand};

/// The objects and the names that must stay in the bucket.
#[derive(Debug, Default)]
pub(crate) struct Lives {
    /// The objects that another life has written.
    inherited: BTreeMap<String, Bytes>,
    /// The objects that belong to no partition.
    uploads: BTreeMap<String, Bytes>,
    /// The subjects and groups that no client deletes.
    kept_names: BTreeSet<String>,
}

impl Lives {
    pub(crate) fn inherit(&mut self, objects: &BTreeMap<String, Bytes>) {
        self.inherited.extend(objects.clone());
    }

    /// Checks and records a write, or without `content` a deletion.
    pub(crate) fn change(&mut self, key: &str, content: Option<&Bytes>) -> Verdict {
        let verb = if content.is_some() { "overwritten" } else { "deleted" };
        demand!(
            self.inherited.get(key).is_none_or(|inherited| Some(inherited) == content),
            LIVES_ISOLATED,
            "object {key} is {verb} without a takeover, but another life wrote it"
        );
        if ObjectKey::parse(key).is_some() {
            return Ok(());
        }

        let replaced = match content {
            Some(content) => self.uploads.insert(key.to_owned(), content.clone()),
            None => self.uploads.remove(key),
        };
        let Some(replaced) = replaced else { return Ok(()) };

        let mut removed = self.kept_names.iter().filter(|name| has_name(&replaced, name));
        let lost = removed.find(|name| !self.is_uploaded(name));
        demand!(
            lost.is_none(),
            LAST_COPY_KEPT,
            "object {key} is {verb}, and no other upload has {lost:?}"
        );
        Ok(())
    }

    fn is_uploaded(&self, name: &str) -> bool {
        self.uploads.values().any(|upload| has_name(upload, name))
    }
}

fn has_name(object: &[u8], name: &str) -> bool {
    object.windows(name.len()).any(|window| window == name.as_bytes())
}

impl Observer {
    /// Records a subject or a group that no client deletes. No such name may contain another.
    pub(crate) fn keep_uploads_of(&self, name: &str) {
        self.model().lives.kept_names.insert(name.to_owned());
    }

    /// A name of [`Self::keep_uploads_of`] that no upload has.
    pub(crate) fn missing_upload(&self) -> Option<String> {
        let model = self.model();
        model.lives.kept_names.iter().find(|name| !model.lives.is_uploaded(name)).cloned()
    }

    /// Records that the cluster starts a new life, which finds these objects.
    pub(crate) fn life_started(&self, objects: &BTreeMap<String, Bytes>) {
        self.model().lives.inherit(objects);
    }

    /// Records that an operator is about to let the cluster change the objects of other lives.
    pub(crate) fn takeover_requested(&self) {
        self.model().lives.inherited.clear();
    }

    /// Records that all disks are back at an earlier state. The segments of the remote logs must stay, whether the
    /// cluster continues them or not. The model cannot go back, so only this module's checks go on.
    pub(crate) fn rolled_back(&self, objects: &BTreeMap<String, Bytes>) {
        let mut model = self.model();
        let mut segments = objects.clone();
        segments.retain(|key, _| {
            ObjectKey::parse(key)
                .is_some_and(|key| key.kind == Kind::Data && model.user_of(&key).is_some())
        });

        model.lives.inherit(&segments);
        model.is_stopped = true;
    }

    /// Records that an empty bucket has replaced the cluster's. Only this module's checks go on, since the model
    /// expects the tiers to cover each log.
    pub(crate) fn bucket_lost(&self) {
        let mut model = self.model();
        model.lives.uploads.clear();
        model.is_stopped = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(lives: &mut Lives, key: &str, content: Option<&'static str>) -> Option<&'static str> {
        let content = content.map(Bytes::from);
        lives.change(key, content.as_ref()).err().map(|finding| finding.property)
    }

    #[test]
    fn object_of_another_life_may_only_be_written_again_unchanged() {
        let mut lives = Lives::default();
        lives.inherit(&BTreeMap::from([("old".to_owned(), Bytes::from("one"))]));

        assert_eq!(change(&mut lives, "old", Some("one")), None);
        assert_eq!(change(&mut lives, "new", Some("two")), None);
        assert_eq!(change(&mut lives, "old", Some("two")), Some(LIVES_ISOLATED));
        assert_eq!(change(&mut lives, "old", None), Some(LIVES_ISOLATED));
    }

    #[test]
    fn last_upload_with_a_kept_name_is_neither_deleted_nor_overwritten() {
        for replacement in [None, Some("search")] {
            let mut lives = Lives::default();
            lives.kept_names.insert("billing".to_owned());

            assert_eq!(change(&mut lives, "first", Some("audit, billing")), None);
            assert_eq!(change(&mut lives, "second", Some("billing")), None);
            assert_eq!(change(&mut lives, "first", None), None);
            assert_eq!(change(&mut lives, "second", replacement), Some(LAST_COPY_KEPT));
        }
    }
}
