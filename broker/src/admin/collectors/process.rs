//! The process's memory, CPU time and open files, under the names that Prometheus' client libraries
//! use. The values come from Linux's `/proc`; without it, those series are omitted.
#![allow(clippy::disallowed_methods)] // `/proc` is no disk, and no decision depends on it.

use std::{fs, sync::OnceLock, time::Duration};

use rustix::{
    param::{clock_ticks_per_second, page_size},
    process::{Resource, getrlimit},
};

use base::{metrics::count, runtime::blocking};

use crate::admin::{catalog, exposition::Exposition};

const DESCRIPTORS: &str = "/proc/self/fd";

/// The process metrics of one scrape.
#[derive(Debug)]
pub(super) struct ProcessMetrics {
    stat: Option<Stat>,
    /// Since the Unix epoch.
    boot_time: Option<Duration>,
    open_files: Option<u64>,
}

/// The fields of `/proc/self/stat` that are reported.
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    cpu_ticks: u64,
    threads: u64,
    /// Since the boot.
    start_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl Stat {
    fn parse(text: &str) -> Option<Self> {
        // The second field is the program's name in parentheses, and may contain any character.
        let fields: Vec<_> = text.rsplit_once(')')?.1.split_whitespace().collect();
        // Numbered as in proc_pid_stat(5).
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu_ticks: field(14)? + field(15)?,
            threads: field(20)?,
            start_ticks: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

impl ProcessMetrics {
    pub(super) async fn collect() -> Self {
        // Read once: it moves when the clock is set, which would look like a restart.
        static BOOT_TIME: OnceLock<Option<Duration>> = OnceLock::new();
        let read = |path| fs::read_to_string(path).ok();
        Self {
            stat: read("/proc/self/stat").and_then(|text| Stat::parse(&text)),
            boot_time: *BOOT_TIME.get_or_init(|| parse_boot_time(&read("/proc/stat")?)),
            open_files: count_open_files().await,
        }
    }

    pub(super) fn write(&self, page: &mut Exposition) {
        if let Some(stat) = &self.stat {
            page.family(&catalog::PROCESS_CPU).seconds(from_ticks(stat.cpu_ticks));
            let resident = stat.resident_pages * count(page_size());
            page.family(&catalog::PROCESS_RESIDENT_MEMORY).value(resident);
            page.family(&catalog::PROCESS_VIRTUAL_MEMORY).value(stat.virtual_bytes);
            page.family(&catalog::PROCESS_THREADS).value(stat.threads);
            if let Some(boot_time) = self.boot_time {
                let started = boot_time + from_ticks(stat.start_ticks);
                page.family(&catalog::PROCESS_START_TIME).seconds(started);
            }
        }
        if let Some(open_files) = self.open_files {
            page.family(&catalog::PROCESS_OPEN_FILES).value(open_files);
        }
        if let Some(limit) = getrlimit(Resource::Nofile).current {
            page.family(&catalog::PROCESS_OPEN_FILES_LIMIT).value(limit);
        }
    }
}

fn parse_boot_time(stat: &str) -> Option<Duration> {
    let seconds = stat.lines().find_map(|line| line.strip_prefix("btime "))?;
    seconds.parse().ok().map(Duration::from_secs)
}

fn from_ticks(ticks: u64) -> Duration {
    Duration::from_millis(ticks * 1000 / clock_ticks_per_second().max(1))
}

async fn count_open_files() -> Option<u64> {
    match fs::metadata(DESCRIPTORS).ok()?.len() {
        // Only Linux 6.2 and later give the count as the size. A long listing must not hold a worker.
        0 => {
            let list = || Some(count(fs::read_dir(DESCRIPTORS).ok()?.count()));
            blocking::spawn(list).await.ok()?
        }
        open => Some(open),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_is_parsed_whatever_the_name_of_the_program() {
        let text =
            "42 (a) b (c) S 1 42 42 0 -1 4194304 90 0 0 0 70 30 0 0 20 0 9 0 5000 8192 3 0\n";
        let expected = Stat {
            cpu_ticks: 100,
            threads: 9,
            start_ticks: 5000,
            virtual_bytes: 8192,
            resident_pages: 3,
        };
        assert_eq!(Stat::parse(text), Some(expected));
        assert_eq!(Stat::parse("42 (ottla) S 1"), None);
    }
}
