//! `kill -9`: at a random time, during startup, in the middle of a disk change, or while the broker
//! joins an ISR.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join;
use simdisk::Crash;
use tokio::time::sleep;

use super::{fault_time, log_uniform, poll_until, random_duration};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    net::NetworkPartition,
    world::World,
};

/// The approximate number of disk changes during a node's startup.
pub(super) const STARTUP_DISK_CHANGES: u64 = 60;

/// The range of a node's downtime in a cluster.
const DOWNTIME_MIN: Duration = Duration::from_millis(1);
const DOWNTIME_MAX: Duration = Duration::from_secs(30);

/// The time limit and the poll interval of the wait for a leader to propose the broker for its ISR.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The range of the delay of that AlterPartition request. It is usually too short to get the leader
/// fenced.
const REQUEST_DELAY_MIN: Duration = Duration::from_millis(50);
const REQUEST_DELAY_MAX: Duration = Duration::from_secs(5);

/// Kills the process and restarts it later. The next fault may hit it before it serves.
pub(super) async fn inject(target: &Machine) {
    target.kill();
    start_later(target).await;
}

/// Kills the process repeatedly, in the middle of the disk changes of its startup.
pub(super) async fn inject_while_starting(target: &Machine) -> Result<()> {
    target.kill();
    crash_while_starting(target, Crash::Process).await
}

/// Kills the process in the middle of a disk change.
pub(super) async fn inject_during_disk_change(target: &Machine) {
    crash_during_disk_change(target, Crash::Process).await;
}

/// Kills the process, and kills the next one as soon as a leader proposes it for the ISR. The
/// AlterPartition request is delayed, so it may arrive with a stale broker epoch.
pub(super) async fn inject_while_joining(world: &World, target: &Machine) {
    inject(target).await;
    poll_until(PROPOSAL_TIMEOUT, POLL_INTERVAL, || world.view.proposer_of(target.id()).is_some())
        .await;
    let Some(leader) = world.view.proposer_of(target.id()) else { return };
    let blocked = NetworkPartition::of_controller_requests(world, world.machine(leader));
    let arriving = async {
        sleep(log_uniform(REQUEST_DELAY_MIN, REQUEST_DELAY_MAX)).await;
        drop(blocked);
    };
    join(inject(target), arriving).await;
}

pub(super) async fn crash_while_starting(target: &Machine, crash: Crash) -> Result<()> {
    for _ in 0..task_rng().gen_range(1..4) {
        start_later(target).await;
        let changes = task_rng().gen_range(0..STARTUP_DISK_CHANGES);
        if target.is_alone() {
            target.crash_while_starting(changes, crash).await?;
        } else {
            // In a cluster, the startup may be blocked on other nodes.
            target.crash_within(changes, random_duration(), crash).await;
        }
    }
    start_later(target).await;
    Ok(())
}

pub(super) async fn crash_during_disk_change(target: &Machine, crash: Crash) {
    let changes = task_rng().gen_range(0..STARTUP_DISK_CHANGES);
    target.crash_within(changes, random_duration(), crash).await;
    start_later(target).await;
}

/// Starts the process after a random delay, unless it is running. In a cluster, the delay may be
/// shorter or longer than the session timeout.
pub(super) async fn start_later(target: &Machine) {
    sleep(if target.is_alone() {
        random_duration()
    } else {
        fault_time(DOWNTIME_MIN, DOWNTIME_MAX)
    })
    .await;
    if !target.is_running() {
        target.start();
    }
}

#[cfg(test)]
mod tests {
    use anyhow::Result;
    use futures_util::future::LocalBoxFuture;
    use protocol::Bug;

    use super::*;
    use crate::{
        cluster_spec::ClusterSpec,
        property::ISR_RULES,
        run::{Failure, Outcome, Plan, Scenario, run},
        workload::{Flush, create, small_topic},
    };

    /// Kills each broker three times while it joins the ISR.
    fn kill_each_broker(world: World) -> LocalBoxFuture<'static, Result<()>> {
        Box::pin(async move {
            world.start().await?;
            create(&world.client().await?, small_topic("t", 1, Flush::Sometime)).await?;
            for machine in world.machines().iter().cycle().take(9) {
                world.wait_for("full replication", || world.view.is_fully_replicated()).await?;
                inject_while_joining(&world, machine).await;
                machine.wait_until_serving().await?;
            }
            Ok(())
        })
    }

    fn run_with(bug: Option<Bug>) -> Result<Outcome, Failure> {
        let scenario = Scenario::new("a_test", || ClusterSpec::combined(3), kill_each_broker);
        run(Plan { bug, ..Plan::new(Box::leak(Box::new(scenario)), 1) })
    }

    #[test]
    fn delayed_alter_partition_carries_a_stale_broker_epoch() {
        let failure = run_with(Some(Bug::StaleBrokerEpochJoinsIsr))
            .expect_err("the planted bug accepts the stale epoch");
        assert_eq!(failure.property(), Some(ISR_RULES));
        run_with(None).expect("the controller rejects the stale epoch");
    }
}
