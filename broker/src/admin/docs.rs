//! Generates the tables of `docs/reference/metrics.md` from the catalog, and checks the catalog's entries.

use std::collections::BTreeSet;

use base::config::generated_page::{GeneratedPage, code_list};

use super::{catalog::SECTIONS, exposition::Metric};

fn row(metric: &Metric) -> [String; 4] {
    [
        format!("`{}`", metric.sample_name()),
        metric.kind.name().to_owned(),
        code_list(metric.labels.iter().copied()),
        metric.help.to_owned(),
    ]
}

#[test]
fn metrics_page_is_up_to_date() {
    let mut page = GeneratedPage::default();
    for (title, metrics) in SECTIONS {
        page.heading(2, title);
        page.table(["metric", "type", "labels", "description"], metrics.iter().map(row));
    }
    page.check("docs/reference/metrics.md");
}

#[test]
fn metrics_have_unique_names_and_help_that_needs_no_escaping() {
    let mut names = BTreeSet::new();
    for Metric { name, help, .. } in SECTIONS.iter().flat_map(|(_, metrics)| *metrics) {
        assert!(names.insert(name), "{name} is declared twice");
        assert!(!name.ends_with("_total"), "{name}: the exposition adds _total to counters");
        assert!(help.ends_with('.') && !help.contains(['\\', '"', '\n']), "{name}: {help}");
    }
}
