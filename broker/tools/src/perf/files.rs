//! Reads the user's input files, with a limit on their size.
#![allow(clippy::disallowed_methods)] // Benchmarks are not simulated.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use crate::Error;

/// Reads a whole file, and refuses one above `bytes_max` bytes.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, Error> {
    let bytes = read_start(path, bytes_max.saturating_add(1))?;
    if bytes.len() as u64 > bytes_max {
        return Err(Error::Usage(format!("{} has more than {bytes_max} bytes", path.display())));
    }
    Ok(bytes)
}

/// Reads a file, up to `bytes_max` bytes.
pub(super) fn read_start(path: &Path, bytes_max: u64) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(bytes_max).read_to_end(&mut bytes));
    let with_path =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    read.map_err(|error| Error::Input(with_path(error)))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_above_the_limit_is_refused_instead_of_truncated() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "t,0,123").unwrap();

        assert_eq!(read(file.path(), 7).unwrap(), b"t,0,123");
        assert!(read(file.path(), 6).unwrap_err().to_string().contains("more than 6 bytes"));
    }
}
