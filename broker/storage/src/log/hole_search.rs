//! Finding a hole that the log does not list, because it has too many. Another replica's repair must
//! know where the readable batches resume.

use protocol::Offset;

use super::Log;
use crate::{
    Error, Hole,
    disk::Mode,
    segment::ContentId,
    walk::{Found, Walk},
};

/// The size of one read. The search starts at the last index entry before its offset.
const READ_BYTES: usize = 16 << 10;

/// The search for the hole at one offset.
#[derive(Debug)]
pub struct HoleSearch {
    offset: Offset,
    content: ContentId,
    walk: Walk,
    found: Option<Hole>,
}

impl Log {
    /// Prepares the search, if an unlisted hole may contain `offset`. Does no I/O.
    #[must_use]
    pub fn begin_hole_search(&self, offset: Offset) -> Option<HoleSearch> {
        let last = self.damage.holes.last()?;
        if !(last.offsets.end..last.unlisted_end?).contains(&offset) {
            return None;
        }

        let segment = &self.segments[&self.floor_base_offset(offset)];
        let (log, end) =
            (segment.log.reopened(Mode::Read), self.segment_end_offset(segment.base_offset));
        let walk = Walk::new(segment, &log, end, self.end_gap_of(segment))
            .with_epochs(&self.epochs, READ_BYTES);
        Some(HoleSearch { offset, content: segment.content.clone(), walk, found: None })
    }

    /// The hole that a search has found, unless its segment was replaced or truncated meanwhile.
    #[must_use]
    pub fn finish_hole_search(&self, search: HoleSearch) -> Option<Hole> {
        let hole = search.found?;
        let segment = self.segments.get(&hole.segment?)?;
        (segment.content == search.content).then_some(hole)
    }
}

impl HoleSearch {
    /// Reads the batches up to the offset. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn run(&mut self) -> Result<(), Error> {
        let offset = self.offset;
        self.walk.seek(|entry| entry.offset < offset)?;

        self.found = loop {
            match self.walk.next()? {
                Found::Batch(_, header) if header.next_offset() <= offset => {}
                Found::Hole(hole) if hole.offsets.end <= offset => {}
                Found::Hole(hole) => break Some(hole),
                Found::Batch(..) | Found::End => break None,
            }
        };
        Ok(())
    }
}
