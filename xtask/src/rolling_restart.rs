//! The step "rolling restart with probes": operates three nodes as the manual says, watched by the
//! console and by a real Prometheus with the shipped rules.
//!
//! Under `ottla verify`, each node is restarted with no other guidance than `ottla probe`. No write
//! may fail or be lost, no warning may be logged, and no critical alert may fire.
//! Then a node is killed, and one must fire.

mod prometheus;

use crate::cluster::{NODES, http_get};
use crate::step::{Outcome, StepContext};
use crate::verify::Verify;
use crate::{clients, programs};
use anyhow::{Context, Result, ensure};
use prometheus::Prometheus;
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use testkit::{Cli, Cluster, Layout, Listener, Process, Properties, wait};

/// The limit of each wait. It covers the `for` duration of the alert on a dead node.
const WAIT_MAX: Duration = Duration::from_secs(180);

/// The number of acknowledgements that shows that writes continue.
const PROGRESS_RECORDS: u64 = 1000;

/// A group adds the partitions of `__consumer_offsets` to those that the probes consider.
const WORKLOADS: &str = "--workload assign,subscribe --rate 500";

/// The keys of the packaged file that an operator edits, or that do not fit one machine.
const OWN_KEYS: [&str; 6] = [
    "node.id",
    "listeners",
    "controller.quorum.voters",
    "ottla.admin.listener",
    "log.dirs",
    "ottla.log.dir.free.bytes.min",
];

const CRITICAL_ALERTS: &str = r#"ALERTS{alertstate="firing",severity="critical"}"#;

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let prometheus = match programs::unpack_debian(context, "prometheus", "prometheus") {
        Ok(program) => program,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let ottla = clients::ottla(context)?;
    let deploy = context.project.root.join("broker/deploy");
    let directory = context.project.target.join("clusters/rolling-restart");
    let log = &mut context.log;
    log.note(&format!("the logs of the nodes and of Prometheus are in {}", directory.display()))?;

    let mut nodes = start_nodes(&ottla, &deploy.join("cluster.properties"), &directory)?;
    let targets = Vec::from_iter(nodes.nodes().map(|node| node.address(Listener::Admin)));
    let probe = |id: u16, words: &str| {
        let mut probe = Cli::binary(&ottla);
        probe.arg("probe").args(words.split(' '));
        Process::run(probe.arg(format!("--admin={}", targets[usize::from(id - 1)])), b"", WAIT_MAX)
    };
    for id in 1..=NODES {
        probe(id, "ready --wait")?;
    }
    let prometheus = Prometheus::start(&prometheus, &deploy, &directory, &targets)?;
    let all_are_up = || {
        let up = prometheus.query(r#"up{job="ottla"} == 1"#)?;
        ensure!(up.len() == targets.len(), "only these are up: {up:?}");
        Ok(())
    };
    wait::retry("Prometheus scrapes every node", WAIT_MAX, all_are_up)?;
    wait::retry("the console shows every node, and no problem", WAIT_MAX, || {
        let cluster: Value = http_get(targets[0], "/api/cluster")?.parse()?;
        let count = |field: &str| cluster[field].as_array().map(Vec::len);
        ensure!(count("nodes") == Some(targets.len()) && count("problems") == Some(0), "{cluster}");
        Ok(())
    })?;

    let mut load = Verify::load(&nodes.cli(), WORKLOADS, &directory.join("verify"), log)?;
    for id in 1..=NODES {
        probe(id, "can-stop --wait")?;
        nodes.node_mut(id).stop()?;
        load.await_progress(PROGRESS_RECORDS)?;
        nodes.node_mut(id).spawn()?;
        probe(id, "ready --wait")?;
    }
    load.await_progress(PROGRESS_RECORDS)?;
    let records = load.finish_without_failures()?;
    wait::retry("Prometheus scrapes every node again", WAIT_MAX, all_are_up)?;
    let fired = prometheus.query(&format!("max_over_time({CRITICAL_ALERTS}[1h])"))?;
    ensure!(fired.is_empty(), "critical alerts fired during the rolling restart: {fired:?}");
    nodes.ensure_quiet_logs()?;

    nodes.kill(&[NODES])?;
    ensure!(probe(1, "can-stop").is_err(), "node 1 may stop while another is dead");
    let killed = nodes.node(NODES).address(Listener::Admin).to_string();
    let alert = wait::retry("a critical alert names the killed node", WAIT_MAX, || {
        let mut firing = prometheus.query(CRITICAL_ALERTS)?.into_iter();
        firing.find(|labels| labels["instance"] == killed.as_str()).context("none does")
    })?;
    for id in 1..NODES {
        probe(id, "ready")?;
    }
    nodes.kill(&[2])?;
    wait::retry("the console counts the dead brokers without a controller", WAIT_MAX, || {
        let cluster: Value = http_get(targets[0], "/api/cluster")?.parse()?;
        let counts = &cluster["partitions"];
        ensure!(counts["under_min_isr"].as_u64() > Some(0), "{counts}");
        Ok(())
    })?;
    Ok(Outcome::Passed(format!("{records} records; the kill fired {}", alert["alertname"])))
}

/// Three nodes that run from the packaged file, as on three machines.
fn start_nodes(ottla: &Path, template: &Path, directory: &Path) -> Result<Cluster> {
    let template = std::fs::read_to_string(template)
        .with_context(|| format!("reading {}", template.display()))?;
    let layout = Layout { has_admin_ports: true, ..Layout::new(ottla, directory, NODES) };
    let mut cluster = Cluster::create(layout)?;
    for node in cluster.nodes_mut() {
        let own = std::mem::replace(&mut node.properties, Properties::of(template.lines()));
        let value = |key| own.get(key).expect("a layout sets the key");
        OWN_KEYS.into_iter().for_each(|key| node.properties.set(key, value(key)));
        node.properties.set("advertised.listeners", value("listeners"));
    }
    cluster.format()?;
    cluster.nodes_mut().try_for_each(testkit::Node::spawn)?;
    Ok(cluster)
}
