//! Leadership moves twice, and the replicas learn nothing from one another in between: whoever leads
//! third has more of the first epoch than the second had, and nothing of the second epoch (KIP-279).
//!
//! Only links are cut. Nobody loses anything, so it may happen at any time.

use std::time::Duration;

use futures_util::future::join;
use madsim::rand::{seq::SliceRandom, thread_rng};
use protocol::BrokerId;
use tokio::time::sleep;

use super::{between, lurk};
use crate::{machine::Machine, net::NetworkPartition, shape::BROKER_PORT, world::World};

/// For how long the other followers still fetch when the heir no longer does: less than any session.
const HEAD_START_LEAST: Duration = Duration::from_millis(100);
const HEAD_START_MOST: Duration = Duration::from_millis(1_500);

/// How long it's waited for a leader to be given up, and how often that is looked at. Where the
/// controllers are in trouble too, it never is.
const PATIENCE: Duration = Duration::from_secs(15);
const GLANCE: Duration = Duration::from_millis(10);

/// Has some leader deposed, and then its heir.
pub(super) async fn strike(world: &World) {
    let succession = world.cast.successions().choose(&mut thread_rng()).copied();
    let Some((first, heir)) = succession else { return };
    world.trace.note(format_args!("node {first} is to be deposed, and then node {heir}"));
    let _heir_behind = stop_fetching(world, [world.machine(heir)]);
    let falling_behind = async {
        sleep(between(HEAD_START_LEAST, HEAD_START_MOST)).await;
        stop_fetching(world, world.brokers())
    };
    let ((), _all_behind) = join(depose(world, first), falling_behind).await;
    depose(world, heir).await;
}

/// Keeps followers from their leaders. Clients still reach everybody.
fn stop_fetching<'a>(
    world: &World,
    followers: impl IntoIterator<Item = &'a Machine>,
) -> NetworkPartition {
    let ports = followers.into_iter().map(|follower| (follower.address(), BROKER_PORT));
    NetworkPartition::of_ports(&world.network, ports.collect())
}

/// Keeps a broker from the controller until it leads nothing. It takes records to the last, and
/// can't have anybody taken out of sync.
async fn depose(world: &World, leader: BrokerId) {
    let _muted = NetworkPartition::of_questions(world, world.machine(leader));
    lurk(PATIENCE, GLANCE, || !world.cast.leaders().contains(&leader)).await;
}
