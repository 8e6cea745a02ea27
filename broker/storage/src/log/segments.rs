//! The segments of a log, with their total size.

use std::{
    collections::BTreeMap,
    ops::{Deref, DerefMut},
    sync::OnceLock,
};

use protocol::Offset;

use crate::segment::Segment;

/// Keyed by base offset. Boxed, because a node of the map has room for eleven values, and most logs
/// have one segment.
type ByBaseOffset = BTreeMap<Offset, Box<Segment>>;

/// The segments of a log. The last is the active one.
///
/// Any mutable use of the map discards the cached size, so it cannot be stale. Appends, rolls and
/// syncs use the methods here, which keep it.
#[derive(Clone, Debug)]
pub(super) struct Segments {
    map: ByBaseOffset,
    /// The size of all but the active segment.
    closed_bytes: OnceLock<u64>,
}

impl Segments {
    pub(super) fn new(map: ByBaseOffset) -> Self {
        Self { map, closed_bytes: OnceLock::new() }
    }

    pub(super) fn size_in_bytes(&self) -> u64 {
        let mut sizes = self.map.values().map(|segment| segment.size);
        let active_bytes = sizes.next_back().unwrap_or(0);
        active_bytes + *self.closed_bytes.get_or_init(|| sizes.sum())
    }

    pub(super) fn active_mut(&mut self) -> &mut Segment {
        self.map.last_entry().expect("a log has at least one segment").into_mut()
    }

    /// Closes the active segment, which must precede `next`.
    pub(super) fn push(&mut self, next: Segment) {
        let active_bytes = self.map.last_key_value().map_or(0, |(_, active)| active.size);
        if let Some(closed_bytes) = self.closed_bytes.get_mut() {
            *closed_bytes += active_bytes;
        }
        self.map.insert(next.base_offset, Box::new(next));
    }

    /// A segment, for a change that leaves its size as it is.
    pub(super) fn get_mut_keeping_size(&mut self, base_offset: Offset) -> Option<&mut Segment> {
        self.map.get_mut(&base_offset).map(Box::as_mut)
    }

    #[cfg(test)]
    pub(super) fn has_cached_size(&self) -> bool {
        self.closed_bytes.get().is_some()
    }
}

impl Deref for Segments {
    type Target = ByBaseOffset;

    fn deref(&self) -> &ByBaseOffset {
        &self.map
    }
}

impl DerefMut for Segments {
    fn deref_mut(&mut self) -> &mut ByBaseOffset {
        self.closed_bytes.take();
        &mut self.map
    }
}
