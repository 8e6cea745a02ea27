//! A Prometheus server with the shipped configuration and alert rules.

use crate::cluster::http_get;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use testkit::{Port, Process};

#[derive(Debug)]
pub(super) struct Prometheus {
    port: Port,
    _process: Process,
}

impl Prometheus {
    /// Starts the server, and does not wait for it.
    pub(super) fn start(
        program: &Path,
        deploy: &Path,
        directory: &Path,
        targets: &[SocketAddr],
    ) -> Result<Self> {
        let shipped = std::fs::read_to_string(deploy.join("prometheus/prometheus.yml"));
        let configuration = adapt(&shipped.context("reading prometheus.yml")?, targets)?;
        std::fs::write(directory.join("prometheus.yml"), configuration)?;
        std::fs::copy(deploy.join("prometheus/alerts.yml"), directory.join("alerts.yml"))?;
        let (port, mut command) = (Port::reserve()?, Command::new(program));
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus.data"]);
        command.arg(format!("--web.listen-address={}", port.address())).current_dir(directory);
        command.stdin(Stdio::null()).stderr(File::create(directory.join("prometheus.log"))?);
        Ok(Self { port, _process: Process::spawn(&mut command)? })
    }

    /// The labels of each series that an instant query returns.
    pub(super) fn query(&self, query: &str) -> Result<Vec<Value>> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let body: Value =
            http_get(self.port.address(), &format!("/api/v1/query?query={encoded}"))?.parse()?;
        let failed = || format!("the query {query} failed: {body}");
        let series = body["data"]["result"].as_array().with_context(failed)?;
        Ok(series.iter().map(|series| series["metric"].clone()).collect())
    }
}

/// The shipped configuration with these targets, and with intervals so short that Prometheus sees
/// each restart.
fn adapt(shipped: &str, targets: &[SocketAddr]) -> Result<String> {
    let targets = serde_json::to_string(&Vec::from_iter(targets.iter().map(ToString::to_string)))?;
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
