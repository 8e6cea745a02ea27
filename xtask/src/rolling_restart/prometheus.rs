//! A Prometheus server with the shipped configuration and alert rules.

use super::{Process, get_json};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};

#[derive(Debug)]
pub(super) struct Prometheus {
    address: String,
    _process: Process,
}

impl Prometheus {
    /// Starts the server, and does not wait for it.
    pub(super) fn start(
        program: &Path,
        deploy: &Path,
        directory: &Path,
        targets: &[String],
    ) -> Result<Self> {
        let shipped = std::fs::read_to_string(deploy.join("prometheus/prometheus.yml"));
        let configuration = adapt(&shipped.context("reading prometheus.yml")?, targets)?;
        std::fs::write(directory.join("prometheus.yml"), configuration)?;
        std::fs::copy(deploy.join("prometheus/alerts.yml"), directory.join("alerts.yml"))?;
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.to_string();
        let child = Command::new(program)
            .current_dir(directory)
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus.data"])
            .arg(format!("--web.listen-address={address}"))
            .stdin(Stdio::null())
            .stderr(File::create(directory.join("prometheus.log"))?)
            .spawn()
            .context("starting Prometheus")?;
        Ok(Self { address, _process: Process(child) })
    }

    /// The labels of each series that an instant query returns.
    pub(super) fn query(&self, query: &str) -> Result<Vec<Value>> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let body = get_json(&self.address, &format!("/api/v1/query?query={encoded}"))?;
        let failed = || format!("the query {query} failed: {body}");
        let series = body["data"]["result"].as_array().with_context(failed)?;
        Ok(series.iter().map(|series| series["metric"].clone()).collect())
    }
}

/// The shipped configuration with these targets, and with intervals so short that Prometheus sees
/// each restart.
fn adapt(shipped: &str, targets: &[String]) -> Result<String> {
    let targets = serde_json::to_string(targets)?;
    let values =
        [("scrape_interval:", "1s"), ("evaluation_interval:", "1s"), ("targets:", &targets)];
    let mut lines: Vec<String> = shipped.lines().map(str::to_owned).collect();
    for (key, value) in values {
        let has_key = |line: &&mut String| line.trim_start_matches([' ', '-']).starts_with(key);
        let mut found: Vec<_> = lines.iter_mut().filter(has_key).collect();
        ensure!(found.len() == 1, "prometheus.yml has {} lines with {key}", found.len());
        let indentation = found[0].split(key).next().unwrap_or_default().to_owned();
        *found[0] = format!("{indentation}{key} {value}");
    }
    Ok(lines.join("\n"))
}
