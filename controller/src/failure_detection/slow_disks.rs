//! The rules for slow log directories. Sans-IO.
//!
//! Heartbeats carry each directory's recent latency and its usual one. A directory is slow if its
//! latency is far above both its usual one and that of the other brokers' directories. A cluster
//! that is slow everywhere therefore moves no leader.
//!
//! A directory counts as recovered below half of those limits, and only after a hold-down that
//! doubles with each relapse.

use std::{collections::BTreeMap, time::Duration};

use metadata::{BrokerRegistration, ClusterImage};
use protocol::{BrokerEpoch, BrokerId, DirectoryId, api::broker_heartbeat::LogDirLatency};
use tokio::time::Instant;

use super::affected_max;

/// A slow directory's latency is at least these multiples of its usual one and of its peers'.
const BASELINE_FACTOR: u32 = 20;
const PEER_FACTOR: u32 = 10;

/// A disk that was already slow when its broker started has no healthy baseline. It is slow at these
/// multiples of its peers' latency and of `ottla.slow.disk.latency.min.ms`.
const PEER_FACTOR_ALONE: u32 = 50;
const MINIMUM_FACTOR_ALONE: u32 = 10;

/// A directory must look slow for one heartbeat interval and this margin, so that every peer has
/// reported on the same period.
const CONFIRMATION_MARGIN: Duration = Duration::from_millis(1250);

/// A report is ignored after this many heartbeat intervals, and at least [`REPORT_AGE_MIN`].
const REPORT_INTERVALS: u32 = 3;
const REPORT_AGE_MIN: Duration = Duration::from_secs(3);

/// How long a directory must be healthy before it may have leaders again, and how often that time
/// doubles.
const HOLD_DOWN: Duration = Duration::from_secs(30);
const HOLD_DOWN_DOUBLINGS_MAX: u32 = 5;

/// A broker's demotions are forgotten after this long without another.
const DEMOTION_MEMORY: Duration = Duration::from_secs(3600);

/// The active controller's knowledge of the brokers' disks.
#[derive(Debug, Default)]
pub(crate) struct SlowDisks {
    reports: BTreeMap<BrokerId, Report>,
    /// The directories whose latency contradicts the image: whether each looks slow, and since when.
    contradicting: BTreeMap<(BrokerId, DirectoryId), (bool, Instant)>,
    /// The number of recent demotions of each broker, and the time of the last.
    demotions: BTreeMap<BrokerId, (u32, Instant)>,
}

#[derive(Debug)]
struct Report {
    at: Instant,
    epoch: BrokerEpoch,
    log_dirs: BTreeMap<DirectoryId, Latency>,
}

/// The latencies of one directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Latency {
    pub recent: Duration,
    pub baseline: Duration,
}

/// The settings that the rules use.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// `None` if the detection is off.
    pub latency_min: Option<Duration>,
    pub heartbeat_interval: Duration,
}

/// A new list of slow directories for one broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub broker: BrokerId,
    pub epoch: BrokerEpoch,
    pub slow_log_dirs: Vec<DirectoryId>,
    /// The directory that has become slow, its latencies, and the latency of its peers.
    pub demoted: Option<(DirectoryId, Latency, Duration)>,
}

impl SlowDisks {
    /// Records the latencies in a heartbeat.
    pub(crate) fn record_report(
        &mut self,
        broker: &BrokerRegistration,
        reported: &[LogDirLatency],
        now: Instant,
    ) {
        let micros = |micros: i32| Duration::from_micros(micros.max(0).unsigned_abs().into());
        let registered = reported.iter().filter(|it| broker.log_dirs.contains(&it.directory));
        let log_dirs = registered.map(|it| {
            let (recent, baseline) = (micros(it.recent_micros), micros(it.baseline_micros));
            (it.directory, Latency { recent, baseline })
        });
        let report = Report { at: now, epoch: broker.epoch, log_dirs: log_dirs.collect() };
        self.reports.insert(broker.id, report);
    }

    /// The directories of one broker, or of all, whose reported latency is at least `time`.
    pub(crate) fn slower_than(&self, time: Duration, broker: Option<BrokerId>) -> Vec<DirectoryId> {
        let reports = self.reports.iter().filter(|(id, _)| broker.is_none_or(|it| it == **id));
        let log_dirs = reports.flat_map(|(_, report)| &report.log_dirs);
        log_dirs.filter(|(_, latency)| latency.recent >= time).map(|(id, _)| *id).collect()
    }

    /// Starts all observation periods again, after a time in which this node received no reports.
    pub(super) fn restart_observation(&mut self) {
        self.contradicting.clear();
    }

    /// Records that a change with a new slow directory was committed.
    pub(super) fn record_demotion(&mut self, id: BrokerId, now: Instant) {
        let earlier = self.demotions.get(&id).map_or(0, |(count, _)| *count);
        self.demotions.insert(id, (earlier.saturating_add(1), now));
    }

    /// Compares the reports with the image, and returns one change that is due.
    pub(super) fn next_change(
        &mut self,
        image: &ClusterImage,
        limits: Limits,
        now: Instant,
    ) -> Option<Change> {
        let age_max = REPORT_AGE_MIN.max(REPORT_INTERVALS * limits.heartbeat_interval);
        self.reports.retain(|id, report| {
            now < report.at + age_max
                && image.brokers().get(*id).is_some_and(|broker| broker.epoch == report.epoch)
        });
        self.demotions.retain(|_, (_, last)| now < *last + DEMOTION_MEMORY);
        let Some(latency_min) = limits.latency_min else {
            self.contradicting.clear();
            let marked = image.brokers().iter().find(|broker| !broker.slow_log_dirs.is_empty())?;
            return Some(Change::to(marked, Vec::new()));
        };
        self.observe(image, latency_min, now);
        let confirmation = limits.heartbeat_interval + CONFIRMATION_MARGIN;
        self.contradicting.iter().find_map(|(&(id, directory), &(looks_slow, since))| {
            let broker = image.brokers().get(id)?;
            let mut slow = broker.slow_log_dirs.clone();
            if !looks_slow {
                slow.retain(|other| *other != directory);
                return (now >= since + self.hold_down(id)).then(|| Change::to(broker, slow));
            }
            if now < since + confirmation || !may_demote(image, broker) {
                return None;
            }
            slow.push(directory);
            let demoted = (directory, self.latency(id, directory)?, self.peer_latency(id)?);
            Some(Change { demoted: Some(demoted), ..Change::to(broker, slow) })
        })
    }

    fn observe(&mut self, image: &ClusterImage, latency_min: Duration, now: Instant) {
        let before = std::mem::take(&mut self.contradicting);
        for broker in image.brokers().iter() {
            // A directory that has failed since it was slow is reported no more.
            let failed = broker.slow_log_dirs.iter().filter(|dir| !broker.log_dirs.contains(dir));
            for directory in broker.log_dirs.iter().chain(failed) {
                let is_marked = broker.slow_log_dirs.contains(directory);
                let looks_slow = match self.latency(broker.id, *directory) {
                    Some(Latency { recent, baseline }) => {
                        let recent = if is_marked { 2 * recent } else { recent };
                        self.is_slow(broker.id, Latency { recent, baseline }, latency_min)
                    }
                    // Without a report there is no reason to demote, and none to keep the demotion.
                    None => false,
                };
                if looks_slow != is_marked {
                    let key = (broker.id, *directory);
                    let earlier = before.get(&key).filter(|(was_slow, _)| *was_slow == looks_slow);
                    self.contradicting.insert(key, earlier.copied().unwrap_or((looks_slow, now)));
                }
            }
        }
    }

    fn is_slow(&self, id: BrokerId, latency: Latency, latency_min: Duration) -> bool {
        let Latency { recent, baseline } = latency;
        recent >= latency_min
            && self.peer_latency(id).is_some_and(|peers| {
                recent >= BASELINE_FACTOR * baseline && recent >= PEER_FACTOR * peers
                    || recent >= PEER_FACTOR_ALONE * peers
                        && recent >= MINIMUM_FACTOR_ALONE * latency_min
            })
    }

    fn latency(&self, id: BrokerId, directory: DirectoryId) -> Option<Latency> {
        self.reports.get(&id)?.log_dirs.get(&directory).copied()
    }

    /// The median latency of the other brokers' directories; of two, the higher.
    fn peer_latency(&self, id: BrokerId) -> Option<Duration> {
        let others = self.reports.iter().filter(|(other, _)| **other != id);
        let latencies = others.flat_map(|(_, report)| report.log_dirs.values());
        let mut recent: Vec<_> = latencies.map(|latency| latency.recent).collect();
        recent.sort_unstable();
        recent.get(recent.len() / 2).copied()
    }

    fn hold_down(&self, id: BrokerId) -> Duration {
        let relapses = self.demotions.get(&id).map_or(0, |(count, _)| count.saturating_sub(1));
        HOLD_DOWN * (1 << relapses.min(HOLD_DOWN_DOUBLINGS_MAX))
    }
}

impl Change {
    fn to(broker: &BrokerRegistration, slow_log_dirs: Vec<DirectoryId>) -> Self {
        Self { broker: broker.id, epoch: broker.epoch, slow_log_dirs, demoted: None }
    }
}

/// Whether enough brokers would be left to take the leaderships.
fn may_demote(image: &ClusterImage, broker: &BrokerRegistration) -> bool {
    let others = image.brokers().unfenced().filter(|other| other.id != broker.id);
    let demoted = others.filter(|other| !other.slow_log_dirs.is_empty());
    demoted.count() < affected_max(image.brokers().unfenced().count())
}

#[cfg(test)]
mod tests;
