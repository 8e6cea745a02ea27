//! Groups the per-partition entries of a request by topic, as the wire format needs them.

use std::collections::BTreeMap;

use protocol::{TopicName, TopicPartition};

/// Each topic with its entries. Topics are sorted by name, and entries keep their order.
pub(crate) fn by_topic<'a, T>(
    entries: impl IntoIterator<Item = (&'a TopicPartition, T)>,
) -> impl Iterator<Item = (TopicName, Vec<T>)> {
    let mut topics: BTreeMap<TopicName, Vec<T>> = BTreeMap::new();
    for (partition, entry) in entries {
        topics.entry(partition.topic.clone()).or_default().push(entry);
    }
    topics.into_iter()
}
