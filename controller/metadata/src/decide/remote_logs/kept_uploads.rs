//! The record of the uploads that have schemas or offsets which the cluster has lost. Release 0.3.0 deletes every
//! upload before its own, so they refuse a safe downgrade.

use protocol::{PartitionIndex, TopicId, api::report_manifests::ReportManifestsRequest};

use crate::{
    ClusterImage, MetadataVersion, SCHEMAS_TOPIC,
    record::{LifeRecord, UploadShard},
};

const OFFSETS_TOPIC: &str = "__consumer_offsets";

impl ClusterImage {
    /// Whether the leader of a partition of `_schemas` or `__consumer_offsets` has reported such an upload.
    #[must_use]
    pub fn has_kept_upload(&self, topic_id: TopicId, partition: PartitionIndex) -> bool {
        let shard = UploadShard { topic_id, partition };
        self.life().is_some_and(|life| life.kept_uploads.contains(&shard))
    }

    /// The record of a request's reports about these topics, if they change anything.
    pub(super) fn kept_uploads_change(
        &self,
        request: &ReportManifestsRequest,
    ) -> Option<LifeRecord> {
        let life = self.life()?;
        let mut kept_uploads = life.kept_uploads.clone();
        kept_uploads.retain(|shard| self.topics().by_id(shard.topic_id).is_some());

        for report in &request.partitions {
            let (topic_id, partition) = (report.topic_id, report.partition_index);
            let Some(topic) = self.topics().by_id(topic_id) else { continue };
            let has_uploads = [SCHEMAS_TOPIC, OFFSETS_TOPIC].contains(&topic.name.as_str())
                && self.remote_logs().active(topic_id).is_none();
            let leads = topic.partition(partition).is_some_and(|state| {
                state.leader == Some(request.broker_id) && state.leader_epoch == report.leader_epoch
            });
            if !has_uploads || !leads {
                continue;
            }

            let shard = UploadShard { topic_id, partition };
            if !report.has_other_history {
                kept_uploads.retain(|known| *known != shard);
            } else if !kept_uploads.contains(&shard) {
                kept_uploads.push(shard);
            }
        }

        (kept_uploads != life.kept_uploads)
            .then(|| LifeRecord { kept_uploads, ..LifeRecord::clone(life) })
    }

    /// Why such uploads make a downgrade of `metadata.version` to `level` unsafe.
    pub(in crate::decide) fn kept_upload_downgrade_risk(&self, level: i16) -> Option<String> {
        let life = self.life().filter(|_| level < MetadataVersion::LIVES.level())?;
        let has_kept = |name: &str| {
            let topic = self.topics().get(name);
            topic
                .is_some_and(|topic| life.kept_uploads.iter().any(|kept| kept.topic_id == topic.id))
        };

        let offsets = has_kept(OFFSETS_TOPIC).then_some(
            "The bucket has committed offsets that the cluster has lost, which an older broker would delete. Read \
             them with `ottla restore --dry-run`, and set them with `ottla group reset-offsets`.",
        );
        let schemas = has_kept(SCHEMAS_TOPIC).then_some(
            "The bucket keeps a snapshot of schemas that the cluster has lost, which an older broker would delete. \
             Copy the objects under CLUSTER_ID/schemas/, and then downgrade with --unsafe.",
        );
        let reasons = [offsets, schemas].into_iter().flatten().map(str::to_owned);
        reasons.reduce(|all, next| format!("{all} {next}"))
    }
}
