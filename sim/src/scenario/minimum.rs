//! Stories of fewer in-sync replicas than there must be.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, ConfigResource, ProducerOptions, admin::ConfigChange};
use madsim::rand::{Rng, seq::SliceRandom, thread_rng};
use protocol::ErrorCode;
use tokio::time::sleep;

use super::story::{SHORTLY, Story, moments, patiently};
use crate::{
    convergence,
    machine::Machine,
    workload::{
        Flush,
        consume::{ends, read_log},
        sender::Sender,
    },
    world::World,
};

/// Enough for an answer, a fetch and its answer where each is as late as it can be, and less than
/// `replica.fetch.wait.max.ms`.
const WORD_OF_A_COMMIT: Duration = Duration::from_millis(350);

/// Who left when too few were in sync has all that was ever committed: nothing was, since then. So
/// it leads when the last one has lost its memory, and not the one that left before (KIP-966).
pub(super) async fn elr_replica_leads_after_last_isr_member_loses_data(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(30).await?;
    let leader = world.leader(&story.partition).await?;
    let mut followers = world.followers(&story.partition).await?;
    followers.shuffle(&mut thread_rng());
    let [first, second] = &followers[..] else { unreachable!("three replicas") };
    let cut_from_first = world.cut(&leader, [first]);
    story.write(20).await?;
    world.until_in_sync(&story.partition, 2).await?;
    let cut_from_second = world.cut(&leader, [second]);
    // What it takes for itself is committed nowhere.
    let _taken = story.write_to_the_leader_alone(20).await;
    world.until_in_sync(&story.partition, 1).await?;
    let taken = story.try_to_write(5, SHORTLY).await;
    ensure!(taken == 0, "the last one in sync took {taken} records for all of them");

    leader.lose_power();
    let is_back_at_once = thread_rng().gen_bool(0.5);
    if is_back_at_once {
        moments(500).await;
        leader.start();
    }
    let next = world.until_led_by_another(&story.partition, leader.id()).await?;
    ensure!(
        next.id() == second.id(),
        "node {} leads, and node {} is eligible",
        next.id(),
        second.id()
    );
    drop((cut_from_first, cut_from_second));
    if !is_back_at_once {
        leader.start();
    }
    leader.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    story.write(20).await?;
    story.expect_what_was_promised().await
}

/// Followers hear that the last records are committed though no more come, and long before their fetches have waited
/// enough. One that is left alone commits nothing itself: it shows consumers what it has heard of by then.
pub(super) async fn last_follower_serves_recently_acked_records(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let followers = world.followers(&story.partition).await?;
    for _ in 0..5 {
        story.write(thread_rng().gen_range(1..10)).await?;
        sleep(WORD_OF_A_COMMIT).await;
        convergence::everything_is_committed(&world.cast)?;
    }
    let last = followers.choose(&mut thread_rng()).context("no follower")?;
    world.brokers().filter(|other| other.id() != last.id()).for_each(Machine::kill);
    world.until_leads(&story.partition, last).await?;
    story.expect_it_in(&read_log(&world.history, &story.cluster, &story.partition).await?)
}

/// A producer waits for all in-sync replicas, and too few of them are left: it isn't told that its
/// record is safe, nobody is shown it, and who asks now is refused.
pub(super) async fn pending_produce_is_not_acked_below_min_isr(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let end = ends(&story.cluster, std::slice::from_ref(&story.partition)).await?;
    let cut = world.cut(&leader, &followers);
    // It's asked once, and waits for longer than a follower may lag.
    let once = ProducerOptions {
        idempotence: false,
        retries: 0,
        ack_timeout: Duration::from_secs(4),
        ..patiently()
    };
    for (_, answer) in story.send(1, once.clone()).await {
        let code = answer.as_ref().err().and_then(client::Error::code);
        let is_left_open = matches!(
            code,
            Some(ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend)
        );
        ensure!(is_left_open, "a record that waited was answered with {answer:?}");
    }
    world.until_in_sync(&story.partition, 1).await?;
    for (_, answer) in story.send(5, once).await {
        let code = answer.as_ref().err().and_then(client::Error::code);
        let is_refused = code == Some(ErrorCode::NotEnoughReplicas);
        ensure!(is_refused, "too few are in sync, and a record was answered with {answer:?}");
    }
    let end_now = ends(&story.cluster, std::slice::from_ref(&story.partition)).await?;
    ensure!(end_now == end, "consumers are shown {end_now:?}, and {end:?} is safe");
    drop(cut);
    world.until_in_sync(&story.partition, 3).await?;
    story.write(20).await?;
    story.expect_what_was_promised().await
}

/// A leader waits until a second replica has a record. When it hears anything again, another one leads without that
/// record, and one in-sync replica is enough by now. That is no word for what it has.
pub(super) async fn lowered_min_isr_acks_nothing_on_deposed_leader(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let [first, second] = &followers[..] else { unreachable!("three replicas") };
    second.kill();
    world.until_in_sync(&story.partition, 2).await?;
    let cut = world.cut(&leader, [first]);
    let once = ProducerOptions {
        idempotence: false,
        retries: 0,
        ack_timeout: Duration::from_secs(40),
        delivery_timeout: Duration::from_secs(60),
        ..patiently()
    };
    let sender = Sender::new(&world.history, story.cluster.clone(), once);
    let waiting = story.begin_to_send(&sender).await?;
    world.until_in_sync(&story.partition, 1).await?;
    let isolation = world.isolate_from_nodes(&leader);
    drop(cut);
    world.until_led_by_another(&story.partition, leader.id()).await?;
    let topic = ConfigResource::Topic(story.partition.topic.clone());
    let lower = BTreeMap::from([(topic, vec![ConfigChange::set("min.insync.replicas", "1")])]);
    let altered =
        Admin::new(story.cluster.clone()).incremental_alter_configs(&lower, false).await?;
    altered.into_values().collect::<Result<(), _>>()?;
    drop(isolation);
    let answer = waiting.delivery().await;
    world.trace.note(format_args!("the record that waited: {answer:?}"));
    second.start();
    world.until_in_sync(&story.partition, 3).await?;
    // Whoever judges the history finds what was acknowledged and isn't there.
    story.write(20).await?;
    story.expect_what_was_promised().await
}
