//! The search for one bug: the seeds of the swarm in order, until one fails or the CPU time is used up.

use super::timed_run::TimedRun;
use anyhow::{Result, ensure};
use std::time::Duration;

/// The least time that a seed is charged. It ends a search whose runs are too short to be measured.
const SEED_TIME_MIN: Duration = Duration::from_millis(10);

/// If this many seeds fail without a bug before any passes, the simulator cannot be measured.
const FIRST_FAILURES_MAX: usize = 10;

/// The seed that found a bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Find {
    pub(super) seed: u64,
    /// The CPU time of all seeds up to this one.
    pub(super) cpu_time: Duration,
    pub(super) failure: String,
}

/// The result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Search {
    pub(super) find: Option<Find>,
    /// The number of seeds that were charged.
    pub(super) seeds: usize,
    /// The number of those that ran with the bug.
    pub(super) tried: usize,
    /// The seeds that fail without a bug, and so cannot find one.
    pub(super) failing_seeds: Vec<u64>,
}

impl Search {
    /// `run` returns the result of a seed, with or without a bug.
    ///
    /// A seed that does not reach the bug's switch would be the same run with the bug. It is not
    /// repeated, but is charged, since a search for an unknown bug could not skip it.
    pub(super) fn run(
        bug: &str,
        first_seed: u64,
        time_max: Duration,
        run: impl Fn(Option<&str>, u64) -> Result<TimedRun>,
    ) -> Result<Self> {
        let (mut search, mut cpu_time) = (Self::default(), Duration::ZERO);
        for seed in first_seed..=u64::MAX {
            let control = run(None, seed)?;
            let (seed_time, failure) = if control.failure.is_some() {
                search.failing_seeds.push(seed);
                (control.cpu_time, None)
            } else if control.may_reach(bug) {
                search.tried += 1;
                let armed = run(Some(bug), seed)?;
                (armed.cpu_time, armed.failure)
            } else {
                (control.cpu_time, None)
            };

            search.seeds += 1;
            let failures = search.failing_seeds.len();
            ensure!(
                failures < FIRST_FAILURES_MAX || failures < search.seeds,
                "the seeds {first_seed} to {seed} of the swarm all fail without a bug"
            );

            cpu_time += seed_time.max(SEED_TIME_MIN);
            if cpu_time <= time_max {
                search.find = failure.map(|failure| Find { seed, cpu_time, failure });
            }
            if search.find.is_some() || cpu_time >= time_max {
                break;
            }
        }
        Ok(search)
    }
}

/// The median CPU time of the searches. One without a find counts as endless, so the result is
/// `None` unless more than half have one.
pub(super) fn median<'a>(searches: impl Iterator<Item = &'a Search>) -> Option<Duration> {
    let mut times: Vec<_> =
        searches.map(|search| search.find.as_ref().map(|find| find.cpu_time)).collect();
    times.sort_by_key(|time| time.unwrap_or(Duration::MAX));

    let lower = times[times.len().checked_sub(1)? / 2]?;
    let upper = times[times.len() / 2]?;
    Some((lower + upper) / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each seed takes 10 s. Even seeds reach the bug, seed 2 fails without it, and seed 6 finds it.
    fn search(seconds_max: u64) -> Search {
        let run = |bug: Option<&str>, seed: u64| {
            let reaches = seed.is_multiple_of(2);
            assert!(bug.is_none() || (reaches && seed != 2), "seed {seed} must be skipped");
            let fails = seed == 2 || (bug.is_some() && seed == 6);
            Ok(TimedRun {
                cpu_time: Duration::from_secs(10),
                failure: fails.then(|| "min-isr".to_owned()),
                switches: Some(reaches.then(|| "Bug".to_owned()).into_iter().collect()),
            })
        };
        Search::run("Bug", 1, Duration::from_secs(seconds_max), run).unwrap()
    }

    #[test]
    fn skipped_seeds_are_charged_and_a_failing_seed_finds_nothing() {
        let cpu_time = Duration::from_secs(60);
        let find = Some(Find { seed: 6, cpu_time, failure: "min-isr".to_owned() });
        assert_eq!(search(60), Search { find, seeds: 6, tried: 2, failing_seeds: vec![2] });
    }

    #[test]
    fn find_after_the_limit_is_a_miss() {
        assert_eq!((search(55).find, search(55).seeds), (None, 6));
        assert_eq!((search(30).find, search(30).seeds), (None, 3));
    }

    #[test]
    fn simulator_that_always_fails_is_an_error() {
        let failure = Some("error or panic".to_owned());
        let failed = TimedRun { cpu_time: Duration::ZERO, failure, switches: None };
        let search = Search::run("Bug", 1, Duration::MAX, |_, _| Ok(failed.clone()));
        assert!(search.unwrap_err().to_string().starts_with("the seeds 1 to 10 "));
    }

    #[test]
    fn median_counts_a_miss_as_endless() {
        let median_of = |times: &[Option<u64>]| {
            let search = |seconds: &Option<u64>| {
                let cpu_time = seconds.map(Duration::from_secs);
                let find =
                    cpu_time.map(|cpu_time| Find { seed: 1, cpu_time, failure: String::new() });
                Search { find, ..Search::default() }
            };
            let searches: Vec<_> = times.iter().map(search).collect();
            median(searches.iter()).map(|time| time.as_secs())
        };
        assert_eq!(median_of(&[None, Some(9), Some(1)]), Some(9));
        assert_eq!(median_of(&[None, Some(8), Some(2), Some(1)]), Some(5));
        assert_eq!(median_of(&[None, Some(1)]), None);
        assert_eq!(median_of(&[]), None);
    }
}
