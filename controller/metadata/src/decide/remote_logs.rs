//! The life of a remote log: it starts with `remote.storage.enable`, is `Trashed` while its topic
//! can be undeleted, is `Deleting` once its topic is purged or disables tiering, and ends when a
//! broker reports its purge.

mod identity;
mod kept_uploads;
mod prefixes;
mod restore;

use std::collections::BTreeSet;

use protocol::{
    BrokerId, ErrorCode, TopicId, TopicName,
    api::{
        broker_heartbeat::PurgedRemoteLog,
        manage_remote_logs::{
            FORGET_STORE, ManageRemoteLogsRequest, ManageRemoteLogsResponse, OWN_OBJECTS,
        },
    },
};

pub use self::prefixes::Purge;
pub(super) use self::restore::Restorer;
use super::{Refusal, Settings};
use crate::{
    ClusterImage, ConfigResource, Decision, MetadataRecord, Partition, ResourceType,
    config::{
        InvalidConfig, Layers, Overrides, TopicConfig, affects_remote_limits,
        validate_remote_limits,
    },
    generation::reports::INTERNAL_TOPICS,
    record::{LeaderRecoveryState, RemoteLogRecord, RemoteLogState},
};

/// The most remote logs. Those of deleted topics accumulate while the store is down.
const REMOTE_LOGS_MAX: usize = 200_000;

const CLEANUP_POLICY: &str = "cleanup.policy";
const DEFAULT_CLEANUP_POLICY: &str = "log.cleanup.policy";

impl ClusterImage {
    /// The change to a topic's remote log that its new overrides call for, which have passed
    /// `validate_topic`. The topic is being created if the image lacks it.
    pub(super) fn remote_log_change(
        &self,
        (name, topic_id): (&TopicName, TopicId),
        desired: &Overrides,
        settings: &Settings,
    ) -> Result<Option<RemoteLogRecord>, Refusal> {
        let layers = self.configs().layers(name.as_str(), &settings.static_config);
        let remote = TopicConfig::resolve(&Layers { topic: desired, ..layers }).remote;
        if remote.is_enabled
            && !desired.contains_key(CLEANUP_POLICY)
            && self.any_broker_compacts_by_default(None, settings)
        {
            return Err(InvalidConfig::CompactedRemoteLog.into());
        }
        match (self.remote_logs().active(topic_id), remote.is_enabled) {
            (None, true) => self.new_remote_log(name, topic_id).map(Some),
            (Some(log), false) if remote.deletes_on_disable => {
                Ok(Some(log.in_state(RemoteLogState::Deleting)))
            }
            (Some(_), false) => Err(InvalidConfig::DisablingKeepsRemoteData.into()),
            (None, false) | (Some(_), true) => Ok(None),
        }
    }

    fn new_remote_log(
        &self,
        name: &TopicName,
        topic_id: TopicId,
    ) -> Result<RemoteLogRecord, Refusal> {
        let message = if INTERNAL_TOPICS.contains(&name.as_str()) {
            format!("The internal topic {name} cannot be tiered: its coordinators read local logs.")
        } else if self.remote_logs().iter().len() >= REMOTE_LOGS_MAX {
            format!(
                "The cluster has reached the limit of {REMOTE_LOGS_MAX} remote logs, which \
                 includes those that are being deleted."
            )
        } else {
            return Ok(RemoteLogRecord {
                topic_id,
                generation: self.remote_logs().last(topic_id).map_or(0, |log| log.generation + 1),
                is_since_creation: self.topics().by_id(topic_id).is_none(),
                has_recorded_manifests: true,
                ..RemoteLogRecord::default()
            });
        };
        Err(Refusal::new(ErrorCode::InvalidConfig, message))
    }

    /// Checks the topic defaults among the new overrides of a broker, or of the cluster default.
    pub(super) fn check_remote_defaults(
        &self,
        resource: &ConfigResource,
        desired: &Overrides,
        settings: &Settings,
    ) -> Result<(), Refusal> {
        let current = self.configs().of(resource);
        let is_changed = |key: &str| current.get(key) != desired.get(key);
        if affects_remote_limits(is_changed) {
            let layers = self.configs().layers("", &settings.static_config);
            validate_remote_limits(&match resource.name.is_empty() {
                true => Layers { dynamic_cluster: desired, ..layers },
                false => Layers { dynamic_broker: desired, ..layers },
            })?;
        }
        if !is_changed(DEFAULT_CLEANUP_POLICY)
            || !self.any_broker_compacts_by_default(Some((resource, desired)), settings)
        {
            return Ok(());
        }
        let logs = self.remote_logs().all_active();
        let mut names = logs.filter_map(|log| Some(&self.topics().by_id(log.topic_id)?.name));
        let inherits = |name: &&TopicName| {
            self.configs().get(&ConfigResource::topic(name.as_str()), CLEANUP_POLICY).is_none()
        };
        names.find(inherits).map_or(Ok(()), |name| {
            let message = format!(
                "{} The tiered topic '{name}' inherits {DEFAULT_CLEANUP_POLICY}: set its own \
                 {CLEANUP_POLICY} first.",
                InvalidConfig::CompactedRemoteLog
            );
            Err(Refusal::new(ErrorCode::InvalidConfig, message))
        })
    }

    /// Whether some broker compacts a topic that has no `cleanup.policy` of its own. `changed`
    /// replaces the overrides of one broker, or of the cluster default.
    fn any_broker_compacts_by_default(
        &self,
        changed: Option<(&ConfigResource, &Overrides)>,
        settings: &Settings,
    ) -> bool {
        let changed = changed.map(|(resource, values)| (resource.name.as_str(), values));
        let unchanged = self.configs().of_type(ResourceType::Broker);
        let unchanged = unchanged.filter(|(name, _)| changed.is_none_or(|it| it.0 != *name));
        let mut layers = Layers { static_broker: &settings.static_config, ..Layers::default() };
        let mut brokers = vec![layers.dynamic_broker];
        for (name, values) in unchanged.chain(changed) {
            if name.is_empty() {
                layers.dynamic_cluster = values;
            } else if values.contains_key(DEFAULT_CLEANUP_POLICY) {
                brokers.push(values);
            }
        }
        brokers.into_iter().any(|dynamic_broker| {
            TopicConfig::resolve(&Layers { dynamic_broker, ..layers }).cleanup_policy.compact
        })
    }

    /// Decides a ManageRemoteLogs request.
    pub fn manage_remote_logs(
        &self,
        request: &ManageRemoteLogsRequest,
        cluster_id: &str,
    ) -> Decision<ManageRemoteLogsResponse> {
        let decided = match request.action {
            OWN_OBJECTS => self.own_objects(request.topic_id, &request.prefixes, cluster_id),
            FORGET_STORE => self.forget_store(request.store_id),
            action => Err(format!("The action {action} is unknown.")),
        };
        let mut decision = Decision::unchanged(ManageRemoteLogsResponse::default());
        match decided {
            Ok(_) if request.validate_only => {}
            Ok(records) => decision.records = records,
            Err(message) => {
                decision.response = ManageRemoteLogsResponse {
                    error_code: ErrorCode::InvalidRequest,
                    error_message: Some(message),
                }
            }
        }
        decision
    }

    /// The leader that clients can use. One that still has to compare its log with the bucket serves nothing.
    #[must_use]
    pub fn serving_leader(&self, topic_id: TopicId, partition: &Partition) -> Option<BrokerId> {
        let awaits_bucket = partition.leader_recovery_state == LeaderRecoveryState::Recovering
            && self.remote_logs().active(topic_id).is_some();
        partition.leader.filter(|_| !awaits_bucket)
    }

    /// The records for the purges that a heartbeat reports. A broker repeats a report until its
    /// image shows the result.
    pub(super) fn complete_purges(&self, purged: &[PurgedRemoteLog]) -> Vec<MetadataRecord> {
        let purged: BTreeSet<_> = purged.iter().map(|log| (log.topic_id, log.generation)).collect();
        let complete = |(topic_id, generation)| {
            let log = self.remote_logs().get(topic_id, generation)?;

            (log.state == RemoteLogState::Deleting).then(|| deleted(log).into())
        };
        purged.into_iter().filter_map(complete).collect()
    }
}

fn deleted(&RemoteLogRecord { topic_id, generation, .. }: &RemoteLogRecord) -> RemoteLogRecord {
    RemoteLogRecord { topic_id, generation, state: RemoteLogState::Deleted, ..Default::default() }
}

#[cfg(test)]
mod tests;
