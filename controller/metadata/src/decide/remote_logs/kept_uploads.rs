//! The record of the uploads that have schemas or offsets which the cluster has lost.
//!
//! A broker of 0.4.0 repeats its report until the image has this record, and a controller of that release relies on it
//! after a rollback.

use protocol::{PartitionIndex, TopicId, api::report_manifests::ReportManifestsRequest};

use crate::{
    ClusterImage, SCHEMAS_TOPIC,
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
}
