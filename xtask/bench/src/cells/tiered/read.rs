//! One consumer's throughput from the bucket and from a cold disk, and the requests per GiB that the
//! copy and the read make.

use super::log::{LARGE_BATCH_BYTES, Log, Tiers, wait_for_earliest_offset};
use super::store::{STREAMS, Store};
use crate::bench::{Bench, Side};
use crate::cell::CellResults;
use crate::cluster::Cluster;
use crate::control;
use crate::fetcher::Fetcher;
use crate::load::{Volume, read_all};
use crate::measure::{Aim, Measure, Quantity};
use anyhow::{Result, ensure};
use protocol::BrokerId;

const GIGABYTES: u64 = 1;
const SEGMENT_BATCHES: u64 = 125;

const READ: [Quantity; 2] = [
    Quantity::rate("throughput", "MB/s").aim(Aim::FractionOfCeiling(0.5)),
    Quantity::new("broker CPU", "s/GB"),
];

const DIRECT: [Quantity; 1] = [Quantity::rate("curl reads the same objects at", "MB/s")];

const WRITE_REQUESTS: [Quantity; 4] = [
    Quantity::new("puts", "per GiB written"),
    Quantity::new("gets", "per GiB written"),
    Quantity::new("listings", "per GiB written"),
    Quantity::new("deletions", "per GiB written"),
];

const READ_REQUESTS: [Quantity; 2] =
    [Quantity::new("gets", "per GiB read"), Quantity::new("other requests", "per GiB read")];

pub(super) fn run(bench: &Bench) -> Result<CellResults> {
    let bytes = bench.gigabytes(GIGABYTES);
    // One more batch closes the last segment.
    let batches = bytes / u64::try_from(LARGE_BATCH_BYTES)? + 1;
    let store = Store::start(bench)?;
    let mut cluster = Cluster::start(store.layout(bench, 1), |_| ())?;
    let create =
        |name, tiers| Log::create(&cluster, name, tiers, LARGE_BATCH_BYTES, SEGMENT_BATCHES);
    let (untiered, tiered) = (create("untiered", Tiers::Local)?, create("tiered", Tiers::Remote)?);
    untiered.append(batches)?;

    let before = store.settled_requests();
    let records = tiered.append(batches)?;
    tiered.wait_until_tiered()?;
    let requests = store.settled_requests().per_gibibyte(before, tiered.remote_bytes()?);
    let write_requests = bench.repeat(&WRITE_REQUESTS, 1, || Ok(requests))?;

    let mut read_requests = READ_REQUESTS.map(Measure::new);
    let mut results = bench.alternate(&READ, |side| {
        let log = if side == Side::Ottla { &tiered } else { &untiered };
        empty_caches(&mut cluster, &store, log)?;
        let before = store.settled_requests();
        bench.pretouch_memory(bytes)?;
        let cpu_before = cluster.cpu()?;
        let volume = read(log, records)?;
        let cpu = cluster.cpu()? - cpu_before;
        if side == Side::Ottla {
            let [puts, gets, listings, deletions] =
                store.requests().per_gibibyte(before, volume.bytes);
            read_requests[0].add(side, gets);
            read_requests[1].add(side, puts + listings + deletions);
        }
        Ok([volume.megabytes_per_second(), volume.seconds_per_gigabyte(cpu)])
    })?;

    let direct = bench.repeat(&DIRECT, bench.repeats, || {
        store.evict()?;
        bench.pretouch_memory(bytes)?;
        Ok([store.download_segments()?.megabytes_per_second()])
    })?;
    results.measures.extend(direct.measures.into_iter().chain(write_requests.measures));
    results.measures.extend(read_requests);
    results.notes.push(format!(
        "The requests are those of segments of {SEGMENT_BATCHES} MB. \
         curl reads {STREAMS} whole objects at a time."
    ));
    Ok(results)
}

/// Restarts the node for an empty chunk cache, and evicts both tiers from the page cache.
fn empty_caches(cluster: &mut Cluster, store: &Store, log: &Log) -> Result<()> {
    let node = cluster.node(BrokerId(1))?;
    node.stop()?;
    control::evict(node.directory())?;
    store.evict()?;
    node.restart()?;
    node.wait_until_ready(1)?;
    wait_for_earliest_offset(&mut cluster.connect()?, &log.shape.topic)
}

fn read(log: &Log, records: u64) -> Result<Volume> {
    let volume = read_all(&mut Fetcher::open(log.leader, log.shape.topic.clone(), [0])?)?;
    ensure!(volume.records == records, "read {} of {records} records", volume.records);
    Ok(volume)
}
