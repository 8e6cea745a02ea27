//! Finds the process that opened a loopback connection.
//!
//! All nodes connect from one address to the same advertised ports, and possibly with TLS. Only the
//! operating system can tell the proxy which node is at the other end.

use std::{
    fs,
    net::SocketAddr,
    process::Command,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::Process;

const SOCKET_TABLE: &str = "/proc/net/tcp";

/// A read of the table can miss an entry if another is removed meanwhile.
const TABLE_READS_MAX: usize = 3;

const LSOF_TIMEOUT: Duration = Duration::from_secs(10);

/// The one of `processes` that has the socket from `from` to `to`.
pub(super) fn find(from: SocketAddr, to: SocketAddr, processes: &[u32]) -> Option<u32> {
    match cfg!(target_os = "linux") {
        true => find_in_procfs(from, to, processes),
        false => find_with_lsof(from, to, processes),
    }
}

fn find_in_procfs(from: SocketAddr, to: SocketAddr, processes: &[u32]) -> Option<u32> {
    let read = |_| inode(&open_sockets(), from.port(), to.port());
    let socket = format!("socket:[{}]", (0..TABLE_READS_MAX).find_map(read)?);
    processes.iter().copied().find(|process| {
        let descriptors = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten();
        let mut targets = descriptors.flatten().flat_map(|entry| fs::read_link(entry.path()));
        targets.any(|target| target.as_os_str() == socket.as_str())
    })
}

/// The table's rows without TIME_WAIT, from a read that began after this call. Callers share a read: with the closed sockets
/// that a test suite leaves, one for each connection would make the nodes time out and reconnect for ever.
fn open_sockets() -> String {
    static READS: AtomicU64 = AtomicU64::new(0);
    static TABLE: Mutex<String> = Mutex::new(String::new());
    let reads = READS.load(Ordering::SeqCst);
    let mut table = TABLE.lock().unwrap_or_else(PoisonError::into_inner);
    if READS.compare_exchange(reads, reads + 1, Ordering::SeqCst, Ordering::SeqCst).is_ok() {
        let all = fs::read_to_string(SOCKET_TABLE).unwrap_or_default();
        // The state is near the start of a row, and 06 is TIME_WAIT.
        *table = all
            .split_inclusive('\n')
            .filter(|row| row.split_ascii_whitespace().nth(3) != Some("06"))
            .collect();
    }
    table.clone()
}

/// The inode of the open socket between two ports. A closed one lingers with inode 0.
fn inode(table: &str, from: u16, to: u16) -> Option<u64> {
    let (from, to) = (format!(":{from:04X}"), format!(":{to:04X}"));
    table.lines().find_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let is_match = fields.next()?.ends_with(&from) && fields.next()?.ends_with(&to);
        fields.nth(6).filter(|_| is_match)?.parse().ok().filter(|inode| *inode != 0)
    })
}

fn find_with_lsof(from: SocketAddr, to: SocketAddr, processes: &[u32]) -> Option<u32> {
    let mut lsof = Command::new("lsof");
    lsof.args(["-nP", "-Fpn", "-a", &format!("-iTCP:{}", from.port())]);
    lsof.args(processes.iter().map(|process| format!("-p{process}")));
    let listing = Process::output(&mut lsof, b"", LSOF_TIMEOUT).ok()?.stdout;
    owner_in_listing(&String::from_utf8_lossy(&listing), &format!("n{from}->{to}"))
}

/// A line `pID` precedes the sockets of each process.
fn owner_in_listing(listing: &str, socket: &str) -> Option<u32> {
    let mut earlier = listing.lines().rev().skip_while(|line| *line != socket);
    earlier.find_map(|line| line.strip_prefix('p')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn connection_belongs_only_to_the_process_that_opened_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (from, to) = (stream.local_addr().unwrap(), stream.peer_addr().unwrap());
        let (own, parent) = (std::process::id(), std::os::unix::process::parent_id());
        assert_eq!(find(from, to, &[parent, own]), Some(own));
        assert_eq!(find(from, to, &[parent]), None);
    }

    #[test]
    fn listing_of_lsof_is_read_by_direction() {
        let listing = "p7\nf9\nn127.0.0.1:2->127.0.0.1:1\np8\nf4\nn127.0.0.1:1->127.0.0.1:2\np9\n";
        assert_eq!(owner_in_listing(listing, "n127.0.0.1:1->127.0.0.1:2"), Some(8));
        assert_eq!(owner_in_listing(listing, "n127.0.0.1:1->127.0.0.1:3"), None);
    }
}
