//! The list of cells. Each submodule has the workloads of one subject.

mod cold;
mod consume;
mod durable;
mod failover;
mod footprint;
mod mirroring;
mod produce;
mod requests;
mod scale;
mod share;
mod sustained;

use crate::cell::Cell;
use crate::cell::Method::{Alone, Shared, Turns};
use crate::comparison::Sample;
use crate::comparison::meter::Usage;
use crate::load::Volume;
use crate::measure::{Quantity, Rank};

const PARTITIONS: i32 = 6;
const RECORD_BYTES: u64 = 1000;

/// The default batch sizes of franz-go and librdkafka, and of Java.
const LARGE_BATCH_BYTES: usize = 1_000_000;
const SMALL_BATCH_BYTES: usize = 16_384;

/// All cells, in the order in which they run.
pub(crate) fn all() -> Vec<Cell> {
    let cell = |table, name, method| Cell { table, name, method };
    vec![
        cell("throughput", "produce, 16 KB batches", Turns(produce::SMALL)),
        cell("throughput", "produce, 1 MB batches", Turns(produce::LARGE)),
        cell("requests", "1,000 single records a second", Turns(requests::SINGLE_RECORDS)),
        cell("throughput", "one replica: produce, lz4", Turns(produce::LZ4)),
        cell("throughput", "one replica: produce over TLS", Turns(produce::TLS)),
        cell("throughput", "one replica: consume from the page cache", Turns(consume::CACHED)),
        cell("throughput", "one replica: cold read beside a producer", Turns(cold::READ)),
        cell("requests", "offset commits", Turns(requests::COMMITS)),
        cell("requests", "transactions of one record", Turns(requests::TRANSACTIONS)),
        cell("requests", "share group of 10 consumers", Turns(share::DRAIN)),
        cell("durable", "2,000 synced records a second", Turns(durable::RECORDS)),
        cell("sustained", "30 MB/s, sustained", Shared(sustained::run)),
        cell("mirroring", "mirroring 10 MB/s", Shared(mirroring::run)),
        cell("failover", "`kill -9` of a leader", Alone(failover::run)),
        cell("footprint", "an empty node", Alone(footprint::run)),
        cell("footprint", "50,000 idle partitions", Alone(scale::run)),
    ]
}

/// CPU per gigabyte, and throughput.
const fn bulk(cpu: Rank, throughput: Rank) -> [Quantity; 2] {
    [Quantity::cost("CPU, s/GB", cpu), Quantity::rate("MB/s", throughput)]
}

/// A turn of [`bulk`], which moved `records`.
fn bulk_sample(records: u64, usage: Usage) -> Sample {
    let volume = Volume { records, bytes: records * RECORD_BYTES, elapsed: usage.elapsed };
    Sample::new([volume.seconds_per_gigabyte(usage.brokers), volume.megabytes_per_second()], usage)
}

#[cfg(test)]
mod tests {
    use super::{Alone, all};

    #[test]
    fn words_select_cells_by_table_or_name() {
        let count = |word: &str| all().iter().filter(|it| it.matches(&[word.to_owned()])).count();
        assert_eq!(["footprint", "tls", "unknown"].map(count), [2, 1, 0]);
        assert_eq!(["compare", "cluster", "growth", "security"].map(count), [all().len(), 1, 1, 1]);
    }

    #[test]
    fn no_cell_needs_the_warm_kafka_after_it_has_stopped() {
        assert!(all().is_sorted_by_key(|cell| matches!(cell.method, Alone(_))));
    }
}
