//! Holds the Flink job where a kill demands most of the broker: a checkpoint is complete, and its
//! transaction is not committed yet.
//!
//! The restored job commits that transaction from a new connection, without InitProducerId. Flink
//! only logs a refusal, so a wrong one shows as lost records. It also aborts the next transaction.

use super::pipeline::Pipeline;
use super::probe::OpenTransaction;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Blocks the job. Returns one of its two open transactions, and the checkpoint to restore.
pub(super) fn hold_before_commit(
    pipeline: &mut Pipeline<'_>,
) -> Result<(OpenTransaction, PathBuf)> {
    // `HoldBeforeCommit` in FlinkCopier.java reads the first file and writes the second.
    let (request, response) =
        (pipeline.directory().join("hold"), pipeline.directory().join("held"));
    fs::write(&request, "").context("asking the job to hold")?;
    let checkpoint = pipeline.wait_for("a complete checkpoint of the held job", |_| {
        let checkpoint = fs::read_to_string(&response).ok().map(PathBuf::from);
        Ok(checkpoint.filter(|checkpoint| checkpoint.join("_metadata").is_file()))
    })?;
    let transaction = pipeline.await_open_transactions(2)?;
    for file in [request, response] {
        fs::remove_file(&file).with_context(|| format!("removing {}", file.display()))?;
    }
    Ok((transaction, checkpoint))
}
