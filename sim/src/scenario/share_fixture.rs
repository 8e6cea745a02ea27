//! The settings and the final checks that all scenarios of share groups have, and the fixture of the
//! directed ones: a queue of one partition, whose leader is not the share coordinator.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use anyhow::{Context, Result, ensure};
use client::Cluster;
use protocol::{
    BrokerId, Offset, PartitionIndex, TopicPartition,
    api::{find_coordinator::KEY_SHARE, share_fetch::ACKNOWLEDGE_ACCEPT},
};
use tokio::time::sleep;

use super::{
    checks::eventually,
    group_fixture::{require, three_brokers_with_groups},
    partition_fixture::{reliable_options, send},
    transaction_fixture::{CoordinatorTopic, OFFSETS, create_coordinator_topics},
};
use crate::{
    cluster_spec::ClusterSpec,
    invariant::queue::QueueModel,
    machine::Machine,
    property::GROUP_PROGRESS,
    workload::{
        Flush,
        consume::ends,
        coordinator_link::CoordinatorLink,
        create,
        queue::{
            GROUP, Queue, QueueSettings, check_drained,
            history::{Acknowledgements, Fetch, Reply},
            member::Member,
            session::Session,
        },
        small_topic,
        transactions::readers::read_all,
    },
    world::World,
};

pub(super) const SHARE_STATE: CoordinatorTopic = CoordinatorTopic {
    name: "__share_group_state",
    key_type: KEY_SHARE,
    key: "any:AQEBAQEBAQEBAQEBAQEBAQ:0",
    // A value has up to 400 ranges, and a segment must hold a batch of several.
    segment_bytes: "40000",
};

/// The time limit for a healthy group to finish all records.
pub(super) const DRAIN_TIME_MAX: Duration = Duration::from_secs(90);

/// The time limit of one step in a directed scenario. It is shorter than the default lock.
pub(super) const STEP_TIME_MAX: Duration = Duration::from_secs(15);

/// Shortens the timeouts of share groups, and sets the number of share coordinators.
pub(super) fn with_shares(shape: ClusterSpec, state_partitions: i32) -> ClusterSpec {
    shape
        .with(format!("share.coordinator.state.topic.num.partitions={state_partitions}"))
        .with("group.share.min.record.lock.duration.ms=1000")
        .with("group.share.min.session.timeout.ms=500")
        .with("group.share.session.timeout.ms=3000")
        .with("group.share.min.heartbeat.interval.ms=100")
        .with("group.share.heartbeat.interval.ms=500")
}

/// Three brokers with one group coordinator and one share coordinator, and separate controllers.
pub(super) fn three_brokers_with_shares() -> ClusterSpec {
    with_shares(three_brokers_with_groups(), 1)
}

pub(super) fn check_deliveries(queue: &Queue) -> Result<()> {
    let history = queue.history.lock();
    let model = QueueModel::new(&queue.topic, queue.settings, &history);
    Ok(model.check_deliveries()?)
}

/// Checks the fate of every record. The group has finished those below `ends`, and has stopped.
pub(super) async fn check_outcomes(
    queue: &Queue,
    cluster: &Cluster,
    ends: &BTreeMap<TopicPartition, Offset>,
) -> Result<()> {
    let (dead_letters, mut logs) = (queue.dead_letters(cluster).await?, BTreeMap::new());
    for at in ends.keys() {
        logs.insert(at.clone(), read_all(cluster, at).await?);
    }
    let history = queue.history.lock();
    queue.world.trace.note(format_args!(
        "{} share requests, {} records, {} dead letters",
        history.len(),
        logs.values().flatten().count(),
        dead_letters.len()
    ));
    let model = QueueModel::new(&queue.topic, queue.settings, &history);
    Ok(model.check_outcomes(&logs, ends, &dead_letters)?)
}

/// A running cluster with an initialized, empty share group. A leader serves any member id.
#[derive(Debug)]
pub(super) struct ShareFixture {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    pub(super) queue: Queue,
    /// The partition that the methods use.
    pub(super) partition: TopicPartition,
    pub(super) share_coordinator: Machine,
}

impl ShareFixture {
    pub(super) async fn start(world: World, settings: QueueSettings) -> Result<Self> {
        world.start().await?;
        let cluster = world.client().await?;
        create_coordinator_topics(&world, &cluster, &[OFFSETS, SHARE_STATE]).await?;
        let share_coordinator = world.leader(&SHARE_STATE.first_partition()).await?;
        let mut replicas: Vec<BrokerId> = world.brokers().map(Machine::id).collect();
        replicas.sort_by_key(|id| *id == share_coordinator.id());
        let topic = small_topic("orders", 1, Flush::Sometime).partitions(None);
        let partition = create(&cluster, topic.assignments([replicas])).await?.remove(0);
        let queue = Queue::new(&world, &cluster, &partition.topic, settings).await?;
        let fixture = Self { world, cluster, queue, partition, share_coordinator };
        fixture.join("first").await?.leave().await;
        Ok(fixture)
    }

    /// Joins the empty group, and waits for the assignment of all partitions.
    pub(super) async fn join(&self, id: &str) -> Result<Member> {
        let mut member = Member::new(&self.cluster, &self.queue.topic, id);
        let assigned = eventually(GROUP_PROGRESS, STEP_TIME_MAX, async || {
            member.heartbeat().await?;
            let assigned = &member.assigned;
            ensure!(assigned.len() == self.queue.partitions().len(), "{id} has only {assigned:?}");
            Ok(())
        });
        assigned.await?;
        Ok(member)
    }

    /// Writes the partition's first records.
    pub(super) async fn write(&self, count: usize) -> Result<()> {
        let (history, cluster) = (&self.world.history, self.cluster.clone());
        let sent = send(history, cluster, &self.partition, 0..count, reliable_options()).await;
        sent.into_iter().try_for_each(|(_, result)| result.map(drop)).context("writing records")
    }

    /// Connects a member to the partition's leader.
    pub(super) async fn session(&self, member: &str) -> Result<Session> {
        Session::connect(&self.queue, member, self.world.leader(&self.partition).await?.id()).await
    }

    /// A fetch of exactly this many records, with a short wait.
    pub(super) fn fetch_of(&self, records_max: i32) -> Fetch {
        let (partitions, wait_max) =
            ([self.partition.partition].into(), Duration::from_millis(200));
        Fetch { partitions, records_max, is_exact: true, bytes_min: 1, wait_max }
    }

    /// Fetches once, without acknowledgements.
    pub(super) async fn fetch(&self, session: &mut Session, records_max: i32) -> Result<Reply> {
        session.fetch(self.fetch_of(records_max), Acknowledgements::new()).await
    }

    /// Requires that a session's next records are `offsets`, each with this delivery count.
    pub(super) async fn expect(
        &self,
        session: &mut Session,
        (offsets, count): (Range<i64>, i16),
        property: &'static str,
    ) -> Result<()> {
        let at = |offset| ((self.partition.partition, Offset(offset)), count);
        let (expected, mut acquired) = (offsets.map(at).collect::<Vec<_>>(), Vec::new());
        let fetching = eventually(property, STEP_TIME_MAX, async || {
            let reply = self.fetch(session, (expected.len() - acquired.len()).try_into()?).await?;
            acquired.extend(reply.acquired());
            ensure!(
                acquired.len() >= expected.len(),
                "expected {expected:?}, but acquired {acquired:?}; the last error is {:?}",
                reply.partition_error()
            );
            Ok(())
        });
        fetching.await?;
        let details = format!("expected {expected:?}, but acquired {acquired:?}");
        require(acquired == expected, property, &details)
    }

    /// Opens a member's session, which acquires `offsets` for the first time.
    pub(super) async fn acquire(&self, member: &str, offsets: Range<i64>) -> Result<Session> {
        let mut session = self.session(member).await?;
        self.expect(&mut session, (offsets, 1), GROUP_PROGRESS).await?;
        Ok(session)
    }

    /// # Errors
    /// The acknowledgement is not confirmed.
    pub(super) async fn acknowledge(
        &self,
        session: &mut Session,
        offsets: Range<i64>,
        kind: i8,
    ) -> Result<()> {
        let acks = offsets.map(|offset| ((self.partition.partition, Offset(offset)), kind));
        let error = session.acknowledge(acks.collect()).await?.partition_error();
        ensure!(error.is_none(), "the acknowledgement has failed: {error:?}");
        Ok(())
    }

    /// Kills the leader of a partition, and waits for its successor.
    pub(super) async fn kill_leader(&self, of: &TopicPartition) -> Result<()> {
        let leader = self.world.leader(of).await?;
        leader.kill();
        self.world.wait_for_new_leader(of, leader.id()).await.map(drop)
    }

    /// Accepts the remaining records, and checks the history. All sessions must have ended.
    pub(super) async fn finish(self) -> Result<()> {
        check_deliveries(&self.queue)?;
        let ends = ends(&self.cluster, &self.queue.partitions()).await?;
        let mut link = CoordinatorLink::new(&self.cluster, GROUP);
        let drained = eventually(GROUP_PROGRESS, DRAIN_TIME_MAX, async || {
            for at in ends.keys() {
                self.accept_some(at.partition).await?;
            }
            check_drained(&mut link, &ends).await
        });
        let drained = drained.await;
        check_deliveries(&self.queue)?;
        drained?;
        check_outcomes(&self.queue, &self.cluster, &ends).await
    }

    async fn accept_some(&self, index: PartitionIndex) -> Result<()> {
        let leader = self.world.leader(&self.queue.partition(index)).await?;
        let mut session = Session::connect(&self.queue, "last", leader.id()).await?;
        let fetch = Fetch { partitions: [index].into(), ..self.fetch_of(100) };
        let held = session.fetch(fetch, Acknowledgements::new()).await?.acquired();
        session.close(held.into_iter().map(|(at, _)| (at, ACKNOWLEDGE_ACCEPT)).collect()).await
    }
}

/// Lets requests and closed connections arrive and take effect.
pub(super) async fn settle() {
    sleep(Duration::from_secs(1)).await;
}
