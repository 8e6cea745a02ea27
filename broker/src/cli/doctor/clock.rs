//! Checks the wall clock, on which record timestamps and retention depend.

use std::{fs, ops::Range, path::Path};

use base::config::Address;
use client::env::{Clock as _, SystemClock};
use protocol::Timestamp;

use super::finding::{Finding, Status};

/// The years 2025 to 2099, in milliseconds since 1970.
const PLAUSIBLE_MS: Range<i64> = 1_735_689_600_000..4_102_444_800_000;

/// Clocks that NTP synchronises differ by far less.
const SKEW_ADVISED_MS_MAX: u64 = 1000;

/// A broker logs a warning above this difference too.
const SKEW_MS_MAX: u64 = 10_000;

/// The process names of time services, which the kernel cuts to 15 bytes.
const TIME_SERVICES: [&str; 6] =
    ["chronyd", "ntpd", "ntp-daemon", "systemd-timesyn", "phc2sys", "timemaster"];

/// systemd-timesyncd creates this file at its first synchronisation.
const TIMESYNCD_MARKER: &str = "/run/systemd/timesync/synchronized";

/// A controller's time, and the local times around the request for it.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) controller: Address,
    pub(super) sent_at: Timestamp,
    pub(super) remote: Timestamp,
    pub(super) received_at: Timestamp,
}

#[derive(Clone, Copy, Debug)]
enum TimeService {
    Running(&'static str),
    /// systemd-timesyncd runs, but has reached no server.
    Unsynchronised,
    /// A container sees no process of its host.
    Hidden,
    Missing,
}

/// `last_write` is the latest modification time in the node's directories.
pub(super) fn check(
    last_write: Option<Timestamp>,
    environment: &[(String, String)],
    samples: &[Sample],
) -> Vec<Finding> {
    let mut findings = vec![judge_time(SystemClock.now(), last_write)];
    findings.extend(time_service(environment).map(judge_service));
    findings.extend(samples.iter().map(judge_skew));
    findings
}

/// The kernel's own status needs `adjtimex`, which has no safe binding. `None` without `/proc`.
fn time_service(environment: &[(String, String)]) -> Option<TimeService> {
    let mut processes = fs::read_dir("/proc").ok()?.flatten();
    let service = processes.find_map(|process| {
        let name = fs::read_to_string(process.path().join("comm")).ok()?;
        TIME_SERVICES.into_iter().find(|service| *service == name.trim_end())
    });
    let exists = |path: &str| Path::new(path).exists();
    let is_container = ["/.dockerenv", "/run/.containerenv"].into_iter().any(exists)
        || base::config::is_container(environment)
        || environment.iter().any(|(name, _)| name == "KUBERNETES_SERVICE_HOST");
    Some(match service {
        Some("systemd-timesyn") if !exists(TIMESYNCD_MARKER) => TimeService::Unsynchronised,
        Some("systemd-timesyn") => TimeService::Running("systemd-timesyncd"),
        Some(name) => TimeService::Running(name),
        None if is_container => TimeService::Hidden,
        None => TimeService::Missing,
    })
}

fn judge_service(service: TimeService) -> Finding {
    let about = Finding::of("clock-sync", "");
    match service {
        TimeService::Running(name) => about.ok(format_args!("{name} is running")),
        TimeService::Hidden => about.ok("not checked: a container has its host's clock"),
        TimeService::Unsynchronised => about.warning(
            "systemd-timesyncd has not synchronised the clock yet",
            "check its servers with `timedatectl timesync-status`",
        ),
        TimeService::Missing => about.warning(
            "no time service was found",
            "run chrony or systemd-timesyncd, unless a hypervisor sets this clock",
        ),
    }
}

fn judge_time(now: Timestamp, last_write: Option<Timestamp>) -> Finding {
    let about = Finding::of("clock", "");
    let ahead = last_write.and_then(|last| u64::try_from(last.0.saturating_sub(now.0)).ok());
    match ahead.filter(|ahead| *ahead > SKEW_MS_MAX) {
        _ if !PLAUSIBLE_MS.contains(&now.0) => about.failure(
            format_args!("the time, {} s after 1970, is implausible", now.0 / 1000),
            "set the clock before the node starts: retention deletes records by their age",
        ),
        Some(ahead) => about.warning(
            format_args!("the node's files were written {} s in the future", ahead / 1000),
            "check the clock: it is behind now, or was ahead then",
        ),
        None => about.ok("the time is plausible"),
    }
}

fn judge_skew(Sample { controller, sent_at, remote, received_at }: &Sample) -> Finding {
    let about = Finding::of("clock-skew", controller);
    // The controller read its clock at some moment of the round trip, so only the rest is certain.
    let skew =
        sent_at.0.saturating_sub(remote.0).max(0) + received_at.0.saturating_sub(remote.0).min(0);
    if skew.unsigned_abs() <= SKEW_ADVISED_MS_MAX {
        let [early, late] = [sent_at, received_at].map(|local| local.0.abs_diff(remote.0));
        return about.ok(format_args!("within {} ms of this controller", early.max(late) + 1));
    }
    let status = if skew.unsigned_abs() > SKEW_MS_MAX { Status::Failure } else { Status::Warning };
    let direction = if skew > 0 { "ahead of" } else { "behind" };
    let seconds = skew.unsigned_abs() as f64 / 1000.0;
    about.problem(
        status,
        format_args!("the local clock is {seconds:.1} s {direction} this controller's"),
        "synchronise the clocks of both machines with NTP",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn implausible_time_fails_and_files_from_the_future_warn() {
        let now = PLAUSIBLE_MS.start;
        let status = |now, last| judge_time(Timestamp(now), Some(Timestamp(last))).status;
        assert_eq!([status(now, 0), status(now, now + 10_000)], [Status::Ok; 2]);
        assert_eq!(status(now, now + 10_001), Status::Warning);
        assert_eq!([status(0, 0), status(PLAUSIBLE_MS.end, 0)], [Status::Failure; 2]);
    }

    #[test]
    fn slow_round_trip_is_no_skew() {
        let judge = |times: [i64; 3]| {
            let [sent_at, remote, received_at] = times.map(Timestamp);
            judge_skew(&Sample { controller: Address::new("c", 1), sent_at, remote, received_at })
        };
        assert_eq!(judge([0, 30_000, 60_000]).status, Status::Ok);
        assert_eq!(judge([2000, 0, 2001]).status, Status::Warning);
        let behind = judge([0, 20_001, 1]);
        assert_eq!(behind.status, Status::Failure);
        assert_eq!(behind.message, "the local clock is 20.0 s behind this controller's");
    }

    #[test]
    fn missing_time_service_warns_except_in_a_container() {
        let services = [TimeService::Missing, TimeService::Unsynchronised, TimeService::Hidden];
        let statuses = services.map(|service| judge_service(service).status);
        assert_eq!(statuses, [Status::Warning, Status::Warning, Status::Ok]);
    }
}
