//! The pages of one file that are in the page cache.

use std::{collections::BTreeSet, ops::Range};

/// The unit of caching. It is small, so that small files have many pages.
const PAGE_BYTES: usize = 512;

/// How far past its end a read that misses the cache loads pages.
const READ_AHEAD_BYTES: usize = 16 << 10;

/// Every page is cached, except for those that were evicted and not loaded again.
#[derive(Clone, Debug, Default)]
pub(crate) struct PageCache {
    evicted: BTreeSet<usize>,
}

impl PageCache {
    pub(crate) fn evict(&mut self, bytes: &Range<usize>) {
        self.evicted.extend(pages(bytes));
    }

    pub(crate) fn load(&mut self, bytes: &Range<usize>) {
        while let Some(page) = self.evicted.range(pages(bytes)).next().copied() {
            self.evicted.remove(&page);
        }
    }

    pub(crate) fn load_with_read_ahead(&mut self, bytes: &Range<usize>) {
        if self.cached_len(bytes) < bytes.len() {
            self.load(&(bytes.start..bytes.end.saturating_add(READ_AHEAD_BYTES)));
        }
    }

    /// The length of the cached prefix of a range.
    pub(crate) fn cached_len(&self, bytes: &Range<usize>) -> usize {
        let first_evicted = self.evicted.range(pages(bytes)).next();
        first_evicted
            .map_or_else(|| bytes.len(), |page| (page * PAGE_BYTES).saturating_sub(bytes.start))
    }
}

fn pages(bytes: &Range<usize>) -> Range<usize> {
    if bytes.is_empty() { 0..0 } else { bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES) }
}
