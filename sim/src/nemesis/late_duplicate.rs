//! Requests are delivered again on new connections, long after their responses.

use std::time::Duration;

use tokio::time::sleep;

use super::random_duration;
use crate::{
    entity::{self, Rng, task_rng},
    world::World,
};

/// The longest delay of a duplicate.
const DELAY_MAX: Duration = Duration::from_secs(30);

/// Resends some recent requests, each after a random delay.
pub(super) async fn inject(world: &World) {
    for _ in 0..task_rng().gen_range(1..10) {
        let delay = task_rng().gen_range(Duration::ZERO..DELAY_MAX);
        let network = world.network.clone();
        entity::spawn(async move { network.send_again(delay).await });
        sleep(random_duration()).await;
    }
}
