//! A value for each offset of a contiguous span, stored as ranges of equal values.

use std::{collections::BTreeMap, ops::Range};

use protocol::Offset;

/// Invariant: neighbouring ranges have different values, so the size depends on the number of
/// changes between neighbours, and not on the span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RangeMap<V> {
    /// By the first offset of each range, which ends where the next one starts.
    values: BTreeMap<Offset, V>,
    end: Offset,
}

/// The number of offsets in a range.
pub(super) fn len(range: &Range<Offset>) -> i64 {
    range.end.0.saturating_sub(range.start.0).max(0)
}

impl<V: Clone + PartialEq> RangeMap<V> {
    pub(super) fn empty_at(offset: Offset) -> Self {
        Self { values: BTreeMap::new(), end: offset }
    }

    pub(super) fn start(&self) -> Offset {
        self.values.keys().next().copied().unwrap_or(self.end)
    }

    pub(super) fn end(&self) -> Offset {
        self.end
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Range<Offset>, &V)> {
        self.within(self.start()..self.end)
    }

    /// The ranges that overlap `range`, clipped to it.
    pub(super) fn within(&self, range: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &V)> {
        let Range { start, end } = self.clip(range);
        let first = self.values.range(..=start).next_back().map_or(start, |(first, _)| *first);
        let mut entries = self.values.range(first..end).peekable();
        std::iter::from_fn(move || {
            let (first, value) = entries.next().filter(|_| start < end)?;
            Some((start.max(*first)..entries.peek().map_or(end, |(next, _)| **next), value))
        })
    }

    /// Gives `value` to the offsets from the current end to `end`.
    pub(super) fn extend_to(&mut self, end: Offset, value: V) {
        if end <= self.end {
            return;
        }
        if self.values.values().next_back() != Some(&value) {
            self.values.insert(self.end, value);
        }
        self.end = end;
    }

    /// Replaces each value within `range` for which `change` returns a new one. Returns whether
    /// there was any.
    pub(super) fn update(
        &mut self,
        range: Range<Offset>,
        mut change: impl FnMut(&V) -> Option<V>,
    ) -> bool {
        let changes = self.within(range).filter_map(|(range, value)| Some((range, change(value)?)));
        let changes: Vec<_> = changes.collect();
        // All splits come first, because merging would move the bounds of the later ranges.
        for (range, value) in &changes {
            self.split_at(range.end);
            self.values.insert(range.start, value.clone());
        }
        for (range, _) in &changes {
            self.merge_at(range.start);
            self.merge_at(range.end);
        }
        !changes.is_empty()
    }

    /// Moves the start up to `offset`, and the end with it if necessary.
    pub(super) fn remove_before(&mut self, offset: Offset) {
        if offset > self.start() {
            self.split_at(offset);
            self.values = self.values.split_off(&offset);
            self.end = self.end.max(offset);
        }
    }

    /// Moves the end down to `offset`, and the start with it if necessary.
    pub(super) fn truncate(&mut self, offset: Offset) {
        self.values.split_off(&offset);
        self.end = self.end.min(offset);
    }

    /// Removes the first range if it has this value.
    pub(super) fn remove_first_if(&mut self, value: &V) {
        if let Some(first) = self.values.first_entry().filter(|first| first.get() == value) {
            first.remove();
        }
    }

    fn clip(&self, range: Range<Offset>) -> Range<Offset> {
        let start = range.start.clamp(self.start(), self.end);
        start..range.end.clamp(start, self.end)
    }

    fn split_at(&mut self, offset: Offset) {
        if offset < self.end
            && let Some((_, value)) = self.values.range(..=offset).next_back()
        {
            self.values.insert(offset, value.clone());
        }
    }

    fn merge_at(&mut self, offset: Offset) {
        let before = self.values.range(..offset).next_back().map(|(_, value)| value);
        if before.is_some() && before == self.values.get(&offset) {
            self.values.remove(&offset);
        }
    }
}
