//! A producer's latency on a topic whose segments are being copied, and on an untiered one.

use super::log::{Log, Tiers};
use super::store::Store;
use crate::bench::{Bench, Side};
use crate::cell::CellResults;
use crate::cluster::{Cluster, NODES};
use crate::load::leaders::LeaderRequests;
use crate::measure::{Aim, Quantity};
use anyhow::{Result, ensure};
use std::time::Duration;

const BATCH_BYTES: u16 = 16_384;
const BATCHES_PER_SECOND: u32 = 1000;

/// A segment closes every second.
const SEGMENT_BATCHES: u32 = BATCHES_PER_SECOND;

const QUANTITIES: [Quantity; 4] = [
    Quantity::new("p99", "ms").aim(Aim::TimesCeiling(1.15)),
    Quantity::new("p50", "ms"),
    Quantity::new("p99.9", "ms"),
    Quantity::new("CPU of all nodes", "% of a core"),
];

pub(super) fn run(bench: &Bench) -> Result<CellResults> {
    let duration = Duration::from_secs(if bench.quick { 4 } else { 8 });
    let turn_bytes = duration.as_secs() * u64::from(BATCHES_PER_SECOND) * u64::from(BATCH_BYTES);
    let store = Store::start(bench)?;
    let cluster = Cluster::start(store.layout(bench, NODES.unsigned_abs()), |_| ())?;
    let create = |name, tiers| -> Result<Log> {
        let log = Log::create(&cluster, name, tiers, BATCH_BYTES.into(), SEGMENT_BATCHES.into())?;
        // The first turn must not pay for the followers' start or the first connection to the store.
        log.append(u64::from(SEGMENT_BATCHES + SEGMENT_BATCHES / 2))?;
        log.wait_until_tiered()?;
        Ok(log)
    };
    let (untiered, tiered) = (create("untiered", Tiers::Local)?, create("tiered", Tiers::Both)?);

    let mut copied = 0;
    let mut results = bench.alternate(&QUANTITIES, |side| {
        let log = if side == Side::Ottla { &tiered } else { &untiered };
        let requests = LeaderRequests::new(&[(log.leader, vec![0])].into(), &log.shape);
        // The bucket takes another copy.
        bench.pretouch_memory(turn_bytes * u64::from(NODES.unsigned_abs() + 1))?;
        let (remote_before, cpu_before) = (log.remote_bytes()?, cluster.cpu()?);
        let latencies = requests.paced(BATCHES_PER_SECOND, duration)?;
        let cpu = (cluster.cpu()? - cpu_before).div_duration_f64(duration);
        copied += log.remote_bytes()? - remote_before;
        // No copy may reach into the other side's turn.
        log.wait_until_tiered()?;
        let [p99, p50, p999] = [0.99, 0.5, 0.999].map(|quantile| latencies.milliseconds(quantile));
        Ok([p99, p50, p999, cpu * 100.0])
    })?;
    ensure!(copied > 0, "no segment was copied while the producer ran");
    results.notes.push(format!(
        "While the producer wrote {:.0} MB to the tiered topic, the leader copied {:.0} MB.",
        turn_bytes as f64 * bench.repeats as f64 / 1e6,
        copied as f64 / 1e6
    ));
    Ok(results)
}
