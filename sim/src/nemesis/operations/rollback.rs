//! An operator puts a broker's disks back from a snapshot, whether or not another broker has the later records.

use std::{path::PathBuf, time::Duration};

use anyhow::Result;
use tokio::time::sleep;

use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    nemesis::{TEARDOWN_DELAY, kill::start_later, log_uniform, restart::stop_or_kill},
    world::World,
};

/// The range of a snapshot's age at its rollback.
const AGE_MIN: Duration = Duration::from_millis(300);
const AGE_MAX: Duration = Duration::from_secs(10);

/// Takes a snapshot of a broker, lets it run on, and rolls it back. Half of the snapshots record a clean shutdown, which
/// the broker must not get credit for a second time.
pub(super) async fn run(world: &World) -> Result<()> {
    let broker = world.any_broker();
    let Some(_reservation) = broker.try_reserve().filter(|_| broker.serves()) else {
        return Ok(());
    };

    if task_rng().gen_bool(0.5) {
        stop_or_kill(&broker).await;
        sleep(TEARDOWN_DELAY).await;
    }
    if moves_a_log(&broker) {
        return Ok(());
    }
    let snapshot = broker.snapshot_logs();
    if !broker.is_running() {
        broker.start();
    }

    sleep(log_uniform(AGE_MIN, AGE_MAX)).await;
    broker.roll_back_logs(snapshot)?;
    sleep(TEARDOWN_DELAY).await;
    start_later(&broker).await;
    Ok(())
}

/// Whether a log is between two directories. After a rollback, its copy may wait in the trash for an operator, which the
/// checks of convergence do not allow for.
fn moves_a_log(broker: &Machine) -> bool {
    let is_moving = |log: &PathBuf| {
        let name = log.to_string_lossy();
        name.ends_with("-future") || name.ends_with("-source")
    };
    broker.logs().iter().any(is_moving)
}

#[cfg(test)]
mod tests {
    use anyhow::{Context, ensure};
    use client::{Producer, ProducerOptions, ProducerRecord};
    use futures_util::future::LocalBoxFuture;

    use super::*;
    use crate::{
        cluster_spec::ClusterSpec,
        convergence,
        nemesis::{heal, operations::give_up_lost_replicas},
        run::{Plan, Scenario, run},
        workload::{Flush, create, small_topic},
    };

    /// Rolls back the broker with one topic's only replica, and one of another's three.
    async fn roll_back_one_broker(world: World) -> Result<()> {
        world.observer.watch_last_copies();
        world.observer.ignore_fault_budget();
        world.start().await?;
        let cluster = world.client().await?;
        let topic = |name: &str, replicas: i16| {
            small_topic(name, 1, Flush::Sometime).replication_factor(replicas)
        };
        let alone = create(&cluster, topic("alone", 1)).await?.remove(0);
        create(&cluster, topic("shared", 3)).await?;

        let producer = Producer::new(cluster, ProducerOptions::default());
        let write = async || -> Result<()> {
            for name in ["alone", "shared"] {
                producer.send(ProducerRecord::new(name, vec![b'.'; 10])).await?;
            }
            Ok(())
        };
        write().await?;
        let broker = world.machine(world.view.leader_of(&alone).context("no leader")?);
        let snapshot = broker.snapshot_logs();
        write().await?;

        broker.roll_back_logs(snapshot)?;
        heal(&world).await?;
        give_up_lost_replicas(&world, Flush::Sometime).await?;
        convergence::wait_for_quiescence(&world).await?;

        let lost = ["alone", "shared"].map(|name| world.observer.has_lost_acknowledged(name));
        ensure!(lost == [true, false], "the topics have lost records: {lost:?}");
        ensure!(world.observer.committed_end(&alone).0 == 1, "the snapshot's record is lost");
        Ok(())
    }

    fn play(world: World) -> LocalBoxFuture<'static, Result<()>> {
        Box::pin(roll_back_one_broker(world))
    }

    #[test]
    fn rollback_loses_only_the_later_records_that_no_peer_has() {
        let scenario = Scenario::new("a_test", || ClusterSpec::combined(3), play);
        run(Plan::new(Box::leak(Box::new(scenario)), 1)).expect("the observer follows a rollback");
    }
}
