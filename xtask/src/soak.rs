//! `cargo xtask soak`: runs real clients against a three-node `ottla dev` cluster, stalls disks,
//! and then kills and restarts nodes at random. The `jepsen` checkers verify that no acknowledged
//! record is lost, duplicated or reordered.

mod client;
mod killer;
mod stall;
mod upgrade;
mod verdict;

pub(crate) use upgrade::rolling_upgrade;

use crate::clients;
use crate::cluster::{self, Cluster, NODES, Nodes};
use crate::node::FAST_GROUP_SETTINGS;
use crate::project::Project;
use crate::python;
use crate::step::{Level, Outcome, StepContext};
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, bail};
use client::Clients;
use killer::Killer;
use stall::Disks;
use std::fs::File;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use verdict::Verdict;

/// The topic's partition count: each node leads two partitions.
const PARTITIONS: u32 = 6;
const TOPIC: &str = "soak";

const DEFAULT_MINUTES: f64 = 10.0;

/// How long the step of `cargo xtask test` kills nodes, without and with `--full`.
const CI_DURATION: Duration = Duration::from_secs(15);
const CI_DURATION_FULL: Duration = Duration::from_secs(120);
const CI_SEED: u64 = 1;

/// The timeout for all replicas to rejoin the ISR after the last kill.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let options = Options::parse(arguments)?;
    let project = Project::locate()?;
    let ottla = match options.ottla {
        Some(ottla) => ottla,
        None => build(&project)?,
    };
    let soak = Soak {
        ottla,
        port: options.port.map_or_else(cluster::free_ports, Ok)?,
        python: clients_python(&project)?,
        programs: project.clients().join("soak"),
        directory: project.target.join("soak"),
        seed: options.seed,
        duration: options.duration,
    };
    println!("seed {}\n", soak.seed);
    let verdict = soak.run(&mut |line| println!("{line}"))?;
    println!("\n{verdict}");
    if verdict.is_valid() {
        return Ok(ExitCode::SUCCESS);
    }
    println!("{}", soak.files_hint());
    Ok(ExitCode::FAILURE)
}

/// The CI step: a short soak of the debug binary, which has all assertions enabled.
pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let python = match clients_python(context.project) {
        Ok(python) => python,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let soak = Soak {
        ottla: clients::ottla(context)?,
        port: cluster::free_ports()?,
        python,
        programs: context.project.clients().join("soak"),
        directory: context.project.target.join("clusters/soak"),
        seed: CI_SEED,
        duration: if context.level == Level::Full { CI_DURATION_FULL } else { CI_DURATION },
    };
    let mut lines = Vec::new();
    let verdict = soak.run(&mut |line| lines.push(line.to_owned()));
    for line in lines {
        context.log.note(&line)?;
    }
    let verdict = verdict?;
    context.log.note(&verdict.to_string())?;
    if !verdict.is_valid() {
        bail!("{}", soak.files_hint());
    }
    Ok(Outcome::Passed(verdict.summary()))
}

fn build(project: &Project) -> Result<PathBuf> {
    let toolchain = Toolchain::prepare(project)?;
    let mut build = toolchain.cargo(BuildMode::Real, "build");
    build.args(["--release", "--package", "broker", "--bin", "ottla"]);
    if !build.status().context("running cargo build")?.success() {
        bail!("the build failed");
    }
    Ok(project.target.join("release/ottla"))
}

/// The Python interpreter that has the client libraries.
fn clients_python(project: &Project) -> Result<PathBuf> {
    let requirements = std::fs::read_to_string(project.clients().join("requirements.txt"))
        .context("reading the clients' requirements")?;
    python::environment(project, "clients", &requirements)
}

#[derive(Debug)]
struct Options {
    duration: Duration,
    seed: u64,
    /// A prebuilt binary to test.
    ottla: Option<PathBuf>,
    /// The first node's port. The default is a free port.
    port: Option<u16>,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).context("reading the clock")?;
        let mut options = Self {
            duration: Duration::from_secs_f64(DEFAULT_MINUTES * 60.0),
            seed: u64::from(since.subsec_micros()),
            ottla: None,
            port: None,
        };
        for pair in arguments.chunks(2) {
            let [name, value] = pair else { bail!("{} needs a value", pair[0]) };
            match name.as_str() {
                "--minutes" => {
                    let minutes: f64 = value.parse().context("--minutes")?;
                    options.duration =
                        Duration::try_from_secs_f64(minutes * 60.0).context("--minutes")?;
                }
                "--seed" => options.seed = value.parse().context("--seed")?,
                "--ottla" => options.ottla = Some(value.into()),
                "--base-port" => options.port = Some(value.parse().context("--base-port")?),
                unknown => bail!("soak has no option {unknown}"),
            }
        }
        Ok(options)
    }
}

/// The parameters of one run.
#[derive(Debug)]
struct Soak {
    ottla: PathBuf,
    /// The first node's port.
    port: u16,
    python: PathBuf,
    /// The directory of the client programs.
    programs: PathBuf,
    /// The directory for data, logs and histories.
    directory: PathBuf,
    seed: u64,
    duration: Duration,
}

impl Soak {
    /// Runs the soak, and passes each progress line to `report`.
    fn run(&self, report: &mut dyn FnMut(&str)) -> Result<Verdict> {
        self.run_phases(report).with_context(|| self.files_hint())
    }

    /// A message that points to the run's files.
    fn files_hint(&self) -> String {
        format!("data, logs and histories are in {}", self.directory.display())
    }

    fn empty_directory(&self) -> Result<()> {
        if self.directory.exists() {
            std::fs::remove_dir_all(&self.directory)
                .with_context(|| format!("emptying {}", self.directory.display()))?;
        }
        std::fs::create_dir_all(&self.directory)
            .with_context(|| format!("creating {}", self.directory.display()))
    }

    fn run_phases(&self, report: &mut dyn FnMut(&str)) -> Result<Verdict> {
        self.empty_directory()?;
        // Use a copy, so that a concurrent build does not replace the binary between restarts.
        let ottla = self.file("ottla");
        std::fs::copy(&self.ottla, &ottla).context("copying ottla")?;
        let data = self.file("cluster");
        let (disks, program) =
            Disks::install(&ottla, &self.programs.join("stalling_disk.c"), &data)?;
        let cluster = Cluster::start(self.port, &program, data.clone(), &FAST_GROUP_SETTINGS)?;
        let nodes = Nodes::new(&ottla, self.port, cluster.pid(), TOPIC);
        nodes.create_topic(TOPIC, PARTITIONS)?;
        let mut clients = Clients::start(self, &cluster.bootstraps())?;
        clients.wait_for_progress()?;

        let controller = nodes.active_controller().context("no controller is active")?;
        for node in [controller, 1 + controller % NODES] {
            let gap = disks.stall(node, &nodes, &mut clients)?.as_secs_f64();
            report(&format!(
                "the disk of node {node} stalled: no acknowledgement for {gap:.1} s, no other \
                 node fenced"
            ));
        }
        let mut killer = Killer::new(self.seed, Instant::now() + self.duration);
        let gap = killer.kill_at_random(&nodes, &mut clients, report)?;
        nodes.wait_until_healthy(RECOVERY_TIMEOUT, || clients.ensure_running())?;
        let longest_gap = gap.max(clients.longest_gap());
        report("kills finished; reading the remaining records");
        let histories = clients.finish()?;
        cluster.stop()?;

        report("checking the histories");
        let mut verdict = Verdict::from_files(&histories)?;
        (verdict.kills, verdict.longest_gap) = (killer.kills(), longest_gap);
        if verdict.is_valid() {
            std::fs::remove_dir_all(&data).context("removing the cluster's data")?;
        }
        Ok(verdict)
    }

    /// The path of a file in the run's directory.
    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn log(&self, name: &str) -> Result<File> {
        let path = self.file(&format!("{name}.log"));
        File::create(&path).with_context(|| format!("creating {}", path.display()))
    }

    fn program(&self, file: &str) -> std::process::Command {
        python::program(&self.python, &self.programs, file)
    }
}
