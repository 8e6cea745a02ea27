//! The order in which one pass deletes the objects below some prefixes, a page of a listing at a time.
//!
//! A restore reads a partition's highest manifest, and must be right after every deletion. So the
//! lower manifests go first, since they may name expired objects, then the highest, and the other
//! objects only when no prefix has a manifest left.

use std::collections::VecDeque;

use tiering::{Kind, Listing, ObjectKey};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Manifests,
    Everything,
}

#[derive(Debug)]
pub(super) struct Pass {
    /// The prefixes that remain to be listed, each with a final `/`.
    listings: VecDeque<(Scope, String)>,
    after: Option<String>,
    /// The last manifest so far. The next one shows whether it is its partition's highest.
    last_manifest: Option<String>,
    has_found_objects: bool,
}

impl Pass {
    pub(super) fn new(prefixes: &[String]) -> Self {
        let of_scope = |scope| prefixes.iter().map(move |prefix| (scope, format!("{prefix}/")));
        let listings = of_scope(Scope::Manifests).chain(of_scope(Scope::Everything)).collect();
        Self { listings, after: None, last_manifest: None, has_found_objects: false }
    }

    /// The prefix to list next, and the key to start after. `None` at the end.
    pub(super) fn next_listing(&self) -> Option<(&str, Option<&str>)> {
        let (scope, prefix) = self.listings.front()?;
        let is_needed = *scope == Scope::Manifests || self.has_found_objects;
        is_needed.then_some((prefix, self.after.as_deref()))
    }

    /// The keys to delete. Each batch must be gone before the next one starts, and the pass must end at
    /// the first failure.
    pub(super) fn on_listing(&mut self, listing: Listing) -> [Vec<String>; 3] {
        let deletes_all = self.listings.front().is_some_and(|it| it.0 == Scope::Everything);
        self.has_found_objects |= !listing.keys.is_empty();
        self.after = listing.keys.last().filter(|_| listing.is_truncated).cloned();
        let (mut lower, mut highest, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for key in listing.keys {
            if ObjectKey::parse(&key).is_none_or(|it| it.kind != Kind::Manifest) {
                others.extend(deletes_all.then_some(key));
                continue;
            }
            match self.last_manifest.take() {
                Some(last) if folder(&last) == folder(&key) => lower.push(last),
                last => highest.extend(last),
            }
            self.last_manifest = Some(key);
        }
        if self.after.is_none() {
            highest.extend(self.last_manifest.take());
            self.listings.pop_front();
        }
        [lower, highest, others]
    }

    pub(super) fn has_found_objects(&self) -> bool {
        self.has_found_objects
    }
}

fn folder(key: &str) -> Option<&str> {
    key.rsplit_once('/').map(|(folder, _)| folder)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use metadata::record::RemoteLogRecord;
    use protocol::{BrokerEpoch, LeaderEpoch, Offset, PartitionIndex, Uuid};
    use tiering::{Directory, ObjectId, log_prefix};

    use super::*;

    fn objects(prefix: &str) -> impl Iterator<Item = String> {
        let id = |sequence| ObjectId {
            leader_epoch: LeaderEpoch(1),
            broker_epoch: BrokerEpoch(1),
            sequence,
        };
        [0, 1, 10].into_iter().flat_map(move |partition| {
            let directory = Directory { prefix, partition: PartitionIndex(partition) };
            [1, 2, 3].map(|sequence| directory.manifest(id(sequence))).into_iter().chain([
                directory.page(Offset(0), id(0)),
                directory.part(Offset(0), id(0), 0),
                directory.aux(Offset(0), id(0)),
                format!("{}notes.txt", directory.of_kind(Kind::Manifest)),
            ])
        })
    }

    fn is_manifest(key: &str) -> bool {
        ObjectKey::parse(key).is_some_and(|it| it.kind == Kind::Manifest)
    }

    /// Runs a pass, and checks that any part of each batch could be deleted alone. Returns the number of
    /// listings, and whether it found objects.
    fn purge(bucket: &mut BTreeSet<String>, prefixes: &[&str], page_keys: usize) -> (usize, bool) {
        let is_purged = |key: &str| prefixes.iter().any(|it| key.starts_with(&format!("{it}/")));
        let mut pass = Pass::new(&Vec::from_iter(prefixes.iter().map(|it| (*it).to_owned())));
        let mut listings = 0;
        while let Some((prefix, after)) = pass.next_listing() {
            listings += 1;
            let listed = bucket.iter().filter(|it| it.starts_with(prefix));
            let listed = listed.filter(|it| Some(it.as_str()) > after).take(page_keys);
            let keys: Vec<_> = listed.cloned().collect();
            let is_truncated = keys.len() == page_keys;
            for batch in pass.on_listing(Listing::new(keys, is_truncated)) {
                for key in &batch {
                    let manifests = bucket.iter().filter(|it| is_manifest(it) && is_purged(it));
                    let rivals =
                        manifests.filter(|it| !is_manifest(key) || folder(it) == folder(key));
                    let rivals: Vec<_> = rivals.collect();
                    let is_safe = match is_manifest(key) {
                        true => rivals.len() == 1 || rivals.last() != Some(&key),
                        false => rivals.is_empty(),
                    };
                    assert!(is_safe, "{key} goes before {rivals:?}");
                }
                bucket.retain(|key| !batch.contains(key));
            }
        }
        (listings, pass.has_found_objects())
    }

    #[test]
    fn highest_manifest_outlives_the_lower_ones_and_data_outlives_all() {
        let kept = || ["c/t.1", "c/tt"].into_iter().flat_map(objects);
        for page_keys in [1, 2, 3, 5, 7, 1000] {
            let mut bucket = kept().chain(objects("c/t")).chain(objects("old/t")).collect();
            assert!(purge(&mut bucket, &["c/t", "old/t"], page_keys).1);
            assert_eq!(bucket, kept().collect::<BTreeSet<_>>(), "pages of {page_keys}");
        }
    }

    #[test]
    fn empty_prefix_costs_one_listing() {
        assert_eq!(purge(&mut objects("c/t.1").collect(), &["c/t"], 10), (1, false));
    }

    #[test]
    fn controller_and_leaders_agree_on_the_prefix() {
        for generation in [0, 1, 12] {
            let topic_id = Uuid([7; 16]);
            let log = RemoteLogRecord { topic_id, generation, ..RemoteLogRecord::default() };
            assert_eq!(log.prefix("c"), log_prefix("c", topic_id, generation));
        }
    }
}
