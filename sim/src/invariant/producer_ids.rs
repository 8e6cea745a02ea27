//! `unique-producer-ids`: InitProducerId never returns the same id twice.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::workload::producer_ids::Ids;

/// Checks the allocated producer ids.
///
/// # Errors
/// An id was allocated twice.
pub(crate) fn check(ids: &Ids) -> Result<()> {
    let mut seen = BTreeSet::new();
    for id in ids {
        ensure!(seen.insert(id), "producer id {id} was allocated twice");
    }
    Ok(())
}
