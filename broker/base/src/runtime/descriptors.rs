//! The budget of file descriptors: how the process's limit is divided, so that neither connections
//! nor log files can starve the other, or RocksDB, which stops for good after a failed open.
//!
//! After a fixed reserve, half goes to client connections, a quarter to connections on the
//! controller listener, and a quarter to the cache of log files.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Two RocksDB stores of about 70 files each, 32 removed segments that are still being read, 16
/// admin connections, and outgoing connections, directory locks and the runtimes.
const RESERVE: usize = 256;

/// Raises the soft limit to the hard limit, as the JVM does: shells and services often set 1,024.
pub fn raise_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If this fails, the old limit stays.
    let _ = setrlimit(Resource::Nofile, limit);
}

/// The limit on client connections. The controller listener gets half as many.
pub(crate) fn connections_max() -> usize {
    divisible() / 2
}

/// The capacity of the cache of log files.
pub(crate) fn log_files_max() -> usize {
    divisible() / 4
}

fn divisible() -> usize {
    let limit = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
    let limit = limit.unwrap_or(usize::MAX);
    limit - RESERVE.min(limit / 2)
}
