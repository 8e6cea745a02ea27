//! The replication state of partitions, according to the metadata image. While no controller is active,
//! the image still has dead brokers as leaders and in the ISR, so those that are unreachable don't count.

use std::collections::BTreeMap;

use base::config::topic_config;
use metadata::{
    ConfigResource, Partition, Topic, health::ReplicationState as State, record::DamageKind,
};
use serde::Serialize;

use super::source::Source;

pub(super) fn state_of(
    source: &Source<'_>,
    topic: &Topic,
    partition: &Partition,
    min_isr: Option<usize>,
) -> State {
    let unreachable = source.unreachable();
    let isr = partition.isr.iter().filter(|id| !unreachable.contains(id)).count();
    let has_leader = source
        .image
        .serving_leader(topic.id, partition)
        .is_some_and(|leader| !unreachable.contains(&leader));
    let factor = partition.replication_factor();
    State::of(has_leader, isr, factor, metadata::replication::min_insync_replicas(min_isr, factor))
}

/// Looks up topics' `min.insync.replicas`. Resolving the configuration of thousands of topics is
/// slow, so it resolves one topic for each distinct override of that key.
pub(super) struct MinIsr<'a> {
    source: &'a Source<'a>,
    by_override: BTreeMap<Option<&'a str>, Option<usize>>,
}

impl<'a> MinIsr<'a> {
    pub(super) fn new(source: &'a Source<'a>) -> Self {
        Self { source, by_override: BTreeMap::new() }
    }

    pub(super) fn of(&mut self, topic: &Topic) -> Option<usize> {
        let (source, name) = (self.source, topic.name.as_str());
        let set = source.image.configs().get(&ConfigResource::topic(name), "min.insync.replicas");
        *self.by_override.entry(set).or_insert_with(|| {
            topic_config::resolve(&source.broker.config, &source.image, name).min_insync_replicas
        })
    }
}

/// Partitions by state. Each counts only under its worst.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct PartitionCounts {
    pub(super) total: usize,
    pub(super) offline: usize,
    pub(super) under_min_isr: usize,
    pub(super) under_replicated: usize,
    /// Partitions with records that no replica can read, whatever their state.
    #[serde(skip)]
    pub(super) unreadable: usize,
    /// Partitions with a replica under repair, whatever their state.
    #[serde(skip)]
    pub(super) damaged: usize,
}

impl PartitionCounts {
    pub(super) fn of_cluster(source: &Source<'_>) -> Self {
        let (mut counts, mut min_isr) = (Self::default(), MinIsr::new(source));
        for topic in source.image.topics().iter() {
            counts.add(topic, min_isr.of(topic), source);
        }
        counts
    }

    pub(super) fn add(&mut self, topic: &Topic, min_isr: Option<usize>, source: &Source<'_>) {
        for (_, partition) in topic.partitions() {
            self.total += 1;
            let kinds = || partition.damage.iter().map(|it| it.kind);
            self.unreadable += usize::from(kinds().any(|kind| kind == DamageKind::NoCopy));
            self.damaged += usize::from(kinds().any(|kind| kind != DamageKind::NoCopy));
            match state_of(source, topic, partition, min_isr) {
                State::Offline => self.offline += 1,
                State::UnderMinIsr => self.under_min_isr += 1,
                State::UnderReplicated => self.under_replicated += 1,
                State::Healthy => {}
            }
        }
    }

    /// The counts of the degraded states, worst first.
    pub(super) fn degraded(&self) -> [usize; 3] {
        [self.offline, self.under_min_isr, self.under_replicated]
    }
}
