//! The report as one HTML page. It has no script and loads nothing.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use super::chart::{Charts, Mark};
use super::text::{Escaped, counted, duration, grouped, printable};
use super::{AnomalyKind, Example, Occurrences, Report, Validity};

const STYLE: &str = include_str!("page.css");

/// The number of examples of an anomaly that are visible without a click.
const EXAMPLES_OPEN_MAX: usize = 2;

const THROUGHPUT_LEGEND: &str = r#"<p class="legend"><b>Throughput</b> <i class="ok"></i>ok
<i class="info"></i>indeterminate <i class="fail"></i>failed <i class="band"></i>fault</p>"#;

const LATENCY_LEGEND: &str = r#"<p class="legend"><b>Latency</b> <i class="writes"></i>writes
<i class="reads"></i>reads (thick: median, thin: 99th percentile) <i class="dots"></i>slowest
unsuccessful operation</p>"#;

/// One of a report's three lists of anomalies.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Section {
    Errors,
    Unproven,
    Allowed,
}

impl Section {
    fn id(self) -> &'static str {
        match self {
            Self::Errors => "error",
            Self::Unproven => "unproven",
            Self::Allowed => "allowed",
        }
    }
}

impl Report {
    /// A self-contained page with the verdict, throughput and latency over time, the faults, and
    /// the examples of each anomaly. `settings` are names and values to list at its end.
    #[must_use]
    pub fn to_html(&self, title: &str, settings: &[(String, String)]) -> String {
        let mut page = String::new();
        self.write_page(&mut page, title, settings).expect("writing to a String cannot fail");
        page
    }

    fn write_page(
        &self,
        out: &mut String,
        title: &str,
        settings: &[(String, String)],
    ) -> fmt::Result {
        let (validity, title) = (self.validity(), printable(title));
        let title = Escaped(&title);
        writeln!(
            out,
            r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{validity}: {title}</title><style>{STYLE}</style></head><body>
<header class="{validity}"><h1>{validity}</h1><p>{title}</p><p>{}</p>"#,
            self.extent()
        )?;
        self.write_summary(out)?;
        out.push_str("</header><main>\n");
        self.write_workloads(out)?;
        self.write_anomalies(out, Section::Errors, &self.errors)?;
        self.write_anomalies(out, Section::Unproven, &self.unproven)?;
        self.write_charts(out)?;
        self.write_anomalies(out, Section::Allowed, &self.allowed)?;
        self.write_faults(out)?;
        if !settings.is_empty() {
            out.push_str("<h2>Settings</h2><table>\n");
            for (name, value) in settings {
                let (name, value) = (printable(name), printable(value));
                let (name, value) = (Escaped(&name), Escaped(&value));
                writeln!(out, "<tr><th>{name}</th><td><code>{value}</code></td></tr>")?;
            }
            out.push_str("</table>\n");
        }
        writeln!(out, "</main></body></html>")
    }

    fn write_summary(&self, out: &mut String) -> fmt::Result {
        if self.validity() == Validity::Valid {
            return writeln!(out, "<p>The checkers found no error in this history.</p>");
        }
        out.push_str("<ul>\n");
        for (kind, found) in &self.errors {
            let (extent, meaning) = (found.extent(), Escaped(kind.meaning()));
            writeln!(out, r##"<li><a href="#error-{kind}">{kind}</a>: {extent}. {meaning}</li>"##)?;
        }
        for reason in &self.reasons {
            writeln!(out, "<li>Not proven: {}</li>", Escaped(reason))?;
        }
        writeln!(out, "</ul>")
    }

    fn write_workloads(&self, out: &mut String) -> fmt::Result {
        if self.workloads.is_empty() {
            return Ok(());
        }
        out.push_str(
            r#"<h2>Workloads</h2><div class="scroll"><table class="numbers"><tr><th>workload</th>
<th>ok</th><th>failed</th><th>indeterminate</th><th>ok writes</th><th>ok reads</th></tr>"#,
        );
        for (workload, counts) in &self.workloads {
            let all = counts.operations;
            write!(out, "<tr><td>{workload}</td>")?;
            for number in [all.ok, all.failed, all.indeterminate, counts.writes.ok, counts.reads.ok]
            {
                write!(out, "<td>{}</td>", grouped(number))?;
            }
            out.push_str("</tr>\n");
        }
        writeln!(out, "</table></div>")
    }

    fn write_charts(&self, out: &mut String) -> fmt::Result {
        out.push_str("<h2>Over time</h2>\n");
        let Some(timeline) = &self.timeline else {
            return writeln!(out, "<p>The history has no times to plot.</p>");
        };
        let charts = Charts { timeline, faults: &self.faults.shown };
        charts.define_bands(out)?;
        let mut marks = Vec::new();
        for (kind, found) in &self.errors {
            for (number, example) in found.examples.iter().enumerate() {
                let time = example.operations.iter().filter_map(|op| op.invoked).max();
                let anchor = format!("error-{kind}-{number}");
                marks.extend(time.map(|time| Mark { time, name: kind.name(), anchor }));
            }
        }
        write!(out, r#"<p class="note">Each point covers {}."#, duration(timeline.width))?;
        if self.faults.count > self.faults.shown.len() {
            write!(out, " Only the first {} faults are shown.", grouped(self.faults.shown.len()))?;
        }
        out.push_str("</p>\n");
        if !(marks.is_empty() && self.faults.shown.is_empty()) {
            charts.events(out, &marks)?;
        }
        for (workload, intervals) in &timeline.workloads {
            writeln!(out, "<h3>{workload}</h3>{THROUGHPUT_LEGEND}")?;
            charts.throughput(out, intervals)?;
            out.push_str(LATENCY_LEGEND);
            charts.latency(out, intervals)?;
        }
        Ok(())
    }

    fn write_anomalies(
        &self,
        out: &mut String,
        section: Section,
        anomalies: &BTreeMap<AnomalyKind, Occurrences>,
    ) -> fmt::Result {
        if anomalies.is_empty() {
            return Ok(());
        }
        out.push_str(match section {
            Section::Errors => {
                r#"<h2>Errors</h2><p class="note">A key is a partition or a register.
A record is shown as <code>[offset value]</code>.</p>"#
            }
            Section::Unproven => {
                r#"<h2>Suspected errors</h2><p class="note">The final reads are incomplete, so these
records may exist.</p>"#
            }
            Section::Allowed => "<h2>Allowed anomalies</h2>",
        });
        for (kind, found) in anomalies {
            let id = format!("{}-{kind}", section.id());
            write!(out, r#"<section id="{id}"><h3>{kind} <small>{}</small></h3>"#, found.extent())?;
            write!(out, "<p>{}", Escaped(kind.meaning()))?;
            let mut visible = EXAMPLES_OPEN_MAX;
            if section == Section::Allowed {
                let reason = kind.allowed_because().unwrap_or("This test tolerates it.");
                write!(out, " {}", Escaped(reason))?;
                visible = 0;
            }
            out.push_str("</p>\n");
            for (number, example) in found.examples.iter().enumerate() {
                if number == visible {
                    let noun = if visible == 0 { "example" } else { "more example" };
                    let hidden = counted(found.examples.len() - visible, noun);
                    write!(out, "<details><summary>{hidden}</summary>")?;
                }
                self.write_example(out, &format!("{id}-{number}"), example)?;
            }
            if found.examples.len() > visible {
                out.push_str("</details>");
            }
            out.push_str("</section>\n");
        }
        Ok(())
    }

    fn write_example(&self, out: &mut String, id: &str, example: &Example) -> fmt::Result {
        write!(out, r#"<article id="{id}"><p>{}</p>"#, Escaped(&example.description))?;
        out.push_str(
            r#"<div class="scroll"><table><tr><th>operation</th><th>process</th><th>invoked</th>
<th>completed</th><th>outcome</th><th>content</th></tr>"#,
        );
        for op in &example.operations {
            let (invoked, completed) = (self.time(op.invoked), self.time(op.completed));
            write!(out, "<tr><td>{}</td><td>{}</td>", op.place(), op.process)?;
            write!(out, "<td>{invoked}</td><td>{completed}</td><td>{}</td>", op.outcome())?;
            writeln!(out, "<td><code>{}</code></td></tr>", Escaped(&op.text))?;
        }
        writeln!(out, "</table></div></article>")
    }

    fn write_faults(&self, out: &mut String) -> fmt::Result {
        if self.faults.shown.is_empty() {
            return Ok(());
        }
        let count = counted(self.faults.shown.len(), "fault");
        write!(out, r#"<h2>Faults</h2><details><summary>{count}</summary><div class="scroll">"#)?;
        out.push_str("<table><tr><th>start</th><th>end</th><th>fault</th><th>details</th></tr>\n");
        for fault in &self.faults.shown {
            let (start, end) = (self.time(Some(fault.start)), self.time(fault.end));
            write!(out, "<tr><td>{start}</td><td>{end}</td><td>{}</td>", Escaped(&fault.name))?;
            writeln!(out, "<td><code>{}</code></td></tr>", Escaped(&fault.detail))?;
        }
        writeln!(out, "</table></div></details>")
    }

    /// A time on the charts' axis; empty if it is unknown.
    fn time(&self, time: Option<i64>) -> String {
        let origin = self.timeline.as_ref().map_or(0, |timeline| timeline.origin);
        let seconds = |time: i64| format!("{:.4} s", (time - origin) as f64 / 1e9);
        time.filter(|time| *time >= 0).map(seconds).unwrap_or_default()
    }
}
