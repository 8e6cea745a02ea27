//! The log directory of each log, and the number of logs in each directory.

use std::{collections::BTreeMap, ops::Deref};

use protocol::TopicPartition;

/// A map from partition to directory index. It keeps the counts, so that placing a new log takes a
/// time that does not grow with the number of logs.
#[derive(Debug, Default)]
pub(super) struct Locations {
    dirs: BTreeMap<TopicPartition, usize>,
    counts: BTreeMap<usize, usize>,
}

impl Locations {
    pub(super) fn insert(&mut self, partition: TopicPartition, dir_index: usize) {
        self.remove(&partition);
        self.dirs.insert(partition, dir_index);
        *self.counts.entry(dir_index).or_default() += 1;
    }

    /// Returns the directory that the log was in.
    pub(super) fn remove(&mut self, partition: &TopicPartition) -> Option<usize> {
        let dir_index = self.dirs.remove(partition)?;
        *self.counts.entry(dir_index).or_default() -= 1;
        Some(dir_index)
    }

    /// The number of logs in a directory.
    pub(super) fn count_in(&self, dir_index: usize) -> usize {
        self.counts.get(&dir_index).copied().unwrap_or(0)
    }
}

impl Deref for Locations {
    type Target = BTreeMap<TopicPartition, usize>;

    fn deref(&self) -> &Self::Target {
        &self.dirs
    }
}

#[cfg(test)]
mod tests {
    use protocol::PartitionIndex;

    use super::*;

    #[test]
    fn counts_follow_moves_and_removals() {
        let log = |index| TopicPartition { topic: "t".into(), partition: PartitionIndex(index) };
        let mut locations = Locations::default();
        (0..3).for_each(|index| locations.insert(log(index), 0));
        locations.insert(log(1), 1);
        assert_eq!((locations.remove(&log(2)), locations.remove(&log(2))), (Some(0), None));
        assert_eq!([0, 1, 2].map(|dir_index| locations.count_in(dir_index)), [1, 1, 0]);
    }
}
