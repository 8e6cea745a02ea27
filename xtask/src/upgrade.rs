//! Upgrades of three real nodes from a release to this build: [`rolling`] from the latest release, and
//! [`stopped`] from an older one.

mod groups;
mod mirror;
mod rolling;
mod stopped;
mod tiering;
mod transactions;
mod trash;

use crate::clients;
use crate::mirroring::views;
use crate::released::{self, Release};
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::{Cli, Node, wait};

/// The limit of each wait, such as for all replicas to rejoin the ISR.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// Small internal topics start and fail over quickly.
const SETTINGS: [&str; 3] = [
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "group.initial.rebalance.delay.ms=0",
];

/// The two `ottla` binaries of an upgrade.
struct Builds {
    released: PathBuf,
    current: PathBuf,
}

pub(crate) fn from_latest_release(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, &released::LATEST, rolling::check)
}

pub(crate) fn from_older_release(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, &released::OLDER, stopped::check)
}

/// Runs a check in an emptied directory. The check returns its summary.
fn run(
    context: &mut StepContext<'_>,
    release: &Release,
    check: fn(&mut StepContext<'_>, &Builds, &Path) -> Result<String>,
) -> Result<Outcome> {
    let current = clients::ottla(context)?;
    let builds = match release.binary(context) {
        Ok(released) => Builds { released, current },
        Err(error) => return Outcome::skip_if_missing(error),
    };

    let directory = clients::clusters_directory(context).join(format!("upgrade-{}", release.name));
    testkit::recreate_dir(&directory)?;
    let outcome = check(context, &builds, &directory).map(Outcome::Passed);
    outcome
        .or_else(Outcome::skip_if_missing)
        .with_context(|| format!("data and logs are in {}", directory.display()))
}

/// Waits until the cluster has finalized this `metadata.version`.
fn await_level(cli: &Cli, level: u64) -> Result<()> {
    wait::retry(format_args!("metadata.version is {level}"), WAIT_MAX, || {
        let features = &cli.json("cluster status")?["features"];
        let finalized = views::list(features).find(|feature| feature["name"] == "metadata.version");
        ensure!(
            finalized.is_some_and(|feature| feature["level"] == level),
            "the levels are {features}"
        );
        Ok(())
    })
}

/// Starts a stopped node with `program`, which must fail and log `reason`. Returns its exit code.
fn fail_to_start(node: &mut Node, program: &Path, reason: &str) -> Result<i32> {
    let earlier_bytes = node.log().len();
    node.program = program.into();
    node.spawn()?;
    let status = node.wait_for_exit(WAIT_MAX)?;

    let log = node.log().split_off(earlier_bytes);
    let code = status.code().filter(|code| *code != 0 && log.contains(reason));
    code.with_context(|| {
        format!("node {} must fail with {reason:?}, but ended with {status}:\n{log}", node.id)
    })
}

/// Waits until a topic has exactly these lines. A restored topic may not have a leader at once.
fn await_records(cli: &Cli, topic: &str, expected: &str) -> Result<()> {
    wait::retry(format_args!("{topic} has {expected:?}"), WAIT_MAX, || {
        let records = cli.run(&format!("consume {topic} --from-beginning --exit"))?;
        ensure!(records == expected, "it has {records:?}");
        Ok(())
    })
}
