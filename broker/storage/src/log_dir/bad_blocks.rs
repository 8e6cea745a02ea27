//! Tells an unreadable block, which damages one file, from a disk that has failed.

use std::{io, path::Path};

use super::LogDir;
use crate::{Error, disk::read_file, error::is_unreadable, meta_properties};

/// The unit in which a device loses data.
pub(crate) const BLOCK_BYTES: u64 = 4096;

/// A disk on which reads have failed at this many places since the start counts as failed.
const BAD_BLOCKS_MAX: usize = 1024;

impl LogDir {
    /// Like [`LogDir::check`], for a read. An unreadable block is an [`Error::Corrupt`] while the disk works otherwise.
    pub(crate) fn check_read<T>(
        &self,
        path: &Path,
        position: u64,
        result: io::Result<T>,
    ) -> Result<T, Error> {
        match result {
            Err(error) if is_unreadable(&error) && self.tolerates(path, position) => {
                Err(Error::Corrupt { path: path.to_owned(), position, reason: error.to_string() })
            }
            result => self.check(path, result),
        }
    }

    fn tolerates(&self, path: &Path, position: u64) -> bool {
        let works = self
            .disk()
            .read_uncached(&self.path.join(meta_properties::FILE_NAME), &mut [0], 0)
            .is_ok();
        let mut bad_blocks = self.bad_blocks.lock();
        bad_blocks.insert((path.to_owned(), position / BLOCK_BYTES));
        works && bad_blocks.len() < BAD_BLOCKS_MAX
    }

    /// Reads a file that can be rebuilt. It is empty if it is missing, or unreadable twice. Blocks.
    pub(crate) fn read_derived(&self, path: &Path) -> Result<Vec<u8>, Error> {
        for _ in 0..2 {
            match self.check_read(path, 0, read_file(self.disk(), path)) {
                Err(Error::Corrupt { .. }) => {}
                read => return read.map(Option::unwrap_or_default),
            }
        }
        Ok(Vec::new())
    }
}
