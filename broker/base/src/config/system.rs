//! The operating system calls that loading a configuration may need: reading a file, and resolving
//! a host name. They happen before the node starts or on the blocking pool, and never in a
//! simulation.
#![allow(clippy::disallowed_methods)]

use std::{
    fs::File,
    io::{self, Read as _},
    net::{IpAddr, ToSocketAddrs as _},
    path::{Path, PathBuf},
};

use storage::properties;

/// The size limit of a configuration or secret file.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads a text file in any encoding that [`properties::decode`] supports.
pub fn read_text(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    let length = File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if length as u64 > FILE_BYTES_MAX {
        let message = format!("the file is larger than the limit of {FILE_BYTES_MAX} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(properties::decode(&bytes))
}

/// The absolute path without links. Its last components need not exist yet.
pub(super) fn resolve_path(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = absolute.ancestors().find_map(|ancestor| {
        let missing = absolute.strip_prefix(ancestor).ok()?;
        Some(ancestor.canonicalize().ok()?.iter().chain(missing).collect::<PathBuf>())
    });
    resolved.unwrap_or(absolute)
}

/// Resolves a host name to all of its addresses.
pub(super) fn resolve_host(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect())
}
