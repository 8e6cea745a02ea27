//! Reads and writes of committed offsets and topic configurations.
//!
//! Each write is one request. `Admin` would retry it, and an attempt that timed out could then
//! overwrite a later value although the operation had completed.

use std::collections::BTreeMap;

use client::{Cluster, Connection, Error, cluster::Pool};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Message as _, Offset, PartitionIndex, TopicName,
    api::{
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, RESOURCE_TOPIC},
        find_coordinator::{FindCoordinatorRequest, KEY_GROUP},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
        },
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic},
    },
};

use super::{Failure, by_error, no_effect};

/// The last version of OffsetCommit and of OffsetFetch that names its topics.
const BY_NAME_MAX: i16 = 9;

/// The partition whose committed offset is a register.
const PARTITION: PartitionIndex = PartitionIndex(0);

/// The connections of one session. A coordinator stays cached for the session's life, so that a
/// deposed one keeps getting requests for as long as it serves them.
pub(super) struct Registers {
    cluster: Cluster,
    pool: Pool,
    coordinators: BTreeMap<String, BrokerId>,
}

impl Registers {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self { pool: Pool::new(cluster.clone()), cluster, coordinators: BTreeMap::new() }
    }

    pub(super) async fn commit_offset(
        &mut self,
        group: &str,
        topic: &TopicName,
        offset: i64,
    ) -> Result<(), Failure> {
        let connection = self.coordinator(group).await.map_err(no_effect)?;
        let versions = *OffsetCommitRequest::VERSIONS.start()..=BY_NAME_MAX;
        let version =
            connection.version_within::<OffsetCommitRequest>(versions).map_err(no_effect)?;
        let partitions = vec![OffsetCommitRequestPartition {
            partition_index: PARTITION,
            committed_offset: Offset(offset),
            committed_leader_epoch: LeaderEpoch(-1),
            committed_metadata: Some(String::new()),
        }];
        let topic =
            OffsetCommitRequestTopic { name: topic.clone(), partitions, ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: group.into(),
            topics: vec![topic],
            ..Default::default()
        };
        let response = connection.call_at(&request, version).await.map_err(failed_write)?;
        let result = response.topics.first().and_then(|topic| topic.partitions.first());
        check(result.map(|result| result.error_code), group, None).map_err(failed_write)
    }

    pub(super) async fn fetch_offset(
        &mut self,
        group: &str,
        topic: &TopicName,
    ) -> Result<Option<i64>, Failure> {
        let connection = self.coordinator(group).await.map_err(no_effect)?;
        let versions = *OffsetFetchRequest::VERSIONS.start()..=BY_NAME_MAX;
        let version =
            connection.version_within::<OffsetFetchRequest>(versions).map_err(no_effect)?;
        let topics = Some(vec![OffsetFetchRequestTopic {
            name: topic.clone(),
            partition_indexes: vec![PARTITION],
            ..Default::default()
        }]);
        let request = OffsetFetchRequest {
            group_id: group.into(),
            topics: topics.clone(),
            groups: vec![OffsetFetchRequestGroup {
                group_id: group.into(),
                topics,
                ..Default::default()
            }],
            require_stable: false,
        };
        let mut response = connection.call_at(&request, version).await.map_err(no_effect)?;
        let (code, topics) = match response.groups.pop() {
            Some(entry) => (entry.error_code, entry.topics),
            None => (response.error_code, response.topics),
        };
        check(Some(code), group, None).map_err(no_effect)?;
        let result = topics.first().and_then(|topic| topic.partitions.first());
        check(result.map(|result| result.error_code), group, None).map_err(no_effect)?;
        Ok(result.map(|result| result.committed_offset.0).filter(|offset| *offset >= 0))
    }

    pub(super) async fn alter_config(
        &self,
        topic: &str,
        key: &str,
        value: &str,
    ) -> Result<(), Failure> {
        let connection = self.cluster.any().await.map_err(no_effect)?;
        let config = AlterableConfig {
            name: key.to_owned(),
            config_operation: SET,
            value: Some(value.to_owned()),
        };
        let resource = AlterConfigsResource {
            resource_type: RESOURCE_TOPIC,
            resource_name: topic.to_owned(),
            configs: vec![config],
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let result = connection.call(&request).await.map_err(failed_write)?.responses.pop();
        let code = result.as_ref().map(|result| result.error_code);
        check(code, topic, result.and_then(|result| result.error_message)).map_err(failed_write)
    }

    pub(super) async fn describe_configs(
        &self,
        topic: &str,
        keys: &[&str],
    ) -> Result<BTreeMap<String, String>, Failure> {
        let connection = self.cluster.any().await.map_err(no_effect)?;
        let resource = DescribeConfigsResource {
            resource_type: RESOURCE_TOPIC,
            resource_name: topic.to_owned(),
            configuration_keys: Some(keys.iter().map(|key| (*key).to_owned()).collect()),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let result = connection.call(&request).await.map_err(no_effect)?.results.pop();
        let code = result.as_ref().map(|result| result.error_code);
        let result = result.unwrap_or_default();
        check(code, topic, result.error_message).map_err(no_effect)?;
        Ok(result.configs.into_iter().filter_map(|it| Some((it.name, it.value?))).collect())
    }

    async fn coordinator(&mut self, group: &str) -> Result<Connection, Error> {
        let id = match self.coordinators.get(group) {
            Some(id) => *id,
            None => find_coordinator(&self.cluster, KEY_GROUP, group).await?,
        };
        self.coordinators.insert(group.to_owned(), id);
        self.pool.connection(id).await
    }
}

/// Sends one FindCoordinator request.
pub(crate) async fn find_coordinator(
    cluster: &Cluster,
    key_type: i8,
    key: &str,
) -> Result<BrokerId, Error> {
    let coordinator_keys = vec![key.to_owned()];
    let request = FindCoordinatorRequest { key: key.to_owned(), key_type, coordinator_keys };
    let mut response = cluster.any().await?.call(&request).await?;
    let (id, code, message) = match response.coordinators.pop() {
        Some(found) => (found.node_id, found.error_code, found.error_message),
        None => (response.node_id, response.error_code, response.error_message),
    };
    check(Some(code), &format!("the coordinator of {key}"), message)?;
    Ok(id)
}

/// Turns an error code into an error. `None` stands for a response that lacks the resource.
fn check(code: Option<ErrorCode>, subject: &str, message: Option<String>) -> Result<(), Error> {
    match code.unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None => Ok(()),
        code => {
            Err(Error::Answer { subject: subject.into(), code, message: message.map(Into::into) })
        }
    }
}

/// The failure of a write that was sent. It is definite only with a code that a broker returns
/// before it writes. NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE and NOT_CONTROLLER also follow a
/// write whose replication was interrupted.
fn failed_write(error: Error) -> Failure {
    let is_definite = error.is_authorization_failure()
        || matches!(
            error.code(),
            Some(
                ErrorCode::CoordinatorLoadInProgress
                    | ErrorCode::InvalidConfig
                    | ErrorCode::PolicyViolation
            )
        );
    by_error(error).with_doubt(!is_definite)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::Severity;

    fn failure(code: Option<ErrorCode>) -> Failure {
        failed_write(check(code, "group", None).unwrap_err())
    }

    #[test]
    fn write_is_in_doubt_unless_the_broker_refused_it_before_writing() {
        use ErrorCode::{CoordinatorNotAvailable, NotController, NotCoordinator, RequestTimedOut};
        for code in [NotCoordinator, CoordinatorNotAvailable, NotController, RequestTimedOut] {
            assert!(failure(Some(code)).in_doubt, "{code}");
        }
        assert!(failure(None).in_doubt && failed_write(Error::Closed).in_doubt);
        assert!(!failure(Some(ErrorCode::CoordinatorLoadInProgress)).in_doubt);
        let denied = failure(Some(ErrorCode::GroupAuthorizationFailed));
        assert_eq!((denied.in_doubt, denied.severity), (false, Severity::Refused));
    }
}
