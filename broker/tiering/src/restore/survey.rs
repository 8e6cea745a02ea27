//! The search for clusters, manifests and uploads of group offsets. It takes one page of a listing at a time, and
//! continues after the directory in which a page ends, so its cost does not grow with the number of segments.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{PartitionIndex, TopicId};

use super::{cluster_of, topic_id_of};
use crate::{
    DeletionMarker, Directory, Kind, Listing, ObjectId, ObjectKey, StoreIdentity, UploadDirectory,
    UploadKind,
};

/// The number of keys after which the search for clusters leaves a directory that has none.
const FOREIGN_KEYS_MAX: usize = 500;

/// A search in progress, and its results so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// `None` while only the clusters are wanted.
    cluster_id: Option<String>,
    prefix: String,
    after: Option<String>,
    is_complete: bool,
    clusters: BTreeSet<String>,
    manifests: BTreeMap<(String, PartitionIndex), ObjectId>,
    uploads: BTreeMap<UploadDirectory, ObjectId>,
    /// The partitions that have segments.
    with_data: BTreeSet<(String, PartitionIndex)>,
    heartbeats: Vec<String>,
    /// The key of the latest deletion marker, by the prefix of its remote log.
    deletions: BTreeMap<String, String>,
}

impl Survey {
    /// A search for the clusters that have objects in the bucket.
    #[must_use]
    pub fn of_bucket() -> Self {
        Self::default()
    }

    /// A search for the manifests and uploads of one cluster.
    #[must_use]
    pub fn of_cluster(cluster_id: &str) -> Self {
        let prefix = format!("{cluster_id}/");
        Self { cluster_id: Some(cluster_id.to_owned()), prefix, ..Self::default() }
    }

    /// The prefix to list next, and the key to start after. `None` at the end.
    #[must_use]
    pub fn next_listing(&self) -> Option<(&str, Option<&str>)> {
        (!self.is_complete).then_some((&self.prefix, self.after.as_deref()))
    }

    /// Takes the response to [`Survey::next_listing`].
    pub fn add(&mut self, listing: &Listing) {
        let mut skipped = None;
        for key in &listing.keys {
            skipped = self.add_key(key);
        }
        // Another program's directory may have millions of keys.
        if self.cluster_id.is_none()
            && let Some(last) = listing.keys.last_chunk::<FOREIGN_KEYS_MAX>()
        {
            let directory = last[0]
                .split_inclusive('/')
                .next()
                .filter(|it| it.ends_with('/') && last[FOREIGN_KEYS_MAX - 1].starts_with(it));
            skipped = skipped.or_else(|| directory.map(str::to_owned));
        }
        // `0` is the character after `/`, so this sorts directly after the directory's keys.
        let past = skipped.map(|directory| format!("{}0", directory.trim_end_matches('/')));
        self.after = past.max(listing.keys.last().cloned());
        self.is_complete = !listing.is_truncated || self.after.is_none();
    }

    /// Returns the key's directory, if its other keys are of no interest.
    fn add_key(&mut self, key: &str) -> Option<String> {
        if StoreIdentity::parse(key).is_some_and(|it| it.heartbeat_key() == key) {
            self.heartbeats.push(key.to_owned());
        }
        if let Some((prefix, _)) = DeletionMarker::parse_key(key) {
            self.deletions.insert(prefix.to_owned(), key.to_owned());
        }

        // A list of topics alone gives a restore nothing to create.
        let upload = UploadDirectory::parse(key)
            .filter(|(directory, _)| directory.kind != UploadKind::Topics);
        let object = ObjectKey::parse(key);
        let cluster_id = match &upload {
            Some((directory, _)) => directory.cluster_id.clone(),
            None => cluster_of(object?.directory.prefix)?.to_owned(),
        };
        self.clusters.insert(cluster_id.clone());
        if self.cluster_id.as_ref() != Some(&cluster_id) {
            return Some(cluster_id);
        }
        // The keys ascend, so the highest id of a directory stays.
        self.uploads.extend(upload);
        let ObjectKey { directory, kind, id, .. } = object?;
        if kind != Kind::Manifest {
            self.with_data.insert((directory.prefix.to_owned(), directory.partition));
            return Some(directory.of_kind(kind));
        }
        self.manifests.insert((directory.prefix.to_owned(), directory.partition), id);
        None
    }

    /// Forgets the objects of these topics, which belong to another [`Life`](super::Life).
    pub fn remove_topics(&mut self, topic_ids: &BTreeSet<TopicId>) {
        let stays = |prefix: &str| topic_id_of(prefix).is_none_or(|id| !topic_ids.contains(&id));
        self.manifests.retain(|(prefix, _), _| stays(prefix));
        self.with_data.retain(|(prefix, _)| stays(prefix));
        self.deletions.retain(|prefix, _| stays(prefix));
        self.uploads.retain(|directory, _| !topic_ids.contains(&directory.topic_id));
    }

    /// The ids of the clusters, ascending.
    pub fn clusters(&self) -> impl Iterator<Item = &str> {
        self.clusters.iter().map(String::as_str)
    }

    /// The highest manifest of each partition.
    pub fn manifests(&self) -> impl Iterator<Item = (Directory<'_>, ObjectId)> {
        let manifests = self.manifests.iter();
        manifests
            .map(|((prefix, partition), id)| (Directory { prefix, partition: *partition }, *id))
    }

    /// The partitions that have segments, but no manifest.
    pub fn without_manifest(&self) -> impl Iterator<Item = Directory<'_>> {
        let found = self.with_data.iter().filter(|it| !self.manifests.contains_key(it));
        found.map(|(prefix, partition)| Directory { prefix, partition: *partition })
    }

    /// The prefix of each remote log that has a deletion marker, and the key of its latest one.
    pub fn deletions(&self) -> impl Iterator<Item = (&str, &str)> {
        self.deletions.iter().map(|(prefix, key)| (prefix.as_str(), key.as_str()))
    }

    /// The keys of the heartbeats.
    #[must_use]
    pub fn heartbeats(&self) -> &[String] {
        &self.heartbeats
    }

    /// The keys of the latest upload of each partition of `__consumer_offsets`.
    pub fn uploads(&self) -> impl Iterator<Item = String> {
        self.uploads_of(UploadKind::Offsets).map(|(_, key)| key)
    }

    /// The same for any kind, each with the id of its coordinator's topic.
    pub fn uploads_of(&self, kind: UploadKind) -> impl Iterator<Item = (TopicId, String)> {
        self.uploads
            .iter()
            .filter(move |(it, _)| it.kind == kind)
            .map(|(directory, id)| (directory.topic_id, directory.key(*id)))
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Offset, Uuid};

    use super::*;
    use crate::test_data::id;

    const PAGE_KEYS: usize = 4;

    fn uploads() -> UploadDirectory {
        let (topic_id, shard) = (Uuid([1; 16]), PartitionIndex(0));
        UploadDirectory { cluster_id: "c".to_owned(), kind: UploadKind::Offsets, topic_id, shard }
    }

    /// The names `1` and `10`, and `c` and `c0`, are neighbours in a listing.
    fn bucket() -> BTreeSet<String> {
        let mut keys = BTreeSet::from(["a/notes.txt".to_owned(), "c/notes.txt".to_owned()]);
        for (prefix, partition) in [("c/t", 1), ("c/t", 10), ("c/t.1", 0), ("c0/t", 0)] {
            let directory = Directory { prefix, partition: PartitionIndex(partition) };
            for start in (0..1000).map(Offset) {
                keys.extend([directory.aux(start, id(1, 1)), directory.page(start, id(1, 1))]);
            }
            keys.extend((0..9).map(|epoch| directory.manifest(id(epoch, 0))));
        }
        keys.extend([uploads().key(id(9, 9)), uploads().key(id(10, 0))]);
        keys.extend(["c/t/deleted/0000000003".to_owned(), "c/t/deleted/0000000008".to_owned()]);
        keys
    }

    /// Runs a survey, and returns its number of requests.
    fn complete(survey: &mut Survey) -> usize {
        let (keys, mut requests) = (bucket(), 0);
        while let Some((prefix, after)) = survey.next_listing() {
            let is_listed = |key: &&String| key.starts_with(prefix) && Some(key.as_str()) > after;
            let page: Vec<_> = keys.iter().filter(is_listed).take(PAGE_KEYS).cloned().collect();
            let is_truncated = page.len() == PAGE_KEYS;
            survey.add(&Listing::new(page, is_truncated));
            requests += 1;
        }
        requests
    }

    #[test]
    fn clusters_are_found_without_listing_their_objects() {
        let mut survey = Survey::of_bucket();
        assert_eq!(complete(&mut survey), 4);
        assert_eq!(survey.clusters().collect::<Vec<_>>(), ["c", "c0"]);
    }

    #[test]
    fn list_of_topics_alone_is_no_cluster() {
        let key = UploadDirectory { kind: UploadKind::Topics, ..uploads() }.key(id(0, 1));
        let mut survey = Survey::of_bucket();
        survey.add(&Listing::new(vec![key], false));
        assert_eq!(survey.clusters().count(), 0);
    }

    #[test]
    fn highest_manifests_and_uploads_are_found_without_listing_all_segments() {
        let mut survey = Survey::of_cluster("c");
        assert!(complete(&mut survey) <= 15);
        let found = survey.manifests().map(|(at, id)| (at.prefix, at.partition.0, id));
        let expected = [("c/t", 1, id(8, 0)), ("c/t", 10, id(8, 0)), ("c/t.1", 0, id(8, 0))];
        assert_eq!(found.collect::<Vec<_>>(), expected);
        assert_eq!(survey.uploads().collect::<Vec<_>>(), [uploads().key(id(10, 0))]);
        assert_eq!(survey.deletions().collect::<Vec<_>>(), [("c/t", "c/t/deleted/0000000008")]);
    }
}
