//! The report of a failed run: its schedule, and a timeline as one HTML page without scripts.

mod svg;
mod timeline;

use std::{
    fmt::{self, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

use self::timeline::Timeline;
use crate::{journal::Change, property::Violation, run::Recording, schedule::Schedule};

/// The length of the enlarged view, in seconds.
const LAST_SECONDS: f64 = 5.0;

/// How many further partitions and lines of the trace the page shows.
const PARTITIONS_MAX: usize = 12;
const TRACE_LINES_MAX: usize = 60;

/// The files of a report.
#[derive(Debug)]
pub(crate) struct Report {
    /// The schedule, as JSON.
    pub(crate) schedule: PathBuf,
    /// The timeline.
    pub(crate) timeline: PathBuf,
}

/// Quotes a word of the command that repeats a run.
pub(crate) fn shell_word(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Writes `STEM.json` and `STEM.html`. The page gives `command` as the way to repeat the run.
///
/// # Errors
/// A file cannot be written.
pub(crate) fn write(recording: &Recording, stem: &Path, command: &str) -> Result<Report> {
    let report = Report {
        schedule: stem.with_added_extension("json"),
        timeline: stem.with_added_extension("html"),
    };
    let write_all = || -> Result<()> {
        stem.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        std::fs::write(
            &report.schedule,
            serde_json::to_string_pretty(&recording.schedule)? + "\n",
        )?;
        Ok(std::fs::write(&report.timeline, page(recording, command)?)?)
    };
    write_all().with_context(|| format!("writing the report {}", stem.display()))?;
    Ok(report)
}

fn page(recording: &Recording, command: &str) -> Result<String, fmt::Error> {
    let Recording { result, schedule, journal, .. } = recording;
    let error = result.as_ref().err().map(|failure| &failure.error);
    let violation = error.and_then(|error| error.downcast_ref::<Violation>());
    let verdict = match (violation, error) {
        (Some(violation), _) => format!("{} is violated", violation.property),
        (None, Some(_)) => "The run failed".to_owned(),
        (None, None) => "The run passed".to_owned(),
    };
    let timeline = Timeline::of(journal);
    let partitions =
        timeline.partitions_by_relevance(violation.and_then(|it| it.partition.as_ref()));
    let (title, style) = (Text(&verdict), include_str!("report/style.css"));

    let mut page = String::new();
    write!(
        page,
        "<!doctype html><html lang=en><meta charset=utf-8><title>{title}</title><style>{style}</style><h1>{title}</h1>"
    )?;
    if let Some(error) = error {
        write!(page, "<p class=details>{}</p>", Text(&format!("{error:#}")))?;
    }
    write!(
        page,
        "<p>{}, seed {}: <code>{}</code></p>",
        Text(&schedule.scenario),
        schedule.seed,
        Text(command)
    )?;
    let (end, mark) = (timeline.end, error.map(|_| verdict.as_str()));
    let lanes = timeline.lanes(partitions.first().copied());
    page.push_str("<h2>The whole run</h2>");
    svg::draw(&mut page, &lanes, 0.0..end, mark)?;
    page.push_str(include_str!("report/legend.html"));
    write!(page, "<h2>The last {LAST_SECONDS} seconds</h2>")?;
    svg::draw(&mut page, &lanes, (end - LAST_SECONDS).max(0.0)..end, mark)?;
    write_schedule(&mut page, schedule)?;
    page.push_str("<h2>Other partitions</h2>");
    for partition in partitions.iter().skip(1).take(PARTITIONS_MAX) {
        write!(page, "<details><summary>{}</summary>", Text(&partition.name))?;
        svg::draw(&mut page, &partition.lanes(), 0.0..end, mark)?;
        page.push_str("</details>");
    }
    page.push_str("<h2>The end of the trace</h2><pre>");
    let notes = journal.iter().filter_map(|entry| match &entry.change {
        Change::Note(line) => Some(line),
        _ => None,
    });
    for line in notes.rev().take(TRACE_LINES_MAX).collect::<Vec<_>>().into_iter().rev() {
        writeln!(page, "{}", Text(line))?;
    }
    page.push_str("</pre></html>\n");
    Ok(page)
}

fn write_schedule(page: &mut String, schedule: &Schedule) -> fmt::Result {
    page.push_str("<h2>Faults and operations</h2><table><tr><th>due in its period, s<th>action<th>node<th>waits until");
    for event in schedule.started() {
        let node = event.node.map(|node| node.to_string()).unwrap_or_default();
        let (at, when) =
            (f64::from(event.at_ms) / 1e3, Text(event.when.as_deref().unwrap_or_default()));
        write!(page, "<tr><td>{at:.3}<td>{}<td>{node}<td>{when}", Text(&event.action))?;
    }
    page.write_str("</table>")
}

/// Text that stays text in HTML and SVG.
struct Text<'a>(&'a str);

impl fmt::Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| match c {
            '<' | '>' | '&' | '"' | '\'' => write!(f, "&#{};", u32::from(c)),
            _ => f.write_char(c),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster_spec::ClusterSpec,
        run::{Plan, Scenario, record},
        workload::{
            Flush, create,
            produce::{ProducerWorkload, Writer},
            small_topic,
        },
    };

    #[test]
    fn page_shows_nodes_roles_and_clients_and_escapes_the_error() {
        let scenario = Scenario::new(
            "a_test",
            || ClusterSpec::combined(3),
            |world| {
                Box::pin(async move {
                    world.start().await?;
                    let partitions =
                        create(&world.client().await?, small_topic("orders", 1, Flush::Sometime))
                            .await?;
                    let writers = ProducerWorkload::start(
                        &world,
                        &partitions,
                        &[Writer::SAFE],
                        &Default::default(),
                    );
                    world.wait_for("records", || writers.acknowledged() > 10).await?;
                    world.machines()[2].kill();
                    world.wait_for_isr_size(&partitions[0], 2).await?;
                    anyhow::bail!("<script>alert(1)</script>")
                })
            },
        );
        let page =
            page(&record(Plan::new(Box::leak(Box::new(scenario)), 1), None), "a && b").unwrap();
        for text in [
            ">node 3<",
            ">writer 1<",
            ">orders-0<",
            "leader, epoch 0",
            ", ISR 1 2: ",
            "down",
            "&#60;script&#62;",
            "a &#38;&#38; b",
        ] {
            assert!(page.contains(text), "the page lacks {text}");
        }
        assert!(!page.contains("<script") && !page.contains("http"));
    }
}
