//! Cells of tiered storage, with MinIO as the object store. The ceiling is Ottla without tiering,
//! or with few remote segments.

mod latency;
mod leader_change;
mod log;
mod read;
mod remote_log;
mod replacement;
mod store;

use crate::cell::Cell;

pub(super) fn cells() -> Vec<Cell> {
    vec![
        Cell::new("a producer while segments are copied, 16 MB/s", latency::run),
        Cell::new("one consumer reads from the bucket", read::run),
        Cell::new("replacing a broker with 95 % tiered", replacement::run),
        Cell::new("leader change with 100000 remote segments", leader_change::run),
    ]
}
