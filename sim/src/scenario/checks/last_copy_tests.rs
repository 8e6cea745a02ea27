//! Tests of `last-copy-kept` on an idle cluster, whose disks a test changes as a node would.

use anyhow::{Context, Result};
use client::{Offsets, Producer, ProducerOptions, ProducerRecord};
use futures_util::future::LocalBoxFuture;
use protocol::{BrokerId, Offset};
use storage::disk::{Disk, Mode};

use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    observer::WatchedDisk,
    property::LAST_COPY_KEPT,
    run::{Plan, Scenario, run},
    workload::{Flush, commit_first, create, small_topic},
    world::World,
};

const SEGMENT: &str = "00000000000000000000.log";

/// The way in which the last of three copies is treated.
#[derive(Clone, Copy)]
enum Last {
    Truncated,
    Removed,
    /// It is copied to another directory, and then removed.
    SetAside,
    /// A fault destroys it.
    Wiped,
}

async fn destroy_copies(world: World, last: Last) -> Result<()> {
    world.observer.watch_last_copies();
    world.start().await?;
    let cluster = world.client().await?;
    let topic = small_topic("orders", 1, Flush::BeforeAcknowledging).replication_factor(3);
    let at = create(&cluster, topic).await?.remove(0);
    let producer = Producer::new(cluster, ProducerOptions::default());
    producer.send(ProducerRecord::new("orders", vec![b'.'; 10])).await?;
    convergence::wait_for_quiescence(&world).await?;

    for id in [1, 2, 3].map(BrokerId) {
        let machine = world.machine(id);
        machine.kill();
        let disk = WatchedDisk::new(machine.files(), id, &world.observer);
        let log = machine.log_of(&at).context("no log")?;

        match if id == BrokerId(3) { last } else { Last::Removed } {
            Last::Truncated => disk.open(&log.join(SEGMENT), Mode::Write)?.truncate(0)?,
            Last::Removed => disk.remove_dir_all(&log)?,
            Last::SetAside => {
                let bytes = machine.disk().look_at(&log.join(SEGMENT)).context("no segment")?;
                let other = log.with_file_name("elsewhere");
                disk.create_dir_all(&other)?;
                disk.open(&other.join(SEGMENT), Mode::Write)?.write_all_at(&bytes, 0)?;
                disk.remove_dir_all(&log)?;
            }
            Last::Wiped => machine.wipe()?,
        }
    }
    world.observer.violation().map_or(Ok(()), |violation| Err(violation.into()))
}

/// Commits an offset, and removes the logs of `__consumer_offsets` from these brokers.
async fn remove_offsets(world: World, brokers: &[i32]) -> Result<()> {
    world.observer.watch_last_copies();
    world.start().await?;
    let cluster = world.client().await?;
    let at = create(&cluster, small_topic("orders", 1, Flush::Sometime)).await?.remove(0);
    commit_first(&cluster, &"billing".into(), &Offsets::from([(at, Offset(1).into())])).await?;
    convergence::wait_for_quiescence(&world).await?;

    for id in brokers.iter().copied().map(BrokerId) {
        let machine = world.machine(id);
        machine.kill();
        let disk = WatchedDisk::new(machine.files(), id, &world.observer);
        for log in machine.logs() {
            if log.to_string_lossy().contains("__consumer_offsets") {
                disk.remove_dir_all(&log)?;
            }
        }
    }
    world.observer.violation().map_or(Ok(()), |violation| Err(violation.into()))
}

fn violated(play: fn(World) -> LocalBoxFuture<'static, Result<()>>) -> Option<&'static str> {
    let scenario = Box::leak(Box::new(Scenario::new("a_test", || ClusterSpec::combined(3), play)));
    let failure = run(Plan::new(scenario, 1)).err()?;
    Some(failure.property().unwrap_or_else(|| panic!("{:#}", failure.error)))
}

#[test]
fn removal_or_truncation_of_the_last_copy_is_detected() {
    let removed = violated(|world| Box::pin(destroy_copies(world, Last::Removed)));
    let truncated = violated(|world| Box::pin(destroy_copies(world, Last::Truncated)));
    assert_eq!([removed, truncated], [Some(LAST_COPY_KEPT); 2]);
}

#[test]
fn removal_of_the_last_copy_of_a_committed_offset_is_detected() {
    assert_eq!(violated(|world| Box::pin(remove_offsets(world, &[1, 2]))), None);
    assert_eq!(violated(|world| Box::pin(remove_offsets(world, &[1, 2, 3]))), Some(LAST_COPY_KEPT));
}

#[test]
fn last_copy_may_move_and_a_fault_may_destroy_it() {
    assert_eq!(violated(|world| Box::pin(destroy_copies(world, Last::SetAside))), None);
    assert_eq!(violated(|world| Box::pin(destroy_copies(world, Last::Wiped))), None);
}
