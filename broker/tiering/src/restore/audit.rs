//! Compares a manifest with a listing of its segments' objects.

use std::{collections::BTreeMap, ops::Range};

use protocol::Offset;

use crate::{Entry, ObjectId, ObjectKey};

/// The objects of one partition's segments, as far as they are listed.
#[derive(Debug, Default)]
pub struct Audit(BTreeMap<ObjectId, Objects>);

#[derive(Debug, Default)]
struct Objects {
    has_index: bool,
    parts: usize,
    has_gap: bool,
}

impl Audit {
    /// Adds a key. They must ascend.
    pub fn add(&mut self, key: &str) {
        let Some(ObjectKey { directory, start_offset, id, .. }) = ObjectKey::parse(key) else {
            return;
        };
        let objects = self.0.entry(id).or_default();
        if key == directory.aux(start_offset, id) {
            objects.has_index = true;
        } else if key.rsplit('.').next() == Some("log") {
            objects.has_gap |= key != directory.part(start_offset, id, objects.parts);
            objects.parts += 1;
        }
    }

    /// The offsets of the segments that lack an object. Only its index would show that a segment's last part is missing.
    #[must_use]
    pub fn missing(&self, segments: &[Entry]) -> Vec<Range<Offset>> {
        let is_whole = |segment: &Entry| {
            self.0.get(&segment.id).is_some_and(|it| {
                it.has_index && !it.has_gap && (it.parts > 0 || segment.size == 0)
            })
        };
        let runs =
            segments.chunk_by(|a, b| is_whole(a) == is_whole(b)).filter(|run| !is_whole(&run[0]));
        runs.map(|run| run[0].start_offset..run[run.len() - 1].end_offset).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_data::manifest;

    #[test]
    fn segment_needs_its_index_and_consecutive_parts() {
        let (manifest, mut audit) = (manifest(5), Audit::default());
        let found =
            [(&[0][..], false), (&[], true), (&[0, 1], true), (&[0, 2], true), (&[0], true)];
        for (Entry { start_offset, id, .. }, (parts, has_index)) in
            manifest.segments.iter().copied().zip(found)
        {
            let parts = parts.iter().map(|part| manifest.directory().part(start_offset, id, *part));
            parts
                .chain(has_index.then(|| manifest.directory().aux(start_offset, id)))
                .for_each(|key| audit.add(&key));
        }
        assert_eq!(
            audit.missing(&manifest.segments),
            [Offset(0)..Offset(20), Offset(30)..Offset(40)]
        );
    }
}
