//! Tests of real clients against a real node and a real three-node cluster. Each step starts its
//! own servers on empty directories and stops them with SIGTERM. The checks are in
//! `clients/workload.py`.

mod admin_tools;
mod at_defaults;
mod broker_loggers;
mod cli;
mod java;
pub(crate) mod kafka_commands;
mod kerberos;
mod kill;
pub(crate) mod manual;
mod metadata_quorum;
mod mirror_maker;
mod reassign_partitions;
mod recovery;
mod schemas;
pub(crate) mod security;
pub(crate) mod share_groups;
mod shipped_config;
mod tour;
pub(crate) mod transactions;

pub(crate) use admin_tools::admin_tools;
pub(crate) use broker_loggers::broker_loggers;
pub(crate) use cli::cli_commands;
pub(crate) use java::{classes as java_class_path, client as java, dump_log_segments};
pub(crate) use kerberos::kerberos;
pub(crate) use kill::kill_under_load;
pub(crate) use metadata_quorum::metadata_quorum;
pub(crate) use mirror_maker::{class_path as mirror_maker_class_path, mirror_maker};
pub(crate) use reassign_partitions::reassign_partitions;
pub(crate) use recovery::recovery;
pub(crate) use schemas::{built_in_registry, confluent_java, schemas};
pub(crate) use shipped_config::shipped_config;
pub(crate) use tour::tour;

use self::at_defaults::AtDefaults;
use crate::cluster::{self, FAST_GROUP_SETTINGS, NODES};
use crate::project::{Project, installed, require};
use crate::step::{Level, Outcome, StepContext};
use crate::toolchain::BuildMode;
use crate::{npm, programs, python};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;
use testkit::{Cluster, Layout, Node};

/// The timeout for the checks of one client, which normally take a few minutes.
pub(crate) const CLIENT_TIMEOUT: Duration = Duration::from_secs(600);

/// The adapter binaries of the Rust client libraries.
const OTTLA_ADAPTER: &str = "ottla-client-checks";
const RDKAFKA_PROGRAM: &str = "rdkafka-clients";

/// Without `--full` this client runs against a cluster only, and the others against a single node only.
const CLUSTER_CLIENT: &str = "confluent_kafka";

/// The Node.js client, pinned to the version that the tests were written against.
pub(crate) const KAFKAJS: &str = "kafkajs@2.2.4";

pub(crate) fn confluent_kafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    python_client(context, "with_confluent_kafka.py")
}

pub(crate) fn kafka_python(context: &mut StepContext<'_>) -> Result<Outcome> {
    python_client(context, "with_kafka_python.py")
}

pub(crate) fn aiokafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    python_client(context, "with_aiokafka.py")
}

pub(crate) fn kcat(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        require(&["python3"])?;
        programs::install_debian(context, "kcat", "kcat")?;

        let clients = context.project.clients();
        let program = || python::program(Path::new("python3"), &clients, "with_kcat.py");
        check_node_and_cluster(context, "kcat", program, &[])
    })
}

/// Tests the `client` crate. Its adapter is a workspace member and shares the node's build.
pub(crate) fn ottla_library(context: &mut StepContext<'_>) -> Result<Outcome> {
    let adapter = debug_binary(context, OTTLA_ADAPTER)?.display().to_string();
    adapter_client(context, "ottla-library", &["ottla", &adapter])
}

pub(crate) fn rdkafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    let adapter = match rdkafka_program(context) {
        Ok(program) => program.display().to_string(),
        Err(error) => return Outcome::skip_if_missing(error),
    };
    adapter_client(context, "rdkafka", &["rdkafka", &adapter, "adapter"])
}

/// Tests kafkajs, which is installed from npm on first use.
pub(crate) fn kafkajs(context: &mut StepContext<'_>) -> Result<Outcome> {
    let modules = require(&["python3"]).and_then(|()| npm::modules(context, "kafkajs", &[KAFKAJS]));
    let modules = match modules {
        Ok(modules) => modules,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let clients = context.project.clients();
    let adapter = clients.join("kafkajs/adapter.js").display().to_string();
    let program = || {
        let mut program = python::program(Path::new("python3"), &clients, "with_process.py");
        program.env("NODE_PATH", &modules).arg("--only-groups");
        program
    };
    client(context, "kafkajs", program, &["kafkajs", "node", &adapter])
}

/// The interpreter of the virtual environment that holds all Python clients.
pub(crate) fn clients_python(project: &Project) -> Result<PathBuf> {
    let requirements = std::fs::read_to_string(project.clients().join("requirements.txt"))
        .context("reading the clients' requirements")?;
    python::environment(project, "clients", &requirements)
}

fn python_client(context: &mut StepContext<'_>, file: &str) -> Result<Outcome> {
    let clients = context.project.clients();
    let python = match clients_python(context.project) {
        Ok(python) => python,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let name = file.trim_start_matches("with_").trim_end_matches(".py");
    client(context, name, || python::program(&python, &clients, file), &[])
}

/// Tests a client that runs as a separate adapter process, driven by the Python checks.
fn adapter_client(context: &mut StepContext<'_>, name: &str, adapter: &[&str]) -> Result<Outcome> {
    if !installed("python3") {
        return Ok(Outcome::Skipped("python3 is missing".into()));
    }
    let clients = context.project.clients();
    let program = || python::program(Path::new("python3"), &clients, "with_process.py");
    client(context, name, program, adapter)
}

/// Runs the checks of a client that supports consumer groups. `--full` repeats the group checks
/// with default settings.
fn client(
    context: &mut StepContext<'_>,
    name: &str,
    program: impl Fn() -> Command,
    adapter: &[&str],
) -> Result<Outcome> {
    let at_defaults = (context.level == Level::Full)
        .then(|| AtDefaults::start(context, name, &program, adapter))
        .transpose()?;
    check_node_and_cluster(context, name, program, adapter)?;
    at_defaults.map_or(Ok(()), AtDefaults::finish)?;
    count_passed(context)
}

/// Runs a client's checks against a single node, and against a cluster whose topics have a replica
/// on every node. Without `--full` it uses only one of the two: see [`CLUSTER_CLIENT`].
fn check_node_and_cluster(
    context: &mut StepContext<'_>,
    name: &str,
    program: impl Fn() -> Command,
    adapter: &[&str],
) -> Result<()> {
    let is_full = context.level == Level::Full;
    if is_full || name != CLUSTER_CLIENT {
        with_node(context, name, |context, node| {
            let mut program = program();
            program.arg(format!("--bootstrap={}", node.bootstrap()));
            program.arg("--data-dir").arg(node.data_dir());
            context.log.run(program.args(adapter), CLIENT_TIMEOUT)
        })?;
    }
    if is_full || name == CLUSTER_CLIENT {
        with_dev_cluster(context, name, &FAST_GROUP_SETTINGS, |context, cluster, directory| {
            let mut program = program();
            pass_cluster(cluster, &mut program);
            program.arg("--data-dir").arg(directory.join("node-1"));
            context.log.run(program.args(adapter), CLIENT_TIMEOUT)
        })?;
    }
    Ok(())
}

/// Starts a cluster with a control URL for faults, runs `work` with its directory, and stops it.
fn with_dev_cluster(
    context: &mut StepContext<'_>,
    name: &str,
    settings: &[&str],
    work: impl FnOnce(&mut StepContext<'_>, &ottla_fixture::Cluster, &Path) -> Result<()>,
) -> Result<()> {
    let directory = clusters_directory(context).join(name);
    let cluster = cluster::dev_cluster(&ottla(context)?, &directory, NODES, settings)?;
    work(context, &cluster, &directory)
        .and_then(|()| Ok(cluster.close()?))
        .with_context(|| format!("the cluster's log is in {}", directory.display()))
}

/// Passes the cluster's addresses, size and control URL to a client's checks.
fn pass_cluster(cluster: &ottla_fixture::Cluster, program: &mut Command) {
    program.env("REPLICATION_FACTOR", NODES.to_string()).env("CLUSTER_CONTROL", cluster.control());
    program.args(["--bootstrap", cluster.bootstrap()]);
}

/// Reports the number of checks that `work` passed, or the tool that it lacks.
pub(crate) fn checks_step(
    context: &mut StepContext<'_>,
    work: impl FnOnce(&mut StepContext<'_>) -> Result<()>,
) -> Result<Outcome> {
    work(context).and_then(|()| count_passed(context)).or_else(Outcome::skip_if_missing)
}

/// Reports the number of passed checks, counted in the step's log.
fn count_passed(context: &StepContext<'_>) -> Result<Outcome> {
    let checks = context.log.text()?.lines().filter(|line| line.starts_with("ok ")).count();
    Ok(Outcome::Passed(format!("{checks} checks")))
}

/// Starts a cluster with extra `settings`, runs `work`, and stops the cluster.
pub(crate) fn with_cluster(
    context: &mut StepContext<'_>,
    name: &str,
    settings: &[&str],
    work: impl FnOnce(&mut StepContext<'_>, &Cluster) -> Result<()>,
) -> Result<()> {
    let directory = clusters_directory(context).join(name);
    let layout =
        Layout { has_admin_ports: true, ..Layout::new(ottla(context)?, &directory, NODES) };
    let mut cluster = Cluster::launch(layout.with(FAST_GROUP_SETTINGS).with(settings))?;
    work(context, &cluster)
        .and_then(|()| cluster.stop())
        .with_context(|| format!("the nodes' logs are in {}", directory.display()))
}

/// Starts a node, runs `work`, and stops the node. Its files remain for the DumpLogSegments step.
fn with_node(
    context: &mut StepContext<'_>,
    name: &str,
    work: impl FnOnce(&mut StepContext<'_>, &mut Node) -> Result<()>,
) -> Result<()> {
    let binary = ottla(context)?;
    let data = nodes_directory(context).join(name);
    let mut node = cluster::single_node(&binary, &data, &FAST_GROUP_SETTINGS)?;
    let log = node.log_file();
    node.start()?;
    work(context, &mut node)
        .and_then(|()| node.stop())
        .with_context(|| format!("the node's log is {}", log.display()))
}

/// The parent of the data directories of single nodes.
fn nodes_directory(context: &StepContext<'_>) -> PathBuf {
    context.project.target.join("nodes")
}

/// The parent of the data directories of clusters.
pub(crate) fn clusters_directory(context: &StepContext<'_>) -> PathBuf {
    context.project.target.join("clusters")
}

/// Names a prebuilt binary for the steps that start nodes.
const BINARY_VARIABLE: &str = "OTTLA_UNDER_TEST";

/// Builds the debug binary, which has all assertions enabled.
pub(crate) fn ottla(context: &mut StepContext<'_>) -> Result<PathBuf> {
    match std::env::var_os(BINARY_VARIABLE) {
        Some(binary) => Ok(binary.into()),
        None => debug_binary(context, "ottla"),
    }
}

/// A binary of the workspace. All are built once in a run, from the crates of the step `tests`, so
/// a later step never waits for cargo's lock.
fn debug_binary(context: &mut StepContext<'_>, name: &str) -> Result<PathBuf> {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    if IS_BUILT.get().is_none() {
        let mut build = context.cargo(BuildMode::Real, "build");
        // Cargo resolves the features of `cargo test` only for the same packages and with a test
        // among the targets. Any other selection compiles most crates a second time.
        build.args(BuildMode::Real.packages()).args(["--test", "cli"]);
        context.build(build.args(["--bin", "ottla", "--bin", OTTLA_ADAPTER]))?;
        IS_BUILT.get_or_init(|| ());
    }
    Ok(context.project.target.join("debug").join(name))
}

/// Builds the rdkafka client program. Fails with `Missing` without make, which librdkafka needs.
fn rdkafka_program(context: &mut StepContext<'_>) -> Result<PathBuf> {
    programs::install_debian(context, "make", "make")?;

    let target = context.project.target.join("clients");
    let mut build = Command::new(env!("CARGO"));
    build.args(["build", "--locked", "--manifest-path"]);
    build.arg(context.project.clients().join("rdkafka/Cargo.toml"));
    context.build(build.env("CARGO_TARGET_DIR", &target))?;
    Ok(target.join("debug").join(RDKAFKA_PROGRAM))
}
