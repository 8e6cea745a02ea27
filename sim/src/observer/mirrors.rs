//! The model of mirror topics. The observer of a mirror's cluster reads the model of its source, so every copied
//! batch is compared with the original when it is appended.

use std::sync::Arc;

use protocol::{Offset, TopicPartition};

use super::{
    Observer,
    log::{BatchInfo, Log},
    model::Model,
    partition::{Partition, PartitionId},
    transactions::Decision,
};

impl Model {
    /// Whether a mirror has copied the batch, or has written it in place of deleted ones.
    pub(crate) fn is_mirrored(&self, id: PartitionId, batch: &BatchInfo) -> bool {
        let mirror = self.topics.get(&id.topic).and_then(|topic| topic.mirror.as_ref());
        mirror.is_some_and(|mirror| batch.epoch < mirror.first_local_epoch)
    }

    /// Looks at the partition that a mirror copies. `None` for any other topic.
    pub(crate) fn source_of<T>(
        &self,
        id: PartitionId,
        look: impl FnOnce(&Self, PartitionId, &Partition) -> T,
    ) -> Option<T> {
        let topic = self.topics.get(&id.topic)?.mirror.as_ref()?.source_topic_id;
        let (source, id) = (self.source.as_ref()?.model(), PartitionId { topic, ..id });
        Some(look(&source, id, source.partitions.get(&id)?))
    }

    /// The highest log start offset that the source of a mirror can have reported; 0 for any other topic.
    pub(crate) fn deleted_in_source(&self, id: PartitionId) -> Offset {
        self.source_of(id, |source, id, _| source.deleted_end(id)).unwrap_or(Offset(0))
    }

    pub(super) fn deleted_end(&self, id: PartitionId) -> Offset {
        let partition = &self.partitions[&id];
        let was_untiered = self.topics.get(&id.topic).is_some_and(|topic| topic.was_untiered);
        let local = if partition.tiered_end_max == Offset(0) || was_untiered {
            partition.local_start_max
        } else {
            Offset(0)
        };

        let own = local.max(partition.log_start_max).max(partition.deletion_requested);
        own.max(self.deleted_in_source(id))
    }
}

impl Observer {
    /// Records that this cluster's mirrors copy from the cluster of `source`. On the way back, that one's
    /// replicas must have all records that it has copied from this one.
    pub(crate) fn copies_from(&self, source: &Self) {
        // A model is locked while it reads its source's, so the links must not form a cycle.
        source.model().source.take_if(|earlier| Arc::ptr_eq(&earlier.0, &self.0));
        self.model().source = Some(source.clone());
    }

    /// The committed log of a partition.
    pub(crate) fn committed_log(&self, at: &TopicPartition) -> Log {
        self.model().partition_named(at).map(|it| it.committed.clone()).unwrap_or_default()
    }

    /// The highest high watermark of a partition.
    pub(crate) fn committed_end(&self, at: &TopicPartition) -> Offset {
        self.model().partition_named(at).map_or(Offset(0), Partition::true_high_watermark)
    }

    /// The highest log start offset that a leader of a partition can have reported.
    pub(crate) fn log_start_max(&self, at: &TopicPartition) -> Offset {
        let model = self.model();
        model.id_of(at).map_or(Offset(0), |id| model.deleted_end(id))
    }

    /// The end of the committed batches that a mirror has copied.
    pub(crate) fn mirrored_end(&self, at: &TopicPartition) -> Offset {
        let model = self.model();
        let last = model.id_of(at).and_then(|id| {
            let committed = &model.partitions.get(&id)?.committed;
            let first_local = committed.batches().find(|batch| !model.is_mirrored(id, batch));
            Some(first_local.map_or_else(|| committed.end(), |batch| batch.base))
        });
        last.unwrap_or(Offset(0))
    }

    /// Whether a replica of a mirror holds a batch that an unsafe election has removed from the source.
    pub(crate) fn has_diverged_from_source(&self, at: &TopicPartition) -> bool {
        let model = self.model();
        let Some((id, partition)) = model.id_of(at).zip(model.partition_named(at)) else {
            return false;
        };
        let assigned = partition.decided.iter().flat_map(|it| &it.replicas);
        let logs = assigned
            .filter_map(|id| Some(&partition.replicas.get(id)?.log))
            .chain([&partition.committed]);
        let diverges = |_: &Model, _, original: &Partition| {
            let is_lost = |log: &Log| {
                let last = log.last().filter(|last| !last.is_gap());
                log.end() > original.committed.end()
                    || last.is_some_and(|last| !original.committed.has(last))
            };
            original.losses.had_unsafe_election() && logs.into_iter().any(is_lost)
        };
        model.source_of(id, diverges).unwrap_or(false)
    }

    /// The decisions of this cluster's transaction coordinators, after those of its source.
    pub(crate) fn decisions(&self) -> Vec<Decision> {
        let model = self.model();
        let earlier = model.source.iter().flat_map(Self::decisions);
        earlier.chain(model.transactions.decisions().iter().copied()).collect()
    }
}
