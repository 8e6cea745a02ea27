//! Produce at full speed with `acks=all`.

use super::{Client, RECORD_BYTES, bulk_sample};
use crate::bench::Bench;
use crate::comparison::Workload;
use crate::comparison::meter::{Generator, metered};
use crate::franz_go::{self, Load};
use crate::load::leaders::LeaderRequests;
use crate::payload::Payload;
use crate::prepared::Shape;
use anyhow::Result;
use protocol::records::Compression;

/// The records of the first turn. Each later turn follows the rate of the one before.
const RECORDS_MIN: u64 = 12_000;

/// The records that all replicas write in one turn. A gigabyte stays below the amount of dirty
/// pages at which Linux starts to write them back, on a machine with 12 GiB or more.
const REPLICA_RECORDS_MAX: u64 = 1_000_000;

/// Each turn writes to a new topic and deletes it, so that no side pays for another's dirty pages.
pub(super) fn workload(
    bench: &Bench,
    client: Client,
    batch_bytes: usize,
    compression: Compression,
    partitions: i32,
    configs: &'static [(&str, &str)],
) -> Result<Workload> {
    let program = client.program(bench)?;
    let payload = if compression == Compression::None { Payload::Noise } else { Payload::Json };
    let mut records = RECORDS_MIN;
    Ok(Box::new(move |target| {
        let topic = target.create_topic(partitions, configs)?;
        let shape = Shape { payload, compression, ..topic.shape(batch_bytes) };
        let bytes = records * RECORD_BYTES;
        let (written, usage) = if let Some(program) = &program {
            target.pretouch_memory(bytes)?;
            franz_go::run(program, target, &topic, Load::Produce { records, batch_bytes })?
        } else {
            let requests = LeaderRequests::new(&topic.leaders, &shape);
            let (connect, connections) = (|node| target.connect(node), target.connections());
            target.pretouch_memory(bytes)?;
            metered(&target.cluster, Generator::own(connections), || {
                Ok(requests.saturate(&connect, connections, bytes)?.records)
            })?
        };
        target.delete_topic()?;

        let fitting = u128::from(written) * target.turn_time.as_nanos() / usage.elapsed.as_nanos();
        let records_max = REPLICA_RECORDS_MAX / u64::try_from(target.cluster.nodes().len())?;
        records = u64::try_from(fitting)?.clamp(RECORDS_MIN, records_max);
        Ok(bulk_sample(written, usage))
    }))
}
