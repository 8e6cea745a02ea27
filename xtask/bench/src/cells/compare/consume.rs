//! Catch-up reads from the page cache.

use super::{Client, LARGE_BATCH_BYTES, PARTITIONS, bulk_sample};
use crate::bench::Bench;
use crate::comparison::Workload;
use crate::comparison::meter::{Generator, Usage, metered};
use crate::comparison::target::{Target, Topic};
use crate::fetcher::Fetcher;
use crate::franz_go::{self, Load};
use crate::load::{in_parallel, read_all};
use anyhow::Result;
use std::time::Instant;

/// Several times the size of a processor's cache.
const TOPIC_MEGABYTES: u64 = 240;

/// Each turn reads the same topic from its start, as often as its time allows.
pub(super) fn workload(bench: &Bench, target: &mut Target, client: Client) -> Result<Workload> {
    let program = client.program(bench)?;
    let topic = target.create_topic(PARTITIONS, &[])?;
    let bytes = bench.gigabytes(TOPIC_MEGABYTES) / 1000;
    let filled = target.fill(&topic.leaders, &topic.shape(LARGE_BATCH_BYTES), bytes)?;
    let records = filled.records + u64::try_from(PARTITIONS)?;
    Ok(Box::new(move |target| {
        let load = Load::Consume { records, duration: target.turn_time };
        let (read, usage) = match &program {
            Some(program) => franz_go::run(program, target, &topic, load)?,
            None => read_repeatedly(target, &topic)?,
        };
        Ok(bulk_sample(read, usage))
    }))
}

/// Reads with one consumer for each node, also from the stubs, of which one leads all partitions.
fn read_repeatedly(target: &Target, topic: &Topic) -> Result<(u64, Usage)> {
    let share = usize::try_from(PARTITIONS)? / target.cluster.nodes().len();
    let mut fetchers = Vec::new();
    for (&leader, led) in &topic.leaders {
        for partitions in led.chunks(share) {
            let connection = target.connect(leader)?;
            fetchers.push(Fetcher::over(connection, topic.name.clone(), partitions.to_vec()));
        }
    }
    metered(&target.cluster, Generator::own(fetchers.len()), || {
        let deadline = Instant::now() + target.turn_time;
        let counts = in_parallel(&mut fetchers, |fetcher| {
            let mut records = 0;
            while records == 0 || Instant::now() < deadline {
                fetcher.seek(0);
                records += read_all(fetcher)?.records;
            }
            Ok(records)
        })?;
        Ok(counts.iter().sum())
    })
}
