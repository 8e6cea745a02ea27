//! Samples the memory, files, threads and storage that a soak uses, and decides whether they level off.

use crate::jepsen::cluster::{Cluster, MEMORY_BYTES};
use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

/// Each measure's name, and the growth that is noise. The first four are sums over the nodes, between which
/// replicas and leaders move.
const MEASURES: [(&str, u64); 11] = [
    ("memory KiB", 5 << 10),
    ("files", 50),
    ("threads", 25),
    ("disk KiB", 10 << 10),
    ("standby memory KiB", 2 << 10),
    ("standby files", 20),
    ("standby threads", 10),
    ("standby disk KiB", 3 << 10),
    ("bucket KiB", 2 << 10),
    ("objects", 50),
    ("backups KiB", 10 << 10),
];

/// The run is divided into this many windows, and the medians of the last two are compared.
const WINDOWS: u32 = 6;
const GROWTH_PERCENT_MAX: u64 = 5;

/// In a shorter run, the last windows begin before state has expired.
const JUDGED_TIME_MIN: Duration = Duration::from_secs(90 * 60);

#[derive(Debug)]
pub(super) struct Resources {
    file: File,
    samples: Vec<(Duration, Vec<u64>)>,
}

impl Resources {
    pub(super) fn create(path: &Path) -> Result<Self> {
        let mut file = File::create(path).context("creating the file of the samples")?;
        writeln!(file, "seconds,{}", MEASURES.map(|it| it.0).join(","))?;
        Ok(Self { file, samples: Vec::new() })
    }

    /// Takes a sample, and describes it.
    pub(super) fn sample(
        &mut self,
        elapsed: Duration,
        cluster: &mut Cluster,
        standby: &testkit::Node,
        backups: &Path,
    ) -> Result<String> {
        let mut values = vec![0; 4];
        for id in cluster.ids() {
            let node = measure(cluster.pid(id), &cluster.node(id).disk)
                .with_context(|| format!("node {id}"))?;
            values.iter_mut().zip(node).for_each(|(sum, value)| *sum += value);
        }

        values.extend(measure(standby.pid(), standby.data_dir()).context("the standby")?);
        let store = cluster.store.as_ref().context("no object store")?;
        values.extend([bytes_below(store.objects_dir()) >> 10, store.object_keys()?.len() as u64]);
        values.push(bytes_below(backups) >> 10);

        writeln!(
            self.file,
            "{},{}",
            elapsed.as_secs(),
            Vec::from_iter(values.iter().map(u64::to_string)).join(",")
        )?;
        let named =
            MEASURES.iter().zip(&values).map(|((name, _), value)| format!("{name} {value}"));
        let text =
            format!("after {} min: {}", elapsed.as_secs() / 60, Vec::from_iter(named).join(", "));
        self.samples.push((elapsed, values));
        Ok(text)
    }

    /// Returns the table of the medians, and an error for each measure that still grows.
    pub(super) fn judge(&self, time: Duration) -> (String, Vec<String>) {
        let (mut lines, mut errors) =
            (vec![format!("medians in {WINDOWS} parts of the run:")], Vec::new());
        for (index, (name, noise)) in MEASURES.into_iter().enumerate() {
            let medians = medians(
                &Vec::from_iter(self.samples.iter().map(|(at, values)| (*at, values[index]))),
                time,
            );
            lines.push(
                medians.iter().fold(format!("{name:20}"), |line, it| format!("{line}{it:9}")),
            );
            if time >= JUDGED_TIME_MIN && !is_level(&medians, noise) {
                errors.push(format!("{name} has not levelled off: {medians:?}"));
            }
        }
        lines.extend(
            (time < JUDGED_TIME_MIN)
                .then(|| "the run is too short to judge their growth".to_owned()),
        );
        (lines.join("\n"), errors)
    }
}

/// The median of each window that has samples. The last period ends after `time`.
fn medians(samples: &[(Duration, u64)], time: Duration) -> Vec<u64> {
    let window = |at: Duration| (1..WINDOWS).filter(|it| at >= time * *it / WINDOWS).count();
    let median = |samples: &[(Duration, u64)]| {
        *Vec::from_iter(samples.iter().map(|it| it.1)).select_nth_unstable(samples.len() / 2).1
    };
    samples.chunk_by(|a, b| window(a.0) == window(b.0)).map(median).collect()
}

fn is_level(medians: &[u64], noise: u64) -> bool {
    matches!(*medians, [.., before, last] if last <= before + noise.max(before * GROWTH_PERCENT_MAX / 100))
}

/// The first four measures of one node.
fn measure(pid: Option<u32>, data: &Path) -> Result<[u64; 4]> {
    let process = Path::new("/proc").join(pid.context("it is not running")?.to_string());
    let status = fs::read_to_string(process.join("status")).context("reading its status")?;
    let field = |name: &'static str| -> Result<u64> {
        let value =
            status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
        Ok(value.context(name)?.parse()?)
    };
    let peak = field("VmHWM:")?;
    ensure!(peak << 10 <= MEMORY_BYTES, "it has used {peak} KiB");
    let files = fs::read_dir(process.join("fd")).context("listing its files")?.count();
    Ok([field("RssAnon:")?, files as u64, field("Threads:")?, bytes_below(data) >> 10])
}

/// Files that are deleted meanwhile do not count.
fn bytes_below(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_below(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, is_level, medians};

    fn levels_off(value: fn(u64) -> u64) -> bool {
        let samples = Vec::from_iter((1..=62).map(|at| (Duration::from_secs(at), value(at))));
        is_level(&medians(&samples, Duration::from_secs(60)), 3)
    }

    #[test]
    fn leak_fails_but_early_growth_and_peaks_pass() {
        assert!(!levels_off(|at| 100 + at));
        assert!(levels_off(|at| 100 + at.min(35)));
        assert!(levels_off(|at| if at > 58 { 900 } else { 100 }));
    }
}
