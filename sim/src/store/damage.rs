//! Damages the real files of a closed RocksDB store, so that it loses synced data.

use std::{fs, io, path::Path};

use rand::{RngExt, rngs::StdRng};

/// Flips a bit in, truncates or deletes the write-ahead log, or deletes or truncates the tables or the manifest. The log
/// must end in a synced write, and the tables must hold the writes before it.
pub(super) fn inject(directory: &Path, rng: &mut StdRng) -> io::Result<()> {
    let (kind, how) = (rng.random_range(0..3), rng.random_range(0..3));
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if ![name.ends_with(".log"), name.ends_with(".sst"), name.starts_with("MANIFEST")][kind] {
            continue;
        }
        let mut bytes = fs::read(&path)?;
        match (how, bytes.first_mut()) {
            (0, Some(first)) => *first ^= 1,
            (1, _) => bytes.truncate(bytes.len() / 4),
            _ => {
                fs::remove_file(&path)?;
                continue;
            }
        }
        fs::write(&path, bytes)?;
    }
    Ok(())
}
