//! A machine's links are slow for a while, with a separate delay in each direction.

use std::time::Duration;

use tokio::time::sleep;

use super::{fault_time, random_duration};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    net::SLOWNESS_MAX,
    world::World,
};

/// The range of the fault's duration in a cluster. Slow links reorder metadata updates and the
/// requests that depend on them.
const DURATION_MIN: Duration = Duration::from_millis(50);
const DURATION_MAX: Duration = Duration::from_secs(20);

/// Slows down the links to the clients and to some other nodes.
pub(super) async fn inject(world: &World, target: &Machine) {
    let most = u64::try_from(SLOWNESS_MAX.as_millis()).expect("less than a second");
    let slowness = || Duration::from_millis(task_rng().gen_range(0..=most));
    let own = target.address();
    let nodes = world.machines().iter().map(Machine::address).filter(|other| *other != own);
    let others = nodes.filter(|_| task_rng().gen_bool(0.7)).chain([world.clients()]);
    let others: Vec<_> = others.collect();
    for other in &others {
        world.network.slow_down(own, *other, slowness());
        world.network.slow_down(*other, own, slowness());
    }
    let is_alone = world.spec().is_single();
    sleep(if is_alone { random_duration() } else { fault_time(DURATION_MIN, DURATION_MAX) }).await;
    for other in &others {
        world.network.speed_up(own, *other);
        world.network.speed_up(*other, own);
    }
}
