//! Acknowledgements that survive a power loss of all replicas: `flush.messages=1`.

use super::{Client, SMALL_BATCH_BYTES, produce};
use crate::bench::SYNC_CONFIG;
use crate::cell::Cell;
use crate::comparison::meter::{Generator, metered};
use crate::comparison::target::Topology;
use crate::comparison::{Comparison, Sample, Sides};
use crate::load::batching;
use crate::measure::{Aim, Quantity};
use protocol::records::Compression;

const RECORDS_PER_SECOND: u32 = 2000;
const BATCH_PARTITIONS: i32 = 500;

/// A larger topic is discarded with its clusters, which would keep memory and work from it.
const DELETED_PARTITIONS_MAX: i32 = 500;

pub(super) fn records_cell(partitions: i32) -> Cell {
    let quantities = [
        Quantity::new("p50", "ms").aim(Aim::TimesCeiling(1.5)),
        Quantity::new("p99", "ms").aim(Aim::TimesCeiling(1.5)),
        Quantity::new("CPU", "% of a core"),
    ];
    let comparison = Comparison {
        stops_clusters: partitions > DELETED_PARTITIONS_MAX,
        ..Comparison::new(Topology::Cluster, Sides::All, &quantities)
    };
    let name = format!("durable: 2,000 records a second on {partitions} partitions");
    comparison.cell(name, move |_, target| {
        let topic = target.create_topic(partitions, &[SYNC_CONFIG])?;
        let count = usize::try_from((target.turn_time * RECORDS_PER_SECOND).as_secs())?;
        let mut next = 0;
        Ok(Box::new(move |target| {
            // No side's syncs wait for the writeback of another's segments.
            target.sync_file_system()?;
            let (leaders, shape) = (&topic.leaders, topic.shape(0));
            let (latencies, usage) =
                metered(&target.cluster, Generator::own(leaders.len()), || {
                    batching::paced(leaders, &shape, RECORDS_PER_SECOND, next..next + count)
                })?;
            next += count;
            let [p50, p99] = [0.5, 0.99].map(|quantile| latencies.milliseconds(quantile));
            Ok(Sample::new([p50, p99, usage.percent_of_a_core()], usage))
        }))
    })
}

/// Each turn runs the load without syncs, and then with them.
pub(super) fn batches_cell() -> Cell {
    let quantities = [
        Quantity::new("CPU", "s/GB"),
        Quantity::rate("throughput", "MB/s"),
        Quantity::new("CPU without syncs", "s/GB"),
        Quantity::rate("throughput without syncs", "MB/s"),
        Quantity::rate("throughput with syncs to without", "ratio").aim(Aim::AtLeast(0.6)),
    ];
    let name = format!("franz-go: durable 16 KB batches, {BATCH_PARTITIONS} partitions");
    Comparison::new(Topology::Cluster, Sides::All, &quantities).cell(name, |bench, _| {
        let workload = |configs| {
            let (client, codec) = (Client::FranzGo, Compression::None);
            produce::workload(bench, client, SMALL_BATCH_BYTES, codec, BATCH_PARTITIONS, configs)
        };
        let (mut unsynced, mut synced) = (workload(&[])?, workload(&[SYNC_CONFIG])?);
        Ok(Box::new(move |target| {
            let twin = unsynced(target)?.values;
            let mut sample = synced(target)?;
            let ratio = sample.values[1] / twin[1];
            sample.values.extend([twin[0], twin[1], ratio]);
            Ok(sample)
        }))
    })
}
