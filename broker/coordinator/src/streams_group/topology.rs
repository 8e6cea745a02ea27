//! A topology as the members send it, and the partition counts of its repartition topics.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    TopicName,
    api::streams_group_heartbeat::{Subtopology, TopicInfo},
};

/// The partition counts of topics.
pub(super) type PartitionCounts = BTreeMap<TopicName, i32>;

/// A topology in a canonical order, so that equal topologies compare equal (KAFKA-19162).
#[derive(Debug, PartialEq)]
pub(super) struct Topology {
    pub(super) epoch: i32,
    /// In the numeric order of their ids.
    pub(super) subtopologies: Vec<Subtopology>,
    /// The id of the subtopology that reads each source and repartition topic.
    pub(super) readers: BTreeMap<TopicName, Arc<str>>,
}

/// Every topic that the subtopologies read or write, except the sinks, which a topology omits.
pub fn topology_topics(subtopologies: &[Subtopology]) -> impl Iterator<Item = &TopicName> {
    subtopologies.iter().flat_map(|subtopology| {
        let changelogs = subtopology.state_changelog_topics.iter().map(|topic| &topic.name);
        inputs(subtopology).chain(&subtopology.repartition_sink_topics).chain(changelogs)
    })
}

/// The source and repartition topics that a subtopology reads.
pub(super) fn inputs(subtopology: &Subtopology) -> impl Iterator<Item = &TopicName> {
    let repartitions = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
    subtopology.source_topics.iter().chain(repartitions)
}

/// The largest known partition count among a subtopology's inputs.
pub(super) fn largest_input(subtopology: &Subtopology, counts: &PartitionCounts) -> Option<i32> {
    inputs(subtopology).filter_map(|topic| counts.get(topic)).max().copied()
}

/// Orders numeric ids by their value.
fn id_order(id: &str) -> (usize, &str) {
    (id.len(), id)
}

impl Topology {
    pub(super) fn new(epoch: i32, mut subtopologies: Vec<Subtopology>) -> Self {
        subtopologies.sort_by(|a, b| id_order(&a.subtopology_id).cmp(&id_order(&b.subtopology_id)));
        let mut readers = BTreeMap::new();
        for subtopology in &mut subtopologies {
            // The inputs keep their order, since copartition groups have indexes into them.
            subtopology.repartition_sink_topics.sort();
            subtopology.state_changelog_topics.sort_by(|a, b| a.name.cmp(&b.name));
            let changelogs = subtopology.state_changelog_topics.iter_mut();
            for topic in changelogs.chain(&mut subtopology.repartition_source_topics) {
                topic.topic_configs.sort_by(|a, b| a.key.cmp(&b.key));
            }
            let id: Arc<str> = subtopology.subtopology_id.as_str().into();
            readers.extend(inputs(subtopology).map(|topic| (topic.clone(), Arc::clone(&id))));
        }
        Self { epoch, subtopologies, readers }
    }

    pub(super) fn subtopology(&self, id: &str) -> Option<&Subtopology> {
        let subtopologies = &self.subtopologies;
        let index =
            subtopologies.binary_search_by_key(&id_order(id), |it| id_order(&it.subtopology_id));
        index.ok().map(|index| &subtopologies[index])
    }

    pub(super) fn source_topics(&self) -> BTreeSet<&TopicName> {
        self.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics).collect()
    }

    pub(super) fn repartition_topics(&self) -> impl Iterator<Item = &TopicInfo> {
        self.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics)
    }

    /// Adds the repartition topics to the `counts` of the source topics. A topic without a fixed
    /// count gets the largest one that is known among its writer's inputs.
    ///
    /// # Errors
    /// A topic whose count cannot be derived. That does not depend on the sources' counts.
    pub(super) fn derive_repartition_counts(
        &self,
        counts: &mut PartitionCounts,
    ) -> Result<(), &TopicName> {
        let fixed = self.repartition_topics().filter(|topic| topic.partitions > 0);
        counts.extend(fixed.map(|topic| (topic.name.clone(), topic.partitions)));
        let mut writers: Vec<&Subtopology> = self.subtopologies.iter().collect();
        loop {
            let before = writers.len();
            writers.retain(|writer| {
                let Some(count) = largest_input(writer, counts) else { return true };
                for topic in &writer.repartition_sink_topics {
                    counts.entry(topic.clone()).or_insert(count);
                }
                false
            });
            if writers.len() == before {
                break;
            }
        }
        let mut names = self.repartition_topics().map(|topic| &topic.name);
        names.find(|name| !counts.contains_key(*name)).map_or(Ok(()), Err)
    }
}
