//! Compares a partition's segments with a listing of their objects.

use std::{collections::BTreeMap, ops::Range};

use protocol::Offset;

use crate::{CHUNKS_PER_PART, Entry, ObjectId, ObjectKey, SegmentIndex};

/// The audit of one partition. It takes all keys, and then all segments, both in ascending order.
#[derive(Debug, Default)]
pub struct Audit {
    /// The number of each segment's parts before the first missing one.
    parts: BTreeMap<ObjectId, usize>,
    /// The offsets of the segments that lack an object.
    pub missing: Vec<Range<Offset>>,
}

impl Audit {
    /// Adds a key of the listing.
    pub fn add_key(&mut self, key: &str) {
        if let Some(ObjectKey { directory, start_offset, id, .. }) = ObjectKey::parse(key) {
            let parts = self.parts.entry(id).or_default();
            *parts += usize::from(key == directory.part(start_offset, id, *parts));
        }
    }

    /// Adds a segment, with its index if that exists.
    pub fn add_segment(&mut self, segment: &Entry, index: Option<&SegmentIndex>) {
        let parts = self.parts.get(&segment.id).copied().unwrap_or(0);
        match self.missing.last_mut() {
            _ if index.is_some_and(|it| it.chunks.len() <= parts * CHUNKS_PER_PART) => {}
            Some(last) if last.end >= segment.start_offset => last.end = segment.end_offset,
            _ => self.missing.push(segment.start_offset..segment.end_offset),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Chunk, test_data::manifest};

    #[test]
    fn segment_needs_its_index_and_all_parts() {
        let (manifest, mut audit) = (manifest(5), Audit::default());
        let index = SegmentIndex {
            chunks: vec![Chunk::default(); CHUNKS_PER_PART + 1],
            ..Default::default()
        };
        let found = [(0..2, false), (1..2, true), (0..2, true), (0..1, true), (0..2, true)];
        for (segment, (parts, has_index)) in manifest.segments.iter().zip(found) {
            parts.for_each(|part| {
                audit.add_key(&manifest.directory().part(segment.start_offset, segment.id, part))
            });
            audit.add_segment(segment, has_index.then_some(&index));
        }
        assert_eq!(audit.missing, [Offset(0)..Offset(20), Offset(30)..Offset(40)]);
    }
}
