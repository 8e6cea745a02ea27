//! Checks the shipped Prometheus configuration, alert rules and Grafana dashboard, and a node's
//! metrics, with `promtool`. The broker's unit tests check that the metrics which they use exist.

use crate::step::{Outcome, StepContext};
use crate::{clients, cluster, programs};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use testkit::{Cli, Listener};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Gauges whose names, which are those of Kafka's JMX exporter, break Prometheus' convention.
const GAUGES_NAMED_COUNT: [&str; 3] = [
    "kafka_server_client_metrics_instance_count",
    "kafka_log_logcleanermanager_uncleanable_partitions_count",
    "kafka_server_socket_server_metrics_connection_count",
];

/// The exit code of `promtool check metrics` for a valid page with lint findings.
const LINT_EXIT_CODE: i32 = 3;

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let promtool = match programs::unpack_debian(context, "prometheus", "promtool") {
        Ok(promtool) => promtool,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let deploy = context.project.root.join("broker/deploy");
    let scratch = context.project.target.join("prometheus");
    std::fs::create_dir_all(&scratch).context("creating a scratch directory")?;

    let queries = dashboard_queries(&deploy.join("grafana/ottla.json"))?;
    let dashboard_rules = scratch.join("dashboard.yml");
    // JSON is valid YAML.
    let rules = json!({ "groups": [{ "name": "dashboard", "rules": queries }] });
    std::fs::write(&dashboard_rules, format!("{rules:#}")).context("writing the queries")?;
    for (words, file) in [
        (["check", "config"], deploy.join("prometheus/prometheus.yml")),
        (["check", "rules"], deploy.join("prometheus/alerts.yml")),
        (["test", "rules"], deploy.join("prometheus/alerts_test.yml")),
        (["check", "rules"], dashboard_rules),
    ] {
        context.log.run(Command::new(&promtool).args(words).arg(file), TIMEOUT)?;
    }

    let page = scratch.join("metrics.txt");
    std::fs::write(&page, scrape_a_node(context, &scratch)?).context("writing the metrics")?;
    check_metrics(&promtool, &page)?;
    Ok(Outcome::Passed(format!("{} dashboard queries", queries.len())))
}

/// Each query of the dashboard as a recording rule, so that `promtool` parses it.
fn dashboard_queries(path: &Path) -> Result<Vec<Value>> {
    let text = std::fs::read_to_string(path).context("reading the dashboard")?;
    let dashboard: Value = serde_json::from_str(&text).context("parsing the dashboard")?;
    let mut rules = Vec::new();
    for panel in dashboard["panels"].as_array().context("the dashboard has no panels")? {
        for target in panel["targets"].as_array().into_iter().flatten() {
            let query = target["expr"].as_str().context("a target has no expr")?;
            let name = format!("panel_{}_query_{}", panel["id"], rules.len());
            // The other variables are inside strings.
            rules.push(json!({ "record": name, "expr": query.replace("$__rate_interval", "1m") }));
        }
    }
    Ok(rules)
}

fn scrape_a_node(context: &mut StepContext<'_>, scratch: &Path) -> Result<String> {
    let binary = clients::ottla(context)?;
    let mut node = cluster::single_node(&binary, &scratch.join("node"), &[])?;
    let admin = node.address(Listener::Admin);
    node.properties.set("ottla.admin.listener", admin);
    node.start()?;
    Cli::new(&binary, node.bootstrap()).run("topic create orders")?;
    let page = cluster::http_get(admin, "/metrics")?;
    node.stop()?;
    ensure!(page.contains("_bucket{"), "the response has no histogram: {page}");
    Ok(page)
}

fn check_metrics(promtool: &Path, page: &Path) -> Result<()> {
    let mut command = Command::new(promtool);
    command.args(["check", "metrics"]).stdin(File::open(page).context("opening the metrics")?);
    let output = command.output().context("running promtool")?;
    let findings = String::from_utf8_lossy(&output.stderr);
    let is_known = |line: &str| {
        line.ends_with("\"_count\" suffix")
            && GAUGES_NAMED_COUNT.iter().any(|gauge| line.starts_with(gauge))
    };
    let is_valid = matches!(output.status.code(), Some(0 | LINT_EXIT_CODE));
    ensure!(is_valid && findings.lines().all(is_known), "promtool check metrics: {findings}");
    Ok(())
}
