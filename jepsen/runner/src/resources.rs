//! Creates the topics of a run, waits until the cluster can serve it, and removes its topics and
//! groups. Nothing is listed or matched by name: only the names that the run chose are touched.

mod share_group;

use std::{collections::BTreeSet, time::Duration};

use client::{Admin, Cluster, NewTopic};
use protocol::{
    ErrorCode, GroupId, TopicName,
    api::find_coordinator::{KEY_GROUP, KEY_TRANSACTION},
};
use tokio::time::{sleep, timeout};

use crate::{
    context::Context,
    error::Error,
    names::key_count,
    options::{Options, Workload},
    session::find_coordinator,
    workload::{CONFIG_BASE, MARKER_KEY, REGISTER_KEY},
};

/// Longer than the session timeout of consumer and share groups, for which a lost member keeps its
/// group from being deleted.
const WAIT_MAX: Duration = Duration::from_secs(60);

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Removed records would look like lost ones, so these override the cluster's defaults.
const KEEP_ALL_RECORDS: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")];

/// The topics and groups that may exist because of the run.
#[derive(Debug)]
pub(crate) struct Resources {
    cluster: Cluster,
    topics: BTreeSet<TopicName>,
    groups: BTreeSet<GroupId>,
    /// The share group, while it may have a configuration.
    configured_group: Option<String>,
}

/// Fills in the replication factor and the topic configurations that the user has not chosen.
pub(crate) fn complete_options(options: &mut Options, broker_count: usize) {
    let fitting = i16::try_from(broker_count).map_or(3, |count| count.min(3));
    let replicas = *options.replication_factor.get_or_insert(fitting);
    let min_isr = ("min.insync.replicas", if replicas >= 3 { "2" } else { "1" });
    for (key, value) in KEEP_ALL_RECORDS.into_iter().chain([min_isr]) {
        options.topic_configs.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }
}

pub(crate) fn new_topics(context: &Context) -> Vec<NewTopic> {
    let Context { options, names, .. } = context;
    let mut topics = Vec::new();
    for &workload in &options.workloads {
        for name in names.topics(workload) {
            let mut topic = NewTopic::new(name).replication_factor(options.replication_factor);
            topics.push(match workload {
                Workload::Offsets => topic.partitions(1),
                Workload::Configs => topic
                    .partitions(1)
                    .config(REGISTER_KEY, CONFIG_BASE.to_string())
                    .config(MARKER_KEY, CONFIG_BASE.to_string()),
                _ => {
                    topic.configs.clone_from(&options.topic_configs);
                    topic.partitions(key_count(workload))
                }
            });
        }
    }
    topics
}

impl Resources {
    pub(crate) fn new(cluster: Cluster) -> Self {
        Self { cluster, topics: BTreeSet::new(), groups: BTreeSet::new(), configured_group: None }
    }

    /// Creates the topics. After an error, some may exist all the same.
    pub(crate) async fn create(&mut self, topics: &[NewTopic]) -> Result<(), Error> {
        self.topics.extend(topics.iter().map(|topic| topic.name.clone()));
        let mut outcome = Ok(());
        for (name, result) in Admin::new(self.cluster.clone()).create_topics(topics, false).await? {
            match result {
                Ok(()) => {}
                // The name is random, so an earlier attempt of this request has created it.
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                Err(error) => {
                    if error.is_authorization_failure() {
                        self.topics.remove(&name);
                    }
                    outcome = outcome.and(Err(error.into()));
                }
            }
        }
        outcome
    }

    pub(crate) async fn configure_share_group(&mut self, group: String) -> Result<(), Error> {
        let result = share_group::configure(&Admin::new(self.cluster.clone()), &group).await;
        let is_refused = result.as_ref().is_err_and(|error| {
            is_final(error)
                || matches!(
                    error.code(),
                    Some(ErrorCode::InvalidConfig | ErrorCode::InvalidRequest)
                )
        });
        self.configured_group = (!is_refused).then_some(group);
        result.map_err(|error| Error::Run(format!("can't configure the share group: {error}")))
    }

    /// Waits for the partition leaders and the coordinators, whose internal topics the first
    /// FindCoordinator may have to create.
    pub(crate) async fn wait_until_ready(&self, context: &Context) -> Result<(), Error> {
        let mut problem = "no response".to_owned();
        let waiting = async {
            loop {
                match self.check_ready(context).await {
                    Err(error) if error.is_retriable() => problem = error.to_string(),
                    result => return result,
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        let result = timeout(WAIT_MAX, Box::pin(waiting)).await;
        let late =
            |_| Error::Run(format!("the cluster is not ready after {WAIT_MAX:?}: {problem}"));
        Ok(result.map_err(late)??)
    }

    async fn check_ready(&self, context: &Context) -> Result<(), client::Error> {
        for name in &self.topics {
            let topic = Admin::new(self.cluster.clone()).describe_topic(name).await?;
            if topic.partitions.values().any(|partition| partition.leader.is_none()) {
                let (subject, code) = (name.as_str().into(), ErrorCode::LeaderNotAvailable);
                return Err(client::Error::Answer { subject, code, message: None });
            }
        }
        for group in context.names.groups(&context.options.workloads) {
            find_coordinator(&self.cluster, KEY_GROUP, &group).await?;
        }
        if context.options.workloads.contains(&Workload::Transactions) {
            let id = context.names.transactional_id(jepsen::Thread(0));
            find_coordinator(&self.cluster, KEY_TRANSACTION, &id).await?;
        }
        if let Some(group) = &self.configured_group {
            share_group::check_configured(&self.cluster, group).await?;
        }
        Ok(())
    }

    /// Adds groups that the workloads are about to create.
    pub(crate) fn add_groups(&mut self, groups: Vec<String>) {
        self.groups.extend(groups.into_iter().map(GroupId::from));
    }

    /// Deletes the topics, and then the groups: a delayed commit cannot bring back a group once its
    /// topic is gone. The error names the topics and groups that are left.
    pub(crate) async fn remove(mut self) -> Result<(), String> {
        let mut problem = "no response".to_owned();
        let removing = async {
            loop {
                let errors = self.try_remove().await;
                let Some(first) = errors.first() else { return };
                problem = first.to_string();
                if errors.iter().all(is_final) {
                    return;
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        let _elapsed = timeout(WAIT_MAX, Box::pin(removing)).await;
        let topics = self.topics.iter().map(|name| format!("topic {name}"));
        let groups = self.groups.iter().map(|name| format!("group {name}"));
        let configs =
            self.configured_group.iter().map(|name| format!("the configuration of {name}"));
        let left: Vec<_> = topics.chain(groups).chain(configs).collect();
        if left.is_empty() {
            return Ok(());
        }
        Err(format!("can't delete {}: {problem}", left.join(", ")))
    }

    /// Makes one attempt, and returns its errors.
    async fn try_remove(&mut self) -> Vec<client::Error> {
        let (admin, mut errors) = (Admin::new(self.cluster.clone()), Vec::new());
        let topics: Vec<_> = self.topics.iter().cloned().collect();
        let results = match admin.delete_topics(&topics).await {
            Ok(results) => results,
            Err(error) => return vec![error],
        };
        for (name, result) in results {
            match result {
                Err(error) if error.code() != Some(ErrorCode::UnknownTopicOrPartition) => {
                    errors.push(error);
                }
                _ => _ = self.topics.remove(&name),
            }
        }
        let groups: Vec<_> = self.groups.iter().cloned().collect();
        for (name, result) in admin.delete_consumer_groups(&groups).await {
            match result {
                Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => {
                    errors.push(error)
                }
                _ => _ = self.groups.remove(&name),
            }
        }
        if let Some(group) = &self.configured_group {
            match share_group::remove_configs(&admin, group).await {
                Ok(()) => self.configured_group = None,
                Err(error) => errors.push(error),
            }
        }
        errors
    }
}

/// Whether another attempt to delete would fail in the same way.
fn is_final(error: &client::Error) -> bool {
    error.is_authorization_failure()
        || error.is_security_failure()
        || matches!(error, client::Error::UnsupportedVersion { .. })
        || error.code() == Some(ErrorCode::TopicDeletionDisabled)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn completed(mut options: Options, brokers: usize) -> (Option<i16>, String) {
        complete_options(&mut options, brokers);
        assert_eq!(options.topic_configs["retention.ms"], "-1");
        (options.replication_factor, options.topic_configs["min.insync.replicas"].clone())
    }

    #[test]
    fn defaults_fit_the_cluster_and_yield_to_the_user() {
        assert_eq!(completed(Options::default(), 1), (Some(1), "1".to_owned()));
        assert_eq!(completed(Options::default(), 7), (Some(3), "2".to_owned()));
        let topic_configs = [("min.insync.replicas".to_owned(), "1".to_owned())].into();
        let chosen = Options { replication_factor: Some(5), topic_configs, ..Options::default() };
        assert_eq!(completed(chosen, 7), (Some(5), "1".to_owned()));
    }
}
