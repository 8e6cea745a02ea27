//! The cost of TLS, logins and ACLs. Each cell compares a node that uses the feature with one that
//! does not, in the same run.

mod flood;
mod handshakes;
mod throughput;

use crate::cell::{Cell, CellResults};

pub(crate) fn cells() -> Vec<Cell> {
    [throughput::cells(), handshakes::cells(), flood::cells()].into_iter().flatten().collect()
}

/// Says what the column `ceiling` holds, which in other groups is the stub.
fn beside(reference: &str, cell: &str, mut results: CellResults) -> CellResults {
    results.notes.push(format!("{cell}: the ceiling is {reference}."));
    results
}
