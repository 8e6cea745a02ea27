//! Scenarios of a cluster that sets neither a replication factor nor a minimum ISR.

use anyhow::{Result, ensure};
use futures_util::future::join;

use super::partition_fixture::{PartitionFixture, SHORT_TIMEOUT, sleep_up_to, topic};
use crate::{cluster_spec::ClusterSpec, machine::Machine, workload::Flush, world::World};

/// Three brokers, and controllers that stay up when brokers fail.
pub(super) fn unset_replication() -> ClusterSpec {
    ClusterSpec::separate(3, 3).with_unset_replication().with("replica.lag.time.max.ms=2000")
}

/// A topic is created on one broker. Two more start one after the other, and the active controller
/// restarts each time. No write fails, and the records then survive the first broker.
pub(super) async fn topic_grows_with_the_cluster_under_writes(world: World) -> Result<()> {
    let brokers: Vec<Machine> = world.brokers().cloned().collect();
    world.observer.watch_last_copies();
    world.controllers().for_each(Machine::start);
    brokers[0].start();
    brokers[0].wait_until_serving().await?;

    let unstated = topic(Flush::Sometime).replication_factor(None);
    let mut fixture = PartitionFixture::in_running_cluster(world.clone(), unstated).await?;
    let at = fixture.partition.clone();
    fixture.write(30).await?;

    for (count, broker) in (2..).zip(&brokers[1..]) {
        let growing = async {
            broker.start();
            broker.wait_until_serving().await?;

            let controller = world.active_controller()?;
            sleep_up_to(1500).await;
            controller.kill();
            controller.start();
            controller.wait_until_serving().await?;
            world.wait_for_isr_size(&at, count).await
        };
        let writing = async {
            for _ in 0..10 {
                fixture.write(5).await?;
                sleep_up_to(1000).await;
            }
            anyhow::Ok(())
        };
        let (grown, written) = join(growing, writing).await;
        grown.and(written)?;
    }

    brokers[0].kill();
    world.wait_for_isr_size(&at, 2).await?;
    fixture.write(10).await?;

    brokers[0].start();
    world.wait_for_isr_size(&at, 3).await?;
    fixture.expect_acked_records().await
}

/// Both followers of a topic with three replicas are down. The leader alone acknowledges nothing.
pub(super) async fn unset_min_isr_refuses_one_of_three_copies(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;

    let followers = world.followers(&fixture.partition).await?;
    followers.iter().for_each(Machine::kill);
    world.wait_for_isr_size(&fixture.partition, 1).await?;
    let accepted = fixture.try_to_write(5, SHORT_TIMEOUT).await;
    ensure!(accepted == 0, "one of three replicas acknowledged {accepted} records");

    followers.iter().for_each(Machine::start);
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.expect_acked_records().await
}
