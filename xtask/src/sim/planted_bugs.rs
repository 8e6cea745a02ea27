//! Enables each planted bug in turn, and reports the first seed that detects it and whether the
//! client history alone reveals it. The same seeds then run without a bug, to rule out false
//! alarms.

use super::campaign::{Campaign, Until};
use super::seed_run::Play;
use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::process::{Command, ExitCode};

/// The number of seeds to run with `--blind`, starting at the one that detected the bug.
const BLIND_SEEDS: u64 = 20;

/// The bugs that `cargo xtask test` plants without `--full`: the canary, and those that are detected soonest.
pub(crate) const SLICE: [&str; 9] = [
    "AckBeforeReplication",
    "TruncateToHighWatermark",
    "ShrinkIsrBeforeCommit",
    "FetchSkipsEpochCheck",
    "MinIsrCheckedOnlyOnAppend",
    "ProducerStateNotRebuilt",
    "OffsetCommitSkipsFencing",
    "CoordinatorDoesNotResign",
    "CoordinatorServesBeforeLoad",
];

/// A planted bug, parsed from one tab-separated line of the simulator's `sim bugs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Exhibit {
    pub(crate) name: String,
    tier: String,
    /// The number of seeds within which it must be detected.
    seeds: u64,
    /// The scenario to run.
    scenario: String,
    /// The names of the properties that are expected to detect it.
    properties: Vec<String>,
    /// A one-line description.
    title: String,
}

impl Exhibit {
    fn read(line: &str) -> Option<Self> {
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

    fn play(&self) -> Play {
        let (bug, scenario) = (Some(self.name.clone()), Some(self.scenario.clone()));
        Play { bug, scenario, ..Play::default() }
    }
}

/// The result of running seeds with a bug enabled.
#[derive(Debug)]
pub(crate) struct Hunt {
    exhibit: Exhibit,
    caught: Option<Caught>,
}

#[derive(Debug)]
struct Caught {
    seed: u64,
    property: String,
}

/// The anomalies that the client history of a seed revealed.
#[derive(Debug)]
struct Seen {
    seed: u64,
    anomalies: String,
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.seed, self.anomalies)
    }
}

/// Lists the simulator's planted bugs.
pub(crate) fn exhibits(program: &Path) -> Result<Vec<Exhibit>> {
    let listed = Command::new(program).arg("bugs").output().context("running `sim bugs`")?;
    if !listed.status.success() {
        bail!("`sim bugs` failed: {}", String::from_utf8_lossy(&listed.stderr).trim_end());
    }
    let text = String::from_utf8_lossy(&listed.stdout);
    let read = |line| {
        Exhibit::read(line).with_context(|| format!("malformed line from `sim bugs`: {line}"))
    };
    text.lines().map(read).collect()
}

/// Runs seeds with the bug enabled, up to its seed limit, until an expected property is violated.
/// Any other failure does not count as a detection; the first one is reported if there is no
/// detection.
pub(crate) fn hunt(program: &Path, logs: &Path, exhibit: &Exhibit) -> Result<Hunt> {
    let campaign = Campaign::new(program, logs, exhibit.play())?;
    let (mut from, mut by_others) = (1, None);
    while from <= exhibit.seeds {
        let report = campaign.run(from..=exhibit.seeds, Until::TheFirstViolation)?;
        let Some((seed, violation)) = report.violations.into_iter().next() else { break };
        let property = violation.property.unwrap_or_else(|| "-".to_owned());
        let hunt = Hunt { exhibit: exhibit.clone(), caught: Some(Caught { seed, property }) };
        if hunt.is_caught() {
            return Ok(hunt);
        }
        by_others.get_or_insert(hunt);
        from = seed + 1;
    }
    Ok(by_others.unwrap_or_else(|| Hunt { exhibit: exhibit.clone(), caught: None }))
}

impl Hunt {
    /// Whether one of the expected properties was violated.
    pub(crate) fn is_caught(&self) -> bool {
        let expected = &self.exhibit.properties;
        self.caught.as_ref().is_some_and(|caught| expected.contains(&caught.property))
    }

    /// Checks only the client history, for the seed that detected the bug and the following ones.
    fn ask_clients(&self, program: &Path, logs: &Path) -> Result<Option<Seen>> {
        let Some(Caught { seed: first, .. }) = self.caught else { return Ok(None) };
        let last = self.exhibit.seeds.min(first + BLIND_SEEDS - 1);
        let play = Play { is_blind: true, ..self.exhibit.play() };
        let report =
            Campaign::new(program, logs, play)?.run(first..=last, Until::TheFirstViolation)?;
        let mut seen = report.violations.into_iter();
        Ok(seen.find_map(|(seed, violation)| Some(Seen { seed, anomalies: violation.history? })))
    }

    /// The last seed that ran.
    fn last_seed(&self) -> u64 {
        let caught = self.caught.as_ref().filter(|_| self.is_caught());
        caught.map_or(self.exhibit.seeds, |caught| caught.seed)
    }

    fn row(&self, seen: Option<&Seen>) -> [String; 6] {
        let Exhibit { name, tier, seeds, properties, title, .. } = &self.exhibit;
        let (found, by) = match &self.caught {
            Some(Caught { seed, property }) if properties.contains(property) => {
                (seed.to_string(), property.clone())
            }
            Some(Caught { seed, property }) => {
                (seed.to_string(), format!("{property}, not {}", properties.join(" ")))
            }
            None => (format!("none of {seeds}"), String::new()),
        };
        let seen = match (&self.caught, seen) {
            (_, Some(seen)) => seen.to_string(),
            (Some(_), None) => "nothing".to_owned(),
            (None, None) => String::new(),
        };
        [name.clone(), title.clone(), tier.clone(), found, by, seen]
    }
}

/// `cargo xtask sim bugs`: prints a row for every bug, then runs the same seeds without a bug.
pub(crate) fn tour(program: &Path, logs: &Path) -> Result<ExitCode> {
    let exhibits = exhibits(program)?;
    let table = Table::of(&exhibits);
    table.begin();
    let (mut missed, mut played) = (Vec::new(), BTreeMap::<String, u64>::new());
    for exhibit in exhibits {
        let hunt = hunt(program, logs, &exhibit)?;
        let seen = hunt.ask_clients(program, logs)?;
        table.add(&hunt.row(seen.as_ref()));
        let last = played.entry(exhibit.scenario).or_default();
        *last = hunt.last_seed().max(*last);
        if !hunt.is_caught() {
            missed.push(exhibit.name);
        }
    }
    let mut false_alarms = 0;
    for (scenario, last) in played {
        let play = Play { scenario: Some(scenario.clone()), ..Play::default() };
        let control = Campaign::new(program, logs, play)?;
        let report = control.run(1..=last, Until::TheEnd)?;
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
    let is_fine = missed.is_empty() && false_alarms == 0;
    Ok(if is_fine { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// A Markdown table that is printed row by row, because a full run takes long.
struct Table {
    widths: [usize; 6],
}

impl Table {
    const HEADS: [&str; 6] =
        ["bug", "what it does", "tier", "first seed", "property", "clients alone, at seed"];

    fn of(exhibits: &[Exhibit]) -> Self {
        let mut widths = Self::HEADS.map(str::len);
        for exhibit in exhibits {
            let known = [&exhibit.name, &exhibit.title, &exhibit.tier];
            for (width, text) in widths.iter_mut().zip(known) {
                *width = text.len().max(*width);
            }
        }
        Self { widths }
    }

    fn begin(&self) {
        self.add(&Self::HEADS.map(str::to_owned));
        println!("|{}|", self.widths.map(|width| "-".repeat(width + 2)).join("|"));
    }

    fn add(&self, row: &[String; 6]) {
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

    fn exhibit() -> Exhibit {
        Exhibit::read("LostVote\tA\t50\tswarm\tmin-isr,isr-rules\tA vote is lost").unwrap()
    }

    #[test]
    fn parses_a_line_of_the_bug_list() {
        assert_eq!(exhibit().seeds, 50);
        assert_eq!(exhibit().play().name(), "LostVote-swarm");
        assert_eq!(Exhibit::read("LostVote A min-isr"), None);
    }

    #[test]
    fn row_shows_the_property_and_the_history_anomalies() {
        let row = |caught, seen: Option<&Seen>| {
            let hunt = Hunt { exhibit: exhibit(), caught };
            Table { widths: [0; 6] }.line(&hunt.row(seen))
        };
        let caught = |property: &str| Some(Caught { seed: 3, property: property.to_owned() });
        let seen = Seen { seed: 5, anomalies: "lost-write".to_owned() };
        assert_eq!(
            row(caught("isr-rules"), Some(&seen)),
            "| LostVote | A vote is lost | A | 3 | isr-rules | 5: lost-write |"
        );
        assert_eq!(
            row(caught("log-order"), None),
            "| LostVote | A vote is lost | A | 3 | log-order, not min-isr isr-rules | nothing |"
        );
        assert_eq!(row(None, None), "| LostVote | A vote is lost | A | none of 50 |  |  |");
    }
}
