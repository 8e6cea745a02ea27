//! `bench run`: runs each selected cell, and writes the report.

use crate::cell::{Cell, CellResults};
use crate::cells;
use crate::chart;
use crate::comparison::Comparisons;
use crate::control::{self, Control};
use crate::kafka::Kafka;
use crate::machine::Machine;
use crate::measure::{Measure, Quantity};
use crate::namespaces;
use crate::report::{CellReport, Report};
use crate::server::Server;
use anyhow::{Context, Result, bail, ensure};
use protocol::TopicName;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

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
    /// Another build of Ottla to compare with, if one was given.
    pub(crate) baseline: Option<PathBuf>,
    pub(crate) kafka: Option<Kafka>,
    /// The class path of MirrorMaker 2, if its jars were fetched.
    pub(crate) mirror_maker: Option<String>,
    /// The franz-go client program, if it was built.
    pub(crate) franz_go: Option<PathBuf>,
    /// The librdkafka client program, if it was built.
    pub(crate) rdkafka: Option<PathBuf>,
    /// The simulator program, if it was built.
    pub(crate) sim: Option<PathBuf>,
    /// The MinIO server, if it was installed.
    pub(crate) minio: Option<PathBuf>,
    directory: PathBuf,
    pub(crate) quick: bool,
    pub(crate) repeats: usize,
    pub(crate) comparisons: Comparisons,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Side {
    /// The stub broker, which shows the machine's limit. In a cell of security or tiered storage,
    /// Ottla without the feature.
    Ceiling,
    Ottla,
    Kafka,
    /// Another build of Ottla.
    Baseline,
    /// MirrorMaker 2, with Ottla as its destination.
    MirrorMaker,
}

impl Side {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ceiling => "ceiling",
            Self::Ottla => "Ottla",
            Self::Kafka => "Kafka",
            Self::Baseline => "baseline",
            Self::MirrorMaker => "MirrorMaker",
        }
    }
}

/// The configuration of a broker under test.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup {
    /// The partition count of its only topic.
    pub(crate) partitions: i32,
    /// Whether every batch is synced before it is acknowledged.
    pub(crate) sync: bool,
    /// Whether the cell reads all records back, so the stub's files must not wrap around.
    pub(crate) keep_all: bool,
}

impl Setup {
    pub(crate) fn partitions(partitions: i32) -> Self {
        Self { partitions, sync: false, keep_all: false }
    }

    /// The arguments of `bench stub`.
    pub(crate) fn stub_options(self) -> Vec<String> {
        let mut options = vec!["--partitions".to_owned(), self.partitions.to_string()];
        if self.sync {
            options.push("--sync".to_owned());
        }
        if self.keep_all {
            options.extend(["--wrap-mib".to_owned(), (1 << 20).to_string()]);
        }
        options
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[arg(long, value_name = "PROGRAM")]
    ottla: PathBuf,
    #[arg(long)]
    dir: PathBuf,
    #[arg(long, value_name = "FILE")]
    results: PathBuf,
    #[arg(long, value_name = "PROGRAM")]
    rdkafka: Option<PathBuf>,
    #[arg(long, value_name = "PROGRAM")]
    sim: Option<PathBuf>,
    /// The MinIO server, for the group tiered.
    #[arg(long, value_name = "PROGRAM")]
    minio: Option<PathBuf>,
    #[arg(long, value_name = "PROGRAM")]
    franz_go: Option<PathBuf>,
    /// Another build of ottla, for the groups compare, growth and security.
    #[arg(long, value_name = "PROGRAM")]
    baseline: Option<PathBuf>,
    /// Apache Kafka: another side of the group compare, and the source of the group mirroring.
    #[arg(long, value_name = "CLASS_PATH")]
    kafka: Option<String>,
    /// MirrorMaker 2, for the group mirroring.
    #[arg(long, value_name = "CLASS_PATH")]
    mirror_maker: Option<String>,
    #[arg(long)]
    quick: bool,
    /// How long compare and growth measure each cell.
    #[arg(long)]
    seconds: Option<u64>,
    /// How long Kafka's warm-up may take for each cell.
    #[arg(long, value_name = "SECONDS")]
    warm_up: Option<u64>,
    /// A group (compare, growth, cluster, network, security, tiered or mirroring), and words that
    /// select its cells.
    words: Vec<String>,
}

pub(crate) fn run(options: Options) -> Result<ExitCode> {
    let Options { results, dir: parent, quick, words: filters, .. } = options;
    let bench = Bench {
        ottla: options.ottla,
        baseline: options.baseline,
        kafka: options.kafka.map(Kafka::new),
        mirror_maker: options.mirror_maker,
        franz_go: options.franz_go,
        comparisons: Comparisons::new(options.seconds, options.warm_up, quick),
        rdkafka: options.rdkafka,
        sim: options.sim,
        minio: options.minio,
        directory: parent.join(format!("{DATA_DIR_PREFIX}{}", std::process::id())),
        quick,
        repeats: if quick { REPEATS_QUICK } else { REPEATS },
    };
    let selected = cells::select(&filters);
    if selected.is_empty() {
        bail!("no cell matches; run `bench list` for the names");
    }
    let group = filters.first().map(String::as_str);
    ensure!(
        bench.kafka.is_none() || matches!(group, Some(cells::COMPARE | cells::MIRRORING)),
        "only the cells of the groups `{}` and `{}` use Kafka",
        cells::COMPARE,
        cells::MIRRORING
    );
    for program in std::iter::once(&bench.ottla).chain(&bench.baseline) {
        ensure!(program.is_file(), "{} is not a file", program.display());
    }
    if group == Some(cells::NETWORK) {
        namespaces::isolate()?;
    }
    // The network cells write too little for the first use of memory to matter, and the others
    // here touch the memory that they need.
    let touches_memory =
        group.is_none_or(|group| group == cells::CLUSTER || !cells::is_group(group));

    remove_abandoned(&parent);
    std::fs::create_dir_all(&bench.directory).context("creating a directory")?;
    let report = bench.run(selected, touches_memory);
    bench.comparisons.stop_clusters();
    std::fs::remove_dir_all(&bench.directory).context("removing the data")?;
    let report = report?;
    let text = serde_json::to_string_pretty(&report.to_json()).context("writing the results")?;
    std::fs::write(&results, text + "\n").context("writing the results")?;
    let table = report.to_markdown();
    print!("{table}");
    std::fs::write(results.with_extension("md"), table).context("writing the table")?;
    if let Some(chart) = chart::svg(&report) {
        std::fs::write(results.with_extension("svg"), chart).context("writing the chart")?;
    }
    Ok(if report.failed() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

impl Bench {
    fn run(&self, cells: Vec<Cell>, touches_memory: bool) -> Result<Report> {
        raise_file_limit();
        let started_at = Instant::now();
        let machine = Machine::detect(&self.directory)?;
        let kafka = self.kafka.as_ref().map(Kafka::version).transpose()?;
        let load_before = control::load_average()?;
        let touched = if touches_memory { control::touch_free_memory(&self.directory)? } else { 0 };
        eprintln!("{machine}; load {load_before}; {:.0} GB touched", touched as f64 / 1e9);
        let mut reports = Vec::new();
        for cell in cells {
            reports.push(self.run_cell(&cell)?);
        }
        let seconds = started_at.elapsed().as_secs_f64();
        Ok(Report {
            machine,
            kafka,
            quick: self.quick,
            repeats: self.repeats,
            seconds,
            cells: reports,
        })
    }

    /// Runs one cell. A failure goes into the report and does not stop the run.
    fn run_cell(&self, cell: &Cell) -> Result<CellReport> {
        let control = Control::measure(&self.directory)?;
        let started_at = Instant::now();
        let outcome = (cell.run)(self).map_err(|error| {
            let mut text = format!("{error:#}");
            for line in logs(&self.directory).iter().flat_map(|log| last_lines(log)) {
                write!(text, "\n    {line}").expect("writing to a String cannot fail");
            }
            text
        });
        let seconds = started_at.elapsed().as_secs_f64();
        match &outcome {
            Ok(CellResults { measures, notes, .. }) => {
                eprintln!("{} ({seconds:.0} s)", cell.name);
                for measure in measures {
                    eprintln!("    {}", crate::report::progress_line(measure));
                }
                notes.iter().for_each(|note| eprintln!("    {note}"));
            }
            Err(error) => eprintln!("{} FAILED: {error}", cell.name),
        }
        Ok(CellReport { name: cell.name.clone(), seconds, control, outcome })
    }

    /// Alternates between the stub and Ottla, so that drift in the machine affects both equally.
    pub(crate) fn alternate<const N: usize>(
        &self,
        quantities: &[Quantity; N],
        mut measure: impl FnMut(Side) -> Result<[f64; N]>,
    ) -> Result<CellResults> {
        let mut measures = quantities.map(Measure::new);
        for _ in 0..self.repeats {
            for side in [Side::Ceiling, Side::Ottla] {
                let values = measure(side).with_context(|| format!("{side:?}"))?;
                for (measure, value) in measures.iter_mut().zip(values) {
                    measure.add(side, value);
                }
            }
        }
        Ok(measures.to_vec().into())
    }

    /// Measures only Ottla, for quantities that have no meaningful ceiling.
    pub(crate) fn repeat<const N: usize>(
        &self,
        quantities: &[Quantity; N],
        repeats: usize,
        mut measure: impl FnMut() -> Result<[f64; N]>,
    ) -> Result<CellResults> {
        let mut measures = quantities.map(Measure::new);
        for _ in 0..repeats {
            for (measure, value) in measures.iter_mut().zip(measure()?) {
                measure.add(Side::Ottla, value);
            }
        }
        Ok(measures.to_vec().into())
    }

    /// Starts a broker on an empty directory and creates the topic. Dropping the broker removes the
    /// directory.
    pub(crate) fn start(&self, side: Side, setup: Setup) -> Result<Server> {
        let server = match side {
            Side::Ceiling => Server::stub(&self.directory.join("stub"), &setup.stub_options())?,
            Side::Ottla => Server::ottla(&self.ottla, &self.ottla_directory())?,
            Side::Kafka | Side::Baseline | Side::MirrorMaker => {
                bail!("only a comparison starts {}", side.name())
            }
        };
        let configs: &[(&str, &str)] = if setup.sync { &[SYNC_CONFIG] } else { &[] };
        server.create_topic(&TopicName::from(TOPIC), setup.partitions, configs)?;
        Ok(server)
    }

    /// The data directory for a node that a cell starts itself.
    pub(crate) fn ottla_directory(&self) -> PathBuf {
        self.directory.join("ottla")
    }

    /// The data directory for one of two nodes that run side by side.
    pub(crate) fn side_directory(&self, side: Side) -> PathBuf {
        self.subdirectory(&side.name().to_lowercase())
    }

    pub(crate) fn subdirectory(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// The parent of the data directories of a cluster's nodes.
    pub(crate) fn cluster_directory(&self) -> PathBuf {
        self.directory.join("cluster")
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

/// Raises the open file limit, for cells with thousands of connections. Child processes inherit it.
fn raise_file_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If this fails, the connection cell scales down to the actual limit.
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
