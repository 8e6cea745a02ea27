//! Reads the user's payload and sample files.
#![allow(clippy::disallowed_methods)] // Benchmarks are not simulated.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use crate::Error;

/// Reads a file, up to `bytes_max` bytes.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(bytes_max).read_to_end(&mut bytes));
    let with_path =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    read.map_err(|error| Error::Input(with_path(error)))?;
    Ok(bytes)
}
