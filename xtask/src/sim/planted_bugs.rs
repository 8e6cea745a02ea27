//! Enables each planted bug in turn, and reports the first seed that detects it and whether the
//! client history alone reveals it. The same seeds then run without a bug, to rule out false
//! alarms.

use super::campaign::{Campaign, Until};
use super::seed_run::RunOptions;
use crate::project::Project;
use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The number of seeds to run with `--blind`, starting at the one that detected the bug.
const BLIND_SEEDS: u64 = 20;

/// The bugs that `cargo xtask test` plants without `--full`: the canary, and those that are detected soonest.
pub(crate) const QUICK_BUGS: [&str; 29] = [
    "AckBeforeReplication",
    "TruncateToHighWatermark",
    "ShrinkIsrBeforeCommit",
    "FetchSkipsEpochCheck",
    "MinIsrCheckedOnlyOnAppend",
    "ProducerStateNotRebuilt",
    "OffsetCommitSkipsFencing",
    "CoordinatorDoesNotResign",
    "CoordinatorServesBeforeLoad",
    "MarkersBeforePrepareCommitted",
    "ParkedFetchOmitsAbortedList",
    "TransactionalOffsetAppliedAtOnce",
    "ElectionIgnoresLogs",
    "ShortLogStaysEligible",
    "TransactionIndexNotVerified",
    "HungReplicaStaysInIsr",
    "BrokerFollowsOtherQuorum",
    "RaftKeepsWrongPeer",
    "ShareAckBeforeStore",
    "SessionCloseTakesBackDelivery",
    "FailedDeadLetterDropped",
    "LocalRetentionIgnoresTieredOffset",
    "ManifestSkipsReadBarrier",
    "TieredStartOmitsProducers",
    "MirrorKeepsProducerState",
    "PromotionIgnoresLag",
    "MirrorAcceptsLocalMarkers",
    "JournalNotSynced",
    "TruncationKeepsJournalEntries",
];

/// The directed scenarios that replace the presets of some [`QUICK_BUGS`] without `--full`. Each
/// detects its bug at once, while the preset takes several long seeds.
const QUICK_SCENARIOS: [(&str, &str); 3] = [
    ("ShrinkIsrBeforeCommit", "deposed_leader_cannot_acknowledge"),
    ("MinIsrCheckedOnlyOnAppend", "pending_produce_is_not_acked_below_min_isr"),
    ("OffsetCommitSkipsFencing", "expired_member_cannot_commit"),
];

/// The reverted fixes that a unit test pins, and no scenario. Only `cargo xtask sim known-bugs` plants them.
const WITHOUT_SCENARIO: [&str; 1] = ["ReopenedIndexNotSynced"];

/// A planted bug, parsed from one tab-separated line of the simulator's `sim bugs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlantedBug {
    pub(crate) name: String,
    pub(crate) tier: String,
    /// The number of seeds within which it must be detected.
    seeds: u64,
    /// The scenario to run.
    pub(crate) scenario: String,
    /// The names of the properties that are expected to detect it.
    properties: Vec<String>,
    /// A one-line description.
    title: String,
}

impl PlantedBug {
    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split('\t').map(str::to_owned);
        Some(Self {
            name: fields.next()?,
            tier: fields.next()?,
            seeds: fields.next()?.parse().ok()?,
            scenario: fields.next()?,
            properties: fields.next()?.split(',').map(str::to_owned).collect(),
            title: fields.next()?,
        })
    }

    /// Switches to the bug's scenario in [`QUICK_SCENARIOS`], if it has one.
    pub(crate) fn use_quick_scenario(&mut self) {
        if let Some(&(_, scenario)) = QUICK_SCENARIOS.iter().find(|(name, _)| *name == self.name) {
            scenario.clone_into(&mut self.scenario);
        }
    }

    fn run_options(&self) -> RunOptions {
        let (bug, scenario) = (Some(self.name.clone()), Some(self.scenario.clone()));
        RunOptions { bug, scenario, ..RunOptions::default() }
    }
}

/// The result of running seeds with a bug enabled.
#[derive(Debug)]
pub(crate) struct Detection {
    bug: PlantedBug,
    failed_seed: Option<FailedSeed>,
}

#[derive(Debug)]
struct FailedSeed {
    seed: u64,
    property: String,
    schedule: Option<PathBuf>,
}

/// The anomalies that the client history of a seed revealed.
#[derive(Debug)]
struct HistoryAnomalies {
    seed: u64,
    anomalies: String,
}

impl fmt::Display for HistoryAnomalies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.seed, self.anomalies)
    }
}

/// Lists the planted bugs that a scenario must detect.
pub(crate) fn list(project: &Project) -> Result<Vec<PlantedBug>> {
    let listed =
        Command::new(super::program(project)).arg("bugs").output().context("running `sim bugs`")?;
    if !listed.status.success() {
        bail!("`sim bugs` failed: {}", String::from_utf8_lossy(&listed.stderr).trim_end());
    }
    let text = String::from_utf8_lossy(&listed.stdout);
    let parse = |line| {
        PlantedBug::parse(line).with_context(|| format!("malformed line from `sim bugs`: {line}"))
    };
    let mut bugs = text.lines().map(parse).collect::<Result<Vec<_>>>()?;
    bugs.retain(|bug| !WITHOUT_SCENARIO.contains(&bug.name.as_str()));
    Ok(bugs)
}

/// Runs seeds with the bug enabled, up to its seed limit, until an expected property is violated.
/// Any other failure does not count as a detection; the first one is reported if there is no
/// detection.
pub(crate) fn detect(project: &Project, bug: &PlantedBug) -> Result<Detection> {
    let campaign = Campaign::new(project, bug.run_options())?;
    let (mut from, mut unexpected) = (1, None);
    while from <= bug.seeds {
        let report = campaign.run(from..=bug.seeds, Until::FirstViolation)?;
        let Some((seed, violation)) = report.violations.into_iter().next() else { break };
        let property = violation.property.unwrap_or_else(|| "-".to_owned());
        let failed_seed = Some(FailedSeed { seed, property, schedule: violation.schedule });
        let detection = Detection { bug: bug.clone(), failed_seed };
        if detection.is_detected() {
            return Ok(detection);
        }
        unexpected.get_or_insert(detection);
        from = seed + 1;
    }
    Ok(unexpected.unwrap_or_else(|| Detection { bug: bug.clone(), failed_seed: None }))
}

impl Detection {
    /// Whether one of the expected properties was violated.
    pub(crate) fn is_detected(&self) -> bool {
        let expected = &self.bug.properties;
        self.failed_seed
            .as_ref()
            .is_some_and(|failed_seed| expected.contains(&failed_seed.property))
    }

    /// The stored schedule of the run that failed.
    pub(crate) fn schedule(&self) -> Option<&Path> {
        self.failed_seed.as_ref()?.schedule.as_deref()
    }

    /// Checks only the client history, for the seed that detected the bug and the following ones.
    fn check_history(&self, project: &Project) -> Result<Option<HistoryAnomalies>> {
        let Some(FailedSeed { seed: first, .. }) = self.failed_seed else { return Ok(None) };
        let last = self.bug.seeds.min(first + BLIND_SEEDS - 1);
        let options = RunOptions { is_blind: true, ..self.bug.run_options() };
        let report = Campaign::new(project, options)?.run(first..=last, Until::FirstViolation)?;
        let mut anomalies = report.violations.into_iter();
        Ok(anomalies.find_map(|(seed, violation)| {
            Some(HistoryAnomalies { seed, anomalies: violation.history? })
        }))
    }

    /// The last seed that ran.
    fn last_seed(&self) -> u64 {
        let failed_seed = self.failed_seed.as_ref().filter(|_| self.is_detected());
        failed_seed.map_or(self.bug.seeds, |failed_seed| failed_seed.seed)
    }

    fn row(&self, anomalies: Option<&HistoryAnomalies>) -> [String; 6] {
        let PlantedBug { name, tier, seeds, properties, title, .. } = &self.bug;
        let (found, by) = match &self.failed_seed {
            Some(FailedSeed { seed, property, .. }) if properties.contains(property) => {
                (seed.to_string(), property.clone())
            }
            Some(FailedSeed { seed, property, .. }) => {
                (seed.to_string(), format!("{property}, not {}", properties.join(" ")))
            }
            None => (format!("none of {seeds}"), String::new()),
        };
        let anomalies = match (&self.failed_seed, anomalies) {
            (_, Some(anomalies)) => anomalies.to_string(),
            (Some(_), None) => "nothing".to_owned(),
            (None, None) => String::new(),
        };
        [name.clone(), title.clone(), tier.clone(), found, by, anomalies]
    }
}

/// `cargo xtask sim bugs`: prints a row for every bug, then runs the same seeds without a bug.
pub(crate) fn check_all(project: &Project) -> Result<ExitCode> {
    let bugs = list(project)?;
    let table = Table::new(&bugs);
    table.print_header();
    let (mut missed, mut last_seeds) = (Vec::new(), BTreeMap::<String, u64>::new());
    for bug in bugs {
        let detection = detect(project, &bug)?;
        let anomalies = detection.check_history(project)?;
        table.print_row(&detection.row(anomalies.as_ref()));
        let last = last_seeds.entry(bug.scenario).or_default();
        *last = detection.last_seed().max(*last);
        if !detection.is_detected() {
            missed.push(bug.name);
        }
    }
    let mut false_alarms = 0;
    for (scenario, last) in last_seeds {
        let options = RunOptions { scenario: Some(scenario.clone()), ..RunOptions::default() };
        let control = Campaign::new(project, options)?;
        let report = control.run(1..=last, Until::LastSeed)?;
        false_alarms += report.violations.len();
        println!(
            "\nnothing armed, seeds 1..{last} of {scenario}: {} failures",
            report.violations.len()
        );
        for (seed, violation) in report.violations {
            let property = violation.property.as_deref().unwrap_or("no property");
            println!("seed {seed}: {property}\n{}", control.reproduce(seed));
        }
    }
    if !missed.is_empty() {
        println!("not caught: {}", missed.join(", "));
    }
    let passed = missed.is_empty() && false_alarms == 0;
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// A Markdown table that is printed row by row, because a full run takes long.
struct Table {
    widths: [usize; 6],
}

impl Table {
    const HEADERS: [&str; 6] =
        ["bug", "what it does", "tier", "first seed", "property", "clients alone, at seed"];

    fn new(bugs: &[PlantedBug]) -> Self {
        let mut widths = Self::HEADERS.map(str::len);
        for bug in bugs {
            let known = [&bug.name, &bug.title, &bug.tier];
            for (width, text) in widths.iter_mut().zip(known) {
                *width = text.len().max(*width);
            }
        }
        Self { widths }
    }

    fn print_header(&self) {
        self.print_row(&Self::HEADERS.map(str::to_owned));
        println!("|{}|", self.widths.map(|width| "-".repeat(width + 2)).join("|"));
    }

    fn print_row(&self, row: &[String; 6]) {
        println!("{}", self.line(row));
    }

    fn line(&self, row: &[String; 6]) -> String {
        let cells = row.iter().zip(self.widths).map(|(cell, width)| format!("| {cell:width$} "));
        cells.chain(["|".to_owned()]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bug() -> PlantedBug {
        PlantedBug::parse("LostVote\tA\t50\tswarm\tmin-isr,isr-rules\tA vote is lost").unwrap()
    }

    #[test]
    fn parses_a_line_of_the_bug_list() {
        assert_eq!(bug().seeds, 50);
        assert_eq!(bug().run_options().name(), "LostVote-swarm");
        assert_eq!(PlantedBug::parse("LostVote A min-isr"), None);
    }

    #[test]
    fn row_shows_the_property_and_the_history_anomalies() {
        let row = |failed_seed, anomalies: Option<&HistoryAnomalies>| {
            let detection = Detection { bug: bug(), failed_seed };
            Table { widths: [0; 6] }.line(&detection.row(anomalies))
        };
        let failed_seed = |property: &str| {
            Some(FailedSeed { seed: 3, property: property.to_owned(), schedule: None })
        };
        let anomalies = HistoryAnomalies { seed: 5, anomalies: "lost-write".to_owned() };
        assert_eq!(
            row(failed_seed("isr-rules"), Some(&anomalies)),
            "| LostVote | A vote is lost | A | 3 | isr-rules | 5: lost-write |"
        );
        assert_eq!(
            row(failed_seed("log-order"), None),
            "| LostVote | A vote is lost | A | 3 | log-order, not min-isr isr-rules | nothing |"
        );
        assert_eq!(row(None, None), "| LostVote | A vote is lost | A | none of 50 |  |  |");
    }
}
