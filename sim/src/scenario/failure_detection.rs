//! Scenarios of unresponsive brokers and slow disks: how soon leadership moves at the default
//! settings, and when it must not move.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{ProducerOptions, ProducerRecord};
use metadata::record::FenceReason;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, TopicPartition};
use tokio::time::{Instant, sleep};

use super::{
    group_fixture::{GroupFixture, require, three_brokers_with_groups},
    partition_fixture::sleep_up_to,
};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    machine::Machine,
    net::SLOWNESS_MAX,
    property::{NO_FALSE_FAILOVER, ONE_COORDINATOR, TIMELY_FAILOVER},
    workload::{
        Flush, create,
        sender::{Sender, Sending},
        small_topic,
    },
    world::World,
};

/// The time within which an unresponsive broker loses its leaderships.
const UNRESPONSIVE_TIME_MAX: Duration = Duration::from_secs(3);

/// The same, counted from the election of a new active controller. It applies if that election took
/// more than one round.
const AFTER_ELECTION_TIME_MAX: Duration = Duration::from_millis(1700);

/// The time that the client needs to notice the fencing, and to write to the new leader.
const CLIENT_TIME_MAX: Duration = Duration::from_millis(800);

/// The time within which a broker with a slow disk loses its leaderships.
const SLOW_DISK_TIME_MAX: Duration = Duration::from_secs(10);

/// A hundred times the mean sync time of the slowest healthy device.
const SLOW_SYNC: Duration = Duration::from_millis(200);

/// How long a disk must be healthy again before its broker leads.
const HOLD_DOWN: Duration = Duration::from_secs(30);

/// No session expires within this time: it is the session timeout less a heartbeat interval and a
/// margin.
const WITHIN_SESSION: Duration = Duration::from_secs(6);

fn at_defaults(spec: ClusterSpec) -> ClusterSpec {
    spec.with("broker.heartbeat.interval.ms=2000").with("broker.session.timeout.ms=9000")
}

/// Three combined nodes. For half of the seeds there is a fourth that is only a broker, and so has
/// to find a new active controller by itself.
pub(super) fn combined_nodes() -> ClusterSpec {
    let mut spec = ClusterSpec::combined(task_rng().gen_range(3..=4));
    spec.nodes.iter_mut().skip(3).for_each(|node| node.is_controller = false);
    at_defaults(spec)
}

pub(super) fn separate_controllers() -> ClusterSpec {
    at_defaults(three_brokers_with_groups())
}

/// A topic of which every broker leads one partition and follows others.
struct Fixture {
    world: World,
    partitions: Vec<TopicPartition>,
    /// It has the default timeouts, which are far longer than any failover here.
    sender: Sender,
    written: usize,
}

impl Fixture {
    async fn start(world: &World) -> Result<Self> {
        world.start().await?;
        world.wait_for_metadata_propagation().await?;
        let cluster = world.client().await?;
        let count = world.spec().brokers().try_into()?;
        let topic = small_topic("story", count, Flush::Sometime).replication_factor(3);
        let partitions = create(&cluster, topic).await?;
        let sender = Sender::new(&world.history, cluster, ProducerOptions::default());
        let mut fixture = Self { world: world.clone(), partitions, sender, written: 0 };
        fixture.write_everywhere().await?;
        // A fault may begin at any point between two polls or heartbeats.
        sleep_up_to(2_000).await;
        Ok(fixture)
    }

    /// Writes one record to each partition with acks=all.
    async fn write_everywhere(&mut self) -> Result<()> {
        wait_for_acks(self.queue_everywhere().await?).await
    }

    async fn queue_everywhere(&mut self) -> Result<Vec<Sending>> {
        let mut sends = Vec::new();
        for partition in &self.partitions {
            self.written += 1;
            let value = bytes::Bytes::from(format!("record {}", self.written));
            let record = ProducerRecord::new(partition.topic.clone(), value)
                .with_partition(partition.partition);
            sends.push(self.sender.queue(record, Some(partition.clone())).await?);
        }
        Ok(sends)
    }

    fn leads(&self, id: BrokerId) -> bool {
        self.partitions.iter().any(|partition| self.world.view.leader_of(partition) == Some(id))
    }

    /// Waits until a broker leads nothing, and requires that before `deadline`.
    async fn expect_deposed(&self, id: BrokerId, since: Instant, deadline: Instant) -> Result<()> {
        self.world.wait_for("leadership to move", || !self.leads(id)).await?;
        let took = since.elapsed();
        self.world.trace.note(format_args!("broker {id} lost its leaderships after {took:?}"));
        let details = format!("broker {id} lost its leaderships only after {took:?}");
        require(Instant::now() <= deadline, TIMELY_FAILOVER, &details)
    }

    fn leader_epochs(&self) -> Vec<Option<LeaderEpoch>> {
        self.partitions.iter().map(|partition| self.world.view.leader_epoch_of(partition)).collect()
    }

    fn expect_same_leaders(&self, before: &[Option<LeaderEpoch>], despite: &str) -> Result<()> {
        let details = format!("leadership moved because of {despite}");
        require(self.leader_epochs() == before, NO_FALSE_FAILOVER, &details)
    }

    async fn wait_for_full_isrs(&self) -> Result<()> {
        for partition in &self.partitions {
            self.world.wait_for_isr_size(partition, 3).await?;
        }
        Ok(())
    }
}

/// A broker is paused or black-holed; for half of the seeds it is also the active controller. It loses
/// its leaderships within 3 s, and writes resume on the partitions that it led or followed.
pub(super) async fn unresponsive_broker_is_replaced_within_3_s(world: World) -> Result<()> {
    let mut fixture = Fixture::start(&world).await?;
    let controller = world.active_controller()?.clone();
    let victim = if task_rng().gen_bool(0.5) { controller } else { world.any_broker() };
    let isolation = task_rng().gen_bool(0.5).then(|| world.isolate(&victim));
    if isolation.is_none() {
        victim.pause();
    }
    let (id, since) = (victim.id(), Instant::now());
    let writing = async {
        // The records are spread out, so that the producer has as many requests in flight as it may.
        let mut sends = Vec::new();
        for _ in 0..6 {
            sends.extend(fixture.queue_everywhere().await?);
            sleep(Duration::from_millis(20)).await;
        }
        wait_for_acks(sends).await?;
        anyhow::Ok(Instant::now())
    };
    let fencing = async {
        let is_another = || world.view.active_controller().is_some_and(|active| active != id);
        world.wait_for("another active controller", is_another).await?;
        let deadline =
            (since + UNRESPONSIVE_TIME_MAX).max(Instant::now() + AFTER_ELECTION_TIME_MAX);
        let is_fenced = || world.view.active_broker_epoch(id).is_none();
        world.wait_for("the broker to be fenced", is_fenced).await?;
        anyhow::Ok((Instant::now(), deadline))
    };
    let (written_at, fenced) = futures_util::future::join(writing, fencing).await;
    let (written_at, (fenced_at, deadline)) = (written_at?, fenced?);
    let details = format!(
        "broker {id} was fenced after {:?}, and writes resumed after {:?}",
        fenced_at - since,
        written_at - since
    );
    world.trace.note(format_args!("{details}"));
    let is_timely = fenced_at <= deadline && written_at <= fenced_at + CLIENT_TIME_MAX;
    require(is_timely && !fixture.leads(id), TIMELY_FAILOVER, &details)?;

    drop(isolation);
    victim.resume();
    fixture.wait_for_full_isrs().await?;
    fixture.write_everywhere().await
}

/// Neither the controllers nor one follower reach a leader. The other follower does, so the leader
/// keeps its whole session.
pub(super) async fn one_broken_link_deposes_no_leader(world: World) -> Result<()> {
    let mut fixture = Fixture::start(&world).await?;
    let before = fixture.leader_epochs();
    let leader = world.leader(&fixture.partitions[0]).await?;
    let follower = world.followers(&fixture.partitions[0]).await?.remove(0);
    let isolation = world.isolate_from(&leader, world.controllers().chain([&follower]));
    sleep(WITHIN_SESSION).await;
    fixture.expect_same_leaders(&before, "a link that only one follower lacks")?;
    drop(isolation);
    fixture.write_everywhere().await
}

/// Short pauses, a paused controller, slow links and disks that are all slow are no reason to move a
/// leader.
pub(super) async fn loaded_cluster_moves_no_leader(world: World) -> Result<()> {
    let mut fixture = Fixture::start(&world).await?;
    let before = fixture.leader_epochs();
    world.brokers().for_each(|broker| broker.latency().slow_down_syncs(SLOW_SYNC));
    for _ in 0..4 {
        pause(&world.any_broker(), Duration::from_secs(1)).await;
        fixture.write_everywhere().await?;
        sleep_up_to(1_000).await;
    }
    pause(&world.active_controller()?.clone(), Duration::from_secs(3)).await;
    fixture.expect_same_leaders(&before, "short pauses and uniformly slow disks")?;

    let slow = world.any_broker();
    for other in world.machines().iter().filter(|other| other.id() != slow.id()) {
        world.network.slow_down(slow.address(), other.address(), SLOWNESS_MAX);
        world.network.slow_down(other.address(), slow.address(), SLOWNESS_MAX);
    }
    for _ in 0..4 {
        fixture.write_everywhere().await?;
        sleep(Duration::from_secs(1)).await;
    }
    fixture.expect_same_leaders(&before, "slow links and uniformly slow disks")
}

/// A paused broker is fenced long before its session expires, and the metadata records why.
pub(super) async fn paused_broker_is_fenced_as_unresponsive(world: World) -> Result<()> {
    let fixture = Fixture::start(&world).await?;
    let victim = world.leader(&fixture.partitions[0]).await?;
    victim.pause();

    let since = Instant::now();
    fixture.expect_deposed(victim.id(), since, since + UNRESPONSIVE_TIME_MAX).await?;
    let reason = world.view.image().brokers().get(victim.id()).map(|broker| broker.fence_reason);
    ensure!(reason == Some(FenceReason::Unresponsive), "the fence reason is {reason:?}");
    victim.resume();
    fixture.wait_for_full_isrs().await
}

/// An isolated coordinator has stopped serving by the time that it is fenced, long before its session
/// would expire.
pub(super) async fn coordinator_lease_ends_before_early_fencing(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    fixture.commit(Offset(10)).await?;
    let deposed = world.leader(&fixture.offsets_partition).await?;
    let (id, pool) = (deposed.id(), fixture.pool(deposed.id()).await?);
    ensure!(fixture.fetch_offset_at(&pool, id).await? == Some(Offset(10)), "no offset");
    sleep_up_to(2_000).await;

    let isolation = world.isolate_from_nodes(&deposed);
    world.wait_for_new_leader(&fixture.offsets_partition, id).await?;
    let code = fixture.heartbeat_at(&pool, id).await?;
    let details = format!("a fenced coordinator responded to Heartbeat with {code}");
    require(code == ErrorCode::NotCoordinator, ONE_COORDINATOR, &details)?;
    let reported = fixture.fetch_offset_at(&pool, id).await;
    let code = reported.as_ref().err().and_then(client::Error::code);
    let details = format!("a fenced coordinator responded to OffsetFetch with {reported:?}");
    require(code == Some(ErrorCode::NotCoordinator), ONE_COORDINATOR, &details)?;
    drop(isolation);
    fixture.expect_committed(Offset(10)).await
}

/// A disk becomes a hundred times slower. Its broker loses its leaderships within 10 s, stays in the
/// ISR, and leads again after the hold-down.
pub(super) async fn slow_disk_loses_its_leaders_until_it_recovers(world: World) -> Result<()> {
    let mut fixture = Fixture::start(&world).await?;
    sleep(Duration::from_secs(2)).await;
    let victim = world.leader(&fixture.partitions[0]).await?;
    let (id, since) = (victim.id(), Instant::now());
    victim.latency().slow_down_syncs(SLOW_SYNC);
    fixture.expect_deposed(id, since, since + SLOW_DISK_TIME_MAX).await?;
    fixture.write_everywhere().await?;
    ensure!(world.view.isr_of(&fixture.partitions[0]).contains(&id), "it left the ISR");

    victim.latency().reset();
    let healed_at = Instant::now();
    world.wait_for("leadership to return", || fixture.leads(id)).await?;
    let details = format!("leadership returned after only {:?}", healed_at.elapsed());
    require(healed_at.elapsed() >= HOLD_DOWN, NO_FALSE_FAILOVER, &details)
}

/// A device completes no operation at all, so only the age of a probe in flight shows it.
pub(super) async fn stalled_disk_loses_its_leaders_within_10_s(world: World) -> Result<()> {
    let mut fixture = Fixture::start(&world).await?;
    sleep(Duration::from_secs(2)).await;
    let victim = world.leader(&fixture.partitions[0]).await?;
    let since = Instant::now();
    victim.latency().stall(2 * SLOW_DISK_TIME_MAX);
    fixture.expect_deposed(victim.id(), since, since + SLOW_DISK_TIME_MAX).await?;
    victim.latency().reset();
    fixture.write_everywhere().await
}

async fn wait_for_acks(sends: Vec<Sending>) -> Result<()> {
    for send in sends {
        send.delivery().await.context("a record was not acknowledged")?;
    }
    Ok(())
}

async fn pause(machine: &Machine, time: Duration) {
    machine.pause();
    sleep(time).await;
    machine.resume();
}

/// The controller and the witnesses probe through the secured inter-broker listener.
pub(super) async fn unresponsive_secured_broker_is_replaced_within_3_s(world: World) -> Result<()> {
    unresponsive_broker_is_replaced_within_3_s(world).await
}
