//! Reads the stores' files, and detects later changes to them.

use std::{
    fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use aws_lc_rs::digest::{Digest, SHA256, digest};

use super::StoreError;

/// The size limit of a store. The bundle of all public roots has about 200 KB.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The files that were read, each with a digest of the bytes returned. A digest from a second read
/// could belong to a replacement of the file.
///
/// Unlike a modification time, a digest also changes when a symbolic link is swapped, as Kubernetes
/// does for a mounted secret.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadFiles(Vec<(PathBuf, Digest)>);

impl ReadFiles {
    pub(super) fn read(&mut self, path: &Path) -> Result<Vec<u8>, StoreError> {
        let bytes = read(path)?;
        self.0.push((path.to_owned(), digest(&SHA256, &bytes)));
        Ok(bytes)
    }

    pub(super) fn have_changed(&self) -> bool {
        !self.0.iter().all(|(path, loaded)| {
            read(path).is_ok_and(|bytes| digest(&SHA256, &bytes).as_ref() == loaded.as_ref())
        })
    }
}

#[allow(clippy::disallowed_methods)] // The simulator has no TLS.
fn read(path: &Path) -> Result<Vec<u8>, StoreError> {
    let read = || {
        // Opening a FIFO would wait for a writer.
        if !fs::metadata(path)?.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        let mut bytes = Vec::new();
        let mut limited = fs::File::open(path)?.take(FILE_BYTES_MAX + 1);
        limited.read_to_end(&mut bytes)?;
        match limited.limit() {
            0 => Err(io::Error::other(format!("larger than {FILE_BYTES_MAX} bytes"))),
            _ => Ok(bytes),
        }
    };
    read().map_err(|error| StoreError::Content(format!("can't be read: {error}")))
}
