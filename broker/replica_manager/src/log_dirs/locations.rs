//! The log directory of each log, the number of logs in each directory, and the logs that are leaving.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
};

use protocol::{TopicId, TopicPartition};

use crate::Key;

/// A map from partition to directory index. It keeps the counts, so that placing a new log takes a
/// time that does not grow with the number of logs.
#[derive(Debug, Default)]
pub(super) struct Locations {
    dirs: BTreeMap<TopicPartition, usize>,
    counts: BTreeMap<usize, usize>,
    /// For each directory that ignores case, its logs by their names in lower case.
    folded: BTreeMap<usize, BTreeMap<TopicPartition, TopicPartition>>,
    leaving: BTreeMap<TopicPartition, Leaving>,
    /// The partitions of `leaving`.
    leaving_keys: BTreeSet<Key>,
}

/// A log whose removal has not succeeded yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Leaving {
    pub(super) topic_id: TopicId,
    /// Whether its topic is deleted for good. Later images need not record that.
    pub(super) is_purged: bool,
}

fn fold(name: &TopicPartition) -> TopicPartition {
    let topic = name.topic.as_str().to_ascii_lowercase().as_str().into();
    TopicPartition { topic, partition: name.partition }
}

impl Locations {
    /// Records that a directory ignores case. It must have no logs yet.
    pub(super) fn set_ignores_case(&mut self, dir_index: usize) {
        self.folded.entry(dir_index).or_default();
    }

    pub(super) fn insert(&mut self, partition: TopicPartition, dir_index: usize) {
        self.remove(&partition);
        if let Some(folded) = self.folded.get_mut(&dir_index) {
            folded.insert(fold(&partition), partition.clone());
        }
        self.dirs.insert(partition, dir_index);
        *self.counts.entry(dir_index).or_default() += 1;
    }

    /// Returns the directory that the log was in.
    pub(super) fn remove(&mut self, partition: &TopicPartition) -> Option<usize> {
        let dir_index = self.dirs.remove(partition)?;
        *self.counts.entry(dir_index).or_default() -= 1;
        if let Some(folded) = self.folded.get_mut(&dir_index) {
            folded.remove(&fold(partition));
        }
        self.cancel_leaving(partition);
        Some(dir_index)
    }

    /// The number of logs in a directory.
    pub(super) fn count_in(&self, dir_index: usize) -> usize {
        self.counts.get(&dir_index).copied().unwrap_or(0)
    }

    /// The log of another name that a directory would take for `name`, because it ignores case.
    pub(super) fn collision(
        &self,
        name: &TopicPartition,
        dir_index: usize,
    ) -> Option<&TopicPartition> {
        self.folded.get(&dir_index)?.get(&fold(name)).filter(|other| *other != name)
    }

    /// Marks the log of this name as leaving, if there is one. An earlier mark stays: a later topic of
    /// the name cannot have opened that log.
    pub(super) fn set_leaving(&mut self, name: &TopicPartition, leaving: Leaving) {
        let is_of_other_topic =
            self.leaving(name).is_some_and(|earlier| earlier.topic_id != leaving.topic_id);
        if self.dirs.contains_key(name) && !is_of_other_topic {
            self.leaving_keys.insert((leaving.topic_id, name.partition));
            self.leaving.insert(name.clone(), leaving);
        }
    }

    pub(super) fn cancel_leaving(&mut self, name: &TopicPartition) {
        if let Some(leaving) = self.leaving.remove(name) {
            self.leaving_keys.remove(&(leaving.topic_id, name.partition));
        }
    }

    pub(super) fn leaving(&self, name: &TopicPartition) -> Option<Leaving> {
        self.leaving.get(name).copied()
    }

    /// Whether a log of this partition is leaving, under any name.
    pub(super) fn is_leaving(&self, key: Key) -> bool {
        self.leaving_keys.contains(&key)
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
    use protocol::{PartitionIndex, Uuid};

    use super::*;

    fn log(topic: &str, index: i32) -> TopicPartition {
        TopicPartition { topic: topic.into(), partition: PartitionIndex(index) }
    }

    #[test]
    fn counts_follow_moves_and_removals() {
        let log = |index| log("t", index);
        let mut locations = Locations::default();
        (0..3).for_each(|index| locations.insert(log(index), 0));
        locations.insert(log(1), 1);
        assert_eq!((locations.remove(&log(2)), locations.remove(&log(2))), (Some(0), None));
        assert_eq!([0, 1, 2].map(|dir_index| locations.count_in(dir_index)), [1, 1, 0]);
    }

    #[test]
    fn names_collide_only_within_a_directory_that_ignores_case() {
        let mut locations = Locations::default();
        locations.set_ignores_case(0);
        locations.insert(log("orders", 0), 0);

        assert_eq!(locations.collision(&log("Orders", 0), 0), Some(&log("orders", 0)));
        assert_eq!(locations.collision(&log("orders", 0), 0), None);
        assert_eq!(locations.collision(&log("Orders", 1), 0), None);

        locations.insert(log("orders", 0), 1);
        assert_eq!(locations.collision(&log("Orders", 0), 0), None);
        assert_eq!(locations.collision(&log("Orders", 0), 1), None);
    }

    #[test]
    fn log_is_leaving_until_it_is_removed() {
        let (name, topic_id) = (log("t", 0), Uuid([1; 16]));
        let leaving = Leaving { topic_id, is_purged: true };
        let mut locations = Locations::default();
        locations.insert(name.clone(), 0);

        locations.set_leaving(&name, leaving);
        locations.set_leaving(&name, Leaving { topic_id: Uuid([2; 16]), is_purged: false });
        assert_eq!(locations.leaving(&name), Some(leaving));
        assert!(locations.is_leaving((topic_id, name.partition)));

        locations.remove(&name);
        locations.set_leaving(&name, leaving);
        assert!(!locations.is_leaving((topic_id, name.partition)));
    }
}
