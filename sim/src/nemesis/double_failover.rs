//! Two leader failovers with no replication in between. The third leader has more records of the
//! first epoch than the second leader had, and none of the second epoch (KIP-279).
//!
//! The fault only blocks links and loses no data, so the budget always allows it.

use std::time::Duration;

use futures_util::future::join;
use protocol::BrokerId;
use tokio::time::sleep;

use super::{log_uniform, poll_until};
use crate::{
    cluster_spec::BROKER_PORT,
    entity::{seq::SliceRandom, task_rng},
    machine::Machine,
    net::NetworkPartition,
    world::World,
};

/// How long the other followers keep fetching after the successor has stopped. It is shorter than
/// any broker session timeout.
const HEAD_START_MIN: Duration = Duration::from_millis(100);
const HEAD_START_MAX: Duration = Duration::from_millis(1_500);

/// The time limit and the poll interval of the wait for a failover. The failover never happens if
/// the controller quorum is down too.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Deposes a leader, and then its successor.
pub(super) async fn inject(world: &World) {
    let succession = world.view.successions().choose(&mut task_rng()).copied();
    let Some((first, successor)) = succession else { return };
    world.trace.note(format_args!("node {first} is to be deposed, and then node {successor}"));
    let _successor_behind = stop_fetching(world, [world.machine(successor)]);
    let falling_behind = async {
        sleep(log_uniform(HEAD_START_MIN, HEAD_START_MAX)).await;
        stop_fetching(world, world.brokers())
    };
    let ((), _all_behind) = join(depose(world, first), falling_behind).await;
    depose(world, successor).await;
}

/// Blocks the followers' fetches. Clients still reach all brokers.
fn stop_fetching<'a>(
    world: &World,
    followers: impl IntoIterator<Item = &'a Machine>,
) -> NetworkPartition {
    let ports = followers.into_iter().map(|follower| (follower.address(), BROKER_PORT));
    NetworkPartition::of_ports(&world.network, ports.collect())
}

/// Blocks a broker's requests to the controller until it leads no partition. Meanwhile it keeps
/// accepting records, and cannot shrink the ISR.
async fn depose(world: &World, leader: BrokerId) {
    let _muted = NetworkPartition::of_controller_requests(world, world.machine(leader));
    poll_until(FAILOVER_TIMEOUT, POLL_INTERVAL, || !world.view.leaders().contains(&leader)).await;
}
