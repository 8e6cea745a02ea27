//! `/metrics/clients`: the last metrics that each client has pushed to this broker (KIP-714), in
//! Prometheus' text format. They have their own path, because clients determine their number.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc};

use base::{
    metrics::telemetry::{Labels, Report},
    runtime::blocking,
};
use hyper::StatusCode;

use super::{
    exposition::Format,
    http::{self, Response},
};
use crate::api::Broker;

/// One sample for each client, with the facts about it as labels.
const INFO: &str = "ottla_client_info";

pub(super) async fn respond(broker: &Broker) -> Response {
    let (_, reports) = broker.metrics.telemetry.reports();
    // A full page takes too long for an async worker.
    let page = blocking::spawn(move || render(&reports)).await.expect("rendering doesn't panic");
    http::response(StatusCode::OK, Format::Text.content_type(), page)
}

fn render(reports: &[Arc<Report>]) -> String {
    let mut families: BTreeMap<&str, Vec<(&Labels, &Labels, f64)>> = BTreeMap::new();
    for report in reports {
        families.entry(INFO).or_default().push((&report.client, &report.details, 1.0));
        for ((name, labels), value) in &report.samples {
            families.entry(name).or_default().push((&report.client, labels, *value));
        }
    }
    let mut page = String::new();
    for (name, samples) in families {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        page.extend(["# TYPE ", name, " ", kind, "\n"]);
        for (client, labels, value) in samples {
            write_sample(&mut page, name, client.iter().chain(labels), value);
        }
    }
    page
}

fn write_sample<'a>(
    page: &mut String,
    name: &str,
    labels: impl Iterator<Item = &'a (String, String)>,
    value: f64,
) {
    page.push_str(name);
    let mut before = "{";
    for (label, text) in labels {
        page.extend([before, label, "=\""]);
        for c in text.chars() {
            match c {
                '\\' | '"' => page.extend(['\\', c]),
                '\n' => page.push_str("\\n"),
                // The format has no escape for these, and the page may be read in a terminal.
                _ if c.is_control() => page.extend(c.escape_unicode().flat_map(escape_backslash)),
                _ => page.push(c),
            }
        }
        page.push('"');
        before = ",";
    }
    // Prometheus reads `inf` and `NaN` as Rust writes them.
    writeln!(page, "}} {value:?}").expect("writing to a String cannot fail");
}

fn escape_backslash(c: char) -> impl Iterator<Item = char> {
    std::iter::repeat_n(c, if c == '\\' { 2 } else { 1 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_grouped_by_name_and_labels_are_escaped() {
        let report = |id: &str, value| {
            let mut report = Report::default();
            report.client.push(("client_id".to_owned(), id.to_owned()));
            report.samples.insert(("kafka_client_a_total".to_owned(), Labels::new()), value);
            Arc::new(report)
        };
        let page = render(&[report("a", 2.0), report("\"}\\\n\x1b", 1e300)]);
        let expected = r#"# TYPE kafka_client_a_total counter
kafka_client_a_total{client_id="a"} 2.0
kafka_client_a_total{client_id="\"}\\\n\\u{1b}"} 1e300
# TYPE ottla_client_info gauge
ottla_client_info{client_id="a"} 1.0
ottla_client_info{client_id="\"}\\\n\\u{1b}"} 1.0
"#;
        assert_eq!(page, expected);
    }
}
