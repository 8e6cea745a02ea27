//! Damages one file of a stopped node.

use super::power_loss::files_below;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use testkit::Random;

const INVERTED_BYTES_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Segment,
    /// An index, a producer snapshot or another file in a partition's directory.
    Auxiliary,
    Checkpoint,
    Journal,
    /// A file of RocksDB: the controller's store, or a coordinator's view.
    Store,
}

#[derive(Debug)]
pub(super) struct Damage {
    pub(super) description: String,
    /// The directory of the damaged replica.
    pub(super) replica: Option<PathBuf>,
}

/// Inverts some bytes of a file, or truncates it. Returns `None` if all candidates are empty.
pub(super) fn damage(disk: &Path, only_replicas: bool, seed: u64) -> Result<Option<Damage>> {
    let mut random = Random(seed);
    let mut candidates = Vec::new();
    for file in files_below(disk)? {
        let path = disk.join(&file);
        let is_in_replica = path.with_file_name("partition.metadata").exists();
        if fs::metadata(&path)?.len() > 0 && (is_in_replica || !only_replicas) {
            candidates.extend(classify(&file, is_in_replica).map(|class| (class, file)));
        }
    }
    // The class comes first, or the many indexes would crowd out the other files.
    let mut classes: Vec<Class> = candidates.iter().map(|(class, _)| *class).collect();
    classes.sort();
    classes.dedup();
    let Some(&class) = random.choose(&classes) else { return Ok(None) };
    candidates.retain(|(other, _)| *other == class);
    let file = &candidates[random.index(candidates.len())].1;

    let path = disk.join(file);
    let is_replica = matches!(class, Class::Segment | Class::Auxiliary);
    Ok(Some(Damage {
        description: format!("{}: {}", file.display(), alter(&path, &mut random)?),
        replica: path.parent().filter(|_| is_replica).map(Path::to_owned),
    }))
}

/// Damages each file of a node's journal. Returns the descriptions.
pub(super) fn damage_journal(disk: &Path, random: &mut Random) -> Result<Vec<String>> {
    let mut changes = Vec::new();
    for file in files_below(disk)?.iter().filter(|it| classify(it, false) == Some(Class::Journal)) {
        let path = disk.join(file);
        if fs::metadata(&path)?.len() > 0 {
            changes.push(format!("{}: {}", file.display(), alter(&path, random)?));
        }
    }
    Ok(changes)
}

/// The directories of a log directory's current replicas, sorted. All others have a suffix after the partition.
pub(super) fn replica_dirs(log_dir: &Path) -> Result<Vec<PathBuf>> {
    let is_replica = |path: &PathBuf| {
        path.to_string_lossy().ends_with(|it: char| it.is_ascii_digit())
            && path.join("partition.metadata").exists()
    };
    let entries = fs::read_dir(log_dir).context("listing a log directory")?;
    let mut dirs = Vec::from_iter(entries.flatten().map(|it| it.path()).filter(is_replica));
    dirs.sort();
    Ok(dirs)
}

/// Changes a file that is not empty, and describes the change.
fn alter(path: &Path, random: &mut Random) -> Result<String> {
    let mut bytes = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
    let (length, at) = (bytes.len(), random.index(bytes.len()));
    let change = if random.one_in(3) {
        bytes.truncate(at);
        format!("truncated from {length} to {at} bytes")
    } else {
        let end = length.min(at + 1 + random.index(INVERTED_BYTES_MAX));
        bytes[at..end].iter_mut().for_each(|byte| *byte = !*byte);
        format!("bytes {at}..{end} of {length} inverted")
    };
    fs::write(path, bytes).with_context(|| format!("writing {}", path.display()))?;
    Ok(change)
}

/// `None` for a file that is left alone: a node's identity, Kafka's metadata log, and transaction
/// indexes, whose format has no checksum that could reveal the damage.
fn classify(file: &Path, is_in_replica: bool) -> Option<Class> {
    let name = file.to_str()?;
    let is_top_level = !name.contains('/');
    if name.starts_with("__cluster_metadata") || name.ends_with(".txnindex") {
        None
    } else if is_top_level && name.starts_with("journal-") {
        Some(Class::Journal)
    } else if is_top_level {
        name.ends_with("-checkpoint").then_some(Class::Checkpoint)
    } else if !is_in_replica {
        Some(Class::Store)
    } else if file.extension().is_some_and(|extension| extension == "log") {
        Some(Class::Segment)
    } else {
        Some(Class::Auxiliary)
    }
}

#[cfg(test)]
mod tests {
    use super::{Class, classify};
    use std::path::Path;

    #[test]
    fn write_ahead_log_is_no_segment_and_the_identity_is_spared() {
        for (file, is_in_replica, class) in [
            ("a-0/00000000000000000000.log", true, Some(Class::Segment)),
            ("a-0/leader-epoch-checkpoint", true, Some(Class::Auxiliary)),
            ("a-0/00000000000000000000.txnindex", true, None),
            ("controller/000013.log", false, Some(Class::Store)),
            ("replication-offset-checkpoint", false, Some(Class::Checkpoint)),
            ("journal-0.v1", false, Some(Class::Journal)),
            ("meta.properties", false, None),
            ("__cluster_metadata-0/00000000000000000000.log", true, None),
        ] {
            assert_eq!(classify(Path::new(file), is_in_replica), class, "{file}");
        }
    }
}
