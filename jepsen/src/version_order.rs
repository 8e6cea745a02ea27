//! The version order of one key: its log as observed by the clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use crate::op::{Offset, Value};

/// The values observed at each offset of a key, and the resulting order of values.
///
/// An index is an offset with the gaps removed. Gaps are normal: transaction markers, aborted
/// records and compaction leave them.
#[derive(Debug, Default)]
pub struct VersionOrder {
    /// The distinct observations, sorted.
    entries: Vec<(Offset, Value)>,
    /// The offset of each index.
    offsets: Vec<Offset>,
    /// One value per index: the greatest, if there are several.
    by_index: Vec<Value>,
    /// Sorted by value.
    by_value: Vec<(Value, Appearance)>,
    /// The map takes several times the memory of the lists, so the checkers never build it.
    log: OnceLock<BTreeMap<Offset, BTreeSet<Value>>>,
}

/// The indexes at which a value appears in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Appearance {
    pub(crate) first_index: usize,
    pub(crate) last_index: usize,
    /// The number of offsets; 1 unless the value is duplicated.
    pub(crate) count: usize,
}

impl VersionOrder {
    /// Builds the version order from observations in any order.
    pub(crate) fn new(mut entries: Vec<(Offset, Value)>) -> Self {
        entries.sort_unstable();
        entries.dedup();
        entries.shrink_to_fit();
        let mut offsets = Vec::with_capacity(entries.len());
        let mut by_index = Vec::with_capacity(entries.len());
        let mut by_value = Vec::with_capacity(entries.len());
        for (index, same) in entries.chunk_by(|a, b| a.0 == b.0).enumerate() {
            let (offset, greatest) = same[same.len() - 1];
            offsets.push(offset);
            by_index.push(greatest);
            let once = Appearance { first_index: index, last_index: index, count: 1 };
            by_value.extend(same.iter().map(|&(_, value)| (value, once)));
        }
        by_value.sort_unstable_by_key(|(value, appearance)| (*value, appearance.first_index));
        by_value.dedup_by(|(value, later), (kept_value, kept)| {
            let is_repeated = value == kept_value;
            if is_repeated {
                kept.last_index = later.last_index;
                kept.count += 1;
            }
            is_repeated
        });
        Self { entries, offsets, by_index, by_value, ..Self::default() }
    }

    /// The values at every offset, in order.
    #[must_use]
    pub fn log(&self) -> &BTreeMap<Offset, BTreeSet<Value>> {
        let entry = |same: &[(Offset, Value)]| (same[0].0, same.iter().map(|at| at.1).collect());
        self.log.get_or_init(|| self.by_offset().map(entry).collect())
    }

    /// Every offset with each of its values, in order.
    pub(crate) fn entries(&self) -> &[(Offset, Value)] {
        &self.entries
    }

    /// The entries of each index.
    pub(crate) fn by_offset(&self) -> impl Iterator<Item = &[(Offset, Value)]> {
        self.entries.chunk_by(|a, b| a.0 == b.0)
    }

    /// The appearances of every value, sorted by value.
    pub(crate) fn by_value(&self) -> &[(Value, Appearance)] {
        &self.by_value
    }

    pub(crate) fn appearance(&self, value: Value) -> Option<Appearance> {
        let found = self.by_value.binary_search_by_key(&value, |(value, _)| *value);
        found.ok().map(|at| self.by_value[at].1)
    }

    /// The first offset at which a value was observed.
    pub(crate) fn first_offset(&self, value: Value) -> Option<Offset> {
        self.offset_at(self.appearance(value)?.first_index)
    }

    /// One value per index.
    #[must_use]
    pub fn by_index(&self) -> &[Value] {
        &self.by_index
    }

    /// The offset of an index, if the log is that long.
    #[must_use]
    pub fn offset_at(&self, index: usize) -> Option<Offset> {
        self.offsets.get(index).copied()
    }

    /// The index of a value: that of `seen_at` if the value is there, or else of its last
    /// appearance. Jepsen always uses the last appearance. The two differ only for duplicates,
    /// which are a separate anomaly.
    #[must_use]
    pub fn index_of(&self, value: Value, seen_at: Option<Offset>) -> Option<usize> {
        let seen_at =
            seen_at.filter(|&offset| self.entries.binary_search(&(offset, value)).is_ok());
        match seen_at {
            Some(offset) => self.offsets.binary_search(&offset).ok(),
            None => self.appearance(value).map(|appearance| appearance.last_index),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The log of Jepsen's own examples: `[nil #{a} #{a b c} nil #{c} #{c d} #{d}]`.
    fn example() -> VersionOrder {
        let log = [(1, vec![1]), (2, vec![1, 2, 3]), (4, vec![3]), (5, vec![3, 4]), (6, vec![4])];
        let entries = |(at, values): (i64, Vec<i64>)| {
            values.into_iter().map(move |value| (Offset(at), Value(value)))
        };
        VersionOrder::new(log.into_iter().flat_map(entries).collect())
    }

    #[test]
    fn an_empty_log_has_no_order() {
        let order = VersionOrder::new(Vec::new());
        assert!(order.by_index().is_empty() && order.by_value().is_empty());
        assert_eq!(order.index_of(Value(1), Some(Offset(0))), None);
    }

    #[test]
    fn first_and_last_appearances_are_by_dense_index() {
        let order = example();
        let appearances = order.by_value().iter().map(|(v, a)| (v.0, a.first_index, a.last_index));
        assert_eq!(appearances.collect::<Vec<_>>(), [(1, 0, 1), (2, 1, 1), (3, 1, 3), (4, 3, 4)]);
        assert_eq!(order.offset_at(3), Some(Offset(5)));
        assert_eq!(order.offset_at(5), None);
    }

    #[test]
    fn index_of_prefers_the_observed_offset_to_the_last_appearance() {
        let order = example();
        assert_eq!(order.index_of(Value(3), Some(Offset(2))), Some(1));
        assert_eq!(order.index_of(Value(3), Some(Offset(1))), Some(3));
        assert_eq!(order.index_of(Value(3), None), Some(3));
    }
}
