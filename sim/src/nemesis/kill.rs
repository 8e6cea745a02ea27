//! `kill -9`: at a random time, during startup, in the middle of a disk change, or while the broker
//! joins an ISR.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join;
use madsim::rand::{Rng, thread_rng};
use simdisk::Crash;
use tokio::time::sleep;

use super::{a_while, between, lurk};
use crate::{machine::Machine, net::NetworkPartition, world::World};

/// The approximate number of disk changes during a node's startup.
pub(super) const CHANGES_OF_A_START: u64 = 60;

/// The range of a node's downtime in a cluster.
const LEAST: Duration = Duration::from_millis(1);
const MOST: Duration = Duration::from_secs(30);

/// The time limit and the poll interval of the wait for a leader to propose the broker for its ISR.
const PATIENCE: Duration = Duration::from_secs(5);
const GLANCE: Duration = Duration::from_millis(1);

/// The range of the delay of that AlterPartition request. It is usually too short to get the leader
/// fenced.
const LATENESS_LEAST: Duration = Duration::from_millis(50);
const LATENESS_MOST: Duration = Duration::from_secs(5);

/// Kills the process and restarts it later. The next fault may hit it before it serves.
pub(super) async fn strike(on: &Machine) {
    on.kill();
    start_later(on).await;
}

/// Kills the process repeatedly, in the middle of the disk changes of its startup.
pub(super) async fn strike_while_starting(on: &Machine) -> Result<()> {
    on.kill();
    crash_while_starting(on, Crash::Process).await
}

/// Kills the process in the middle of a disk change.
pub(super) async fn strike_within_a_change(on: &Machine) {
    crash_within_a_change(on, Crash::Process).await;
}

/// Kills the process, and kills the next one as soon as a leader proposes it for the ISR. The
/// AlterPartition request is delayed, so it may arrive with a stale broker epoch.
pub(super) async fn strike_while_joining(world: &World, on: &Machine) {
    strike(on).await;
    lurk(PATIENCE, GLANCE, || world.cast.proposer_of(on.id()).is_some()).await;
    let Some(leader) = world.cast.proposer_of(on.id()) else { return };
    let cut = NetworkPartition::of_questions(world, world.machine(leader));
    let arriving = async {
        sleep(between(LATENESS_LEAST, LATENESS_MOST)).await;
        drop(cut);
    };
    join(strike(on), arriving).await;
}

pub(super) async fn crash_while_starting(on: &Machine, crash: Crash) -> Result<()> {
    for _ in 0..thread_rng().gen_range(1..4) {
        start_later(on).await;
        let changes = thread_rng().gen_range(0..CHANGES_OF_A_START);
        if on.is_alone() {
            on.crash_while_starting(changes, crash).await?;
        } else {
            // In a cluster, the startup may be blocked on other nodes.
            on.crash_within(changes, a_while(), crash).await;
        }
    }
    start_later(on).await;
    Ok(())
}

pub(super) async fn crash_within_a_change(on: &Machine, crash: Crash) {
    let changes = thread_rng().gen_range(0..CHANGES_OF_A_START);
    on.crash_within(changes, a_while(), crash).await;
    start_later(on).await;
}

/// Starts the process after a random delay, unless it is running. In a cluster, the delay may be
/// shorter or longer than the session timeout.
pub(super) async fn start_later(on: &Machine) {
    sleep(if on.is_alone() { a_while() } else { between(LEAST, MOST) }).await;
    if !on.is_running() {
        on.start();
    }
}

#[cfg(test)]
mod tests {
    use anyhow::Result;
    use futures_util::future::LocalBoxFuture;
    use protocol::Bug;

    use super::*;
    use crate::{
        property::ISR_RULES,
        run::{Failure, Outcome, Plan, Scenario, run},
        shape::Shape,
        workload::{Flush, create, small_topic},
    };

    /// Kills each broker three times while it joins the ISR.
    fn strike_everybody(world: World) -> LocalBoxFuture<'static, Result<()>> {
        Box::pin(async move {
            world.start().await?;
            create(&world.client().await?, small_topic("t", 1, Flush::Sometime)).await?;
            for machine in world.machines().iter().cycle().take(9) {
                world.until("full replication", || world.cast.is_fully_replicated()).await?;
                strike_while_joining(&world, machine).await;
                machine.until_it_serves().await?;
            }
            Ok(())
        })
    }

    fn play(bug: Option<Bug>) -> Result<Outcome, Failure> {
        let scenario = Scenario::new("a_test", || Shape::combined(3), strike_everybody);
        run(Plan { bug, ..Plan::new(Box::leak(Box::new(scenario)), 1) })
    }

    #[test]
    fn delayed_alter_partition_carries_a_stale_broker_epoch() {
        let heard = play(Some(Bug::StaleBrokerEpochJoinsIsr))
            .expect_err("the planted bug accepts the stale epoch");
        assert_eq!(heard.property(), Some(ISR_RULES));
        play(None).expect("the controller rejects the stale epoch");
    }
}
