//! Writing the journal's files. They are overwritten in place, because a sync that changes neither a
//! file's length nor its blocks needs no commit of the file system's own journal.

use std::sync::Arc;

use protocol::{bug, limit, variation::Limit};

use super::FILE_NAMES;
use crate::{
    Error, LogDir,
    disk::{File, Mode},
};

/// A file grows in steps of this many zeros, so that most small writes are overwrites from the start.
const GROWTH_BYTES: Limit<u64> = limit!(128 << 10, 4096..=16_384);

#[derive(Debug, Default)]
pub(super) struct Writer {
    files: [Option<OpenFile>; 2],
}

#[derive(Debug)]
struct OpenFile {
    file: Arc<dyn File>,
    len: u64,
    turn: usize,
    /// The end of that turn's entries.
    position: u64,
}

impl Writer {
    /// Adds entries to the file of `turn`, durably. May append padding to `entries`. Blocks.
    pub(super) fn write(
        &mut self,
        dir: &LogDir,
        turn: usize,
        entries: &mut Vec<u8>,
        file_bytes_max: u64,
    ) -> Result<(), Error> {
        dir.before_write()?;
        let path = dir.path().join(FILE_NAMES[turn % 2]);
        let open = match &mut self.files[turn % 2] {
            Some(open) => open,
            unopened => {
                let file = dir.check(&path, dir.disk().open(&path, Mode::Write))?;
                let len = dir.check(&path, file.len())?;
                dir.sync_dir(dir.path())?;
                unopened.insert(OpenFile { file, len, turn, position: 0 })
            }
        };
        if open.turn != turn {
            // The part that the last turn did not reach would keep deleted records indefinitely.
            dir.check(&path, open.file.truncate(open.position))?;
            (open.len, open.turn, open.position) = (open.position, turn, 0);
        }
        let end = open.position + entries.len() as u64;
        if end > open.len {
            let padding =
                end.next_multiple_of(GROWTH_BYTES.get()).min(file_bytes_max).saturating_sub(end);
            entries.resize(entries.len() + usize::try_from(padding).expect("less than a step"), 0);
        }
        dir.check(&path, open.file.write_all_at(entries, open.position))?;
        (open.len, open.position) = (open.len.max(open.position + entries.len() as u64), end);
        if bug!(JournalNotSynced) { Ok(()) } else { dir.sync_file(&path, &*open.file) }
    }
}
