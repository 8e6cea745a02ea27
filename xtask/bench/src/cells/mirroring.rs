//! Cells of mirroring from Apache Kafka: Ottla's mirror beside MirrorMaker 2, on the same source.

mod backlog;
mod destination;
mod lag;
mod mirror;
mod mirror_maker;
mod promotion;
mod source;

use crate::cell::Cell;
use protocol::records::Compression;

pub(super) fn cells() -> Vec<Cell> {
    vec![
        Cell::new("copying a backlog, uncompressed", |bench| {
            backlog::run(bench, Compression::None)
        }),
        Cell::new("copying a backlog, lz4", |bench| backlog::run(bench, Compression::Lz4)),
        Cell::new("lag at 10 MB/s", lag::run),
        Cell::new("promotion of 1000 partitions", promotion::run),
    ]
}
