//! Scenarios in which the ISR falls below `min.insync.replicas`.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, ConfigResource, ProducerOptions, admin::ConfigChange};
use protocol::ErrorCode;
use tokio::time::sleep;

use super::partition_fixture::{PartitionFixture, SHORT_TIMEOUT, reliable_options, sleep_up_to};
use crate::{
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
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
const HIGH_WATERMARK_DELAY_MAX: Duration = Duration::from_millis(350);

/// A replica whose removal takes the ISR below the minimum has every committed record, because
/// nothing commits afterwards. When the last ISR member loses its unsynced data, that replica is
/// elected, not the one that left earlier (KIP-966).
pub(super) async fn elr_replica_leads_after_last_isr_member_loses_data(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(30).await?;
    let leader = world.leader(&fixture.partition).await?;
    let mut followers = world.followers(&fixture.partition).await?;
    followers.shuffle(&mut task_rng());
    let [first, second] = &followers[..] else { unreachable!("there are three replicas") };
    let cut_from_first = world.isolate_from(&leader, [first]);
    fixture.write(20).await?;
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    let cut_from_second = world.isolate_from(&leader, [second]);
    // These records reach only the leader and are never committed.
    let _taken = fixture.write_with_acks_1(20).await;
    world.wait_for_isr_size(&fixture.partition, 1).await?;
    let accepted = fixture.try_to_write(5, SHORT_TIMEOUT).await;
    ensure!(accepted == 0, "the only ISR member acknowledged {accepted} records with acks=all");

    leader.lose_power();
    let restarts_at_once = task_rng().gen_bool(0.5);
    if restarts_at_once {
        sleep_up_to(500).await;
        leader.start();
    }
    let next = world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    ensure!(
        next.id() == second.id(),
        "node {} was elected, expected ELR member {}",
        next.id(),
        second.id()
    );
    drop((cut_from_first, cut_from_second));
    if !restarts_at_once {
        leader.start();
    }
    leader.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// Followers receive the final high watermark without further appends, well before their fetches
/// time out. A follower left alone cannot advance the high watermark, so consumers see only the
/// records below the one that it last received.
pub(super) async fn last_follower_serves_recently_acked_records(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let followers = world.followers(&fixture.partition).await?;
    for _ in 0..5 {
        fixture.write(task_rng().gen_range(1..10)).await?;
        sleep(HIGH_WATERMARK_DELAY_MAX).await;
        convergence::check_all_committed(&world.view)?;
    }
    let last = followers.choose(&mut task_rng()).context("no follower")?;
    world.brokers().filter(|other| other.id() != last.id()).for_each(Machine::kill);
    world.wait_for_leadership(&fixture.partition, last).await?;
    fixture.expect_acked_records_in(
        &read_log(&world.history, &fixture.cluster, &fixture.partition).await?,
    )
}

/// The ISR falls below the minimum while an acks=all produce is pending. That produce is not
/// acknowledged, consumers do not see its record, and new produces are rejected.
pub(super) async fn pending_produce_is_not_acked_below_min_isr(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let end = ends(&fixture.cluster, std::slice::from_ref(&fixture.partition)).await?;
    let cut = world.isolate_from(&leader, &followers);
    // One attempt, with a timeout above `replica.lag.time.max.ms`.
    let no_retries = ProducerOptions {
        idempotence: false,
        retries: 0,
        ack_timeout: Duration::from_secs(4),
        ..reliable_options()
    };
    for (_, result) in fixture.send(1, no_retries.clone()).await {
        let code = result.as_ref().err().and_then(client::Error::code);
        let is_indeterminate = matches!(
            code,
            Some(ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend)
        );
        ensure!(is_indeterminate, "unexpected result of the pending produce: {result:?}");
    }
    world.wait_for_isr_size(&fixture.partition, 1).await?;
    for (_, result) in fixture.send(5, no_retries).await {
        let code = result.as_ref().err().and_then(client::Error::code);
        let is_rejected = code == Some(ErrorCode::NotEnoughReplicas);
        ensure!(is_rejected, "expected NOT_ENOUGH_REPLICAS, got {result:?}");
    }
    let end_now = ends(&fixture.cluster, std::slice::from_ref(&fixture.partition)).await?;
    ensure!(end_now == end, "the high watermark moved from {end:?} to {end_now:?}");
    drop(cut);
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// A leader waits for a second replica to fetch a record, and is isolated. When it reconnects,
/// another broker leads without that record and `min.insync.replicas` is 1. The lower minimum must
/// not complete the pending produce.
pub(super) async fn lowered_min_isr_acks_nothing_on_deposed_leader(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let [first, second] = &followers[..] else { unreachable!("there are three replicas") };
    second.kill();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    let cut = world.isolate_from(&leader, [first]);
    let no_retries = ProducerOptions {
        idempotence: false,
        retries: 0,
        ack_timeout: Duration::from_secs(40),
        delivery_timeout: Duration::from_secs(60),
        ..reliable_options()
    };
    let sender = Sender::new(&world.history, fixture.cluster.clone(), no_retries);
    let pending = fixture.queue(&sender).await?;
    world.wait_for_isr_size(&fixture.partition, 1).await?;
    let isolation = world.isolate_from_nodes(&leader);
    drop(cut);
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    let topic = ConfigResource::Topic(fixture.partition.topic.clone());
    let lower = BTreeMap::from([(topic, vec![ConfigChange::set("min.insync.replicas", "1")])]);
    let altered =
        Admin::new(fixture.cluster.clone()).incremental_alter_configs(&lower, false).await?;
    altered.into_values().collect::<Result<(), _>>()?;
    drop(isolation);
    let result = pending.delivery().await;
    world.trace.note(format_args!("result of the pending produce: {result:?}"));
    second.start();
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    // If the record was acknowledged, the history checker reports it as lost.
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}
