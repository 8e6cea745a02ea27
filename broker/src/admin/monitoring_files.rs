//! Checks that the shipped Grafana dashboard and alert rules use only the metrics, labels and label
//! values that a node exports. The step `prometheus` of `cargo xtask test` checks their syntax.
#![allow(clippy::disallowed_methods)] // They are real files.

use std::{fs, path::Path};

use base::metrics::{Phase, RequestKind, StoreOperation};
use protocol::{ApiKey, ErrorCode};
use serde_json::Value;

use super::{catalog::SECTIONS, exposition::Kind};

/// The labels that Prometheus adds to every series.
const TARGET_LABELS: [&str; 3] = ["job", "cluster", "instance"];

fn read(path: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The labels of a series name, if the catalog has it.
fn labels_of(series: &str) -> Option<Vec<&'static str>> {
    let mut metrics = SECTIONS.iter().flat_map(|(_, metrics)| *metrics);
    let own = metrics.find_map(|metric| {
        match (metric.kind, series.strip_prefix(&metric.sample_name())?) {
            (Kind::Histogram, "_bucket") => Some([metric.labels, &["le"]].concat()),
            (Kind::Histogram, "_sum" | "_count") | (Kind::Gauge | Kind::Counter, "") => {
                Some(metric.labels.to_vec())
            }
            _ => None,
        }
    });
    let own = own.or_else(|| (series == "up").then(Vec::new))?;
    Some([&own[..], &TARGET_LABELS].concat())
}

/// Whether a label can have a value. Only the labels with a fixed set of values are checked.
fn is_value(series: &str, label: &str, value: &str) -> bool {
    match label {
        _ if value.starts_with('$') => true,
        "phase" => Phase::ALL.iter().any(|phase| phase.name() == value),
        "operation" => StoreOperation::ALL.iter().any(|operation| operation.name() == value),
        "error" => ErrorCode::ALL.iter().any(|error| error.to_string() == value),
        "request" if series.starts_with("kafka_") => {
            ApiKey::ALL.iter().any(|key| key.name() == value)
        }
        "request" => RequestKind::all().any(|kind| kind.name() == value),
        _ => true,
    }
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// The texts between each `open` and the next `close`.
fn enclosed<'a>(text: &'a str, open: &'a str, close: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(open).skip(1).filter_map(move |rest| Some(rest.split_once(close)?.0.trim()))
}

/// Checks a PromQL expression, and the labels of its result that a legend or an annotation shows.
/// A series must have a selector, which also keeps out the series of other jobs.
fn check(expression: &str, shown: &[&str]) -> Result<(), String> {
    let mut available = Vec::new();
    let mut rest = expression;
    while let Some(start) = rest.find(is_name_char) {
        let end = rest[start..].find(|c| !is_name_char(c)).map_or(rest.len(), |end| start + end);
        let (name, after) = (&rest[start..end], &rest[end..]);
        rest = after;
        let Some((selector, after)) = after.strip_prefix('{').and_then(|it| it.split_once('}'))
        else {
            let is_series =
                name.contains('_') && !name.starts_with("__") && !after.starts_with('(');
            match is_series {
                true => return Err(format!("{name} has no selector")),
                false => continue,
            }
        };
        rest = after;
        let labels = labels_of(name).ok_or_else(|| format!("no metric {name}"))?;
        for matcher in selector.split(',').filter(|matcher| !matcher.is_empty()) {
            let (label, values) = matcher.split_once('"').ok_or("a matcher has no value")?;
            let label = label.trim_matches(|c| !is_name_char(c));
            if !labels.contains(&label) {
                return Err(format!("{name} has no label {label}"));
            }
            let mut values = values.trim_end_matches('"').split('|');
            if let Some(value) = values.find(|value| !is_value(name, label, value)) {
                return Err(format!("{label} is never {value}"));
            }
        }
        available.extend(labels);
    }
    // The right side of `and on` only filters, so its grouping does not change the result's labels.
    let result = expression.split("and on (").next().unwrap_or(expression);
    for grouping in enclosed(result, " by (", ")") {
        let kept: Vec<_> = grouping.split(',').map(str::trim).collect();
        if let Some(label) = kept.iter().find(|label| !available.contains(*label)) {
            return Err(format!("no label {label} to group by"));
        }
        available.retain(|label| kept.contains(label));
    }
    match shown.iter().find(|label| !available.contains(*label)) {
        Some(label) => Err(format!("the result has no label {label}")),
        None => Ok(()),
    }
}

#[test]
fn unknown_metrics_labels_and_values_are_found() {
    let valid =
        r#"sum by (le, request) (rate(ottla_request_duration_seconds_bucket{job="a"}[5m]))"#;
    assert_eq!(check(valid, &["request"]), Ok(()));
    for (expression, shown, error) in [
        (valid, "instance", "the result has no label instance"),
        ("rate(process_cpu_seconds{}[5m])", "job", "no metric process_cpu_seconds"),
        ("up{} / process_max_fds", "job", "process_max_fds has no selector"),
        (r#"process_max_fds{topic="a"}"#, "job", "process_max_fds has no label topic"),
        ("sum by (path) (process_max_fds{})", "job", "no label path to group by"),
        (r#"ottla_slow_requests_total{request=~"Produce|Fetch"}"#, "job", "request is never Fetch"),
    ] {
        assert_eq!(check(expression, &[shown]), Err(error.to_owned()));
    }
}

#[test]
fn the_dashboard_uses_only_exported_metrics() {
    let dashboard: Value = serde_json::from_str(&read("broker/deploy/grafana/ottla.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    assert!(!panels.is_empty());
    for panel in panels {
        if panel["type"] == "row" {
            assert_eq!(
                panel["panels"],
                Value::Array(Vec::new()),
                "a collapsed row hides its panels"
            );
            continue;
        }
        for target in panel["targets"].as_array().unwrap() {
            let legend: Vec<_> =
                enclosed(target["legendFormat"].as_str().unwrap(), "{{", "}}").collect();
            assert_eq!(
                check(target["expr"].as_str().unwrap(), &legend),
                Ok(()),
                "{}",
                panel["title"]
            );
        }
    }
    for variable in dashboard["templating"]["list"].as_array().unwrap() {
        for query in enclosed(variable["query"].as_str().unwrap(), "label_values(", ")") {
            let (series, label) = query.rsplit_once(", ").unwrap();
            assert_eq!(check(series, &[label]), Ok(()), "{query}");
        }
    }
}

#[test]
fn the_alerts_use_only_exported_metrics_and_are_tested_and_documented() {
    let rules = read("broker/deploy/prometheus/alerts.yml");
    let (tests, page) =
        (read("broker/deploy/prometheus/alerts_test.yml"), read("docs/reference/metrics.md"));
    let alerts: Vec<_> = rules.split("- alert: ").skip(1).collect();
    assert!(!alerts.is_empty());
    for alert in alerts {
        let name = alert.lines().next().unwrap();
        let expression = enclosed(alert, "expr:", " labels:").next().unwrap();
        let shown: Vec<_> = enclosed(alert, "$labels.", " ").collect();
        assert_eq!(check(expression, &shown), Ok(()), "{name}");
        let parts = ["severity: ", "summary: ", "runbook: docs/"];
        assert!(parts.iter().all(|part| alert.contains(part)), "{name}");
        assert!(tests.contains(name), "{name} has no test");
        assert!(page.contains(name), "{name} is not in docs/reference/metrics.md");
    }
}
