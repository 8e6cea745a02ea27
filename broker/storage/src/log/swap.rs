//! How a cleaned segment takes the place of its originals, so that after any crash the log has either
//! it or them. The names are Kafka's, and it can finish what was begun here, as can we what it began.
//!
//! ```text
//! 0.log.cleaned                       being written; the originals are the log
//! 0.log.swap       0.log  5.log       complete; from here on it's finished, whatever happens
//! 0.log.swap                          the originals are renamed to .deleted, the new indexes in place
//! 0.log                               the new one
//! ```
//!
//! Between two lines the directory is synced: names that aren't may come back in any order.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use protocol::Offset;

use crate::{
    DeletedFiles, Error, LogDir,
    deleted_files::DELETED,
    scan::{Scan, Step},
    segment::{CLEANED, INDEX, LOG, TIME_INDEX, corrupt, file_name, parse_file_name},
    segment_file::SegmentFile,
    txn_index,
};

const SWAP: &str = ".swap";

const INDEXES: [&str; 3] = [INDEX, TIME_INDEX, txn_index::EXTENSION];

/// Declares a cleaned segment complete, whose bytes are durable.
pub(super) fn begin(dir: &LogDir, path: &Path, base_offset: Offset) -> Result<(), Error> {
    let swap = |extension| {
        let name = file_name(base_offset, extension);
        rename(dir, path, &(name.clone() + CLEANED), &(name + SWAP))
    };
    INDEXES.into_iter().try_for_each(swap)?;
    // The log's name says that all is there.
    sync(dir, path)?;
    swap(LOG)
}

/// Puts a segment that is complete in the place of its originals, by their base offsets.
pub(super) fn finish(
    dir: &LogDir,
    path: &Path,
    base_offset: Offset,
    originals: &[Offset],
    deleted: &mut DeletedFiles,
) -> Result<(), Error> {
    sync(dir, path)?;
    for original in originals.iter().filter(|original| **original != base_offset) {
        for extension in INDEXES.into_iter().chain([LOG]) {
            deleted.rename(&path.join(file_name(*original, extension)))?;
        }
    }
    // Only the log file: when recovery repeats this, the indexes of that name may be the new ones.
    deleted.rename(&path.join(file_name(base_offset, LOG)))?;
    for extension in INDEXES {
        let name = file_name(base_offset, extension);
        rename(dir, path, &(name.clone() + SWAP), &name)?;
    }
    sync(dir, path)?;
    let name = file_name(base_offset, LOG);
    rename(dir, path, &(name.clone() + SWAP), &name)?;
    sync(dir, path)
}

/// Finishes the replacements that a crash interrupted, and removes what was never complete.
pub(super) fn finish_interrupted(dir: &Arc<LogDir>, path: &Path) -> Result<(), Error> {
    let names = list(dir, path)?;
    let ending = |suffix| names.iter().filter(move |name| name.ends_with(suffix));
    if ending(CLEANED).chain(ending(SWAP)).chain(ending(DELETED)).next().is_none() {
        return Ok(());
    }
    dir.before_write()?;
    // What is seen may be in memory alone, and what follows relies on it.
    sync(dir, path)?;

    // KAFKA-6264: Kafka also splits segments, and these are complete when all parts are.
    let first_incomplete = ending(CLEANED).find_map(|name| parse_file_name(name)).map(|(at, _)| at);
    let is_complete = |at: Offset| first_incomplete.is_none_or(|incomplete| at < incomplete);
    for name in ending(SWAP) {
        if parse_file_name(name).is_some_and(|(base_offset, _)| !is_complete(base_offset)) {
            remove(dir, path, name)?;
        }
    }
    sync(dir, path)?;

    for name in ending(SWAP) {
        if let Some((base_offset, extension)) = parse_file_name(name)
            && extension.strip_suffix(SWAP) == Some(LOG)
            && is_complete(base_offset)
        {
            let end_offset = end_of(&SegmentFile::readable(dir, path.join(name)), base_offset)?;
            let logs = names.iter().filter_map(|name| parse_file_name(name));
            let originals: Vec<Offset> = logs
                .filter(|(at, extension)| {
                    *extension == LOG && (base_offset..end_offset).contains(at)
                })
                .map(|(at, _)| at)
                .collect();
            let mut deleted = DeletedFiles::new(dir);
            finish(dir, path, base_offset, &originals, &mut deleted)?;
            deleted.remove()?;
        }
    }
    for name in ending(CLEANED).chain(ending(SWAP)).chain(ending(DELETED)) {
        remove(dir, path, name)?;
    }
    Ok(())
}

/// Where a segment's last batch ends. It's there even if it has no records left.
fn end_of(log: &Arc<SegmentFile>, base_offset: Offset) -> Result<Offset, Error> {
    let mut end = base_offset;
    let mut scan = Scan::new(log, 0, log.len()?);
    loop {
        let position = scan.position();
        match scan.next()? {
            Step::Batch(_, header) => end = header.next_offset(),
            Step::End => return Ok(end),
            Step::Broken(error) => return Err(corrupt(log, position, &error)),
            Step::Blocked => unreachable!("a walk that may touch the disk never blocks"),
        }
    }
}

/// Removes the segments that a cleaner left unfinished.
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

/// Removes a file, if it's there.
fn remove(dir: &LogDir, path: &Path, name: &str) -> Result<(), Error> {
    let path = path.join(name);
    if dir.check(&path, dir.disk().exists(&path))? {
        dir.before_write()?;
        dir.check(&path, dir.disk().remove_file(&path))?;
    }
    Ok(())
}

/// Renames a file, if it's there.
fn rename(dir: &LogDir, path: &Path, from: &str, to: &str) -> Result<(), Error> {
    let from = path.join(from);
    if dir.check(&from, dir.disk().exists(&from))? {
        dir.check(&from, dir.disk().rename(&from, &path.join(to)))?;
    }
    Ok(())
}
