//! The search for a cluster's remote logs, after a disaster recovery from metadata that may lack some. It takes one
//! page of a listing at a time, and leaves a remote log at its first manifest.

use std::collections::BTreeMap;

use protocol::TopicId;

use crate::{Kind, Listing, ObjectKey};

/// A search in progress, and its results so far.
#[derive(Clone, Debug)]
pub struct LogSearch {
    prefix: String,
    after: Option<String>,
    is_complete: bool,
    generations: BTreeMap<TopicId, i32>,
}

impl LogSearch {
    /// A search among the objects of one cluster.
    #[must_use]
    pub fn new(cluster_id: &str) -> Self {
        let prefix = format!("{cluster_id}/");
        Self { prefix, after: None, is_complete: false, generations: BTreeMap::new() }
    }

    /// The prefix to list next, and the key to start after. `None` at the end.
    #[must_use]
    pub fn next_listing(&self) -> Option<(&str, Option<&str>)> {
        (!self.is_complete).then_some((&self.prefix, self.after.as_deref()))
    }

    /// Takes the response to [`LogSearch::next_listing`].
    pub fn add(&mut self, listing: &Listing) {
        let (mut skipped, mut found) = (None, None);
        for key in listing.keys.iter().filter_map(|key| ObjectKey::parse(key)) {
            let log_prefix = key.directory.prefix;
            if key.kind == Kind::Manifest {
                self.add_log(log_prefix);
                found = Some(log_prefix);
            }
            skipped = Some(match found.filter(|prefix| *prefix == log_prefix) {
                Some(prefix) => prefix.to_owned(),
                None => key.directory.of_kind(key.kind),
            });
        }

        // `0` is the character after `/`, so this sorts directly after the directory's keys.
        let past = skipped.map(|directory| format!("{}0", directory.trim_end_matches('/')));
        self.after = past.max(listing.keys.last().cloned());
        self.is_complete = !listing.is_truncated || self.after.is_none();
    }

    /// Each topic that has a manifest, with the highest generation of its remote logs.
    #[must_use]
    pub fn into_generations(self) -> BTreeMap<TopicId, i32> {
        self.generations
    }

    /// Parses the output of [`log_prefix`](crate::log_prefix). Any other prefix is no broker's.
    fn add_log(&mut self, log_prefix: &str) {
        let Some(name) = log_prefix.strip_prefix(&self.prefix) else { return };
        let (topic_id, generation) = name.split_once('.').unwrap_or((name, "0"));
        if let (Ok(topic_id), Ok(generation)) = (topic_id.parse(), generation.parse::<i32>()) {
            let highest = self.generations.entry(topic_id).or_insert(generation);
            *highest = generation.max(*highest);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use protocol::{Offset, PartitionIndex, Uuid};

    use super::*;
    use crate::{Directory, log_prefix, test_data::id};

    const PAGE_KEYS: usize = 4;

    #[test]
    fn highest_generation_with_a_manifest_is_found_in_a_few_listings() {
        let topic = |byte| Uuid([byte; 16]);
        let mut keys = BTreeSet::from(["c/notes.txt".to_owned()]);
        for (byte, generation, has_manifest) in
            [(1, 0, true), (2, 2, true), (2, 10, true), (2, 11, false), (3, 0, false)]
        {
            let prefix = log_prefix("c", topic(byte), generation);
            for partition in (0..if has_manifest { 50 } else { 1 }).map(PartitionIndex) {
                let directory = Directory { prefix: &prefix, partition };
                keys.extend((0..20).map(|start| directory.aux(Offset(start), id(1, 1))));
                keys.extend(has_manifest.then(|| directory.manifest(id(1, 2))));
            }
        }

        let (mut search, mut requests) = (LogSearch::new("c"), 0);
        while let Some((prefix, after)) = search.next_listing() {
            let is_listed = |key: &&String| key.starts_with(prefix) && Some(key.as_str()) > after;
            let page: Vec<_> = keys.iter().filter(is_listed).take(PAGE_KEYS).cloned().collect();
            let is_truncated = page.len() == PAGE_KEYS;
            search.add(&Listing::new(page, is_truncated));
            requests += 1;
        }

        assert_eq!(search.into_generations(), BTreeMap::from([(topic(1), 0), (topic(2), 10)]));
        assert!(requests <= 10, "{requests}");
    }
}
