//! Finds out whether a process holds the lock of a log directory.

use std::{
    fs::{self, File},
    os::unix::fs::MetadataExt as _,
    path::Path,
};

use rustix::{
    fs::{FlockOperation, flock, major, minor},
    io::Errno,
};

/// The process that has locked a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Holder {
    /// Unknown if it runs in another container.
    pub(super) pid: Option<u32>,
}

pub(super) fn holder(directory: &Path) -> Option<Holder> {
    let path = directory.join(".lock");
    let file = fs::metadata(&path).ok().filter(fs::Metadata::is_file)?;
    let device = file.dev() as rustix::fs::Dev;
    let id = format!("{:02x}:{:02x}:{}", major(device), minor(device), file.ino());
    let listed = fs::read_to_string("/proc/locks").ok().and_then(|locks| listed(&locks, &id));
    // The list omits the locks of other PID namespaces, so try the lock too. It is released at once.
    listed.or_else(|| {
        let locked = flock(File::open(&path).ok()?, FlockOperation::NonBlockingLockShared);
        (locked == Err(Errno::WOULDBLOCK)).then_some(Holder { pid: None })
    })
}

/// The holder of an exclusive lock on the file `MAJOR:MINOR:INODE`, according to `/proc/locks`.
fn listed(locks: &str, file: &str) -> Option<Holder> {
    locks.lines().find_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, _, _, "WRITE", pid, id, ..] if id == file => {
            Some(Holder { pid: pid.parse().ok().filter(|pid| *pid != 0) })
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_holder_of_an_exclusive_lock_counts() {
        let locks = "1: FLOCK  ADVISORY  READ 5 fe:00:10 0 EOF\n\
                     2: -> FLOCK  ADVISORY  WRITE 6 fe:00:10 0 EOF\n\
                     3: FLOCK  ADVISORY  WRITE 7 fe:00:100 0 EOF\n";
        assert_eq!(listed(locks, "fe:00:10"), None);
        assert_eq!(listed(locks, "fe:00:100"), Some(Holder { pid: Some(7) }));
    }
}
