//! The fixture of group scenarios: a topic, a group that consumes it, and the only partition of
//! `__consumer_offsets`.

use std::time::Duration;

use anyhow::{Context, Result};
use client::{Admin, Cluster, Error, Offsets, cluster::Pool};
use protocol::{
    BrokerId, ErrorCode, GenerationId, GroupId, Offset, PartitionIndex, TopicPartition,
    api::{
        heartbeat::HeartbeatRequest,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
};

use super::{three_brokers, three_nodes};
use crate::{
    cluster_spec::ClusterSpec,
    property::{COMMITTED_OFFSET_DURABLE, Violation},
    workload::{Flush, commit_first, create, small_topic},
    world::World,
};

/// `broker.session.timeout.ms`. A broker that is out of contact for this long stops serving its
/// groups.
pub(super) const BROKER_SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// A version of OffsetCommit and OffsetFetch that identifies topics by name.
const VERSION_WITH_TOPIC_NAMES: i16 = 8;

/// A running cluster with one group and one partition to consume.
#[derive(Clone, Debug)]
pub(super) struct GroupFixture {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    pub(super) group: GroupId,
    /// The partition that the group consumes.
    pub(super) partition: TopicPartition,
    /// The partition of `__consumer_offsets` that stores the group's offsets.
    pub(super) offsets_partition: TopicPartition,
}

/// Three combined nodes, with one coordinator for all groups.
pub(super) fn three_nodes_with_groups() -> ClusterSpec {
    with_groups(three_nodes())
}

/// Three brokers with one coordinator for all groups, and separate controllers that broker faults
/// do not affect.
pub(super) fn three_brokers_with_groups() -> ClusterSpec {
    with_groups(three_brokers())
}

fn with_groups(shape: ClusterSpec) -> ClusterSpec {
    shape
        .with(format!("broker.session.timeout.ms={}", BROKER_SESSION_TIMEOUT.as_millis()))
        .with("offsets.topic.replication.factor=3")
        .with("offsets.topic.num.partitions=1")
        .with("group.min.session.timeout.ms=500")
        .with("group.initial.rebalance.delay.ms=200")
        .with("group.consumer.min.session.timeout.ms=500")
        .with("group.consumer.session.timeout.ms=2000")
        .with("group.consumer.min.heartbeat.interval.ms=100")
        .with("group.consumer.heartbeat.interval.ms=400")
}

impl GroupFixture {
    /// Starts the cluster, creates the topic and commits offset 0 for the group.
    pub(super) async fn start(world: World) -> Result<Self> {
        world.start().await?;
        let cluster = world.client().await?;
        let topic = small_topic("story", 1, Flush::Sometime).replication_factor(3);
        let partition = create(&cluster, topic).await?.remove(0);
        let offsets_partition =
            TopicPartition { topic: "__consumer_offsets".into(), partition: PartitionIndex(0) };
        let fixture =
            Self { world, cluster, group: "readers".into(), partition, offsets_partition };
        let first = Offsets::from([(fixture.partition.clone(), Offset(0).into())]);
        commit_first(&fixture.cluster, &fixture.group, &first).await?;
        fixture.world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
        Ok(fixture)
    }

    /// The same fixture for another group.
    pub(super) fn for_group(&self, group: &str) -> Self {
        Self { group: group.into(), ..self.clone() }
    }

    /// Commits an offset without being a member.
    pub(super) async fn commit(&self, offset: Offset) -> Result<()> {
        let offsets = Offsets::from([(self.partition.clone(), offset.into())]);
        let admin = Admin::new(self.cluster.clone());
        admin.alter_consumer_group_offsets(&self.group, &offsets).await.context("committing")
    }

    /// Fetches the group's committed offset from its coordinator.
    pub(super) async fn committed(&self) -> Result<Option<Offset>> {
        let admin = Admin::new(self.cluster.clone());
        let offsets = admin.list_consumer_group_offsets(&self.group).await?;
        Ok(offsets.get(&self.partition).map(|committed| committed.offset))
    }

    /// Requires that the group's committed offset is `offset`.
    pub(super) async fn expect_committed(&self, offset: Offset) -> Result<()> {
        let found = self.committed().await?;
        let is_expected = found == Some(offset);
        let details = format!("last committed {offset}, but OffsetFetch returned {found:?}");
        if is_expected { Ok(()) } else { Err(violation(COMMITTED_OFFSET_DURABLE, details)) }
    }

    /// A connection pool bootstrapped from one broker, for requests that bypass coordinator lookup.
    pub(super) async fn pool(&self, to: BrokerId) -> Result<Pool> {
        Ok(Pool::new(self.world.client_of(self.world.machine(to)).await?))
    }

    /// Sends OffsetFetch to a specific broker.
    pub(super) async fn fetch_offset_at(
        &self,
        pool: &Pool,
        broker: BrokerId,
    ) -> Result<Option<Offset>, Error> {
        let group = OffsetFetchRequestGroup { group_id: self.group.clone(), ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
        let response =
            pool.connection(broker).await?.call_at(&request, VERSION_WITH_TOPIC_NAMES).await?;
        let group = response.groups.into_iter().next().unwrap_or_default();
        check(group.error_code)?;
        let partitions = group.topics.into_iter().flat_map(|topic| topic.partitions);
        Ok(partitions.map(|committed| committed.committed_offset).next())
    }

    /// Sends a Heartbeat without a member to a specific broker. A coordinator returns
    /// UNKNOWN_MEMBER_ID.
    pub(super) async fn heartbeat_at(&self, pool: &Pool, broker: BrokerId) -> Result<ErrorCode> {
        let request = HeartbeatRequest { group_id: self.group.clone(), ..Default::default() };
        Ok(pool.connection(broker).await?.call(&request).await?.error_code)
    }

    /// Sends OffsetCommit to a specific broker.
    pub(super) async fn commit_at(
        &self,
        pool: &Pool,
        broker: BrokerId,
        offset: Offset,
    ) -> Result<(), Error> {
        let partition = OffsetCommitRequestPartition {
            partition_index: self.partition.partition,
            committed_offset: offset,
            ..Default::default()
        };
        let name = self.partition.topic.clone();
        let topic =
            OffsetCommitRequestTopic { name, partitions: vec![partition], ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: self.group.clone(),
            generation_id_or_member_epoch: GenerationId::default().0,
            topics: vec![topic],
            ..Default::default()
        };
        let response =
            pool.connection(broker).await?.call_at(&request, VERSION_WITH_TOPIC_NAMES).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| check(partition.error_code))
    }
}

fn check(code: ErrorCode) -> Result<(), Error> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(Error::Answer { subject: "group".into(), code, message: None }),
    }
}

/// A violation of `property`, as an error.
pub(super) fn violation(property: &'static str, details: String) -> anyhow::Error {
    Violation { property, partition: None, details }.into()
}

/// Returns a violation of `property` unless the condition holds.
pub(super) fn require(holds: bool, property: &'static str, details: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(violation(property, details.to_owned())) }
}
