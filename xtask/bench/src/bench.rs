//! `bench run`: runs each selected cell, and writes the report.

use crate::cell::{Cell, CellResults, Method};
use crate::comparison::meter::Mark;
use crate::comparison::{Targets, neighbours, warm_up};
use crate::control::{self, Control};
use crate::kafka::Kafka;
use crate::machine::Machine;
use crate::measure::Rank;
use crate::report::{CellReport, Report, table};
use crate::{cells, publish};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use testkit::{Layout, Process};

/// The defaults of `--seconds` and `--warm-up`.
const CELL_SECONDS: u64 = 24;
const WARM_UP_SECONDS: u64 = 3600;

const VERSION_TIMEOUT: Duration = Duration::from_secs(30);

const REPEATS: usize = 3;
const REPEATS_QUICK: usize = 1;

/// The topic that most cells use.
pub(crate) const TOPIC: &str = "load";

/// The topic config with which only synced records are acknowledged.
pub(crate) const SYNC_CONFIG: (&str, &str) = ("flush.messages", "1");

/// The prefix of a run's data directory. The process id follows it.
const DATA_DIR_PREFIX: &str = "data-";

/// The number of lines of each node's log shown when a cell fails.
const LOG_LINES: usize = 10;

/// The programs, directory and options that all cells share.
#[derive(Debug)]
pub(crate) struct Bench {
    pub(crate) ottla: PathBuf,
    baselines: Vec<PathBuf>,
    pub(crate) kafka: Option<Kafka>,
    /// The class path of MirrorMaker 2.
    pub(crate) mirror_maker: Option<String>,
    franz_go: Option<PathBuf>,
    directory: PathBuf,
    pub(crate) quick: bool,
    /// The least number of rounds, and their least total time.
    pub(crate) repeats: usize,
    pub(crate) cell_time: Duration,
    /// The limit for Kafka's warm-up.
    pub(crate) warm_up: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Side {
    Ottla,
    Kafka,
    /// MirrorMaker 2, with Ottla as its destination.
    MirrorMaker,
    /// Another build of Ottla, by the index of its `--baseline`.
    Baseline(usize),
    Stub,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ottla | Self::Kafka | Self::MirrorMaker => write!(f, "{self:?}"),
            Self::Baseline(index) => write!(f, "baseline-{}", index + 1),
            Self::Stub => write!(f, "stub"),
        }
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[arg(long, value_name = "PROGRAM")]
    ottla: PathBuf,
    /// The Cargo profile that built it, for the report.
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    #[arg(long)]
    dir: PathBuf,
    /// Saved after each cell, with a Markdown table and the charts next to it.
    #[arg(long, value_name = "FILE")]
    results: PathBuf,
    /// Afterwards, write the tables and charts into the manual of this repository.
    #[arg(long, value_name = "ROOT", requires_all = ["profile", "kafka"], conflicts_with = "quick")]
    publish: Option<PathBuf>,
    #[arg(long, value_name = "PROGRAM")]
    franz_go: Option<PathBuf>,
    /// Another build of ottla. The first runs every cell, and further ones those with short turns.
    #[arg(long, value_name = "PROGRAM")]
    baseline: Vec<PathBuf>,
    #[arg(long, value_name = "CLASS_PATH")]
    kafka: Option<String>,
    #[arg(long, value_name = "CLASS_PATH")]
    mirror_maker: Option<String>,
    /// A smoke test: smaller loads, one round and no warm-up.
    #[arg(long)]
    quick: bool,
    /// The least time for the rounds of a cell.
    #[arg(long)]
    seconds: Option<u64>,
    /// The limit for Kafka's warm-up.
    #[arg(long, value_name = "SECONDS")]
    warm_up: Option<u64>,
    /// Selects the cells of these tables, and those whose names contain one of the words.
    words: Vec<String>,
}

pub(crate) fn run(options: Options) -> Result<ExitCode> {
    let Options { results, dir: parent, quick, words, .. } = options;
    let seconds = |given: Option<u64>, default| {
        Duration::from_secs(given.unwrap_or(if quick { 0 } else { default }))
    };
    let bench = Bench {
        ottla: options.ottla,
        baselines: options.baseline,
        kafka: options.kafka.map(Kafka::new),
        mirror_maker: options.mirror_maker,
        franz_go: options.franz_go,
        directory: parent.join(format!("{DATA_DIR_PREFIX}{}", std::process::id())),
        quick,
        repeats: if quick { REPEATS_QUICK } else { REPEATS },
        cell_time: seconds(options.seconds, CELL_SECONDS),
        warm_up: seconds(options.warm_up, WARM_UP_SECONDS),
    };
    let mut cells = cells::all();
    cells.retain(|cell| cell.matches(&words));
    ensure!(!cells.is_empty(), "no cell matches; run `bench list` for the names");

    raise_file_limit();
    remove_abandoned(&parent);
    std::fs::create_dir_all(&bench.directory).context("creating a directory")?;
    let report = bench.run(&cells, options.profile, &results)?;
    print!("{}", report.to_markdown());
    if let Some(root) = options.publish {
        publish::run(&results, &root)?;
    }
    eprintln!("removing the data");
    std::fs::remove_dir_all(&bench.directory).context("removing the data")?;
    let has_failed = report.cells.iter().any(|cell| !cell.results.errors.is_empty());
    Ok(if has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

impl Bench {
    fn run(&self, cells: &[Cell], profile: Option<String>, results: &Path) -> Result<Report> {
        let baseline = |it: &PathBuf| Ok(format!("{}, {}", version(it)?, it.display()));
        let mut report = Report {
            machine: Machine::detect(&self.directory)?.to_string(),
            ottla: version(&self.ottla)?,
            profile,
            baselines: self.baselines.iter().map(baseline).collect::<Result<_>>()?,
            kafka: self.kafka.as_ref().map(Kafka::version).transpose()?,
            is_smoke_test: self.quick || cfg!(debug_assertions),
            ..Report::default()
        };
        // A bad path must fail before the warm-up.
        report.save(results)?;
        let mut targets = Targets::default();
        if self.kafka.is_some() {
            report.warm_up_seconds = warm_up::run(self, &mut targets, cells).as_secs_f64();
        }
        for cell in cells {
            report.cells.push(self.run_cell(cell, &mut targets));
            report.save(results)?;
        }
        Ok(report)
    }

    /// Runs one cell. A failure goes into the report and does not stop the run.
    fn run_cell(&self, cell: &Cell, targets: &mut Targets) -> CellReport {
        let (mut results, started_at) = (CellResults::default(), Instant::now());
        let control = results.check(Control::measure(&self.directory));

        match &cell.method {
            Method::Turns(comparison) => comparison.run(self, targets, &mut results),
            Method::Search(search) => (search.run)(self, targets, &mut results),
            Method::Shared(run) => {
                let outcome = run(self, targets, &mut results);
                results.check(outcome);
            }
            Method::Beside(tenant) => neighbours::run(self, *tenant, targets, &mut results),
            Method::Alone(run) => {
                targets.stop();
                results.marks.insert((Side::Kafka, Mark::Cold));
                for side in self.main_sides() {
                    let outcome =
                        self.sync_file_system().and_then(|()| run(self, side, &mut results));
                    results.check(outcome.context(side));
                }
            }
            Method::Tenfold(dimension) => {
                targets.stop();
                // Ottla is compared with itself. A JVM's costs would mostly show how warm it is.
                for side in self.main_sides().filter(|side| *side != Side::Kafka) {
                    let outcome = cells::tenfold::run(dimension, self, side, &mut results);
                    results.check(outcome.context(side));
                }
            }
        }
        if !results.errors.is_empty() {
            for log in logs(&self.directory) {
                eprintln!("{}:\n    {}", log.display(), last_lines(&log).join("\n    "));
            }
        }

        let (name, seconds) = (cell.name.to_owned(), started_at.elapsed().as_secs_f64());
        let report = CellReport { table: cell.table.to_owned(), name, seconds, control, results };
        eprintln!("{}{}({seconds:.0} s)\n", table([&report], Rank::Detail), report.remarks());
        report
    }

    /// Ottla, Kafka and the baselines.
    pub(crate) fn sides(&self) -> impl Iterator<Item = Side> {
        let baselines = (0..self.baselines.len()).map(Side::Baseline);
        [Side::Ottla].into_iter().chain(self.kafka.as_ref().map(|_| Side::Kafka)).chain(baselines)
    }

    /// The sides of the long cells, which have only the first baseline.
    pub(crate) fn main_sides(&self) -> impl Iterator<Item = Side> {
        self.sides().filter(|side| !matches!(side, Side::Baseline(1..)))
    }

    /// A side's cluster with default timeouts.
    pub(crate) fn layout(&self, side: Side, nodes: i16) -> Result<Layout> {
        let (directory, nodes) = (self.subdirectory(&side.to_string()), nodes.unsigned_abs());
        let layout = match side {
            Side::Kafka => self.kafka.as_ref().context("no --kafka")?.layout(&directory, nodes),
            Side::Baseline(index) => Layout::new(&self.baselines[index], &directory, nodes),
            _ => Layout::new(&self.ottla, &directory, nodes),
        };
        // The sides have different defaults.
        Ok(Layout { states_replication: true, ..layout })
    }

    pub(crate) fn franz_go(&self) -> Result<PathBuf> {
        self.franz_go.clone().context("the cell needs --franz-go, which needs Go")
    }

    pub(crate) fn subdirectory(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(crate) fn sync_file_system(&self) -> Result<()> {
        control::sync_file_system(&self.directory)
    }

    /// Pre-touches enough free memory for a load of `bytes`.
    pub(crate) fn pretouch_memory(&self, bytes: u64) -> Result<()> {
        control::touch_memory(&self.directory, bytes + bytes / 4)?;
        Ok(())
    }

    /// `--quick` divides the sizes and times of the long cells by this.
    pub(crate) fn divisor(&self) -> u8 {
        if self.quick { 10 } else { 1 }
    }

    /// Converts gigabytes to bytes. `--quick` uses a quarter of the size.
    pub(crate) fn gigabytes(&self, full: u64) -> u64 {
        full * 1_000_000_000 / if self.quick { 4 } else { 1 }
    }
}

fn version(ottla: &Path) -> Result<String> {
    Ok(Process::run(Command::new(ottla).arg("--version"), b"", VERSION_TIMEOUT)?.trim().to_owned())
}

/// Removes the data directories of runs that were killed.
fn remove_abandoned(parent: &Path) {
    for entry in std::fs::read_dir(parent).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let process =
            name.to_str().and_then(|name| name.strip_prefix(DATA_DIR_PREFIX)?.parse::<u32>().ok());
        if process.is_some_and(|id| !Path::new("/proc").join(id.to_string()).exists()) {
            // Best effort: a leftover directory does not affect this run.
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

/// Raises the open file limit, for cells with thousands of partitions. Child processes inherit it.
fn raise_file_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // Best effort: the default limit is enough for most cells.
    let _ = setrlimit(Resource::Nofile, limit);
}

/// The nodes' log files, which are next to their data directories.
fn logs(directory: &Path) -> Vec<PathBuf> {
    let entries = |directory: &Path| {
        std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
    };
    let paths = entries(directory).flat_map(|path| entries(&path).chain([path]));
    let mut logs: Vec<_> = paths.filter(|path| path.extension() == Some("log".as_ref())).collect();
    logs.sort();
    logs
}

fn last_lines(path: &Path) -> Vec<String> {
    let text = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES)..].iter().map(|&line| line.to_owned()).collect()
}
