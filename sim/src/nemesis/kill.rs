//! `kill -9`: at any moment, while the node starts, in the middle of a change to its disk, when it is
//! about to be in sync.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join;
use madsim::rand::{Rng, thread_rng};
use simdisk::Crash;
use tokio::time::sleep;

use super::{a_while, between, lurk};
use crate::{machine::Machine, net::NetworkPartition, world::World};

/// How many changes to the disk a node makes while it starts, about.
pub(super) const CHANGES_OF_A_START: u64 = 60;

/// How long a node of a cluster is away.
const LEAST: Duration = Duration::from_millis(1);
const MOST: Duration = Duration::from_secs(30);

/// How long it's waited for a leader to ask for a broker, and how often that is looked at.
const PATIENCE: Duration = Duration::from_secs(5);
const GLANCE: Duration = Duration::from_millis(1);

/// How late the controller hears what that leader has to say: most leaders aren't given up by then.
const LATENESS_LEAST: Duration = Duration::from_millis(50);
const LATENESS_MOST: Duration = Duration::from_secs(5);

/// Kills the process, wherever it is, and starts it again later: maybe to be killed before it
/// serves.
pub(super) async fn strike(on: &Machine) {
    on.kill();
    start_later(on).await;
}

/// Kills the process again and again in the middle of what it does to its disk as it starts.
pub(super) async fn strike_while_starting(on: &Machine) -> Result<()> {
    on.kill();
    crash_while_starting(on, Crash::Process).await
}

/// The process dies in the middle of a change to the disk.
pub(super) async fn strike_within_a_change(on: &Machine) {
    crash_within_a_change(on, Crash::Process).await;
}

/// Kills the process, and the next one when it has caught up: a leader has just asked to count it as
/// in sync. What that leader says is under way for a while, and may be about somebody who has been
/// replaced when it arrives.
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
            // It may have to wait for others.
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

/// Starts the process after a while, if there is none. The others of a cluster go on without it:
/// then it takes shorter or longer than they need to notice, and much may have changed.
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

    /// Each broker comes to be in sync, and is killed over it, a few times.
    fn strike_everybody(world: World) -> LocalBoxFuture<'static, Result<()>> {
        Box::pin(async move {
            world.start().await?;
            create(&world.client().await?, small_topic("t", 1, Flush::Sometime)).await?;
            for machine in world.machines().iter().cycle().take(9) {
                world.until("all in sync", || world.cast.is_fully_replicated()).await?;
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
    fn a_leader_comes_to_speak_of_a_broker_that_has_been_replaced() {
        let heard = play(Some(Bug::StaleBrokerEpochJoinsIsr))
            .expect_err("whoever takes its word is misled");
        assert_eq!(heard.property(), Some(ISR_RULES));
        play(None).expect("whoever minds the registration isn't");
    }
}
