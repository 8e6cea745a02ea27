//! A small set of byte ranges. It may drop ranges to stay small, but never invents one.

use std::ops::Range;

use protocol::{limit, variation::Limit};

/// The most ranges in a set. Each sequential reader of a file needs one.
const RANGES_MAX: Limit = limit!(16, 1..=2);

/// Ascending ranges that are not empty, and neither overlap nor touch.
#[derive(Debug, Default)]
pub(crate) struct RangeSet(Vec<Range<u64>>);

impl RangeSet {
    pub(crate) fn contains(&self, range: &Range<u64>) -> bool {
        self.0.iter().any(|own| own.start <= range.start && range.end <= own.end)
    }

    /// The parts of the set that lie in `window`.
    pub(crate) fn within(&self, window: &Range<u64>) -> Vec<Range<u64>> {
        let clipped = self.0.iter().map(|own| own.start.max(window.start)..own.end.min(window.end));
        clipped.filter(|part| !part.is_empty()).collect()
    }

    pub(crate) fn insert(&mut self, mut range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        let first = self.0.partition_point(|own| own.end < range.start);
        let end = self.0.partition_point(|own| own.start <= range.end);
        if first < end {
            range = range.start.min(self.0[first].start)..range.end.max(self.0[end - 1].end);
        }
        self.replace(first..end, [range]);
    }

    pub(crate) fn remove(&mut self, range: &Range<u64>) {
        let first = self.0.partition_point(|own| own.end <= range.start);
        let end = self.0.partition_point(|own| own.start < range.end);
        if first < end && !range.is_empty() {
            let rests = [self.0[first].start..range.start, range.end..self.0[end - 1].end];
            self.replace(first..end, rests.into_iter().filter(|rest| !rest.is_empty()));
        }
    }

    /// Replaces the ranges at `indexes`, and drops the shortest range if the set is then too large.
    fn replace(&mut self, indexes: Range<usize>, with: impl IntoIterator<Item = Range<u64>>) {
        self.0.splice(indexes, with);
        if self.0.len() > RANGES_MAX.get() {
            let shortest = (0..self.0.len()).min_by_key(|at| self.0[*at].end - self.0[*at].start);
            self.0.remove(shortest.expect("the set is not empty"));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The positions allow at most `RANGES_MAX` separate ranges, so none is dropped.
        #[test]
        fn set_matches_a_bitmap(
            steps in prop::collection::vec((any::<bool>(), 0..32_u64, 0..32_u64), 0..40),
        ) {
            let (mut set, mut bitmap) = (RangeSet::default(), 0_u64);
            let mask = |range: Range<u64>| range.fold(0_u64, |mask, at| mask | 1 << at);
            for (inserts, start, end) in steps {
                if inserts {
                    set.insert(start..end);
                    bitmap |= mask(start..end);
                } else {
                    set.remove(&(start..end));
                    bitmap &= !mask(start..end);
                }
                prop_assert_eq!(set.within(&(0..64)).into_iter().map(mask).sum::<u64>(), bitmap);
                let probe = start / 2..end.max(start / 2 + 1);
                prop_assert_eq!(set.contains(&probe), mask(probe.clone()) & !bitmap == 0);
            }
        }
    }

    #[test]
    fn full_set_drops_its_shortest_range() {
        let mut set = RangeSet::default();
        set.insert(0..1);
        (1..=RANGES_MAX.get() as u64).for_each(|at| set.insert(at * 10..at * 10 + 2));
        assert_eq!(set.0.len(), RANGES_MAX.get());
        assert!(!set.contains(&(0..1)) && set.contains(&(10..12)));
    }
}
