//! The protagonists of stories about groups: a topic, a group that reads it, and the partition that its
//! offsets are kept in, the only one of `__consumer_offsets`.

use std::time::Duration;

use anyhow::{Context, Result};
use client::{Admin, Cluster, Error, Offsets, cluster::Pool};
use protocol::{
    BrokerId, ErrorCode, GenerationId, GroupId, Offset, PartitionIndex, TopicPartition,
    api::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
};

use super::{three_brokers, three_nodes};
use crate::{
    property::{COMMITTED_OFFSET_DURABLE, Violation},
    shape::Shape,
    workload::{Flush, commit_first, create, small_topic},
    world::World,
};

/// After so long without a word of the controller, a broker no longer speaks for groups.
pub(super) const SESSION: Duration = Duration::from_secs(3);

/// The last versions that name topics.
const BY_NAME: i16 = 8;

/// What is told of.
#[derive(Clone, Debug)]
pub(super) struct Ledger {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    /// Who reads.
    pub(super) group: GroupId,
    /// What is read.
    pub(super) partition: TopicPartition,
    /// Where is written down how far.
    pub(super) kept_in: TopicPartition,
}

/// A cluster of three whose groups have one coordinator.
pub(super) fn three_nodes_with_groups() -> Shape {
    with_groups(three_nodes())
}

/// The same with controllers elsewhere, who are quick when the brokers aren't.
pub(super) fn three_brokers_with_groups() -> Shape {
    with_groups(three_brokers())
}

fn with_groups(shape: Shape) -> Shape {
    shape
        .with(format!("broker.session.timeout.ms={}", SESSION.as_millis()))
        .with("offsets.topic.replication.factor=3")
        .with("offsets.topic.num.partitions=1")
        .with("group.min.session.timeout.ms=500")
        .with("group.initial.rebalance.delay.ms=200")
        .with("group.consumer.min.session.timeout.ms=500")
        .with("group.consumer.session.timeout.ms=2000")
        .with("group.consumer.min.heartbeat.interval.ms=100")
        .with("group.consumer.heartbeat.interval.ms=400")
}

impl Ledger {
    /// A cluster that works, with a group that has read nothing yet, and has said so.
    pub(super) async fn begin(world: World) -> Result<Self> {
        world.start().await?;
        let cluster = world.client().await?;
        let topic = small_topic("story", 1, Flush::Sometime).replication_factor(3);
        let partition = create(&cluster, topic).await?.remove(0);
        let kept_in =
            TopicPartition { topic: "__consumer_offsets".into(), partition: PartitionIndex(0) };
        let ledger = Self { world, cluster, group: "readers".into(), partition, kept_in };
        let first = Offsets::from([(ledger.partition.clone(), Offset(0).into())]);
        commit_first(&ledger.cluster, &ledger.group, &first).await?;
        ledger.world.until_in_sync(&ledger.kept_in, 3).await?;
        Ok(ledger)
    }

    /// The same of another group.
    pub(super) fn of(&self, group: &str) -> Self {
        Self { group: group.into(), ..self.clone() }
    }

    /// Commits an offset without being a member.
    pub(super) async fn commit(&self, offset: Offset) -> Result<()> {
        let offsets = Offsets::from([(self.partition.clone(), offset.into())]);
        let admin = Admin::new(self.cluster.clone());
        admin.alter_consumer_group_offsets(&self.group, &offsets).await.context("committing")
    }

    /// How far the group has read, as its coordinator says.
    pub(super) async fn committed(&self) -> Result<Option<Offset>> {
        let admin = Admin::new(self.cluster.clone());
        let offsets = admin.list_consumer_group_offsets(&self.group).await?;
        Ok(offsets.get(&self.partition).map(|committed| committed.offset))
    }

    /// Demands that the group has read so far.
    pub(super) async fn expect(&self, offset: Offset) -> Result<()> {
        let found = self.committed().await?;
        let is_so = found == Some(offset);
        let details = format!("{offset} was committed last, and {found:?} is told");
        if is_so { Ok(()) } else { Err(violation(COMMITTED_OFFSET_DURABLE, details)) }
    }

    /// A way to each broker, for questions to whoever isn't known to be the coordinator.
    pub(super) async fn pool(&self, to: BrokerId) -> Result<Pool> {
        Ok(Pool::new(self.world.client_of(self.world.machine(to)).await?))
    }

    /// How far the group has read, as one broker says.
    pub(super) async fn told_by(
        &self,
        pool: &Pool,
        broker: BrokerId,
    ) -> Result<Option<Offset>, Error> {
        let group = OffsetFetchRequestGroup { group_id: self.group.clone(), ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
        let answer = pool.connection(broker).await?.call_at(&request, BY_NAME).await?;
        let group = answer.groups.into_iter().next().unwrap_or_default();
        check(group.error_code)?;
        let partitions = group.topics.into_iter().flat_map(|topic| topic.partitions);
        Ok(partitions.map(|committed| committed.committed_offset).next())
    }

    /// Has one broker commit an offset.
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
        let answer = pool.connection(broker).await?.call_at(&request, BY_NAME).await?;
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| check(partition.error_code))
    }
}

fn check(code: ErrorCode) -> Result<(), Error> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(Error::Answer { subject: "group".into(), code, message: None }),
    }
}

/// A promise that a story has seen broken.
pub(super) fn violation(property: &'static str, details: String) -> anyhow::Error {
    Violation { property, partition: None, details }.into()
}

/// The same where something doesn't hold.
pub(super) fn demand(holds: bool, property: &'static str, details: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(violation(property, details.to_owned())) }
}
