//! Reads the files that security settings name. The calls block, and never run in a simulation.
#![allow(clippy::disallowed_methods)] // A client has no injected disk.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::Path,
};

/// The size limit of a properties file, a token or a bundle of certificates.
const FILE_BYTES_MAX: u64 = 16 << 20;

pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        let message = format!("the file is larger than the limit of {FILE_BYTES_MAX} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Reads a text file. The error names it.
pub(super) fn read_text(path: &Path) -> Result<String, String> {
    let bytes = read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    String::from_utf8(bytes).map_err(|_| format!("{} is not a text file", path.display()))
}

/// Joins the `.pem` and `.crt` files of a directory, in the order of their names.
pub(super) fn read_certificates(directory: &Path) -> Result<String, String> {
    let failed = |error: io::Error| format!("cannot read {}: {error}", directory.display());
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.extension().is_some_and(|extension| extension == "pem" || extension == "crt") {
            paths.push(path);
        }
    }
    if paths.is_empty() {
        return Err(format!("{} has no .pem or .crt file", directory.display()));
    }
    paths.sort();
    let texts: Result<Vec<_>, _> = paths.iter().map(|path| read_text(path)).collect();
    Ok(texts?.join("\n"))
}
