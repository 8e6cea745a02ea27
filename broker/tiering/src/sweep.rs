//! The search for objects that a confirmed manifest no longer names: older manifests, expired segments, and
//! the remains of failed or deposed writers.
//!
//! A sweep goes by listings and keeps no state in the bucket, so a crash or a failed deletion loses nothing
//! that the next one would miss. It takes one page of a listing at a time.

use std::collections::VecDeque;

use protocol::bug;

use crate::{Entry, Kind, Location, Manifest, ObjectKey, Page};

/// The objects that a sweep looks at. Each scope includes the previous ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SweepScope {
    /// Older manifests.
    Manifests,
    /// The pages and segments before the first that is in use.
    Expired,
    /// All objects.
    Orphans,
}

/// The decision on one object.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    /// The manifest names it.
    InUse,
    /// A later leader wrote it, no broker did, it is in the trash, or another history may need it.
    Foreign,
    /// No reader needs it.
    Obsolete,
    /// The decision needs this page: see [`Manifest::is_in_page`].
    AskPage(Entry),
}

/// A sweep in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sweep {
    scope: SweepScope,
    /// The prefixes that remain to be listed.
    prefixes: VecDeque<String>,
    after: Option<String>,
}

impl Sweep {
    /// A sweep of the partition's own objects, and of the inherited ones that it owns.
    #[must_use]
    pub fn new(manifest: &Manifest, scope: SweepScope) -> Self {
        // Manifests go first: an origin's must not outlive the objects that it names.
        let kinds = match scope {
            SweepScope::Manifests => &[Kind::Manifest][..],
            SweepScope::Expired | SweepScope::Orphans => &[Kind::Manifest, Kind::Page, Kind::Data],
        };
        let prefixes = manifest
            .owned_directories()
            .flat_map(|directory| kinds.iter().map(move |kind| directory.of_kind(*kind)));
        Self { scope, prefixes: prefixes.collect(), after: None }
    }

    /// The prefix to list next, and the key to start after. `None` at the end.
    #[must_use]
    pub fn next_listing(&self) -> Option<(&str, Option<&str>)> {
        Some((self.prefixes.front()?, self.after.as_deref()))
    }

    /// Whether the rest of a prefix is out of scope, once one of its objects is in use.
    #[must_use]
    pub fn ends_at_first_in_use(&self) -> bool {
        self.scope < SweepScope::Orphans
    }

    /// Continues after a key, or with the next prefix. Call it once the obsolete objects so far are deleted.
    pub fn advance(&mut self, after: Option<String>) {
        if after.is_none() {
            self.prefixes.pop_front();
        }
        self.after = after;
    }
}

impl Manifest {
    /// Decides on an object. The manifest must be confirmed, and its writer spares the upload in progress.
    #[must_use]
    pub fn verdict(&self, key: &str) -> Verdict {
        let parsed = ObjectKey::parse(key)
            .filter(|key| !self.is_in_other_history(key) && !self.is_in_trash(key));
        let Some(ObjectKey { kind, start_offset, id, .. }) = parsed else {
            return Verdict::Foreign;
        };
        if id.writer() > self.id.writer() && !bug!(SweepDeletesLaterEpochs) {
            return Verdict::Foreign;
        }
        let named = match (kind, self.locations_from(start_offset).next()) {
            (Kind::Manifest, _) => Some(self.id),
            (Kind::Data, Some(Location::Page(page))) => return Verdict::AskPage(page),
            (Kind::Page, Some(Location::Page(entry)))
            | (Kind::Data, Some(Location::Segment(entry))) => Some(entry.id),
            _ => None,
        };
        if named == Some(id) { Verdict::InUse } else { Verdict::Obsolete }
    }

    /// Whether an object belongs to a segment of `page` that has not expired.
    #[must_use]
    pub fn is_in_page(&self, page: &Page, key: &str) -> bool {
        ObjectKey::parse(key).is_some_and(|ObjectKey { start_offset, id, .. }| {
            let segments = page.segments_from(start_offset.max(self.start_offset));
            segments.first().is_some_and(|segment| segment.id == id)
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol::Offset;

    use super::*;
    use crate::test_data::{id, manifest, paged};

    #[test]
    fn only_named_objects_and_those_of_later_leaders_stay() {
        let mut manifest = manifest(3);
        manifest.advance_start(Offset(15), None);
        let directory = manifest.directory();
        for (key, verdict) in [
            (directory.manifest(manifest.id), Verdict::InUse),
            (directory.manifest(id(4, 9999)), Verdict::Obsolete),
            (directory.manifest(id(6, 0)), Verdict::Foreign),
            (directory.aux(Offset(0), id(5, 0)), Verdict::Obsolete),
            (directory.part(Offset(10), id(5, 1), 3), Verdict::InUse),
            (directory.part(Offset(20), id(5, 77), 0), Verdict::Obsolete),
            (directory.part(Offset(30), id(5, 2000), 0), Verdict::Obsolete),
            (directory.part(Offset(30), id(6, 0), 0), Verdict::Foreign),
            (directory.page(Offset(0), id(5, 500)), Verdict::Obsolete),
            (format!("{}notes.txt", directory.of_kind(Kind::Data)), Verdict::Foreign),
        ] {
            assert_eq!(manifest.verdict(&key), verdict, "{key}");
        }
    }

    #[test]
    fn partly_expired_page_stays_and_decides_on_its_segments() {
        let (mut manifest, pages) = paged(9, 4);
        manifest.advance_start(Offset(55), None);
        let directory = manifest.directory();
        assert_eq!(manifest.verdict(&directory.page(Offset(0), pages[0].id)), Verdict::Obsolete);
        assert_eq!(manifest.verdict(&directory.page(Offset(40), pages[1].id)), Verdict::InUse);
        let asked = manifest.verdict(&directory.aux(Offset(40), id(5, 4)));
        assert_eq!(asked, Verdict::AskPage(manifest.pages[0]));
        let is_used = |start, sequence| {
            manifest.is_in_page(&pages[1], &directory.aux(Offset(start), id(5, sequence)))
        };
        assert_eq!([is_used(40, 4), is_used(50, 5), is_used(60, 77)], [false, true, false]);
    }

    #[test]
    fn sweep_lists_an_origin_only_if_it_is_owned() {
        let listed = |owned: &[String]| {
            let mut sweep =
                Sweep::new(&manifest(1).inherited_by("new/t", owned), SweepScope::Manifests);
            std::iter::from_fn(|| {
                let prefix = sweep.next_listing()?.0.to_owned();
                sweep.advance(None);
                Some(prefix)
            })
            .collect::<Vec<_>>()
        };
        assert_eq!(listed(&[]), ["new/t/0/manifest/"]);
        assert_eq!(listed(&["old/t".to_owned()]), ["old/t/0/manifest/", "new/t/0/manifest/"]);
    }
}
