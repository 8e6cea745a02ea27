//! Gives a recovered topic the remote log that the brokers have found in the bucket.
//!
//! The recovered metadata may lack the topic, its tiering, or its remote log's latest generation.
//! Without that log, consumers would skip to the local log's start.

use protocol::{TopicId, Uuid, bug};

use super::{LogReports, actions::KEEP_ALL_RECORDS};
use crate::{
    ClusterImage, ConfigResource, MetadataRecord, Settings,
    config::{Overrides, REMOTE_STORAGE_ENABLE},
    record::{RemoteLogRecord, RemoteLogState},
};

protocol::wire_struct! {
    /// A remote log of this cluster that has a manifest in the bucket.
    #[derive(Copy, Eq)]
    FoundRemoteLog {
        topic_id: TopicId { 0.. },
        generation: i32 { 0.. },
    }
}

impl ClusterImage {
    /// Replays and returns the records by which each existing topic continues the latest remote log
    /// that was found for it.
    pub(super) fn resume_remote_logs(
        &mut self,
        reports: &LogReports,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        if bug!(RecoverySkipsRemoteLogs) {
            return Vec::new();
        }

        let mut records = Vec::new();
        for found in reports.found_remote_logs() {
            for record in self.resumption(found, settings) {
                self.replay(&record);
                records.push(record);
            }
        }
        records
    }

    fn resumption(&self, found: FoundRemoteLog, settings: &Settings) -> Vec<MetadataRecord> {
        let FoundRemoteLog { topic_id, generation } = found;
        let Some(topic) = self.topics().by_id(topic_id) else { return Vec::new() };

        // The metadata knows the fate of its own generations: their tiering may have been disabled.
        let known = self.remote_logs().last(topic_id).map_or(-1, |log| log.generation);
        let is_later = known < generation && generation < i32::MAX;
        if !is_later || self.topic_config(topic, settings).cleanup_policy.compact {
            return Vec::new();
        }

        // The lost history has ended the earlier generation. This one has no evidence for its purge.
        let ended = self.remote_logs().active(topic_id).map(|log| RemoteLogRecord {
            topic_id,
            generation: log.generation,
            state: RemoteLogState::Deleted,
            ..RemoteLogRecord::default()
        });
        let resumed = RemoteLogRecord {
            topic_id,
            generation,
            store_id: self.remote_logs().store_id().unwrap_or(Uuid::ZERO),
            has_recorded_manifests: true,
            ..RemoteLogRecord::default()
        };

        // The lost history may have raised the retention together with the tiering, so the one in
        // this metadata could delete the records in the bucket.
        let configs = KEEP_ALL_RECORDS.iter().copied().chain([(REMOTE_STORAGE_ENABLE, "true")]);
        let tiered: Overrides =
            configs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();

        let resource = ConfigResource::topic(topic.name.as_str());
        let logs = ended.into_iter().chain([resumed]).map(MetadataRecord::from);
        resource.records(&tiered).map(MetadataRecord::from).chain(logs).collect()
    }
}
