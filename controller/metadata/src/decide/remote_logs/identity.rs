//! The record of the cluster's object store, and of the partitions that have a manifest in it. With both, a leader tells
//! a new remote log from one that its store lacks.

use std::collections::BTreeMap;

use protocol::{
    LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid,
    api::report_manifests::{ManifestReport, ReportManifestsRequest, ReportManifestsResponse},
};

use super::deleted;
use crate::{
    ClusterImage, ConfigResource, Decision, MetadataRecord,
    config::Overrides,
    generation::advance::advanced_epoch,
    record::{PartitionChangeRecord, RecordedManifest, RemoteLogRecord},
};

impl ClusterImage {
    /// `None` unless a manifest of the partition's active remote log is recorded. Otherwise the lowest log start offset.
    #[must_use]
    pub fn recorded_log_start(&self, key: (TopicId, PartitionIndex)) -> Option<Offset> {
        self.recorded_manifest(key).map(|recorded| recorded.log_start_offset)
    }

    /// Whether the partition's leader has reported another history in the bucket, which is not settled.
    #[must_use]
    pub fn has_other_history(&self, key: (TopicId, PartitionIndex)) -> bool {
        self.recorded_manifest(key).is_some_and(|recorded| recorded.has_other_history)
    }

    /// The first leader epoch whose records were taken without a comparison with the bucket, if none has followed.
    #[must_use]
    pub fn uncompared_from(&self, key: (TopicId, PartitionIndex)) -> Option<LeaderEpoch> {
        Some(self.recorded_manifest(key)?.uncompared_from).filter(|epoch| epoch.0 >= 0)
    }

    /// The partition's record after a report of its leader.
    fn reported_manifest(&self, report: &ManifestReport) -> Option<RecordedManifest> {
        let key = (report.topic_id, report.partition_index);
        let (recorded, uncompared_from) = (self.recorded_manifest(key), self.uncompared_from(key));

        if report.is_uncompared {
            let uncompared_from = uncompared_from.unwrap_or(report.leader_epoch);
            return recorded.map(|known| RecordedManifest { uncompared_from, ..known });
        }

        let start = report.log_start_offset;
        Some(RecordedManifest {
            generation: report.generation,
            log_start_offset: recorded.map_or(start, |known| known.log_start_offset.max(start)),
            has_other_history: report.has_other_history,
            uncompared_from: uncompared_from.filter(|_| !report.is_compared).unwrap_or_default(),
        })
    }

    fn recorded_manifest(
        &self,
        (topic_id, index): (TopicId, PartitionIndex),
    ) -> Option<RecordedManifest> {
        let recorded = self.topics().partition(topic_id, index)?.manifest.as_deref()?;
        (self.remote_logs().active(topic_id)?.generation == recorded.generation)
            .then_some(*recorded)
    }

    /// Decides a ReportManifests request. The first one determines the store.
    pub fn report_manifests(
        &self,
        request: &ReportManifestsRequest,
    ) -> Decision<ReportManifestsResponse> {
        let &ReportManifestsRequest { broker_id, broker_epoch, store_id, .. } = request;
        let error_code = self.check_broker_epoch(broker_id, broker_epoch).err().unwrap_or_default();
        let mut decision = Decision::unchanged(ReportManifestsResponse { error_code });
        let is_own_store = self.remote_logs().store_id().is_none_or(|id| id == store_id);
        if !error_code.is_none() || !is_own_store {
            return decision;
        }
        decision.records.extend(self.kept_uploads_change(request).map(MetadataRecord::from));

        let mut identified = BTreeMap::new();
        let mut retentions = BTreeMap::new();
        for report in &request.partitions {
            let (topic_id, partition) = (report.topic_id, report.partition_index);
            let leads = self.topics().partition(topic_id, partition).is_some_and(|it| {
                it.leader == Some(broker_id) && it.leader_epoch == report.leader_epoch
            });
            let log = self
                .remote_logs()
                .active(topic_id)
                .filter(|it| leads && it.generation == report.generation);
            let Some(log) = log else { continue };
            if log.store_id != store_id && !report.is_uncompared {
                identified.insert(topic_id, log);
            }

            let manifest = self.reported_manifest(report);
            if manifest != self.recorded_manifest((topic_id, partition)) {
                decision.records.push(
                    PartitionChangeRecord { topic_id, partition, manifest, ..Default::default() }
                        .into(),
                );
            }

            // Rolled-back metadata would repeat the epochs that name the bucket's objects.
            let epoch = report.leader_epoch_min;
            if epoch > report.leader_epoch && advanced_epoch(epoch.0, 0).is_some() {
                let change = PartitionChangeRecord {
                    topic_id,
                    partition,
                    leader: Some(broker_id),
                    leader_epoch_min: Some(epoch),
                    ..PartitionChangeRecord::default()
                };
                decision.records.push(change.into());
            }
            self.raise_retention(report, &mut retentions);
        }
        for (topic, raised) in &retentions {
            decision.records.extend(topic.records(raised).map(MetadataRecord::from));
        }
        for log in identified.into_values() {
            decision
                .records
                .push(RemoteLogRecord { store_id, ..RemoteLogRecord::clone(log) }.into());
        }
        decision
    }

    /// Adds the overrides that a report asks for to `raised`. The manifests of a topic may differ, and the longest
    /// retention stays.
    fn raise_retention(
        &self,
        report: &ManifestReport,
        raised: &mut BTreeMap<ConfigResource, Overrides>,
    ) {
        let limits = [
            ("retention.ms", report.retention_ms_min),
            ("retention.bytes", report.retention_bytes_min),
        ];
        for (name, limit) in limits.into_iter().filter(|(_, limit)| *limit > 0 || *limit == -1) {
            let Some(topic) = self.topics().by_id(report.topic_id) else { return };
            let resource = ConfigResource::topic(topic.name.as_str());
            let stored = self.configs().get(&resource, name);
            let overrides = raised.entry(resource.clone()).or_default();

            let current = overrides.get(name).map(String::as_str).or(stored);
            let current = current.and_then(|value| value.trim().parse::<i64>().ok());
            if current.is_none_or(|current| current >= 0 && (limit == -1 || limit > current)) {
                overrides.insert(name.to_owned(), limit.to_string());
            }
        }
    }

    /// Ends all remote logs without a purge, and gives each tiered topic a new one.
    pub(super) fn forget_store(&self, store_id: Uuid) -> Result<Vec<MetadataRecord>, String> {
        let logs = self.remote_logs();
        if logs.store_id() != Some(store_id) && !logs.has_unidentified_store() {
            return Err("The cluster has no tiered records in that object store.".to_owned());
        }
        let successors = logs.all_active().chain(logs.all_trashed()).map(|log| RemoteLogRecord {
            topic_id: log.topic_id,
            state: log.state,
            generation: log.generation + 1,
            has_recorded_manifests: true,
            trashed_in: log.trashed_in.clone(),
            ..RemoteLogRecord::default()
        });
        Ok(logs
            .iter()
            .map(|log| deleted(log))
            .chain(successors)
            .map(MetadataRecord::from)
            .collect())
    }
}
