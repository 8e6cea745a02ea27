//! Scenarios of unclean leader election: when an out-of-sync replica may lead, and which records
//! are lost.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, ConfigResource, Isolation, NewTopic, Place,
    admin::{ConfigChange, Election},
};
use madsim::rand::{Rng, thread_rng};
use protocol::{Offset, TopicPartition};
use tokio::time::{Instant, sleep};

use super::story::{Story, moments, topic};
use crate::{history::Pledge, logs, machine::Machine, workload::Flush, world::World};

/// The time limit for an election or for retention to take effect.
const PATIENCE: Duration = Duration::from_secs(60);

/// Without an unclean election, the partition waits for a replica that has all committed records.
pub(super) async fn partition_stays_offline_without_unclean_election(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let [behind, leader, other] = leave_one_behind(&mut story).await?;
    leader.kill();
    other.kill();
    moments(10).await;
    behind.start();
    behind.until_it_serves().await?;
    let taken = story.try_to_write(5, Duration::from_secs(10)).await;
    ensure!(taken == 0, "an offline partition acknowledged {taken} records");
    ensure!(
        world.cast.leader_of(&story.partition) != Some(behind.id()),
        "an out-of-sync replica was elected"
    );
    leader.start();
    other.start();
    world.until_all_serve().await?;
    story.write(10).await?;
    story.expect_what_was_promised().await
}

/// The topic's configuration or an operator allows an unclean election, and the partition becomes
/// available. The records that the new leader lacks are lost, and both other replicas log their
/// offsets.
pub(super) async fn unclean_election_logs_lost_records(world: World) -> Result<()> {
    let is_asked_for = thread_rng().gen_bool(0.5);
    let mut topic = topic(Flush::Sometime);
    if !is_asked_for {
        topic = topic.config("unclean.leader.election.enable", "true");
    }
    let mut story = begin_unpledged(&world, topic).await?;
    let end = story.last_promised().context("no record was acknowledged")?.plus(1);
    let [behind, leader, other] = leave_one_behind(&mut story).await?;
    let lost_end = story.last_promised().context("no record was acknowledged")?.plus(1);
    leader.kill();
    other.kill();
    moments(10).await;
    behind.start();
    if is_asked_for {
        behind.until_it_serves().await?;
        ask_for_an_unclean_election(&world, &story.partition).await?;
    }
    world.until_leads(&story.partition, &behind).await?;
    story.write(20).await?;

    leader.start();
    other.start();
    world.until_all_serve().await?;
    world.until_in_sync(&story.partition, 3).await?;
    let lost = story.take_what_is_lost().await?;
    let expected: Vec<_> = (end.0..lost_end.0).map(Offset).collect();
    ensure!(lost == expected, "expected to lose {end}..{lost_end}, but lost {lost:?}");
    let mut told: Vec<Offset> = Vec::new();
    for truncation in logs::truncations_of(&story.partition) {
        told.extend((truncation.start.0..truncation.end.0).map(Offset));
    }
    told.sort();
    let by_both: Vec<_> = expected.iter().flat_map(|offset| [*offset; 2]).collect();
    ensure!(told == by_both, "lost {end}..{lost_end}, but the brokers logged {told:?}");
    ensure!(
        logs::warn_of_losses(&story.partition),
        "no broker logged a warning about the lost records"
    );
    story.expect_what_was_promised().await
}

/// An unclean election resets the ISR to the new leader, whatever the other replicas have. Until
/// the ISR expands, a power loss on that one machine can lose committed records, because it is
/// elected again as the last known leader.
pub(super) async fn unclean_leader_holds_only_copy_until_isr_expands(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    world.history.pledge(&story.partition.topic, Pledge::Nothing);
    story.write(50).await?;
    let heir = world.followers(&story.partition).await?.remove(0);
    let others: Vec<_> = world.brokers().filter(|other| other.id() != heir.id()).collect();
    // Its process keeps running, and the tail of its log stays unsynced.
    let isolation = world.cut(&heir, others.iter().copied());
    story.write(1).await?;
    for other in &others {
        other.kill();
    }
    drop(isolation);
    ask_for_an_unclean_election(&world, &story.partition).await?;
    world.until_leads(&story.partition, &heir).await?;
    story.write_to_the_leader_alone(1).await;

    heir.lose_power();
    moments(10).await;
    heir.start();
    heir.until_it_serves().await?;
    for other in &others {
        other.start();
    }
    world.until_in_sync(&story.partition, 3).await?;
    story.take_what_is_lost().await?;
    story.write(10).await?;
    story.expect_what_was_promised().await
}

/// Two replicas lead alternately, each without the other's records. The last leader has never seen
/// its follower's last epoch, so the follower truncates twice (KIP-279). Between the truncations
/// its high watermark still covers lost records, which is how it knows to log their loss.
pub(super) async fn alternating_unclean_leaders_truncate_twice(world: World) -> Result<()> {
    let mut story = begin_unpledged(&world, topic(Flush::Sometime)).await?;
    let parting = story.end();
    let [winner, loser, other] = leave_one_behind(&mut story).await?;
    let first_end = story.end();
    other.kill();

    loser.kill();
    let_lead_uncleanly(&story, &winner).await?;
    story.write(80).await?;
    winner.kill();
    let_lead_uncleanly(&story, &loser).await?;
    story.write(10).await?;
    let second_end = story.last_promised().context("no record was acknowledged")?.plus(1);
    // Isolate instead of killing, so that the replica keeps its high watermark.
    let isolation = world.isolate(&loser);
    let_lead_uncleanly(&story, &winner).await?;
    story.write(10).await?;

    drop(isolation);
    world.until_in_sync(&story.partition, 2).await?;
    let told = logs::truncations_of(&story.partition);
    let expected = [first_end..second_end, parting..first_end];
    ensure!(told == expected, "expected truncations {expected:?}, but the brokers logged {told:?}");
    other.start();
    let lost = story.take_what_is_lost().await?;
    let expected: Vec<_> = (parting.0..second_end.0).map(Offset).collect();
    ensure!(lost == expected, "expected to lose {parting}..{second_end}, but lost {lost:?}");
    story.expect_what_was_promised().await
}

/// A leader is replaced uncleanly and then elected again. It has deleted the offsets that the
/// interim leader reused, so its log does not show that those records are lost. A follower that
/// still has the older records correctly treats them as committed (found by seed 4394).
pub(super) async fn reelected_unclean_leader_with_deleted_prefix(world: World) -> Result<()> {
    let mut story = begin_unpledged(&world, topic(Flush::Sometime)).await?;
    let [rival, leader, follower] = leave_one_behind(&mut story).await?;
    let before = BTreeMap::from([(story.partition.clone(), story.end())]);
    follower.kill();
    world.until_in_sync(&story.partition, 1).await?;
    // The leader is left with records written before the deletion, records written after it, or an
    // empty log.
    let (earlier, later) = [(20, 0), (0, 20), (0, 0)][thread_rng().gen_range(0..3)];
    story.write(earlier).await?;
    let deleted = Admin::new(story.cluster.clone()).delete_records(&before).await?;
    deleted.into_values().try_for_each(|answer| answer.map(drop))?;
    story.write(later).await?;

    // Isolate instead of killing, so that its high watermark need not move when it leads again.
    let isolation = world.isolate(&leader);
    let_lead_uncleanly(&story, &rival).await?;
    story.write(10).await?;
    rival.kill();
    drop(isolation);
    ask_for_an_unclean_election(&world, &story.partition).await?;
    world.until_leads(&story.partition, &leader).await?;

    follower.start();
    world.until_in_sync(&story.partition, 2).await?;
    rival.start();
    world.until_in_sync(&story.partition, 3).await?;
    story.write(10).await
}

/// Retention empties the logs of two replicas. They must still remember their last leader epoch,
/// because the next leader's log is shorter and it reuses their offsets.
pub(super) async fn follower_emptied_by_retention_truncates_after_unclean_election(
    world: World,
) -> Result<()> {
    expect_an_heir_without_gaps(world, false).await
}

/// The same with a new disk. A log that restarts at the log start offset has no leader epoch, and
/// the next leader has different records below that offset.
pub(super) async fn wiped_follower_restarts_log_after_unclean_election(world: World) -> Result<()> {
    expect_an_heir_without_gaps(world, true).await
}

async fn expect_an_heir_without_gaps(world: World, has_a_new_disk: bool) -> Result<()> {
    let mut story = begin_unpledged(&world, topic(Flush::Sometime)).await?;
    let end = story.last_promised().context("no record was acknowledged")?.plus(1);
    let [behind, heir, other] = leave_one_behind(&mut story).await?;
    delete(&story, "retention.ms", |[first, end]| first == end).await?;
    if has_a_new_disk {
        heir.wipe()?;
        heir.start();
        heir.until_it_serves().await?;
        world.until_in_sync(&story.partition, 2).await?;
    }
    heir.kill();
    other.kill();
    let_lead_uncleanly(&story, &behind).await?;
    // One batch per record, so that a batch starts exactly at the other replicas' log end offset.
    for _ in 0..80 {
        story.write(1).await?;
    }

    heir.start();
    other.start();
    world.until_all_serve().await?;
    world.until_in_sync(&story.partition, 3).await?;
    behind.kill();
    other.kill();
    world.until_leads(&story.partition, &heir).await?;
    let [first, _] = bounds(&story).await?;
    ensure!(first <= Some(end), "the log starts at {first:?} and lacks the new records from {end}");
    Ok(())
}

/// An uncleanly elected leader has deleted the offset where the logs diverge. The followers cannot
/// tell their records from those written since, so they discard their logs.
pub(super) async fn follower_discards_log_if_divergence_point_is_deleted(
    world: World,
) -> Result<()> {
    let topic = topic(Flush::Sometime).config("internal.segment.bytes", "400");
    let mut story = begin_unpledged(&world, topic).await?;
    let [behind, leader, other] = leave_one_behind(&mut story).await?;
    leader.kill();
    other.kill();
    let_lead_uncleanly(&story, &behind).await?;
    let [_, parting] = bounds(&story).await?;
    for _ in 0..20 {
        story.write(1).await?;
    }
    delete(&story, "retention.bytes", |[first, _]| first > parting).await?;

    leader.start();
    other.start();
    world.until_all_serve().await?;
    world.until_in_sync(&story.partition, 3).await?;
    story.write(10).await
}

/// Starts a fixture with a few records and `min.insync.replicas=1`, so no record is guaranteed to
/// survive.
async fn begin_unpledged(world: &World, topic: NewTopic) -> Result<Story> {
    let topic = topic.config("min.insync.replicas", "1");
    let mut story = Story::begin_with(world.clone(), topic).await?;
    world.history.pledge(&story.partition.topic, Pledge::Nothing);
    story.write(20).await?;
    Ok(story)
}

/// Sets a retention key to 1 until the log's bounds satisfy `is_enough`, then removes the key.
async fn delete(
    story: &Story,
    key: &str,
    is_enough: impl Fn([Option<Offset>; 2]) -> bool,
) -> Result<()> {
    let admin = Admin::new(story.cluster.clone());
    let topic = ConfigResource::Topic(story.partition.topic.clone());
    let configure = async |change| {
        let changes = BTreeMap::from([(topic.clone(), vec![change])]);
        let answered = admin.incremental_alter_configs(&changes, false).await?.remove(&topic);
        answered.context("no result for the topic")?.context("altering the topic's configuration")
    };
    configure(ConfigChange::set(key, "1")).await?;
    let deadline = Instant::now() + PATIENCE;
    loop {
        if is_enough(bounds(story).await?) {
            return configure(ConfigChange::delete(key)).await;
        }
        ensure!(Instant::now() < deadline, "timed out waiting for retention");
        sleep(Duration::from_millis(200)).await;
    }
}

/// The earliest and latest offsets of the partition.
async fn bounds(story: &Story) -> Result<[Option<Offset>; 2]> {
    let admin = Admin::new(story.cluster.clone());
    let mut bounds = [None; 2];
    for (bound, place) in bounds.iter_mut().zip([Place::Beginning, Place::End]) {
        let places = BTreeMap::from([(story.partition.clone(), place)]);
        let found = admin.list_offsets(&places, Isolation::ReadUncommitted).await?;
        *bound = found[&story.partition].offset;
    }
    Ok(bounds)
}

/// Kills a follower and writes more records. Returns that follower, the leader and the other
/// follower.
async fn leave_one_behind(story: &mut Story) -> Result<[Machine; 3]> {
    let world = story.world.clone();
    let leader = world.leader(&story.partition).await?;
    let mut followers = world.followers(&story.partition).await?;
    let behind = followers.remove(thread_rng().gen_range(0..followers.len()));
    behind.kill();
    world.until_in_sync(&story.partition, 2).await?;
    story.write(50).await?;
    Ok([behind, leader, followers.remove(0)])
}

/// Starts an out-of-sync replica and has it elected.
async fn let_lead_uncleanly(story: &Story, heir: &Machine) -> Result<()> {
    heir.start();
    heir.until_it_serves().await?;
    ask_for_an_unclean_election(&story.world, &story.partition).await?;
    story.world.until_leads(&story.partition, heir).await
}

/// Requests an unclean election, and retries until it succeeds.
pub(super) async fn ask_for_an_unclean_election(world: &World, of: &TopicPartition) -> Result<()> {
    let admin = Admin::new(world.client().await?);
    let deadline = Instant::now() + PATIENCE;
    world.observer.unclean_election_requested(&of.topic);
    loop {
        // The election fails until the controller has fenced the stopped brokers.
        let answered =
            admin.elect_leaders(Election::Unclean, Some(std::slice::from_ref(of))).await?;
        let Some(Err(error)) = answered.get(of) else { return Ok(()) };
        ensure!(Instant::now() < deadline, "unclean election failed: {error}");
        sleep(Duration::from_millis(200)).await;
    }
}
