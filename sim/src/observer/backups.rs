//! The facts that a backup is compared with. A restored topic is a mirror topic, so `mirror-matches-source` checks
//! each of its batches against the model of the cluster that was backed up.

use std::collections::BTreeMap;

use metadata::record::MirrorTopicRecord;
use protocol::{Offset, TopicPartition};

use super::{
    Observer,
    model::Model,
    partition::{Partition, PartitionId},
};

/// The offsets between which a partition's records must be kept, at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeptRange {
    /// The highest log start offset that a leader can have reported.
    pub(crate) deleted_end: Offset,
    /// The end of the records that were acknowledged with acks=all.
    pub(crate) acked_end: Offset,
}

pub(crate) type KeptRanges = BTreeMap<PartitionId, KeptRange>;

impl Model {
    /// Whether a topic is restored from one that was ever compacted. It may lack offsets, whatever its own policy.
    pub(super) fn restores_compacted_topic(&self, record: &MirrorTopicRecord) -> bool {
        let Some(source) = self.source.as_ref().filter(|_| record.is_restore()) else {
            return false;
        };

        let source = source.model();
        source.topics.get(&record.source_topic_id).is_some_and(|topic| topic.is_compacted)
    }
}

impl Observer {
    /// The range of each partition that exists.
    pub(crate) fn kept_ranges(&self) -> KeptRanges {
        let model = self.model();
        let range = |(id, partition): (&PartitionId, &Partition)| {
            (*id, KeptRange { deleted_end: model.deleted_end(*id), acked_end: partition.acked_end })
        };
        model.partitions.iter().filter(|(_, known)| known.decided.is_some()).map(range).collect()
    }

    /// A partition's name, unless its topic was ever deleted, or an election may have lost its records.
    pub(crate) fn name_if_lossless(&self, id: PartitionId) -> Option<TopicPartition> {
        let model = self.model();
        let losses = &model.partitions.get(&id)?.losses;
        let is_lossless = !losses.had_unsafe_election() && !losses.is_election_pending();
        model.transactional_name(id).filter(|_| is_lossless)
    }
}
