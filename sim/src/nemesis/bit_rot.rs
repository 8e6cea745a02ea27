//! Silent corruption: the device flips a bit in a log.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Result;
use storage::disk::Disk;
use tokio::time::sleep;

use super::{random_duration, wipe};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
};

/// Corrupts an existing segment, or the next write, which followers then fetch at once. The damage
/// is permanent, so the fault ends by replacing the disk.
pub(super) async fn inject(target: &Machine) -> Result<()> {
    let logs = logs(target);
    if !logs.is_empty() {
        target.mark_disk_for_replacement();
        if task_rng().gen_bool(0.5) {
            for log in active_segments(&logs) {
                target.disk().damage_next_write(log)?;
            }
        } else {
            damage_a_bit(target, &logs[task_rng().gen_range(0..logs.len())])?;
        }
    }
    sleep(random_duration()).await;
    wipe::inject(target).await
}

fn damage_a_bit(target: &Machine, log: &Path) -> Result<()> {
    let bits = target.files().file_len(log)?.saturating_mul(8);
    if bits > 0 {
        target.disk().flip_bit(log, usize::try_from(task_rng().gen_range(0..bits))?)?;
    }
    Ok(())
}

/// The active segment of each partition.
fn active_segments(logs: &[PathBuf]) -> impl Iterator<Item = &PathBuf> {
    let active_segments: BTreeMap<_, _> = logs.iter().map(|log| (log.parent(), log)).collect();
    active_segments.into_values()
}

/// The segment files of all partitions, in order.
fn logs(target: &Machine) -> Vec<PathBuf> {
    if !target.is_running() {
        return Vec::new();
    }
    let files = target.files();
    let logs = target.logs().into_iter().flat_map(|directory| {
        let entries = files.list(&directory).unwrap_or_default();
        entries.into_iter().map(move |entry| directory.join(entry.name))
    });
    logs.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect()
}
