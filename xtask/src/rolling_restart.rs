//! The step "rolling restart with probes": operates three nodes as the manual says, watched by the
//! console and by a real Prometheus with the shipped rules.
//!
//! Under `acks=all` load, each node is restarted with no other guidance than `ottla probe`. No write
//! may fail or be lost, and no critical alert may fire. Then a node is killed, and one must fire.

mod load;
mod nodes;
mod prometheus;

use crate::cluster::NODES;
use crate::step::{Outcome, StepContext};
use crate::{clients, programs};
use anyhow::{Context, Result, bail, ensure};
use load::Load;
use nodes::Nodes;
use prometheus::Prometheus;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Child;
use std::time::{Duration, Instant};

/// The environment variable that names a prebuilt binary to test, such as the packaged one.
const BINARY_VARIABLE: &str = "OTTLA_UNDER_TEST";

/// The limit of each wait. It covers the `for` duration of the alert on a dead node.
const WAIT_MAX: Duration = Duration::from_secs(180);

const HTTP_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

const CRITICAL_ALERTS: &str = r#"ALERTS{alertstate="firing",severity="critical"}"#;

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let prometheus = match programs::unpack_debian(context, "prometheus", "prometheus") {
        Ok(program) => program,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let ottla = match std::env::var_os(BINARY_VARIABLE) {
        Some(binary) => binary.into(),
        None => clients::ottla(context)?,
    };
    let deploy = context.project.root.join("xtask/deploy");
    let directory = context.project.target.join("clusters/rolling-restart");
    if directory.exists() {
        std::fs::remove_dir_all(&directory).context("emptying the cluster's directory")?;
    }
    std::fs::create_dir_all(&directory).context("creating the cluster's directory")?;
    let log = &mut context.log;
    log.note(&format!("the logs of the nodes and of Prometheus are in {}", directory.display()))?;

    let mut nodes = Nodes::start(log, ottla, &deploy.join("cluster.properties"), &directory)?;
    let targets: Vec<_> = (1..=NODES).map(|id| nodes.admin(id)).collect();
    let prometheus = Prometheus::start(&prometheus, &deploy, &directory, &targets)?;
    let all_are_up = || Ok(prometheus.query(r#"up{job="ottla"} == 1"#)?.len() == targets.len());
    wait_until("Prometheus scrapes every node", all_are_up)?;
    wait_until("the console shows every node, and no problem", || {
        let cluster = get_json(&nodes.admin(1), "/api/cluster")?;
        let count = |field: &str| cluster[field].as_array().map(Vec::len);
        ensure!(count("nodes") == Some(targets.len()) && count("problems") == Some(0), "{cluster}");
        Ok(true)
    })?;

    let load = Load::start(log, &nodes, &directory)?;
    for id in 1..=NODES {
        nodes.probe(log, id, &["can-stop", "--wait"])?;
        nodes.stop(id)?;
        load.wait_for_progress()?;
        nodes.spawn(id)?;
        nodes.probe(log, id, &["ready", "--wait"])?;
    }
    load.wait_for_progress()?;
    let records = load.finish(log, &nodes)?;
    wait_until("Prometheus scrapes every node again", all_are_up)?;
    let fired = prometheus.query(&format!("max_over_time({CRITICAL_ALERTS}[1h])"))?;
    ensure!(fired.is_empty(), "critical alerts fired during the rolling restart: {fired:?}");

    nodes.kill(NODES);
    ensure!(nodes.probe(log, 1, &["can-stop"]).is_err(), "node 1 may stop while another is dead");
    let mut alert = None;
    wait_until("a critical alert names the killed node", || {
        let mut firing = prometheus.query(CRITICAL_ALERTS)?.into_iter();
        alert = firing.find(|labels| labels["instance"] == nodes.admin(NODES).as_str());
        Ok(alert.is_some())
    })?;
    for id in 1..NODES {
        nodes.probe(log, id, &["ready"])?;
    }
    let alert = alert.unwrap_or_default();
    Ok(Outcome::Passed(format!("{records} records; the kill fired {}", alert["alertname"])))
}

/// Polls until a condition holds. An error counts as not yet, and is reported at the timeout.
fn wait_until(condition: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let result = holds();
        if matches!(result, Ok(true)) {
            return Ok(());
        }
        if Instant::now() > deadline {
            let cause = result.err().map(|error| format!(": {error:#}")).unwrap_or_default();
            bail!("timed out after {WAIT_MAX:?} waiting until {condition}{cause}");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn get_json(address: &str, path: &str) -> Result<Value> {
    let mut stream =
        TcpStream::connect(address).with_context(|| format!("connecting to {address}"))?;
    stream.set_read_timeout(Some(HTTP_TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let json = response.split_once("\r\n\r\n").and_then(|(_, body)| body.parse().ok());
    json.with_context(|| format!("GET {path} on {address} returned no JSON: {response}"))
}

/// A child process that is killed on drop.
#[derive(Debug)]
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
