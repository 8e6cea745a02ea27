//! The observer's interface for the object store, and for the clients of tiered topics.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{BrokerId, Offset, TopicPartition, api::describe_producers::ProducerState};
use tiering::Manifest;

use super::{
    Observer,
    answers::{Answer, Before},
    log::BatchInfo,
    model::CheckResult,
};
use crate::env::true_time;

impl Observer {
    /// Records the objects that another cluster has left.
    pub(crate) fn objects_found(&self, objects: &BTreeMap<String, Bytes>) {
        self.model().bucket.add_foreign(objects);
        self.life_started(objects);
    }

    /// Records that a write is on its way.
    pub(crate) fn object_sent(&self, key: &str) {
        self.model().object_sent(key);
    }

    pub(crate) fn object_written(&self, key: &str, bytes: &Bytes) {
        self.check_lives(key, Some(bytes));
        self.check(|model| model.object_written(key, bytes, true_time()));
    }

    pub(crate) fn object_deleted(&self, key: &str) {
        self.check_lives(key, None);
        self.check(|model| model.object_deleted(key));
    }

    fn check_lives(&self, key: &str, content: Option<&Bytes>) {
        self.check_always(|model| {
            let verdict = model.lives.change(key, content);
            verdict.map_err(|finding| model.violation(finding, None))
        });
    }

    /// Records that a client is about to send DeleteRecords.
    pub(crate) fn deletion_requested(&self, partition: &TopicPartition, offset: Offset) {
        self.model().deletion_requested(partition, offset);
    }

    pub(crate) fn deletion_acknowledged(&self, partition: &TopicPartition, offset: Offset) {
        self.check(|model| model.deletion_acknowledged(partition, offset));
    }

    /// The state that [`Self::check_answer`] needs. `None` if no leader's answer could be checked.
    pub(crate) fn before_request(&self, partition: &TopicPartition) -> Option<Before> {
        self.model().before_request(partition)
    }

    pub(crate) fn check_answer(
        &self,
        partition: &TopicPartition,
        before: &Before,
        answer: &Answer,
    ) {
        self.check(|model| model.check_answer(partition, before, answer));
    }

    pub(crate) fn check_producers(
        &self,
        partition: &TopicPartition,
        broker: BrokerId,
        found: &[ProducerState],
    ) {
        self.check(|model| model.check_producers(partition, broker, found));
    }

    pub(crate) fn check_no_orphans(&self, outlasts_faults: bool) -> CheckResult {
        self.model().check_no_orphans(outlasts_faults)
    }

    /// The committed batch with this offset.
    pub(crate) fn committed_batch(
        &self,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Option<BatchInfo> {
        self.model().partition_named(partition)?.committed.before(offset.plus(1)).copied()
    }

    /// The start offset of a replica's local log.
    pub(crate) fn local_start(&self, partition: &TopicPartition, broker: BrokerId) -> Offset {
        let model = self.model();
        let replica = model.partition_named(partition).and_then(|it| it.replicas.get(&broker));
        replica.map_or(Offset(0), |replica| replica.log.start())
    }

    pub(crate) fn highest_manifest(&self, partition: &TopicPartition) -> Option<Manifest> {
        let model = self.model();
        Some(model.remote_log(model.id_of(partition)?)?.1?.manifest.clone())
    }

    /// The offsets of the remote log that a `read_committed` consumer must receive after a restore, which
    /// aborts the transactions whose markers are not tiered.
    pub(crate) fn committed_remote_offsets(&self, partition: &TopicPartition) -> Vec<Offset> {
        let model = self.model();
        let log = model.id_of(partition).and_then(|id| model.remote_log(id)?.1);
        let batches = Vec::from_iter(log.into_iter().flat_map(|log| model.bucket.batches(log)));
        let markers = BTreeMap::from_iter(
            batches.iter().filter(|it| it.is_control()).map(|it| (it.producer, it.base)),
        );
        let visible = batches.iter().filter(|batch| {
            !batch.is_transactional()
                || (model.transactions.is_committed(partition, batch.base)
                    && markers.get(&batch.producer) > Some(&batch.base))
        });
        visible.flat_map(|batch| batch.base.0..batch.end.0).map(Offset).collect()
    }
}
