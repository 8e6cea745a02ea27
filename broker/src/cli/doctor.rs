//! `ottla doctor`: checks a machine and a node's configuration, with the node running or stopped.
//!
//! Each submodule gathers facts, and has pure rules that turn them into findings. No check changes
//! a directory or the cluster, and none connects to an address that the configuration lacks. The
//! exception is the object store: its check writes and deletes a probe, and gets credentials as the
//! node does.
#![allow(clippy::disallowed_methods)] // The checks inspect the real machine, and are not simulated.

mod certificates;
mod clock;
mod cluster;
mod controllers;
mod directory;
mod file_system;
mod finding;
mod fsync;
mod limits;
mod listeners;
mod lock;
mod object_store;
mod rehearsal;
mod resolver;
mod schema_registry;
mod upgrade;

use std::{io, time::Duration};

use base::{
    cluster::PeerNets,
    config::{BrokerConfig, Loaded},
    runtime::blocking,
};
use clap::{Args, ValueEnum};
use controller::join::join_all;
use tokio::time::timeout;

use self::{
    cluster::OwnBroker,
    directory::Directory,
    finding::{Finding, Report},
};
use super::{Error, Process, configuration::Configuration};

const EXAMPLES: &str = "\
Examples:
  ottla doctor
  sudo -u ottla ottla doctor --config /etc/ottla/server.properties
  ottla doctor --config server.properties -o json

Give it the configuration, the environment and the user of the node, which may be running.
The exit code is 1 if a check fails. Warnings do not change it.";

/// How long a check waits for a file system. The quorum tolerates syncs that take this long.
const DISK_TIME_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Doctor {
    #[command(flatten)]
    configuration: Configuration,
    /// Output format.
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    output: Format,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// Human-readable text.
    Table,
    /// JSON, for scripts.
    Json,
}

/// The node of the configuration, as its directories show it.
#[derive(Clone, Debug, Default)]
struct NodeState {
    /// Whether a process holds the lock of one of its directories.
    is_running: bool,
    cluster_id: Option<String>,
}

impl Doctor {
    pub(super) async fn run(self, mut process: Process) -> Result<(), Error> {
        let loaded = self.configuration.load(&process);
        let findings = match &loaded {
            Ok(loaded) => tokio::select! {
                biased;
                () = &mut process.stop => return Err(Error::Interrupted),
                findings = Box::pin(check(loaded, &process.environment)) => findings,
            },
            Err(error) => {
                let finding = Finding::of("configuration", "")
                    .failure(error, "correct the configuration, on which the other checks depend");
                vec![finding]
            }
        };
        let report = Report::new(findings);
        let text = match self.output {
            Format::Table => report.to_string(),
            Format::Json => serde_json::to_string_pretty(&report).map_err(io::Error::from)?,
        };
        // The exit code is the verdict, even if the reader has closed the pipe.
        match writeln!(process.output, "{text}").and_then(|()| process.output.flush()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => return Err(error.into()),
            _ => {}
        }
        loaded?;
        match report.failures {
            0 => Ok(()),
            1 => Err(Error::Ended("1 check failed".to_owned())),
            count => Err(Error::Ended(format!("{count} checks failed"))),
        }
    }
}

async fn check(loaded: &Loaded, environment: &[(String, String)]) -> Vec<Finding> {
    let config = &loaded.config;
    let directories = directory::inspect_all(config).await;
    let inspected: Vec<&Directory> = directories.iter().flatten().collect();
    let formatted = inspected.iter().find_map(|dir| dir.meta.as_ref().ok()?.as_ref());
    let node = NodeState {
        is_running: inspected.iter().any(|dir| dir.holder.is_some()),
        cluster_id: formatted.map(|meta| meta.cluster_id.clone()),
    };
    let pid = inspected.iter().find_map(|dir| dir.holder?.pid);
    let last_write = inspected.iter().filter_map(|dir| dir.last_write).max();

    let peers = Box::pin(PeerNets::for_command(config, &client::Env::system())).await;
    let broker = peers.as_ref().ok().and_then(|peers| OwnBroker::find(config, &node, peers));
    let (syncs, listeners, (controllers, skews), store, registry, losses, changes) = tokio::join!(
        join_all(inspected.iter().map(|dir| fsync::check(dir))),
        listeners::check(config, &node, peers.as_ref().ok()),
        controllers::check(config, &node, peers.as_ref()),
        Box::pin(object_store::check(config, &node)),
        Box::pin(schema_registry::check(config)),
        Box::pin(rehearsal::check(config.node_id, broker.as_ref())),
        Box::pin(upgrade::check(config, broker.as_ref())),
    );

    let mut findings = check_configuration(loaded);
    if base::config::is_container(environment) {
        let about = Finding::of("configuration", "");
        let warning = |text| about.warning(text, "ignore this only if the data may be lost");
        findings.extend(base::config::volume_warnings(config).iter().map(warning));
    }

    findings.extend(limits::check(config, pid));
    for (directory, sync) in inspected.iter().zip(syncs) {
        findings.extend(directory.findings(config, &node).into_iter().chain(sync));
    }
    findings.extend(directories.iter().filter_map(|dir| dir.as_ref().err().cloned()));
    findings.extend(clock::check(last_write, environment, &skews));
    findings.extend(Box::pin(certificates::check(config)).await);
    findings.extend(listeners.into_iter().chain(controllers).chain(store).chain(registry));
    findings.extend(losses.into_iter().chain(changes));
    findings
}

fn check_configuration(Loaded { config, warnings }: &Loaded) -> Vec<Finding> {
    let about = Finding::of("configuration", "");
    let BrokerConfig { node_id, roles, .. } = config;
    let roles = match (roles.broker, roles.controller) {
        (true, true) => "a broker and a controller",
        (true, false) => "a broker",
        (false, _) => "a controller",
    };
    let valid = about.ok(format_args!("node {node_id} is {roles}"));
    let warning = |text| about.warning(text, "correct the setting, or remove it");
    [valid].into_iter().chain(warnings.iter().map(warning)).collect()
}

/// Runs a job that may hang, such as a call to a dead file server. `None` if it has not returned in
/// time: its thread then ends with the process.
async fn bounded<T: Send + 'static>(
    limit: Duration,
    job: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let joined = timeout(limit, blocking::spawn(job)).await.ok()?;
    Some(joined.expect("a check doesn't panic"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::config::Sources;

    /// A single node with these settings.
    pub(super) fn config(sets: &[&str]) -> BrokerConfig {
        let sets = sets.iter().map(|&set| set.to_owned()).collect();
        BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap().config
    }

    #[tokio::test]
    async fn hanging_job_does_not_hold_up_the_command() {
        let (release, released) = std::sync::mpsc::channel::<()>();
        assert_eq!(bounded(Duration::from_millis(1), move || released.recv()).await, None);
        drop(release);
    }
}
