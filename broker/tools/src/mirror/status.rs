//! `ottla mirror list` and `status`.

use clap::Args;
use client::Admin;
use serde::Serialize;

use super::{
    describe,
    view::{MirrorView, Totals, seconds},
};
use crate::{
    Context, Error,
    cluster::counted,
    connect::Connect,
    output::{Output, Table, ignore_broken_pipe, optional_cell},
    printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla mirror status
  ottla mirror status old-kafka --partitions
  ottla mirror status --check -o json        exit code 1 if a mirror has a problem";

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  ottla mirror list\n  ottla mirror list -o json")]
pub(super) struct List {
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Status {
    /// The mirror [default: all].
    name: Option<String>,
    /// Show a row for each partition. JSON always has them.
    #[arg(long)]
    partitions: bool,
    /// Exit with code 1 if a mirror has a problem. Lag and a pause are not problems.
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Listing<'a> {
    mirror: &'a str,
    state: &'a str,
    source: &'a str,
    source_cluster_id: &'a str,
    topics: usize,
    lag_records: Option<i64>,
    problems: usize,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let mirrors = fetch(&self.connect, None).await?;
        let listings = mirrors.iter().map(|it| Listing {
            mirror: &it.mirror,
            state: it.state,
            source: &it.source,
            source_cluster_id: &it.source_cluster_id,
            topics: it.topics.len(),
            lag_records: it.totals.lag_records,
            problems: it.problems.len(),
        });
        self.output.print(&mut *context.output, &Vec::from_iter(listings), |listings| {
            let mut table = Table::new(["MIRROR", "STATE", "SOURCE", "TOPICS", "LAG", "PROBLEMS"]);
            for it in listings {
                table.row([
                    printable(it.mirror),
                    it.state.to_owned(),
                    printable(it.source),
                    it.topics.to_string(),
                    optional_cell(it.lag_records),
                    it.problems.to_string(),
                ]);
            }
            table
        })
    }
}

impl Status {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let mirrors = fetch(&self.connect, self.name.as_deref()).await?;
        let text = |mirrors: &Vec<MirrorView>| match &mirrors[..] {
            [] => "There are no mirrors.\n".to_owned(),
            _ => Vec::from_iter(mirrors.iter().map(|it| text(it, self.partitions))).join("\n"),
        };
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &mirrors, text))?;
        match mirrors.iter().map(|mirror| mirror.problems.len()).sum::<usize>() {
            count @ 1.. if self.check => {
                Err(Error::Cluster(format!("mirroring is degraded: {}", counted(count, "problem"))))
            }
            _ => Ok(()),
        }
    }
}

async fn fetch(connect: &Connect, name: Option<&str>) -> Result<Vec<MirrorView>, Error> {
    let describing = async { describe(&Admin::new(connect.cluster(false).await?), name).await };
    Ok(connect.within(describing).await?.iter().map(MirrorView::of).collect())
}

pub(super) fn text(view: &MirrorView, has_partitions: bool) -> String {
    let MirrorView { mirror, state, source, source_cluster_id, totals, .. } = view;
    let mut text = printable(&format!(
        "mirror {mirror}: {state}, source {source} (cluster {source_cluster_id})"
    ));
    text.push('\n');
    if *state != "stopped" {
        let age = view.offsets_age_ms.map(|age| format!("copied {} ago", seconds(age)));
        let age = age.as_deref().unwrap_or("no complete copy is known");
        text.push_str(&format!("lag: {}\ngroup offsets: {age}\n", lag(totals)));
    }
    match &view.topics[..] {
        [] => text.push_str("no topics\n"),
        _ => text.push_str(&format!("\n{}", topics_table(view))),
    }
    if has_partitions && !view.topics.is_empty() {
        text.push_str(&format!("\n{}", partitions_table(view)));
    }
    let mut notes: String = view.comparison.lines().into_iter().map(|line| line + "\n").collect();
    if let skipped @ 1.. = totals.skipped_offsets {
        notes.push_str(&format!(
            "skipped: the source's retention deleted {skipped} offsets before they were copied\n"
        ));
    }
    if let Some(pattern) = &view.promotion {
        notes.push_str(&format!("promoting the topics that match {}\n", printable(pattern)));
    }
    let waits = view.promotion_waits.iter().filter(|wait| !view.comparison.explains(wait));
    notes.extend(waits.map(|wait| format!("waiting: {}\n", printable(wait))));
    for problem in &view.problems {
        let remedy = printable(&problem.failure.remedy);
        notes.push_str(&format!("problem: {}\n  remedy: {remedy}\n", problem.summary()));
    }
    if notes.is_empty() { text } else { format!("{text}\n{notes}") }
}

fn lag(totals: &Totals) -> String {
    let time = totals.max_lag_ms.map_or_else(|| "an unknown time".to_owned(), seconds);
    match (totals.known_lag_records, totals.max_lag_records) {
        (sum, Some(max)) => format!("{sum} records; in one partition at most {max}, and {time}"),
        (0, None) => "unknown".to_owned(),
        (sum, None) => format!("at least {sum} records; unknown for some partitions"),
    }
}

fn topics_table(view: &MirrorView) -> Table {
    let mut table =
        Table::new(["TOPIC", "STATE", "PARTITIONS", "LAG", "MAX LAG", "MAX TIME", "SKIPPED"]);
    for topic in &view.topics {
        let lag = |cell: Option<i64>| cell.filter(|_| topic.state == "read-only");
        table.row([
            printable(&topic.topic),
            topic.state.to_owned(),
            topic.partitions.len().to_string(),
            optional_cell(lag(topic.totals.lag_records)),
            optional_cell(lag(topic.totals.max_lag_records)),
            optional_cell(lag(topic.totals.max_lag_ms).map(seconds)),
            topic.totals.skipped_offsets.to_string(),
        ]);
    }
    table
}

fn partitions_table(view: &MirrorView) -> Table {
    let mut table = Table::new([
        "PARTITION",
        "LEADER",
        "COPIED END",
        "SOURCE END",
        "LAG",
        "TIME",
        "LAST CONTACT",
        "OPEN TXNS",
        "PROBLEM",
    ]);
    for topic in &view.topics {
        for it in &topic.partitions {
            table.row([
                printable(&format!("{}-{}", topic.topic, it.partition)),
                optional_cell(it.leader),
                optional_cell(it.copied_end_offset),
                optional_cell(it.source_end_offset),
                optional_cell(it.lag_records),
                optional_cell(it.lag_ms.map(seconds)),
                optional_cell(it.contact_age_ms.map(|age| format!("{} ago", seconds(age)))),
                it.open_transactions.to_string(),
                optional_cell(it.problem.as_ref().map(|problem| printable(&problem.cause))),
            ]);
        }
    }
    table
}
