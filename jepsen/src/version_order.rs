//! The version order of one key: its log as observed by the clients.

use std::collections::{BTreeMap, BTreeSet};

use crate::op::{Offset, Value};

/// The values observed at each offset of a key, and the resulting order of values.
///
/// An index is an offset with the gaps removed. Gaps are normal: transaction markers, aborted
/// records and compaction leave them.
#[derive(Debug, Default)]
pub struct VersionOrder {
    log: BTreeMap<Offset, BTreeSet<Value>>,
    /// The offset of each index.
    offsets: Vec<Offset>,
    /// One value per index: the greatest, if there are several.
    by_index: Vec<Value>,
    appearances: BTreeMap<Value, Appearance>,
}

/// The indexes at which a value appears in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appearance {
    pub first_index: usize,
    pub last_index: usize,
    /// The number of offsets; 1 unless the value is duplicated.
    pub count: usize,
}

impl VersionOrder {
    /// Builds the version order of a log.
    pub(crate) fn new(log: BTreeMap<Offset, BTreeSet<Value>>) -> Self {
        let mut order = Self { offsets: log.keys().copied().collect(), ..Self::default() };
        for (index, values) in log.values().enumerate() {
            order.by_index.push(*values.last().expect("every offset in the log has a value"));
            for value in values {
                let new = Appearance { first_index: index, last_index: index, count: 0 };
                let appearance = order.appearances.entry(*value).or_insert(new);
                appearance.last_index = index;
                appearance.count += 1;
            }
        }
        order.log = log;
        order
    }

    /// The values at every offset, in order.
    #[must_use]
    pub fn log(&self) -> &BTreeMap<Offset, BTreeSet<Value>> {
        &self.log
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

    /// The appearances of every value.
    #[must_use]
    pub fn appearances(&self) -> &BTreeMap<Value, Appearance> {
        &self.appearances
    }

    /// The index of a value: that of `seen_at` if the value is there, or else of its last
    /// appearance. Jepsen always uses the last appearance. The two differ only for duplicates,
    /// which are a separate anomaly.
    #[must_use]
    pub fn index_of(&self, value: Value, seen_at: Option<Offset>) -> Option<usize> {
        let seen_at = seen_at
            .filter(|offset| self.log.get(offset).is_some_and(|values| values.contains(&value)));
        match seen_at {
            Some(offset) => self.offsets.binary_search(&offset).ok(),
            None => self.appearances.get(&value).map(|appearance| appearance.last_index),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The log of Jepsen's own examples: `[nil #{a} #{a b c} nil #{c} #{c d} #{d}]`.
    fn example() -> VersionOrder {
        let log = [(1, vec![1]), (2, vec![1, 2, 3]), (4, vec![3]), (5, vec![3, 4]), (6, vec![4])];
        let values = |values: Vec<i64>| values.into_iter().map(Value).collect();
        VersionOrder::new(log.into_iter().map(|(at, v)| (Offset(at), values(v))).collect())
    }

    #[test]
    fn an_empty_log_has_no_order() {
        let order = VersionOrder::new(BTreeMap::new());
        assert!(order.by_index().is_empty() && order.appearances().is_empty());
        assert_eq!(order.index_of(Value(1), Some(Offset(0))), None);
    }

    #[test]
    fn first_and_last_appearances_are_by_dense_index() {
        let order = example();
        let appearances =
            order.appearances().iter().map(|(v, a)| (v.0, a.first_index, a.last_index));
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
