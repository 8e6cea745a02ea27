//! A topic that a share group consumes as a queue (KIP-932), through raw requests.
//!
//! | module | contents |
//! |---|---|
//! | `history` | every ShareFetch and ShareAcknowledge, with its times |
//! | `session` | a share session, which records its requests |
//! | `member` | a member's heartbeats |
//! | `consumer` | processes that accept, release, reject, renew and abandon records |
//! | `library` | a process that uses the client library's share consumer instead |

pub(crate) mod consumer;
pub(crate) mod history;
mod library;
pub(crate) mod member;
pub(crate) mod session;

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Cluster, ConsumerRecord};
use protocol::{
    Offset, PartitionIndex, TopicId, TopicName, TopicPartition,
    api::{
        describe_configs::RESOURCE_GROUP,
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
        },
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
        },
        share_group_describe::{Member, ShareGroupDescribeRequest},
    },
};

use self::history::QueueHistory;
use super::{
    Flush, consume::read_without_history, coordinator_link::CoordinatorLink, create, small_topic,
};
use crate::{
    entity::{Rng, task_rng},
    world::World,
};

/// The group id. Its colon is also the separator in the share coordinator's key (KAFKA-20183).
pub(crate) const GROUP: &str = "shop:workers";

/// `share.partition.max.record.locks`, at its minimum.
pub(crate) const UNFINISHED_MAX: i32 = 100;

const DEAD_LETTER_TOPIC: &str = "dlq.workers";

/// The group's settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueSettings {
    pub(crate) lock: Duration,
    pub(crate) delivery_limit: i16,
    /// The pause before the first redelivery.
    pub(crate) backoff: Duration,
    pub(crate) offset_reset: &'static str,
    pub(crate) isolation: &'static str,
    pub(crate) has_dead_letters: bool,
    /// Whether they go to a topic that the group names, instead of the automatic one.
    pub(crate) names_dead_letter_topic: bool,
    /// Whether a dead letter has its record's key, value and headers.
    pub(crate) copies_records: bool,
}

impl QueueSettings {
    /// Kafka's defaults, except that the group starts at the earliest offset.
    pub(crate) const DEFAULT: Self = Self {
        lock: Duration::from_secs(30),
        delivery_limit: 5,
        backoff: Duration::ZERO,
        offset_reset: "earliest",
        isolation: "read_uncommitted",
        has_dead_letters: false,
        names_dead_letter_topic: true,
        copies_records: true,
    };

    /// Settings chosen by the seed, with locks that expire within a run.
    pub(crate) fn random() -> Self {
        let mut rng = task_rng();
        let backoff_ms = if rng.gen_bool(0.5) { rng.gen_range(20..200) } else { 0 };
        Self {
            lock: Duration::from_millis(rng.gen_range(1_000..3_000)),
            delivery_limit: rng.gen_range(2..=5),
            backoff: Duration::from_millis(backoff_ms),
            has_dead_letters: rng.gen_bool(0.8),
            copies_records: rng.gen_bool(0.7),
            ..Self::DEFAULT
        }
    }

    /// Configures a group.
    pub(crate) async fn apply(self, world: &World, cluster: &Cluster, group: &str) -> Result<()> {
        tracing::debug!(target: "sim", "{self:?}");
        let resources = vec![AlterConfigsResource {
            resource_type: RESOURCE_GROUP,
            resource_name: group.to_owned(),
            configs: self.to_configs(),
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let results = cluster.any().await?.call(&request).await?.responses;
        ensure!(results.iter().all(|it| it.error_code.is_none()), "group settings: {results:?}");
        world.wait_for_metadata_propagation().await
    }

    fn to_configs(self) -> Vec<AlterableConfig> {
        let mut configs = vec![
            ("share.record.lock.duration.ms", self.lock.as_millis().to_string()),
            ("share.delivery.count.limit", self.delivery_limit.to_string()),
            ("share.partition.max.record.locks", UNFINISHED_MAX.to_string()),
            ("share.auto.offset.reset", self.offset_reset.to_owned()),
            ("share.isolation.level", self.isolation.to_owned()),
            ("ottla.share.redelivery.backoff.ms", self.backoff.as_millis().to_string()),
            ("errors.deadletterqueue.copy.record.enable", self.copies_records.to_string()),
        ];
        if self.names_dead_letter_topic || !self.has_dead_letters {
            let name = if self.has_dead_letters { DEAD_LETTER_TOPIC } else { "" };
            configs.push(("errors.deadletterqueue.topic.name", name.to_owned()));
        }
        let config = |(name, value): (&str, String)| AlterableConfig {
            name: name.to_owned(),
            config_operation: SET,
            value: Some(value),
        };
        configs.into_iter().map(config).collect()
    }
}

/// The group and its topic. Clones share the history.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    pub(crate) world: World,
    pub(crate) topic: TopicName,
    pub(crate) topic_id: TopicId,
    pub(crate) settings: QueueSettings,
    pub(crate) history: QueueHistory,
}

impl Queue {
    /// Configures the group for a topic that exists.
    pub(crate) async fn new(
        world: &World,
        cluster: &Cluster,
        topic: &TopicName,
        settings: QueueSettings,
    ) -> Result<Self> {
        settings.apply(world, cluster, GROUP).await?;
        let topic_id = world.view.image().topics().get(topic.as_str()).context("no such topic")?.id;
        let (world, topic) = (world.clone(), topic.clone());
        Ok(Self { world, topic, topic_id, settings, history: QueueHistory::default() })
    }

    pub(crate) fn partition(&self, partition: PartitionIndex) -> TopicPartition {
        TopicPartition { topic: self.topic.clone(), partition }
    }

    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        let all = self.world.view.partitions().into_iter().map(|(at, _)| at);
        all.filter(|at| at.topic == self.topic).collect()
    }

    pub(crate) async fn create_dead_letter_topic(cluster: &Cluster, flush: Flush) -> Result<()> {
        // A segment must hold the largest batch of dead letters.
        let topic = small_topic(DEAD_LETTER_TOPIC, 1, flush)
            .config("internal.segment.bytes", "300000")
            .config("errors.deadletterqueue.group.enable", "true");
        create(cluster, topic).await.map(drop)
    }

    /// The records of the dead-letter topic, if the group has one.
    pub(crate) async fn dead_letters(&self, cluster: &Cluster) -> Result<Vec<ConsumerRecord>> {
        let topic = if self.settings.names_dead_letter_topic {
            self.settings.has_dead_letters.then(|| DEAD_LETTER_TOPIC.into())
        } else {
            let image = self.world.view.image();
            image.dead_letter_topic(self.topic.as_str()).map(|topic| topic.name.clone())
        };
        let Some(topic) = topic else { return Ok(Vec::new()) };

        read_without_history(cluster, &TopicPartition { topic, partition: PartitionIndex(0) }).await
    }
}

/// Checks that the group has finished every record below `ends`, and reports no lag.
pub(crate) async fn check_drained(
    link: &mut CoordinatorLink,
    ends: &BTreeMap<TopicPartition, Offset>,
) -> Result<()> {
    let group = DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group] };
    let response = link.call(&request, |it| it.groups[0].error_code).await;
    let group = response.context("no coordinator responds")?.groups.remove(0);
    for (at, end) in ends {
        let mut partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
        let found = partitions.find(|it| it.partition_index == at.partition);
        ensure!(
            found.is_some_and(|it| it.start_offset >= *end && it.lag == 0),
            "{at} ends at {end}, but the group is at {found:?}"
        );
    }
    Ok(())
}

/// The group's members, as its coordinator describes them.
pub(crate) async fn describe_members(link: &mut CoordinatorLink) -> Result<Vec<Member>> {
    let request = ShareGroupDescribeRequest { group_ids: vec![GROUP.into()], ..Default::default() };
    let response = link.call(&request, |it| it.groups[0].error_code).await;
    let group = response.context("no coordinator responds")?.groups.remove(0);
    ensure!(group.error_code.is_none(), "ShareGroupDescribe: {}", group.error_code);
    Ok(group.members)
}
