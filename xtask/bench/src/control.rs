//! Control measurements of the machine without a broker. They reveal interference from other
//! programs, and the cost of memory that the hypervisor has not backed yet.

use crate::linux;
use crate::load::Latencies;
use crate::usage::{self, kilobytes_in};
use anyhow::{Context, Result};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::thread;
use std::time::Instant;

const ROUND_TRIPS: usize = 500;
const SYNCS: usize = 50;
const COPIES: usize = 8;
const COPY_BYTES: usize = 64 * 1024 * 1024;
/// Large enough to take several CPU clock ticks, even when the page cache is cheap.
const PROBE_BYTES: u64 = 256 * 1024 * 1024;
const CHUNK_BYTES: usize = 1024 * 1024;

/// One set of control measurements.
#[derive(Debug, Clone, Copy, serde::Serialize, serde::Deserialize)]
pub(crate) struct Control {
    /// The median round trip of 64 bytes over loopback, in microseconds.
    pub(crate) round_trip_us: f64,
    /// The median sync time after a 4 KiB append, in microseconds.
    pub(crate) fdatasync_us: f64,
    /// Memory copy bandwidth, in GB/s.
    pub(crate) memcpy_gb_per_s: f64,
    /// CPU seconds per GB written to the page cache: a few tenths for memory that was used before,
    /// several seconds if the hypervisor must back it first.
    pub(crate) page_cache_s_per_gb: f64,
    /// The one-minute load average.
    pub(crate) load_average: f64,
}

impl Control {
    pub(crate) fn measure(directory: &Path) -> Result<Self> {
        Ok(Self {
            round_trip_us: round_trip()?,
            fdatasync_us: fdatasync(directory)?,
            memcpy_gb_per_s: memcpy(),
            page_cache_s_per_gb: page_cache_cost(directory)?,
            load_average: load_average()?,
        })
    }
}

/// Writes and removes a file about as large as the free memory, so that no broker pays for the
/// first use, which costs twenty times a later one. Returns the bytes touched.
pub(crate) fn touch_free_memory(directory: &Path) -> Result<u64> {
    let memory = std::fs::read_to_string("/proc/meminfo").context("reading /proc/meminfo")?;
    let free =
        kilobytes_in(&memory, "MemAvailable").context("no MemAvailable in /proc/meminfo")? * 1024;
    let disk = rustix::fs::statvfs(directory).context("reading the free disk space")?;
    touch_memory(directory, (free / 10 * 9).min(disk.f_bavail * disk.f_frsize / 2))
}

/// Touches `bytes` of memory through the page cache. A hypervisor may reclaim free memory within a
/// second, so this runs right before each load.
pub(crate) fn touch_memory(directory: &Path, bytes: u64) -> Result<u64> {
    let path = directory.join("touch");
    let mut file = File::create(&path).context("creating a large file")?;
    let chunk = vec![1; CHUNK_BYTES];
    let mut touched = 0;
    while touched < bytes {
        file.write_all(&chunk).context("writing a large file")?;
        touched += u64::try_from(CHUNK_BYTES).expect("chunk size fits in u64");
    }
    std::fs::remove_file(&path).context("removing a large file")?;
    Ok(touched)
}

pub(crate) fn sync_file_system(directory: &Path) -> Result<()> {
    let directory = File::open(directory).context("opening a directory")?;
    linux::sync_file_system(&directory).context("syncing the data")
}

/// Writes the files below `directory` to the disk, and evicts them from the page cache.
pub(crate) fn evict(directory: &Path) -> Result<()> {
    for entry in std::fs::read_dir(directory).context("listing a data directory")? {
        let path = entry.context("listing a data directory")?.path();
        if path.is_dir() {
            evict(&path)?;
        // The broker may have removed the file since the listing.
        } else if let Ok(file) = File::open(&path) {
            file.sync_data().context("syncing a data file")?;
            linux::evict_from_page_cache(&file).context("evicting a file from the page cache")?;
        }
    }
    Ok(())
}

fn page_cache_cost(directory: &Path) -> Result<f64> {
    let before = usage::cpu(std::process::id())?;
    let touched = touch_memory(directory, PROBE_BYTES)?;
    let used = usage::cpu(std::process::id())? - before;
    Ok(used.as_secs_f64() / (touched as f64 / 1e9))
}

fn round_trip() -> Result<f64> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("listening")?;
    let mut client = TcpStream::connect(listener.local_addr()?).context("connecting")?;
    let (mut server, _) = listener.accept().context("accepting")?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let echo = thread::spawn(move || -> std::io::Result<()> {
        let mut message = [0; 64];
        for _ in 0..ROUND_TRIPS {
            server.read_exact(&mut message)?;
            server.write_all(&message)?;
        }
        Ok(())
    });
    let mut latencies = Latencies::default();
    let mut message = [0; 64];
    for _ in 0..ROUND_TRIPS {
        let started_at = Instant::now();
        client.write_all(&message).context("sending")?;
        client.read_exact(&mut message).context("receiving")?;
        latencies.record(started_at);
    }
    echo.join().expect("the echo thread panicked").context("echoing")?;
    Ok(latencies.milliseconds(0.5) * 1000.0)
}

fn fdatasync(directory: &Path) -> Result<f64> {
    let path = directory.join("sync");
    let mut file = File::create(&path).context("creating a file")?;
    let mut latencies = Latencies::default();
    for _ in 0..SYNCS {
        file.write_all(&[1; 4096]).context("writing a file")?;
        let started_at = Instant::now();
        file.sync_data().context("syncing a file")?;
        latencies.record(started_at);
    }
    std::fs::remove_file(&path).context("removing a file")?;
    Ok(latencies.milliseconds(0.5) * 1000.0)
}

fn memcpy() -> f64 {
    let source = vec![1_u8; COPY_BYTES];
    let mut target = vec![2_u8; COPY_BYTES];
    let started_at = Instant::now();
    for _ in 0..COPIES {
        target.copy_from_slice(std::hint::black_box(&source));
        std::hint::black_box(&mut target);
    }
    (COPIES * COPY_BYTES) as f64 / 1e9 / started_at.elapsed().as_secs_f64()
}

pub(crate) fn load_average() -> Result<f64> {
    let text = std::fs::read_to_string("/proc/loadavg").context("reading /proc/loadavg")?;
    let first = text.split_whitespace().next().context("/proc/loadavg is empty")?;
    first.parse().context("parsing the load average")
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::Control;

    #[test]
    fn measurement_returns_values_and_leaves_no_file() {
        let directory = tempfile::tempdir().unwrap();
        let control = Control::measure(directory.path()).unwrap();
        assert!(control.round_trip_us > 0.0 && control.fdatasync_us > 0.0);
        assert!(control.memcpy_gb_per_s > 0.0 && control.load_average >= 0.0);
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
