//! The requests of a restore to the new cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::{
    Admin, Cluster, ConfigResource, Isolation, NewTopic, OffsetAndMetadata, OffsetSpec,
    connection::api_versions_request,
};
use metadata::{
    MetadataRecord, MetadataVersion,
    record::{LeaderRecoveryState, RemoteLogRecord, RemoteLogState},
};
use protocol::{
    BrokerId, ErrorCode, GroupId, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid,
    api::{
        create_topics::SourcePartition,
        manage_remote_logs::{ManageRemoteLogsRequest, OWN_OBJECTS},
    },
};
use tiering::restore::{OffsetPlan, TopicPlan};
use tokio::time::sleep;

use crate::{
    Error,
    cluster::{describe_cluster, describe_metadata, manage_remote_logs},
    connect::Connect,
    offset_lookup::{OffsetLookup, Offsets},
    setting::Setting,
};

const ENABLE_KEY: &str = "remote.log.storage.system.enable";
const URL_KEY: &str = "ottla.remote.storage.url";

/// The pause between lookups while a leader loads its manifest.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The most offsets in one commit. With 4 KiB of metadata each, they fit a batch of 1 MiB.
const COMMIT_OFFSETS_MAX: usize = 200;

/// The cluster into which topics are restored.
#[derive(Debug)]
pub struct RestoreTarget {
    connect: Connect,
    pub(super) cluster: Cluster,
    pub(super) serving_at_start: usize,
    admin: Admin,
    cluster_id: String,
    broker_count: usize,
    /// The topics that existed when the command started.
    topics: BTreeMap<TopicName, Option<TopicId>>,
}

/// The remote logs of the new cluster at one moment. The default has none.
#[derive(Debug, Default)]
pub struct TargetLogs {
    /// By prefix.
    logs: BTreeMap<String, RemoteLogRecord>,
    owned: BTreeSet<String>,
    topic_ids: BTreeSet<TopicId>,
    /// The number of partitions that do not wait for the bucket.
    pub(super) serving: usize,
}

impl TargetLogs {
    /// Whether the objects under a prefix are the new cluster's own.
    #[must_use]
    pub fn writes(&self, prefix: &str) -> bool {
        self.logs.contains_key(prefix)
    }

    /// Whether the new cluster may delete the objects under another's prefix.
    #[must_use]
    pub fn owns(&self, prefix: &str) -> bool {
        self.owned.contains(prefix)
    }

    /// The prefixes that existing topics were restored from, each with the restored ranges.
    pub fn sources(&self) -> impl Iterator<Item = (&str, Option<&[SourcePartition]>)> {
        self.active()
            .filter_map(|log| Some((log.source.as_deref()?, log.source_partitions.as_deref())))
    }

    /// Whether the new cluster has a topic.
    #[must_use]
    pub fn has_topic(&self, id: TopicId) -> bool {
        self.topic_ids.contains(&id)
    }

    /// The id by which the new cluster knows its store.
    #[must_use]
    pub fn store_id(&self) -> Option<Uuid> {
        self.logs.values().map(|log| log.store_id).find(|id| *id != Uuid::ZERO)
    }

    fn active(&self) -> impl Iterator<Item = &RemoteLogRecord> {
        self.logs.values().filter(|log| log.state == RemoteLogState::Active)
    }
}

/// The result of restoring a group's offsets.
pub(super) enum GroupResult {
    /// The group has an offset in each partition. It keeps these, which it had before.
    Committed { kept: BTreeMap<TopicPartition, OffsetAndMetadata> },
    /// The group has members, whose commits would overwrite the offsets.
    HasMembers,
}

impl RestoreTarget {
    pub(super) async fn connect(connect: &Connect, url: &str) -> Result<Self, Error> {
        let cluster = connect.cluster(false).await?;
        let admin = Admin::new(cluster.clone());
        for broker in &cluster.brokers() {
            check_store(&admin, broker.id, url).await?;
        }
        check_metadata_version(&cluster).await?;
        let topics = admin.list_topics().await?;
        // A broker that is down for a moment must not cost the topics a replica.
        let registered = describe_cluster(&cluster, false).await?.brokers;

        let mut target = Self {
            connect: connect.clone(),
            cluster,
            serving_at_start: 0,
            cluster_id: admin.describe_cluster().await?.cluster_id,
            admin,
            broker_count: registered.len(),
            topics: topics.iter().map(|topic| (topic.name.clone(), topic.id)).collect(),
        };
        target.serving_at_start = target.remote_logs().await?.serving;
        Ok(target)
    }

    /// The cluster's id.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Whether the cluster had this topic when the command started.
    #[must_use]
    pub fn has_topic(&self, name: &TopicName, id: TopicId) -> bool {
        self.topics.get(name) == Some(&Some(id))
    }

    /// The cluster's current remote logs.
    ///
    /// # Errors
    /// The cluster does not respond.
    pub async fn remote_logs(&self) -> Result<TargetLogs, Error> {
        let mut found = TargetLogs::default();
        for record in
            Box::pin(self.connect.within(describe_metadata(&self.cluster, None))).await?.records
        {
            match record {
                MetadataRecord::RemoteLog(log) if log.state != RemoteLogState::Deleted => {
                    found.owned.extend(log.owned.iter().cloned());
                    found.logs.insert(log.prefix(&self.cluster_id), log);
                }
                MetadataRecord::Partition(it) => {
                    found.topic_ids.insert(it.topic_id);
                    found.serving +=
                        usize::from(it.leader_recovery_state == LeaderRecoveryState::Recovered);
                }
                _ => {}
            }
        }
        Ok(found)
    }

    /// A second run applies no config: the records that the first one has let expire would not return.
    pub(super) async fn check_configs(
        &self,
        name: &TopicName,
        wanted: &[Setting],
    ) -> Result<(), Error> {
        let configs = self.admin.describe_configs(&ConfigResource::Topic(name.clone())).await?;
        let differs = |wanted: &&Setting| {
            !configs.iter().any(|it| (it.name.as_str(), it.value.as_deref()) == wanted.as_pair())
        };
        let Some(Setting { key, .. }) = wanted.iter().find(differs) else { return Ok(()) };
        let error = Error::Cluster(format!("topic {name} is already restored, with another {key}"));
        Err(error.with_tip("change it with `ottla topic alter`; if it does not own the old objects, you can also delete it and restore it again"))
    }

    pub(super) async fn own_objects(&self, topic: &TopicPlan) -> Result<(), Error> {
        let described = describe_metadata(&self.cluster, Some(vec![topic.name.clone()])).await?;
        let topic_id = described.partitions().next().map(|(_, it)| it.topic_id).unwrap_or_default();
        let request = ManageRemoteLogsRequest {
            action: OWN_OBJECTS,
            topic_id,
            prefixes: topic.owned.clone(),
            ..Default::default()
        };
        manage_remote_logs(&self.cluster.any().await?, &request).await
    }

    pub(super) fn broker_count(&self) -> i16 {
        i16::try_from(self.broker_count).unwrap_or(i16::MAX)
    }

    /// Creates the topic unless an earlier run has, and checks its offsets. Returns its log start offsets.
    pub(super) async fn restore_topic(
        &self,
        topic: &TopicPlan,
        replication_factor: i16,
    ) -> Result<Offsets, Error> {
        if !topic.is_restored {
            self.create(topic, replication_factor).await?;
        }
        let at = |index| TopicPartition { topic: topic.name.clone(), partition: index };
        let partitions: Vec<_> =
            (0..).map(PartitionIndex).map(at).take(topic.partitions.len()).collect();
        let ends = self.offsets_once_led(&partitions, OffsetSpec::End).await?;
        let starts = self.offsets_once_led(&partitions, OffsetSpec::Beginning).await?;
        for (at, plan) in partitions.iter().zip(&topic.partitions) {
            let plan = plan.unwrap_or_default();
            let [start, end] = [&starts, &ends].map(|all| all.get(at).copied().unwrap_or_default());
            // Retention raises the start, and transaction markers and producers raise the end.
            if start < plan.start_offset || end < plan.end_offset {
                let message = format!(
                    "{at} has the offsets {start} to {end}, but the bucket has {} to {}",
                    plan.start_offset, plan.end_offset
                );
                return Err(Error::Cluster(message)
                    .with_tip("the log of the partition's leader has the reason"));
            }
        }
        Ok(starts)
    }

    async fn create(&self, topic: &TopicPlan, replication_factor: i16) -> Result<(), Error> {
        let exists = || {
            let (name, source) = (&topic.name, &topic.source);
            Error::Cluster(format!("topic {name} exists, and does not continue {source}")).with_tip(
                "leave it out with --topic, or remove it if none of its records is needed",
            )
        };
        if self.topics.contains_key(&topic.name) {
            return Err(exists());
        }

        let mut new = NewTopic::new(topic.name.clone())
            .partitions(i32::try_from(topic.partitions.len()).ok())
            .replication_factor(replication_factor);
        new.configs.clone_from(&topic.configs);
        self.admin.restore_topic(&new, topic.restore_source()).await.map_err(|error| {
            match error.code() {
                Some(ErrorCode::TopicAlreadyExists) => exists(),
                Some(ErrorCode::InvalidConfig) => {
                    Error::from(error).with_tip("--topic-config KEY=VALUE replaces a config")
                }
                _ => error.into(),
            }
        })
    }

    /// Waits until each partition has a leader that has loaded its manifest. The caller limits the time.
    async fn offsets_once_led(
        &self,
        partitions: &[TopicPartition],
        spec: OffsetSpec,
    ) -> Result<Offsets, Error> {
        let lookup =
            OffsetLookup { admin: self.admin.clone(), isolation: Isolation::ReadUncommitted };
        loop {
            match lookup.offsets(partitions, spec).await {
                Err(Error::Client(error)) if error.is_retriable() => sleep(POLL_INTERVAL).await,
                result => return result,
            }
        }
    }

    /// Commits the offsets of the partitions in which the group has none.
    pub(super) async fn restore_group(
        &self,
        group: &GroupId,
        offsets: &BTreeMap<TopicPartition, OffsetPlan>,
    ) -> Result<GroupResult, Error> {
        let kept = self.admin.list_consumer_group_offsets(group).await?;
        let missing: Vec<_> = offsets.iter().filter(|(at, _)| !kept.contains_key(at)).collect();
        for part in missing.chunks(COMMIT_OFFSETS_MAX) {
            let part = part.iter().map(|&(at, plan)| {
                let OffsetPlan { offset, leader_epoch, metadata, .. } = plan.clone();
                (at.clone(), OffsetAndMetadata { offset, leader_epoch, metadata })
            });
            match self.admin.alter_consumer_group_offsets(group, &part.collect()).await {
                Err(error) if error.code() == Some(ErrorCode::UnknownMemberId) => {
                    return Ok(GroupResult::HasMembers);
                }
                result => result?,
            }
        }
        Ok(GroupResult::Committed { kept })
    }
}

/// A leader reads the old objects through its own URL.
async fn check_store(admin: &Admin, broker: BrokerId, url: &str) -> Result<(), Error> {
    let configs = admin.describe_configs(&ConfigResource::Broker(broker)).await?;
    let value = |key| configs.iter().find(|it| it.name == key)?.value.as_deref();
    let is_enabled = value(ENABLE_KEY).is_some_and(|it| it.eq_ignore_ascii_case("true"));
    let problem = match value(URL_KEY).filter(|_| is_enabled) {
        Some(own) if own.trim_end_matches('/') == url => return Ok(()),
        Some(own) => format!("broker {broker} has {URL_KEY}={own}"),
        None => format!("broker {broker} has no tiered storage"),
    };
    Err(Error::Usage(problem)
        .with_tip(format!("start every broker with {ENABLE_KEY}=true and {URL_KEY}={url}")))
}

/// Brokers at a lower level would serve records that the restore has to hide.
async fn check_metadata_version(cluster: &Cluster) -> Result<(), Error> {
    let features = cluster.any().await?.call(&api_versions_request()).await?.finalized_features;
    let (name, needed) = (MetadataVersion::FEATURE, MetadataVersion::PREVIOUS.level());
    let level = features.iter().find(|it| it.name == name).map_or(0, |it| it.max_version_level);
    if level >= needed {
        return Ok(());
    }
    Err(Error::Cluster(format!("the cluster has {name} {level}, and a restore needs {needed}"))
        .with_tip("`ottla cluster upgrade` raises it"))
}
