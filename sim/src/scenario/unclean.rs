//! Scenarios of unclean leader election: when an out-of-sync replica may lead, and which records
//! are lost.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, ConfigResource, Consumer, ConsumerOptions, Isolation, NewTopic, OffsetReset, OffsetSpec,
    admin::{ConfigChange, Election},
};
use protocol::{Offset, TopicPartition};
use storage::{disk::Disk, formats::PARTITION_METADATA};
use tokio::time::{Instant, sleep};

use super::{
    group_fixture::require,
    partition_fixture::{PartitionFixture, sleep_up_to, topic},
};
use crate::{
    entity::{Rng, task_rng},
    history::DurabilityGuarantee,
    logs,
    machine::Machine,
    property::READS_MATCH_LOG,
    workload::Flush,
    world::World,
};

/// The time limit for an election or for retention to take effect.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The number of records that a lagging replica misses.
const LAG_RECORDS: usize = 50;

/// Without an unclean election, the partition waits for a replica that has all committed records.
pub(super) async fn partition_stays_offline_without_unclean_election(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let [lagging, leader, other] = make_one_replica_lag(&mut fixture).await?;
    leader.kill();
    other.kill();
    sleep_up_to(10).await;
    lagging.start();
    lagging.wait_until_serving().await?;
    let accepted = fixture.try_to_write(5, Duration::from_secs(10)).await;
    ensure!(accepted == 0, "an offline partition acknowledged {accepted} records");
    ensure!(
        world.view.leader_of(&fixture.partition) != Some(lagging.id()),
        "an out-of-sync replica was elected"
    );
    leader.start();
    other.start();
    world.wait_until_all_serve().await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// The topic's configuration or an operator allows an unclean election, and the partition becomes
/// available. The records that the new leader lacks are lost, and both other replicas log their
/// offsets.
pub(super) async fn unclean_election_logs_lost_records(world: World) -> Result<()> {
    let is_manual = task_rng().gen_bool(0.5);
    let mut topic = topic(Flush::Sometime);
    if !is_manual {
        topic = topic.config("unclean.leader.election.enable", "true");
    }
    let mut fixture = start_without_guarantee(&world, topic).await?;
    let end = fixture.last_acked_offset().context("no record was acknowledged")?.plus(1);
    let [lagging, leader, other] = make_one_replica_lag(&mut fixture).await?;
    let lost_end = fixture.last_acked_offset().context("no record was acknowledged")?.plus(1);
    leader.kill();
    other.kill();
    sleep_up_to(10).await;
    lagging.start();
    if is_manual {
        lagging.wait_until_serving().await?;
        request_unclean_election(&world, &fixture.partition).await?;
    }
    world.wait_for_leadership(&fixture.partition, &lagging).await?;
    fixture.write(20).await?;

    leader.start();
    other.start();
    world.wait_until_all_serve().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    let lost = fixture.take_lost_offsets().await?;
    let expected: Vec<_> = (end.0..lost_end.0).map(Offset).collect();
    ensure!(lost == expected, "expected to lose {end}..{lost_end}, but lost {lost:?}");
    let mut logged: Vec<Offset> = Vec::new();
    for truncation in logs::truncations_of(&fixture.partition) {
        logged.extend((truncation.start.0..truncation.end.0).map(Offset));
    }
    logged.sort();
    let by_both: Vec<_> = expected.iter().flat_map(|offset| [*offset; 2]).collect();
    ensure!(logged == by_both, "lost {end}..{lost_end}, but the brokers logged {logged:?}");
    ensure!(
        logs::has_loss_warning(&fixture.partition),
        "no broker logged a warning about the lost records"
    );
    fixture.expect_acked_records().await
}

/// An unclean election resets the ISR to the new leader, whatever the other replicas have. Until
/// the ISR expands, a power loss on that one machine can lose committed records, because it is
/// elected again as the last known leader.
pub(super) async fn unclean_leader_holds_only_copy_until_isr_expands(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    fixture.write(50).await?;
    let successor = world.followers(&fixture.partition).await?.remove(0);
    let others: Vec<_> = world.brokers().filter(|other| other.id() != successor.id()).collect();
    // Its process keeps running, and the tail of its log stays unsynced.
    let isolation = world.isolate_from(&successor, others.iter().copied());
    fixture.write(1).await?;
    for other in &others {
        other.kill();
    }
    drop(isolation);
    request_unclean_election(&world, &fixture.partition).await?;
    world.wait_for_leadership(&fixture.partition, &successor).await?;
    fixture.write_with_acks_1(1).await;

    successor.lose_power();
    sleep_up_to(10).await;
    successor.start();
    successor.wait_until_serving().await?;
    for other in &others {
        other.start();
    }
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.take_lost_offsets().await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// Two replicas lead alternately, each without the other's records. The last leader has never seen
/// its follower's last epoch, so the follower truncates twice (KIP-279). Between the truncations
/// its high watermark still covers lost records, which is how it knows to log their loss.
pub(super) async fn alternating_unclean_leaders_truncate_twice(world: World) -> Result<()> {
    let mut fixture = start_without_guarantee(&world, topic(Flush::Sometime)).await?;
    let divergence = fixture.end();
    let [winner, loser, other] = make_one_replica_lag(&mut fixture).await?;
    let first_end = fixture.end();
    other.kill();

    loser.kill();
    start_and_elect_uncleanly(&fixture, &winner).await?;
    fixture.write(80).await?;
    winner.kill();
    start_and_elect_uncleanly(&fixture, &loser).await?;
    fixture.write(10).await?;
    let second_end = fixture.last_acked_offset().context("no record was acknowledged")?.plus(1);
    // Isolate instead of killing, so that the replica keeps its high watermark.
    let isolation = world.isolate(&loser);
    start_and_elect_uncleanly(&fixture, &winner).await?;
    fixture.write(10).await?;

    drop(isolation);
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    let logged = logs::truncations_of(&fixture.partition);
    let expected = [first_end..second_end, divergence..first_end];
    ensure!(
        logged == expected,
        "expected truncations {expected:?}, but the brokers logged {logged:?}"
    );
    other.start();
    let lost = fixture.take_lost_offsets().await?;
    let expected: Vec<_> = (divergence.0..second_end.0).map(Offset).collect();
    ensure!(lost == expected, "expected to lose {divergence}..{second_end}, but lost {lost:?}");
    fixture.expect_acked_records().await
}

/// A leader is replaced uncleanly and then elected again. It has deleted the offsets that the
/// interim leader reused, so its log does not show that those records are lost. A follower that
/// still has the older records correctly treats them as committed (found by seed 4394).
pub(super) async fn reelected_unclean_leader_with_deleted_prefix(world: World) -> Result<()> {
    let mut fixture = start_without_guarantee(&world, topic(Flush::Sometime)).await?;
    let [interim, leader, follower] = make_one_replica_lag(&mut fixture).await?;
    let before = BTreeMap::from([(fixture.partition.clone(), fixture.end())]);
    world.observer.deletion_requested(&fixture.partition, fixture.end());
    follower.kill();
    world.wait_for_isr_size(&fixture.partition, 1).await?;
    // The leader is left with records written before the deletion, records written after it, or an
    // empty log.
    let (earlier, later) = [(20, 0), (0, 20), (0, 0)][task_rng().gen_range(0..3)];
    fixture.write(earlier).await?;
    let deleted = Admin::new(fixture.cluster.clone()).delete_records(&before).await?;
    deleted.into_values().try_for_each(|result| result.map(drop))?;
    fixture.write(later).await?;

    // Isolate instead of killing, so that its high watermark need not move when it leads again.
    let isolation = world.isolate(&leader);
    start_and_elect_uncleanly(&fixture, &interim).await?;
    fixture.write(10).await?;
    interim.kill();
    drop(isolation);
    request_unclean_election(&world, &fixture.partition).await?;
    world.wait_for_leadership(&fixture.partition, &leader).await?;

    follower.start();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    interim.start();
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(10).await
}

/// Retention empties the logs of two replicas. They must still remember their last leader epoch,
/// because the next leader's log is shorter and it reuses their offsets.
pub(super) async fn follower_emptied_by_retention_truncates_after_unclean_election(
    world: World,
) -> Result<()> {
    expect_successor_without_gaps(world, Loss::Nothing).await
}

/// The same with a new disk. A log that restarts at the log start offset has no leader epoch, and
/// the next leader has different records below that offset.
pub(super) async fn wiped_follower_restarts_log_after_unclean_election(world: World) -> Result<()> {
    expect_successor_without_gaps(world, Loss::Disk).await
}

/// The same after a power loss that leaves the checkpointed log start offset, but neither a segment
/// nor a leader epoch.
pub(super) async fn follower_without_segments_restarts_log_after_unclean_election(
    world: World,
) -> Result<()> {
    expect_successor_without_gaps(world, Loss::LogFiles).await
}

/// The data that a follower loses after retention has emptied its log.
#[derive(PartialEq)]
enum Loss {
    Nothing,
    Disk,
    LogFiles,
}

async fn expect_successor_without_gaps(world: World, loss: Loss) -> Result<()> {
    let mut fixture = start_without_guarantee(&world, topic(Flush::Sometime)).await?;
    let end = fixture.last_acked_offset().context("no record was acknowledged")?.plus(1);
    let [lagging, successor, other] = make_one_replica_lag(&mut fixture).await?;
    apply_retention(&fixture, "retention.ms", |[first, end]| first == end).await?;
    if loss == Loss::Disk {
        successor.wipe()?;
        successor.start();
        successor.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 2).await?;
    }
    if loss == Loss::LogFiles {
        remove_log_files(&successor).await?;
    }
    successor.kill();
    other.kill();
    start_and_elect_uncleanly(&fixture, &lagging).await?;
    // One batch per record, so that a batch starts exactly at the other replicas' log end offset.
    for _ in 0..80 {
        fixture.write(1).await?;
    }

    successor.start();
    other.start();
    world.wait_until_all_serve().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    lagging.kill();
    other.kill();
    world.wait_for_leadership(&fixture.partition, &successor).await?;
    let [first, _] = bounds(&fixture).await?;
    ensure!(first <= Some(end), "the log starts at {first:?} and lacks the new records from {end}");
    Ok(())
}

/// Stops a broker, which checkpoints its offsets, and removes its segments and leader epochs.
async fn remove_log_files(broker: &Machine) -> Result<()> {
    broker.stop().await?;
    broker.mark_disk_damaged();
    let files = broker.files();
    for log in broker.logs() {
        for entry in files.list(&log)?.into_iter().filter(|it| it.name != PARTITION_METADATA) {
            files.remove_file(&log.join(entry.name))?;
        }
    }
    Ok(())
}

/// An uncleanly elected leader has deleted the offset where the logs diverge. The followers cannot
/// tell their records from those written since, so they discard their logs.
pub(super) async fn follower_discards_log_if_divergence_point_is_deleted(
    world: World,
) -> Result<()> {
    let topic = topic(Flush::Sometime).config("internal.segment.bytes", "400");
    let mut fixture = start_without_guarantee(&world, topic).await?;
    let [lagging, leader, other] = make_one_replica_lag(&mut fixture).await?;
    leader.kill();
    other.kill();
    start_and_elect_uncleanly(&fixture, &lagging).await?;
    let [_, divergence] = bounds(&fixture).await?;
    for _ in 0..20 {
        fixture.write(1).await?;
    }
    apply_retention(&fixture, "retention.bytes", |[first, _]| first > divergence).await?;

    leader.start();
    other.start();
    world.wait_until_all_serve().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(10).await
}

/// A truncation leaves the leader epoch checkpoint stale until the next sync. If the log is then
/// filled and emptied up to the start of a truncated epoch, a clean shutdown must not keep that epoch.
pub(super) async fn emptied_log_forgets_its_truncated_epochs(world: World) -> Result<()> {
    // A roll would cause a sync.
    let topic = topic(Flush::Sometime)
        .config("internal.segment.bytes", "1000000")
        .config("min.insync.replicas", "1");
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    let [lagging, replica, other] = make_one_replica_lag(&mut fixture).await?;
    let second_epoch_start = BTreeMap::from([(fixture.partition.clone(), fixture.end())]);
    world.observer.deletion_requested(&fixture.partition, fixture.end());
    replica.stop().await?;
    replica.start();
    fixture.write(1).await?;
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    replica.stop().await?;
    other.kill();

    start_and_elect_uncleanly(&fixture, &lagging).await?;
    replica.start();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    fixture.write(LAG_RECORDS).await?;
    let deleted = Admin::new(fixture.cluster.clone()).delete_records(&second_epoch_start).await?;
    deleted.into_values().try_for_each(|result| result.map(drop))?;
    replica.stop().await?;
    // The observer compares the checkpoint with the batches.
    replica.start();
    world.wait_for_isr_size(&fixture.partition, 2).await
}

/// A consumer reads an interim leader's records. The next leader lacks their epoch, but its log is
/// longer than the consumer's position. The consumer must return to the divergence point.
pub(super) async fn consumer_detects_the_loss_of_a_whole_epoch(world: World) -> Result<()> {
    let mut fixture = start_without_guarantee(&world, topic(Flush::Sometime)).await?;
    let divergence = fixture.end();
    let [interim, leader, other] = make_one_replica_lag(&mut fixture).await?;
    leader.kill();
    other.kill();
    start_and_elect_uncleanly(&fixture, &interim).await?;
    fixture.write(10).await?;

    let options = ConsumerOptions {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerOptions::kafka_defaults()
    };
    let mut consumer = Consumer::new(fixture.cluster.clone(), options);
    consumer.assign([fixture.partition.clone()]);
    let interim_end = fixture.last_acked_offset().context("no record was acknowledged")?.plus(1);
    while consumer.position(&fixture.partition).await? < interim_end {
        ensure!(!consumer.poll(TIMEOUT).await?.is_empty(), "the consumer gets no records");
    }

    interim.kill();
    start_and_elect_uncleanly(&fixture, &leader).await?;
    let records = consumer.poll(TIMEOUT).await?;
    let resumed = records.first().context("the consumer gets no records from the next leader")?;
    let details = format!("the consumer resumes at {}, not at {divergence}", resumed.offset);
    require(resumed.offset == divergence, READS_MATCH_LOG, &details)
}

/// Starts a fixture with a few records and `min.insync.replicas=1`, so no record is guaranteed to
/// survive.
pub(super) async fn start_without_guarantee(
    world: &World,
    topic: NewTopic,
) -> Result<PartitionFixture> {
    let topic = topic.config("min.insync.replicas", "1");
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    fixture.write(20).await?;
    Ok(fixture)
}

/// Sets a retention key to 1 until the log's bounds satisfy `is_enough`, then removes the key.
async fn apply_retention(
    fixture: &PartitionFixture,
    key: &str,
    is_enough: impl Fn([Option<Offset>; 2]) -> bool,
) -> Result<()> {
    let admin = Admin::new(fixture.cluster.clone());
    let topic = ConfigResource::Topic(fixture.partition.topic.clone());
    let configure = async |change| {
        let changes = BTreeMap::from([(topic.clone(), vec![change])]);
        let result = admin.incremental_alter_configs(&changes, false).await?.remove(&topic);
        result.context("no result for the topic")?.context("altering the topic's configuration")
    };
    configure(ConfigChange::set(key, "1")).await?;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if is_enough(bounds(fixture).await?) {
            return configure(ConfigChange::delete(key)).await;
        }
        ensure!(Instant::now() < deadline, "timed out waiting for retention");
        sleep(Duration::from_millis(200)).await;
    }
}

/// The earliest and latest offsets of the partition.
async fn bounds(fixture: &PartitionFixture) -> Result<[Option<Offset>; 2]> {
    let admin = Admin::new(fixture.cluster.clone());
    let mut bounds = [None; 2];
    for (bound, place) in bounds.iter_mut().zip([OffsetSpec::Beginning, OffsetSpec::End]) {
        let places = BTreeMap::from([(fixture.partition.clone(), place)]);
        let found = admin.list_offsets(&places, Isolation::ReadUncommitted).await?;
        *bound = found[&fixture.partition].offset;
    }
    Ok(bounds)
}

/// Kills a follower and writes more records. Returns that follower, the leader and the other
/// follower.
pub(super) async fn make_one_replica_lag(fixture: &mut PartitionFixture) -> Result<[Machine; 3]> {
    let world = fixture.world.clone();
    let leader = world.leader(&fixture.partition).await?;
    let mut followers = world.followers(&fixture.partition).await?;
    let lagging = followers.remove(task_rng().gen_range(0..followers.len()));
    lagging.kill();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    fixture.write(LAG_RECORDS).await?;
    Ok([lagging, leader, followers.remove(0)])
}

/// Starts an out-of-sync replica and has it elected.
pub(super) async fn start_and_elect_uncleanly(
    fixture: &PartitionFixture,
    successor: &Machine,
) -> Result<()> {
    successor.start();
    successor.wait_until_serving().await?;
    request_unclean_election(&fixture.world, &fixture.partition).await?;
    fixture.world.wait_for_leadership(&fixture.partition, successor).await
}

/// Requests an unclean election, and retries until it succeeds.
pub(super) async fn request_unclean_election(
    world: &World,
    partition: &TopicPartition,
) -> Result<()> {
    let admin = Admin::new(world.client().await?);
    let deadline = Instant::now() + TIMEOUT;
    world.observer.unclean_election_requested(&partition.topic);
    loop {
        // The election fails until the controller has fenced the stopped brokers.
        let result =
            admin.elect_leaders(Election::Unclean, Some(std::slice::from_ref(partition))).await?;
        let Some(Err(error)) = result.get(partition) else { return Ok(()) };
        ensure!(Instant::now() < deadline, "unclean election failed: {error}");
        sleep(Duration::from_millis(200)).await;
    }
}
