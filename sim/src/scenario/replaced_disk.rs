//! A scenario in which the only ISR member's disk is replaced.

use anyhow::{Result, ensure};
use madsim::rand::{seq::SliceRandom, thread_rng};

use super::story::{Story, moments};
use crate::{machine::Machine, workload::Flush, world::World};

/// With an empty ISR and ELR, the last known leader is normally elected. If its log is gone,
/// another replica must be elected instead.
pub(super) async fn last_known_leader_with_empty_disk_is_not_elected(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(30).await?;
    let leader = world.leader(&story.partition).await?;
    // The followers keep their page caches, but the controller sees only an unclean shutdown.
    world.followers(&story.partition).await?.iter().for_each(Machine::kill);
    world.until_in_sync(&story.partition, 1).await?;
    leader.wipe()?;
    let mut machines: Vec<_> = world.brokers().collect();
    machines.shuffle(&mut thread_rng());
    for machine in machines {
        machine.start();
        moments(200).await;
    }
    world.until_all_serve().await?;
    let next = world.leader(&story.partition).await?;
    ensure!(next.id() != leader.id(), "node {} was elected with an empty log", next.id());
    world.until_in_sync(&story.partition, 3).await?;
    story.write(20).await?;
    story.expect_what_was_promised().await
}
