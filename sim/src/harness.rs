//! Runs a user's application against a simulated cluster, from the application's own tests.
//! `docs/develop/simulate.md` has an example and the build settings.

mod test_cluster;
mod test_world;

use std::{fmt, ops::RangeInclusive, path::PathBuf, thread};

use anyhow::{Context, Result, ensure};
use futures_util::FutureExt;

pub use self::{test_cluster::TestCluster, test_world::TestWorld};
pub use crate::{
    machine::Machine,
    net::{Network, NetworkPartition},
};

use crate::{
    cluster_spec::ClusterSpec,
    nemesis::Fault,
    report::{self, shell_word},
    run::Setup,
    schedule::{Schedule, Scheduler},
    world::World,
};

/// Overrides the seeds of every test: `7`, or `100..199`.
const SEEDS_VARIABLE: &str = "OTTLA_SIM_SEEDS";

/// The directory for the reports of failures.
pub(crate) const REPORTS_VARIABLE: &str = "OTTLA_SIM_REPORTS";

/// Defaults that keep a run short. The spec's own settings override them.
const SETTINGS: [&str; 4] = [
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "group.initial.rebalance.delay.ms=200",
    "group.min.session.timeout.ms=500",
];

/// A cluster, faults and seeds to test an application with.
#[derive(Clone, Debug)]
#[must_use]
pub struct Simulation {
    spec: ClusterSpec,
    faults: Vec<Fault>,
    seeds: RangeInclusive<u64>,
}

impl Simulation {
    /// Seeds 1 to 10, with all faults but operators' slips, on a cluster of at least three brokers.
    /// Reboots, suspensions, and read-only, missing or inode-less disks need [`Simulation::with_faults`].
    pub fn new(mut spec: ClusterSpec) -> Self {
        spec.settings.splice(..0, SETTINGS.map(str::to_owned));
        let slips = [Fault::StopAll, Fault::UnregisterLiveBroker, Fault::MistypedRequest];
        let faults = Fault::common().filter(|it| !slips.contains(it)).collect();
        Self { spec, faults, seeds: 1..=10 }
    }

    /// Sets the faults of the cluster. Applications crash in any case.
    pub fn with_faults(self, faults: &[Fault]) -> Self {
        Self { faults: faults.to_vec(), ..self }
    }

    /// Sets the seeds, unless `OTTLA_SIM_SEEDS` does.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Self {
        Self { seeds, ..self }
    }

    /// Runs `test` once for each seed, on a new cluster that is already serving.
    ///
    /// # Errors
    /// For the first seed whose test fails or panics: a [`FailedSeed`]. Otherwise the cluster is
    /// too small, or the seeds are invalid.
    pub fn run(&self, test: impl AsyncFn(TestCluster) -> Result<()> + Sync) -> Result<()> {
        ensure!(self.spec.brokers() >= 3, "the faults need a cluster of at least three brokers");
        let seeds = match std::env::var(SEEDS_VARIABLE) {
            Ok(text) => parse_seeds(&text).with_context(|| {
                format!("{SEEDS_VARIABLE} is {text:?}, but must be a seed or a range A..B")
            })?,
            Err(_) => self.seeds.clone(),
        };
        ensure!(!seeds.is_empty(), "the range of seeds is empty");

        let test = &test;
        let spec = || self.spec.clone();
        let body = |world: World| {
            let started = async move {
                world.start().await?;
                test(TestCluster::new(world, &self.faults)).await
            };
            started.boxed_local()
        };

        // The test runner names each thread after its test.
        let name = thread::current().name().unwrap_or("test").to_owned();
        for seed in seeds {
            let header =
                Schedule { scenario: name.clone(), seed, task_order: seed, ..Schedule::default() };
            let scheduler = Scheduler::drawing(header);
            let recording = Setup { spec: &spec, body: &body, bug: None, scheduler }.record();
            if let Err(failure) = &recording.result {
                let command = reproduce_command(&name, seed);
                let stem = reports().join(format!("{}-{seed}", name.replace("::", "-")));
                let timeline = report::write(&recording, &stem, &command).map(|it| it.timeline);
                return Err(FailedSeed {
                    seed,
                    message: format!("{:#}", failure.error),
                    timeline: timeline.ok(),
                    command,
                }
                .into());
            }
        }
        Ok(())
    }
}

/// The shell command that repeats one seed of the running test, on the same build. Without the
/// build's flags, cargo would compile the test out and report success.
fn reproduce_command(test: &str, seed: u64) -> String {
    let mut command = format!("{SEEDS_VARIABLE}={seed}");

    // Flags from cargo's configuration are not in the variable, and apply again by themselves.
    if let Some(flags) = option_env!("RUSTFLAGS") {
        command += &format!(" RUSTFLAGS={}", shell_word(flags));
    }
    if let Ok(directory) = std::env::var("CARGO_TARGET_DIR") {
        command += &format!(" CARGO_TARGET_DIR={}", shell_word(&directory));
    }

    command += " cargo test";
    if let Some(profile) = cargo_profile() {
        command += &format!(" --profile {profile}");
    }
    if let Ok(package) = std::env::var("CARGO_PKG_NAME") {
        command += &format!(" --package {package}");
    }
    format!("{command} {test}")
}

/// The profile of the running test, unless it is the default. Cargo puts a test program into
/// `PROFILE/deps`.
fn cargo_profile() -> Option<String> {
    let program = std::env::current_exe().ok()?;
    let deps = program.parent().filter(|directory| directory.ends_with("deps"))?;
    let profile = deps.parent()?.file_name()?.to_str()?;
    (profile != "debug").then(|| profile.to_owned())
}

fn reports() -> PathBuf {
    let default = || std::env::temp_dir().join("ottla-sim-failures");
    std::env::var_os(REPORTS_VARIABLE).map_or_else(default, PathBuf::from)
}

fn parse_seeds(text: &str) -> Option<RangeInclusive<u64>> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    Some(first.trim().parse().ok()?..=last.trim().parse().ok()?)
}

/// A seed for which a test has failed.
#[derive(Debug)]
#[non_exhaustive]
pub struct FailedSeed {
    /// The seed.
    pub seed: u64,
    /// The test's error or panic, or the cluster's violation.
    pub message: String,
    /// The run's timeline, unless it could not be written.
    pub timeline: Option<PathBuf>,
    command: String,
}

impl fmt::Display for FailedSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {} failed: {}", self.seed, self.message)?;
        match &self.timeline {
            Some(timeline) => writeln!(f, "timeline: {}", timeline.display())?,
            None => writeln!(f, "no timeline: set {REPORTS_VARIABLE} to a writable directory")?,
        }
        write!(f, "reproduce: {}", self.command)
    }
}

impl std::error::Error for FailedSeed {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_one_number_or_an_inclusive_range() {
        assert_eq!(parse_seeds("7"), Some(7..=7));
        assert_eq!(parse_seeds("100..199"), Some(100..=199));
        assert_eq!(["", "x", "1..", "-1"].map(parse_seeds), [None, None, None, None]);
    }

    #[test]
    fn small_cluster_and_empty_range_are_refused() {
        let error =
            |simulation: Simulation| simulation.run(async |_| Ok(())).unwrap_err().to_string();
        assert!(error(Simulation::new(ClusterSpec::single())).contains("three brokers"));
        let empty = RangeInclusive::new(2, 1);
        assert!(error(Simulation::new(ClusterSpec::combined(3)).seeds(empty)).contains("empty"));
    }
}
