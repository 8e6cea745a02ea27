//! Creates, deletes, lists and describes topics, and adds partitions.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{
    BrokerId, ErrorCode, Message, PartitionIndex, TopicId, TopicName,
    api::{
        create_partitions::{
            CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
        },
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
            RestoreSource,
        },
        delete_topics::{DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest},
    },
};

use super::{Admin, ResourceResult, operation_timeout_ms};
use crate::{error::Error, metadata_cache::Topic};

/// The first DeleteTopics version that supports topic ids.
const DELETE_BY_STATE_FROM: i16 = 6;

/// A topic to create. Unset fields take the cluster's defaults.
///
/// ```
/// use client::{NewTopic, protocol::BrokerId};
///
/// let positions = NewTopic::new("positions").partitions(10).config("retention.ms", "60000");
/// // Two partitions with a manual replica assignment.
/// let placed = NewTopic::new("trucks")
///     .assignments([vec![BrokerId(1), BrokerId(2)], vec![BrokerId(2), BrokerId(3)]]);
/// # let _ = (positions, placed);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewTopic {
    /// The topic name.
    pub name: TopicName,
    /// The number of partitions. `None` uses `assignments` or the cluster's `num.partitions`.
    pub partitions: Option<i32>,
    /// The replication factor. `None` uses `assignments` or the cluster's
    /// `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// The replicas of each partition, preferred leader first. `None` lets the controller choose.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
    /// Configuration overrides.
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    /// A topic with the cluster's defaults.
    #[must_use]
    pub fn new(name: impl Into<TopicName>) -> Self {
        Self {
            name: name.into(),
            partitions: None,
            replication_factor: None,
            assignments: None,
            configs: BTreeMap::new(),
        }
    }

    /// Sets the number of partitions.
    #[must_use]
    pub fn partitions(self, partitions: impl Into<Option<i32>>) -> Self {
        Self { partitions: partitions.into(), ..self }
    }

    /// Sets the replication factor.
    #[must_use]
    pub fn replication_factor(self, replication_factor: impl Into<Option<i16>>) -> Self {
        Self { replication_factor: replication_factor.into(), ..self }
    }

    /// Sets the replicas of each partition, preferred leader first. Brokers reject a topic that
    /// also has a partition count or replication factor.
    #[must_use]
    pub fn assignments(self, assignments: impl IntoIterator<Item = Vec<BrokerId>>) -> Self {
        Self { assignments: Some(assignments.into_iter().collect()), ..self }
    }

    /// Adds a configuration override.
    #[must_use]
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.insert(key.into(), value.into());
        self
    }

    fn creatable(&self) -> CreatableTopic {
        let replicas = self.assignments.iter().flatten();
        let assignments = (0..).map(PartitionIndex).zip(replicas);
        let assignment = |(partition_index, broker_ids): (_, &Vec<_>)| CreatableReplicaAssignment {
            partition_index,
            broker_ids: broker_ids.clone(),
        };
        CreatableTopic {
            name: self.name.clone(),
            num_partitions: self.partitions.unwrap_or(-1),
            replication_factor: self.replication_factor.unwrap_or(-1),
            assignments: assignments.map(assignment).collect(),
            configs: self.configs.iter().map(creatable_config).collect(),
            ..CreatableTopic::default()
        }
    }
}

/// The new partition count of a topic.
///
/// ```
/// use client::{admin::NewPartitions, protocol::BrokerId};
///
/// // Ten in total, placed by the controller.
/// let ten = NewPartitions::from(10);
/// // The same for a topic that has eight, with replicas for the two new partitions.
/// let placed = NewPartitions {
///     assignments: Some(vec![vec![BrokerId(1), BrokerId(2)], vec![BrokerId(2), BrokerId(3)]]),
///     ..ten
/// };
/// # let _ = placed;
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewPartitions {
    /// The total number of partitions, including the existing ones.
    pub count: i32,
    /// The replicas of each new partition, preferred leader first. `None` lets the controller
    /// choose.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

impl From<i32> for NewPartitions {
    fn from(count: i32) -> Self {
        Self { count, assignments: None }
    }
}

/// A result per topic.
pub type TopicResults = BTreeMap<TopicName, Result<(), Error>>;

impl Admin {
    /// Creates topics. With `validate_only`, only checks the request. See [`Admin`] for an example.
    ///
    /// # Errors
    /// If no broker responds. Errors of single topics are in the result.
    pub async fn create_topics(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
    ) -> Result<TopicResults, Error> {
        let results = self.create_topics_with_factors(topics, validate_only).await?;
        Ok(results.into_iter().map(|(name, result)| (name, result.map(drop))).collect())
    }

    /// Like [`Self::create_topics`], and returns each topic's replication factor. That is -1 without
    /// DescribeConfigs on the topic, and from a broker before Kafka 2.4.
    ///
    /// # Errors
    /// If no broker responds. Errors of single topics are in the result.
    pub async fn create_topics_with_factors(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
    ) -> Result<BTreeMap<TopicName, Result<i16, Error>>, Error> {
        self.create(topics.iter().map(NewTopic::creatable).collect(), validate_only).await
    }

    /// Creates a tiered topic that continues a remote log in the cluster's bucket. Only Ottla
    /// supports this: another broker ignores `source`, and creates an empty topic.
    ///
    /// # Errors
    /// If the cluster refuses the topic, or no broker responds.
    pub async fn restore_topic(
        &self,
        topic: &NewTopic,
        source: RestoreSource,
    ) -> Result<(), Error> {
        let creatable = CreatableTopic { restore: source, ..topic.creatable() };
        let mut results = self.create(vec![creatable], false).await?;
        results.remove(&topic.name).expect("every topic has a result").map(drop)
    }

    async fn create(
        &self,
        topics: Vec<CreatableTopic>,
        validate_only: bool,
    ) -> Result<BTreeMap<TopicName, Result<i16, Error>>, Error> {
        let all =
            &CreateTopicsRequest { topics, timeout_ms: operation_timeout_ms(), validate_only };
        let send = |remaining: Vec<TopicName>| async move {
            let mut request = all.clone();
            request.topics.retain(|topic| remaining.contains(&topic.name));
            let results =
                self.call(&request).await?.topics.into_iter().map(|created| ResourceResult {
                    resource: created.name,
                    code: created.error_code,
                    message: created.error_message,
                    value: created.replication_factor,
                });
            Ok(results.collect())
        };
        let names: Vec<_> = all.topics.iter().map(|topic| topic.name.clone()).collect();
        self.call_per_resource(names, subject, send).await
    }

    /// Deletes topics and their data.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let results = admin.delete_topics(&["positions".into()]).await?;
    /// assert!(results.values().all(Result::is_ok));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds. Errors of single topics are in the result.
    pub async fn delete_topics(&self, topics: &[TopicName]) -> Result<TopicResults, Error> {
        let send = |remaining: Vec<TopicName>| async move {
            let connection = self.cluster.any().await?;
            let version = connection.version_of::<DeleteTopicsRequest>()?;
            let mut request =
                DeleteTopicsRequest { timeout_ms: operation_timeout_ms(), ..Default::default() };
            if version >= DELETE_BY_STATE_FROM {
                let state = |name| DeleteTopicState { name: Some(name), ..Default::default() };
                request.topics = remaining.into_iter().map(state).collect();
            } else {
                request.topic_names = remaining;
            }
            let results = connection.call_at(&request, version).await?.responses.into_iter();
            let named = results.filter_map(|r| Some((r.name?, r.error_code, r.error_message)));
            Ok(named.map(|(name, code, message)| resource_result(name, code, message)).collect())
        };
        let results = self.call_per_resource(topics.iter().cloned(), subject, send).await?;
        topics.iter().for_each(|topic| self.cluster.invalidate(topic));
        Ok(results)
    }

    /// Deletes topics by id, so that a topic re-created under the same name is not affected.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let positions = admin.describe_topic(&"positions".into()).await?;
    /// let ids: Vec<_> = positions.id.into_iter().collect();
    /// admin.delete_topics_by_id(&ids).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds, or it does not support topic ids ([`Error::UnsupportedVersion`]).
    /// Errors of single topics are in the result.
    pub async fn delete_topics_by_id(
        &self,
        topics: &[TopicId],
    ) -> Result<BTreeMap<TopicId, Result<(), Error>>, Error> {
        let send = |remaining: Vec<TopicId>| async move {
            let connection = self.cluster.any().await?;
            let versions = DELETE_BY_STATE_FROM..=*DeleteTopicsRequest::VERSIONS.end();
            let version = connection.version_within::<DeleteTopicsRequest>(versions)?;
            let state = |topic_id| DeleteTopicState { topic_id, ..Default::default() };
            let request = DeleteTopicsRequest {
                topics: remaining.into_iter().map(state).collect(),
                timeout_ms: operation_timeout_ms(),
                ..Default::default()
            };
            let results = connection.call_at(&request, version).await?.responses;
            results.iter().filter_map(|r| r.name.as_ref()).for_each(|name| {
                self.cluster.invalidate(name);
            });
            let to_result = |r: DeletableTopicResult| {
                resource_result(r.topic_id, r.error_code, r.error_message)
            };
            Ok(results.into_iter().map(to_result).collect())
        };
        self.call_per_resource(topics.iter().copied(), |id| format!("topic id {id}"), send).await
    }

    /// Increases the partition counts of topics, which changes the partition of most keys. With
    /// `validate_only`, only checks the request.
    ///
    /// ```no_run
    /// use std::collections::BTreeMap;
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let wanted = BTreeMap::from([("positions".into(), 20)]);
    /// let results = admin.create_partitions(&wanted, false).await?;
    /// assert!(results.values().all(Result::is_ok));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds. Errors of single topics are in the result.
    pub async fn create_partitions<N>(
        &self,
        topics: &BTreeMap<TopicName, N>,
        validate_only: bool,
    ) -> Result<TopicResults, Error>
    where
        N: Clone + Into<NewPartitions>,
    {
        let to_request_topic = |name: TopicName| {
            let NewPartitions { count, assignments } = topics[&name].clone().into();
            let assignment = |broker_ids| CreatePartitionsAssignment { broker_ids };
            let assignments = assignments.map(|all| all.into_iter().map(assignment).collect());
            CreatePartitionsTopic { name, count, assignments }
        };
        let send = |remaining: Vec<TopicName>| async move {
            let request = CreatePartitionsRequest {
                topics: remaining.into_iter().map(to_request_topic).collect(),
                timeout_ms: operation_timeout_ms(),
                validate_only,
            };
            let results = self.call(&request).await?.results.into_iter();
            Ok(results.map(|r| resource_result(r.name, r.error_code, r.error_message)).collect())
        };
        let results = self.call_per_resource(topics.keys().cloned(), subject, send).await?;
        topics.keys().for_each(|topic| self.cluster.invalidate(topic));
        Ok(results)
    }

    /// Lists all topics.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// for topic in admin.list_topics().await? {
    ///     println!("{} has {} partitions", topic.name, topic.partitions.len());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn list_topics(&self) -> Result<Vec<Arc<Topic>>, Error> {
        self.cluster.retry(|| self.cluster.all_topics()).await
    }

    /// Fetches the current metadata of topics, without auto-creating them.
    ///
    /// # Errors
    /// If no broker responds. Errors of single topics are in the result.
    pub async fn describe_topics(
        &self,
        names: &[TopicName],
    ) -> Result<BTreeMap<TopicName, Result<Arc<Topic>, Error>>, Error> {
        names.iter().for_each(|name| self.cluster.invalidate(name));
        let send = |remaining: Vec<TopicName>| async move {
            let errors = self.cluster.refresh_with(&remaining, false).await?;
            let described = |resource: TopicName| {
                let value = self.cluster.cached_topic(&resource);
                let unknown = match value {
                    Some(_) => ErrorCode::None,
                    None => ErrorCode::LeaderNotAvailable,
                };
                let code = errors.get(&resource).copied().unwrap_or(unknown);
                ResourceResult { resource, code, message: None, value }
            };
            Ok(remaining.into_iter().map(described).collect())
        };
        let results =
            self.call_per_resource(names.iter().cloned(), subject, send).await?.into_iter();
        let known = |topic: Option<Arc<Topic>>| topic.expect("a topic without an error is cached");
        Ok(results.map(|(name, result)| (name, result.map(known))).collect())
    }

    /// Fetches the current metadata of one topic.
    ///
    /// # Errors
    /// If the topic does not exist, or no broker responds.
    pub async fn describe_topic(&self, name: &TopicName) -> Result<Arc<Topic>, Error> {
        let mut topics = self.describe_topics(std::slice::from_ref(name)).await?;
        topics.remove(name).expect("every topic has a result")
    }
}

fn resource_result<K>(
    resource: K,
    code: ErrorCode,
    message: Option<String>,
) -> ResourceResult<K, ()> {
    ResourceResult { resource, code, message, value: () }
}

fn subject(name: &TopicName) -> String {
    format!("topic {name}")
}

fn creatable_config((name, value): (&String, &String)) -> CreatableTopicConfig {
    CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) }
}
