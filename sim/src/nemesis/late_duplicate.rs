//! Requests are delivered again on new connections, long after their responses.

use std::time::Duration;

use madsim::rand::{Rng, thread_rng};
use tokio::time::sleep;

use super::a_while;
use crate::world::World;

/// The longest delay of a duplicate.
const LATENESS_MAX: Duration = Duration::from_secs(30);

/// Resends some recent requests, each after a random delay.
pub(super) async fn strike(world: &World) {
    for _ in 0..thread_rng().gen_range(1..10) {
        let late = thread_rng().gen_range(Duration::ZERO..LATENESS_MAX);
        let network = world.network.clone();
        tokio::spawn(async move { network.send_again(late).await });
        sleep(a_while()).await;
    }
}
