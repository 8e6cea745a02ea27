//! Failover of a transaction coordinator with a million transactional ids, and the memory that they
//! take. All ids are in one partition, which is the worst case for the next coordinator.

use super::{start, wait_for_transaction_log};
use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::cluster::{Cluster, NODES};
use crate::measure::{Aim, Measure, Quantity};
use crate::topics::active_controller;
use crate::transactional_ids::{create, in_first_partition, init_on_any_node};
use anyhow::{Result, ensure};
use std::thread;
use std::time::{Duration, Instant};

const IDS: usize = 1_000_000;
const IDS_QUICK: usize = 20_000;

/// The time for the nodes to go idle before a measurement.
const SETTLE_TIME: Duration = Duration::from_secs(2);

const SERVED: Quantity = Quantity::new("its ids are served again after", "s").aim(Aim::AtMost(2.0));
const SERVED_WORST: Quantity = Quantity { name: "the same at worst", ..SERVED };
const CREATED: Quantity = Quantity::new("ids created", "1/s");
const MEMORY: [Quantity; 3] = [
    Quantity::new("memory of the three without ids", "MiB"),
    Quantity::new("with the ids", "MiB"),
    Quantity::new("memory of the new coordinator", "MiB"),
];

pub(super) fn cells() -> Vec<Cell> {
    vec![Cell::new("kill -9 of a coordinator with a million transactional ids", failovers)]
}

/// Creates the ids once, since that takes most of the time, and kills a coordinator in each repeat.
fn failovers(bench: &Bench) -> Result<CellResults> {
    let count = if bench.quick { IDS_QUICK } else { IDS };
    let [mut served, mut worst, mut created] = [SERVED, SERVED_WORST, CREATED].map(Measure::new);
    let [mut empty, mut full, mut successor] = MEMORY.map(Measure::new);
    let mut cluster = start(bench, Side::Ottla, 1)?;
    wait_for_transaction_log(&cluster)?;
    thread::sleep(SETTLE_TIME);
    empty.add(Side::Ottla, mebibytes(cluster.anonymous_memory()?));

    let started_at = Instant::now();
    create(&cluster, count)?;
    created.add(Side::Ottla, count as f64 / started_at.elapsed().as_secs_f64());
    thread::sleep(SETTLE_TIME);
    full.add(Side::Ottla, mebibytes(cluster.anonymous_memory()?));

    let mut controllers = 0;
    for repeat in 0..bench.repeats {
        let failover = kill_and_restart(&mut cluster, &in_first_partition(repeat))?;
        served.add(Side::Ottla, failover.outage.as_secs_f64());
        successor.add(Side::Ottla, mebibytes(failover.successor_memory));
        controllers += usize::from(failover.was_active_controller);
    }
    worst.add(Side::Ottla, served.ottla.iter().copied().fold(0.0, f64::max));
    let note = format!(
        "{count} transactional ids; {controllers} of {} killed coordinators were also the active \
         controller.",
        bench.repeats
    );
    let measures = vec![served, worst, created, empty, full, successor];
    Ok(CellResults { measures, notes: vec![note], ..CellResults::default() })
}

struct Failover {
    outage: Duration,
    was_active_controller: bool,
    /// The heap and stack bytes of the new coordinator, once it has settled.
    successor_memory: u64,
}

fn kill_and_restart(cluster: &mut Cluster, id: &str) -> Result<Failover> {
    let (victim, producer_id, epoch) = init_on_any_node(cluster, id)?;
    let was_active_controller = active_controller(&mut cluster.connect()?)? == victim;
    let started_at = Instant::now();
    cluster.node(victim)?.kill()?;
    let (successor, next_producer_id, next_epoch) = init_on_any_node(cluster, id)?;
    let outage = started_at.elapsed();
    ensure!(
        next_producer_id == producer_id && next_epoch > epoch,
        "{id} was producer {producer_id} in epoch {epoch}, but the new coordinator returned \
         producer {next_producer_id} in epoch {next_epoch}"
    );
    thread::sleep(SETTLE_TIME);
    let successor_memory = cluster.node(successor)?.memory()?.anonymous;

    let node = cluster.node(victim)?;
    node.restart()?;
    node.wait_until_ready(usize::try_from(NODES)?)?;
    wait_for_transaction_log(cluster)?;
    thread::sleep(SETTLE_TIME);
    Ok(Failover { outage, was_active_controller, successor_memory })
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
