//! The list of cells. Each submodule has the workloads of one subject.

mod backup;
mod cold;
mod consume;
mod cores;
mod durable;
pub(crate) mod failover;
pub(crate) mod footprint;
mod highest_rate;
mod kafka_tools;
mod mirroring;
mod neighbours;
mod produce;
mod requests;
mod scale;
mod share;
mod sustained;
pub(crate) mod tenfold;

use crate::cell::Cell;
use crate::cell::Method::{Alone, Beside, Search, Shared, Tenfold, Turns};
use crate::comparison::Sample;
use crate::comparison::meter::Usage;
use crate::load::Volume;
use crate::measure::{Quantity, Rank};
use neighbours::{admin, large_groups, slow_clients};
use tenfold::dimensions;

const PARTITIONS: i32 = 6;
const RECORD_BYTES: u64 = 1000;

/// The default batch sizes of franz-go and librdkafka, and of Java.
const LARGE_BATCH_BYTES: usize = 1_000_000;
const SMALL_BATCH_BYTES: usize = 16_384;

/// The names of the cells that the overview chart shows.
pub(crate) const SMALL_BATCHES: &str = "produce, 16 KB batches";
pub(crate) const LARGE_BATCHES: &str = "produce, 1 MB batches";
pub(crate) const KILLED_LEADER: &str = "`kill -9` of a leader";
pub(crate) const EMPTY_NODE: &str = "an empty node";

pub(crate) const CPU_PER_GIGABYTE: Quantity = Quantity::cost("CPU, s/GB", Rank::Headline);

/// All cells, in the order in which they run.
pub(crate) fn all() -> Vec<Cell> {
    let cell = |table, name, method| Cell { table, name, method };
    vec![
        cell("throughput", SMALL_BATCHES, Turns(produce::SMALL)),
        cell("throughput", LARGE_BATCHES, Turns(produce::LARGE)),
        cell("requests", "1,000 single records a second", Turns(requests::SINGLE_RECORDS)),
        cell("throughput", "one replica: produce, lz4", Turns(produce::LZ4)),
        cell("throughput", "one replica: produce over TLS", Turns(produce::TLS)),
        cell("throughput", "one replica: consume from the page cache", Turns(consume::CACHED)),
        cell("throughput", "one replica: cold read beside a producer", Turns(cold::READ)),
        cell("requests", "offset commits", Turns(requests::COMMITS)),
        cell("requests", "transactions of one record", Turns(requests::TRANSACTIONS)),
        cell("requests", "share group of 10 consumers", Turns(share::DRAIN)),
        cell("durable", "synced records at a rate that all sustain", Search(durable::RECORDS)),
        cell("rates", "highest rate, unsynced", Search(highest_rate::UNSYNCED)),
        cell("rates", "highest rate, synced", Search(highest_rate::SYNCED)),
        cell("tools", "Kafka's own performance tools", Shared(kafka_tools::run)),
        cell("sustained", "30 MB/s, sustained", Shared(sustained::run)),
        cell("mirroring", "mirroring 10 MB/s", Shared(mirroring::run)),
        cell("neighbours", "no tenant", Beside(neighbours::nobody)),
        cell("neighbours", "24 fast readers of 16 MB records", Beside(slow_clients::fast_readers)),
        cell("neighbours", "16 slow readers of 16 MB records", Beside(slow_clients::slow_readers)),
        cell("neighbours", "200 slow readers of a backlog", Beside(slow_clients::backlog_readers)),
        cell("neighbours", "16 slow senders of 16 MB records", Beside(slow_clients::slow_senders)),
        cell("neighbours", "200 segment rolls a second", Beside(admin::rolls)),
        cell("neighbours", "1,000 classic members", Beside(large_groups::classic)),
        cell("neighbours", "200 members with regular expressions", Beside(large_groups::patterns)),
        cell("neighbours", "200 share members of 1,000 topics", Beside(large_groups::share)),
        cell("neighbours", "1,000 members of 1,000 topics", Beside(large_groups::consumer)),
        cell("neighbours", "listings of 1,000 topics and 5,000 groups", Beside(admin::listings)),
        cell("neighbours", "topic deletions beside 500,000 offsets", Beside(admin::deletions)),
        cell("failover", KILLED_LEADER, Alone(failover::run)),
        cell("footprint", EMPTY_NODE, Alone(footprint::run)),
        cell("footprint", "50,000 idle partitions", Alone(scale::run)),
        cell("cores", "one node, a request for each record", Alone(cores::single_node)),
        cell("cores", "three nodes, requests of 16 KB", Alone(cores::replicated)),
        cell("backup", "backup and restore of 2 GB", Alone(backup::run)),
        cell("tenfold", "1,000 to 10,000 segments", Tenfold(&dimensions::SEGMENTS)),
        cell("tenfold", "100 to 1,000 members", Tenfold(&dimensions::MEMBERS)),
        cell("tenfold", "1,000 to 10,000 topics", Tenfold(&dimensions::TOPICS)),
        cell("tenfold", "50,000 to 500,000 offsets", Tenfold(&dimensions::OFFSETS)),
        cell("tenfold", "10,000 to 100,000 idempotent clients", Tenfold(&dimensions::PRODUCERS)),
        cell("tenfold", "500 to 5,000 connections", Tenfold(&dimensions::CONNECTIONS)),
        cell("tenfold", "5,000 to 50,000 ACLs", Tenfold(&dimensions::ACLS)),
        cell("tenfold", "1,000 to 10,000 schemas", Tenfold(&dimensions::SCHEMAS)),
    ]
}

/// CPU per gigabyte, and throughput.
const fn bulk(cpu: Rank, throughput: Rank) -> [Quantity; 2] {
    [Quantity::cost(CPU_PER_GIGABYTE.name, cpu), Quantity::rate("MB/s", throughput)]
}

/// A turn of [`bulk`], which moved `records`.
fn bulk_sample(records: u64, usage: Usage) -> Sample {
    let volume = Volume { records, bytes: records * RECORD_BYTES, elapsed: usage.elapsed };
    Sample::new([volume.seconds_per_gigabyte(usage.brokers), volume.megabytes_per_second()], usage)
}

#[cfg(test)]
mod tests {
    use super::{Alone, Beside, Search, Shared, Tenfold, Turns, all};

    #[test]
    fn words_select_cells_by_table_or_name() {
        let count = |word: &str| all().iter().filter(|it| it.matches(&[word.to_owned()])).count();
        assert_eq!(["footprint", "tls", "unknown"].map(count), [2, 1, 0]);
        assert_eq!(["neighbours", "tenfold", "slow readers"].map(count), [12, 8, 2]);
    }

    #[test]
    fn no_cell_needs_the_warm_kafka_after_it_has_stopped() {
        assert!(all().is_sorted_by_key(|cell| match cell.method {
            Turns(_) | Search(_) | Shared(_) => 0,
            Beside(_) => 1,
            Alone(_) | Tenfold(_) => 2,
        }));
    }
}
