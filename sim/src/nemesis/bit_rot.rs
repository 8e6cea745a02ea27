//! Silent corruption: the device flips a bit in a log.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Result;
use madsim::rand::{Rng, thread_rng};
use storage::disk::Disk;
use tokio::time::sleep;

use super::{a_while, wipe};
use crate::machine::Machine;

/// Corrupts an existing segment, or the next write, which followers then fetch at once. The damage
/// is permanent, so the fault ends by replacing the disk.
pub(super) async fn strike(on: &Machine) -> Result<()> {
    let logs = logs(on);
    if !logs.is_empty() {
        on.disk_rots();
        if thread_rng().gen_bool(0.5) {
            for log in newest(&logs) {
                on.disk().damage_next_write(log)?;
            }
        } else {
            damage_a_bit(on, &logs[thread_rng().gen_range(0..logs.len())])?;
        }
    }
    sleep(a_while()).await;
    wipe::strike(on).await
}

fn damage_a_bit(on: &Machine, log: &Path) -> Result<()> {
    let bits = on.files().file_len(log)?.saturating_mul(8);
    if bits > 0 {
        on.disk().flip_bit(log, usize::try_from(thread_rng().gen_range(0..bits))?)?;
    }
    Ok(())
}

/// The active segment of each partition.
fn newest(logs: &[PathBuf]) -> impl Iterator<Item = &PathBuf> {
    let newest: BTreeMap<_, _> = logs.iter().map(|log| (log.parent(), log)).collect();
    newest.into_values()
}

/// The segment files of all partitions, in order.
fn logs(on: &Machine) -> Vec<PathBuf> {
    if !on.is_running() {
        return Vec::new();
    }
    let files = on.files();
    let logs = on.logs().into_iter().flat_map(|directory| {
        let entries = files.list(&directory).unwrap_or_default();
        entries.into_iter().map(move |entry| directory.join(entry.name))
    });
    logs.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect()
}
