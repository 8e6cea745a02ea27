//! The crash-safe swap of a cleaned segment: after any crash the log has either the cleaned segment
//! or its originals. The file names are Kafka's, so either broker can complete a swap that the
//! other started.
//!
//! ```text
//! 0.log.cleaned                       being written; the originals are still the log
//! 0.log.swap       0.log  5.log       committed; recovery completes the swap from here on
//! 0.log.swap                          originals renamed to .deleted; new indexes in place
//! 0.log                               the cleaned segment is in place
//! ```
//!
//! The directory is synced between the steps, since unsynced renames may persist in any order.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use protocol::{Offset, Uuid};

use crate::{
    DeletedFiles, Error, LogDir,
    deleted_files::DELETED,
    disk::TEMPORARY_SUFFIX,
    scan::{Scan, Step},
    segment::{CLEANED, INDEX, LOG, TIME_INDEX, corrupt, file_name, parse_file_name},
    segment_file::SegmentFile,
    trash::TrashReason,
    txn_index,
};

const SWAP: &str = ".swap";

const INDEXES: [&str; 3] = [INDEX, TIME_INDEX, txn_index::EXTENSION];

/// The start of the name of an empty file that sends the originals of a swap to the trash.
const TRASH_MARKER_PREFIX: &str = "originals-to-trash-";

/// The name of the marker for the entry `id`. Opening the log removes it, like any temporary file.
pub(super) fn trash_marker_name(id: Uuid) -> String {
    format!("{TRASH_MARKER_PREFIX}{id}{TEMPORARY_SUFFIX}")
}

fn parse_trash_marker(name: &str) -> Option<Uuid> {
    name.strip_prefix(TRASH_MARKER_PREFIX)?.strip_suffix(TEMPORARY_SUFFIX)?.parse().ok()
}

/// Commits the swap of a synced cleaned segment, by renaming its files from `.cleaned` to `.swap`.
pub(super) fn begin(dir: &LogDir, path: &Path, base_offset: Offset) -> Result<(), Error> {
    let rename_to_swap = |extension| {
        let name = file_name(base_offset, extension);
        rename(dir, path, &(name.clone() + CLEANED), &(name + SWAP))
    };
    for extension in INDEXES {
        rename_to_swap(extension)?;
    }

    // The `.log.swap` file is the commit point, so the index renames must be durable first.
    sync(dir, path)?;
    rename_to_swap(LOG)
}

/// Removes the files of a swap that is not committed. It needs no free space.
pub(super) fn abandon(dir: &LogDir, path: &Path) -> Result<(), Error> {
    for name in list(dir, path)?.iter().filter(|name| name.ends_with(SWAP)) {
        remove(dir, path, name)?;
    }

    // Without the `.cleaned` files, recovery would take the `.swap` files for committed.
    sync(dir, path)?;
    remove_cleaned(dir, path)
}

/// Replaces the segments at the base offsets `originals` with a committed `.swap` segment.
pub(super) fn finish(
    dir: &LogDir,
    path: &Path,
    base_offset: Offset,
    originals: &[Offset],
    deleted: &mut DeletedFiles,
) -> Result<(), Error> {
    // The commit must be durable before any original is given up.
    sync(dir, path)?;

    for original in originals.iter().filter(|original| **original != base_offset) {
        for extension in INDEXES.into_iter().chain([LOG]) {
            deleted.rename(&path.join(file_name(*original, extension)))?;
        }
    }

    // Of the original with the new segment's name, only the `.log` file is renamed: when recovery
    // repeats this, the indexes of that name may be the new ones.
    deleted.rename(&path.join(file_name(base_offset, LOG)))?;
    for extension in INDEXES {
        let name = file_name(base_offset, extension);
        rename(dir, path, &(name.clone() + SWAP), &name)?;
    }
    sync(dir, path)?;

    // The `.log.swap` file goes last, because it makes recovery repeat the steps above.
    let name = file_name(base_offset, LOG);
    rename(dir, path, &(name.clone() + SWAP), &name)?;
    sync(dir, path)
}

/// Completes the swaps that a crash interrupted, and removes the uncommitted ones. Returns the
/// names that the directory then has.
pub(super) fn finish_interrupted(
    dir: &Arc<LogDir>,
    path: &Path,
) -> Result<BTreeSet<String>, Error> {
    let names = list(dir, path)?;
    let ending = |suffix| names.iter().filter(move |name| name.ends_with(suffix));
    if ending(CLEANED).chain(ending(SWAP)).chain(ending(DELETED)).next().is_none() {
        return Ok(names);
    }

    // The directory entries may not be durable yet, and the next steps rely on them.
    dir.before_write()?;
    sync(dir, path)?;

    // KAFKA-6264: Kafka also splits segments. A split is committed only if all of its parts are.
    let first_incomplete =
        ending(CLEANED).find_map(|name| parse_file_name(name)).map(|(base, _)| base);
    let is_complete = |base: Offset| first_incomplete.is_none_or(|incomplete| base < incomplete);
    for name in ending(SWAP) {
        if parse_file_name(name).is_some_and(|(base_offset, _)| !is_complete(base_offset)) {
            remove(dir, path, name)?;
        }
    }
    sync(dir, path)?;

    let entry = match names.iter().find_map(|name| parse_trash_marker(name)) {
        Some(id) => dir.reread_trash_entry(id)?,
        None => None,
    };

    // A committed segment replaces all segments that start within its offsets.
    for name in ending(SWAP) {
        if let Some((base_offset, extension)) = parse_file_name(name)
            && extension.strip_suffix(SWAP) == Some(LOG)
            && is_complete(base_offset)
        {
            let end_offset =
                read_end_offset(&SegmentFile::readable(dir, path.join(name)), base_offset)?;
            let replaced = base_offset..end_offset;
            let originals: Vec<Offset> = names
                .iter()
                .filter_map(|name| parse_file_name(name))
                .filter(|(base, extension)| *extension == LOG && replaced.contains(base))
                .map(|(base, _)| base)
                .collect();

            let mut deleted = DeletedFiles::new(dir);
            match &entry {
                Some(entry) if entry.reason == TrashReason::NewlyCompacted => {
                    let kept_end = entry.extent.unwrap_or_default().log_end_offset;
                    deleted.keep_logs_if_possible(&entry.path, kept_end..end_offset);
                }
                Some(entry) => deleted.keep_logs_in(&entry.path),
                None => {}
            }
            finish(dir, path, base_offset, &originals, &mut deleted)?;
            deleted.remove()?;
        }
    }
    if let Some(entry) = entry {
        dir.reread_trash_entry(entry.id)?;
    }

    for name in ending(CLEANED).chain(ending(SWAP)).chain(ending(DELETED)) {
        remove(dir, path, name)?;
    }
    list(dir, path)
}

/// The end offset of a segment's last batch, which the cleaner keeps even if it is empty.
fn read_end_offset(log: &Arc<SegmentFile>, base_offset: Offset) -> Result<Offset, Error> {
    let mut end = base_offset;
    let mut scan = Scan::new(log, 0, log.len()?);
    loop {
        let position = scan.position();
        match scan.next()? {
            Step::Batch(_, header) => end = header.next_offset(),
            Step::End => return Ok(end),
            Step::Invalid(error) => return Err(corrupt(log, position, &error)),
            Step::WouldBlock => unreachable!("a blocking scan always completes"),
        }
    }
}

/// Removes the `.cleaned` files of an unfinished cleaning round.
pub(crate) fn remove_cleaned(dir: &LogDir, path: &Path) -> Result<(), Error> {
    for name in list(dir, path)?.iter().filter(|name| name.ends_with(CLEANED)) {
        remove(dir, path, name)?;
    }
    Ok(())
}

fn list(dir: &LogDir, path: &Path) -> Result<BTreeSet<String>, Error> {
    let entries = dir.check(path, dir.disk().list(path))?;
    Ok(entries.into_iter().map(|entry| entry.name).collect())
}

fn sync(dir: &LogDir, path: &Path) -> Result<(), Error> {
    dir.check_sync(path, dir.disk().sync_dir(path))
}

/// Removes a file if it exists.
fn remove(dir: &LogDir, path: &Path, name: &str) -> Result<(), Error> {
    let path = path.join(name);
    if dir.check(&path, dir.disk().exists(&path))? {
        dir.before_write()?;
        dir.check(&path, dir.disk().remove_file(&path))?;
    }
    Ok(())
}

/// Renames a file if it exists.
fn rename(dir: &LogDir, path: &Path, from: &str, to: &str) -> Result<(), Error> {
    let from = path.join(from);
    if dir.check(&from, dir.disk().exists(&from))? {
        dir.check(&from, dir.disk().rename(&from, &path.join(to)))?;
    }
    Ok(())
}
