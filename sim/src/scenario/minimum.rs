//! Scenarios in which the ISR falls below `min.insync.replicas`.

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

/// The time for a new high watermark to reach the followers: a response, a fetch and its response
/// at maximum latency. It is less than `replica.fetch.wait.max.ms`.
const WORD_OF_A_COMMIT: Duration = Duration::from_millis(350);

/// A replica whose removal takes the ISR below the minimum has every committed record, because
/// nothing commits afterwards. When the last ISR member loses its unsynced data, that replica is
/// elected, not the one that left earlier (KIP-966).
pub(super) async fn elr_replica_leads_after_last_isr_member_loses_data(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(30).await?;
    let leader = world.leader(&story.partition).await?;
    let mut followers = world.followers(&story.partition).await?;
    followers.shuffle(&mut thread_rng());
    let [first, second] = &followers[..] else { unreachable!("there are three replicas") };
    let cut_from_first = world.cut(&leader, [first]);
    story.write(20).await?;
    world.until_in_sync(&story.partition, 2).await?;
    let cut_from_second = world.cut(&leader, [second]);
    // These records reach only the leader and are never committed.
    let _taken = story.write_to_the_leader_alone(20).await;
    world.until_in_sync(&story.partition, 1).await?;
    let taken = story.try_to_write(5, SHORTLY).await;
    ensure!(taken == 0, "the only ISR member acknowledged {taken} records with acks=all");

    leader.lose_power();
    let is_back_at_once = thread_rng().gen_bool(0.5);
    if is_back_at_once {
        moments(500).await;
        leader.start();
    }
    let next = world.until_led_by_another(&story.partition, leader.id()).await?;
    ensure!(
        next.id() == second.id(),
        "node {} was elected, expected ELR member {}",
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

/// Followers receive the final high watermark without further appends, well before their fetches
/// time out. A follower left alone cannot advance the high watermark, so consumers see only the
/// records below the one that it last received.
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

/// The ISR falls below the minimum while an acks=all produce is pending. That produce is not
/// acknowledged, consumers do not see its record, and new produces are rejected.
pub(super) async fn pending_produce_is_not_acked_below_min_isr(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let end = ends(&story.cluster, std::slice::from_ref(&story.partition)).await?;
    let cut = world.cut(&leader, &followers);
    // One attempt, with a timeout above `replica.lag.time.max.ms`.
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
        ensure!(is_left_open, "unexpected result of the pending produce: {answer:?}");
    }
    world.until_in_sync(&story.partition, 1).await?;
    for (_, answer) in story.send(5, once).await {
        let code = answer.as_ref().err().and_then(client::Error::code);
        let is_refused = code == Some(ErrorCode::NotEnoughReplicas);
        ensure!(is_refused, "expected NOT_ENOUGH_REPLICAS, got {answer:?}");
    }
    let end_now = ends(&story.cluster, std::slice::from_ref(&story.partition)).await?;
    ensure!(end_now == end, "the high watermark moved from {end:?} to {end_now:?}");
    drop(cut);
    world.until_in_sync(&story.partition, 3).await?;
    story.write(20).await?;
    story.expect_what_was_promised().await
}

/// A leader waits for a second replica to fetch a record, and is isolated. When it reconnects,
/// another broker leads without that record and `min.insync.replicas` is 1. The lower minimum must
/// not complete the pending produce.
pub(super) async fn lowered_min_isr_acks_nothing_on_deposed_leader(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let [first, second] = &followers[..] else { unreachable!("there are three replicas") };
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
    world.trace.note(format_args!("result of the pending produce: {answer:?}"));
    second.start();
    world.until_in_sync(&story.partition, 3).await?;
    // If the record was acknowledged, the history checker reports it as lost.
    story.write(20).await?;
    story.expect_what_was_promised().await
}
