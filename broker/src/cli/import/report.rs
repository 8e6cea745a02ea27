//! The plan of an import, or its refusal, as text and as JSON.

use std::{collections::BTreeMap, fmt, io};

use import::{Layout, Node, Plan, Topic};
use serde::Serialize;

use super::Format;
use crate::cli::{Error, Process};

/// The most problems or notes in the text. JSON has all of them.
const LINES_MAX: usize = 50;

#[derive(Debug, Serialize)]
pub(super) struct Report {
    dry_run: bool,
    cluster_id: String,
    plan_id: String,
    next_producer_id: i64,
    groups: usize,
    committed_offsets: usize,
    nodes: Vec<NodeReport>,
    topics: Vec<TopicReport>,
    notes: Vec<String>,
}

#[derive(Debug, Serialize)]
struct NodeReport {
    id: i32,
    /// Whether this run writes the node.
    selected: bool,
    directories: Vec<DirectoryReport>,
}

#[derive(Debug, Serialize)]
struct DirectoryReport {
    path: String,
    replicas: usize,
    bytes: u64,
}

#[derive(Debug, Serialize)]
struct TopicReport {
    name: String,
    id: String,
    replication_factor: usize,
    configs: BTreeMap<String, String>,
    partitions: Vec<PartitionReport>,
}

#[derive(Debug, Serialize)]
struct PartitionReport {
    partition: usize,
    start_offset: i64,
    end_offset: i64,
    bytes: u64,
    leader_epoch: i32,
    replicas: Vec<i32>,
    source: Option<String>,
}

impl Report {
    pub(super) fn new(plan: &Plan, dry_run: bool) -> Self {
        let layout = &plan.layout;
        let node = |node: &Node| NodeReport {
            id: node.id.0,
            selected: plan.pending.contains(&node.id),
            directories: directories(layout, node),
        };
        Self {
            dry_run,
            cluster_id: layout.cluster_id.clone(),
            plan_id: layout.fingerprint.to_string(),
            next_producer_id: layout.next_producer_id.0,
            groups: plan.groups,
            committed_offsets: plan.committed_offsets,
            nodes: layout.nodes.iter().map(node).collect(),
            topics: layout.topics.iter().map(topic).collect(),
            notes: plan.notes.clone(),
        }
    }

    pub(super) fn conclusion(&self) -> String {
        if self.dry_run {
            return "This was a dry run: nothing was written.".to_owned();
        }
        let ids = |selected| {
            let nodes = self.nodes.iter().filter(|node| node.selected == selected);
            nodes.map(|node| format!("node {}", node.id)).collect::<Vec<_>>().join(", ")
        };
        let next = match ids(false).as_str() {
            "" => "Start each node with `ottla start`.".to_owned(),
            others => format!("The import of {others} must show the same plan id."),
        };
        format!("Imported {} of cluster {}. {next}", ids(true), self.cluster_id)
    }
}

fn directories(layout: &Layout, node: &Node) -> Vec<DirectoryReport> {
    let directories = node.directories().enumerate().map(|(index, path)| DirectoryReport {
        path: path.display().to_string(),
        replicas: layout.hosted(node.id, index).count(),
        bytes: layout.hosted(node.id, index).map(|(_, _, partition)| partition.bytes).sum(),
    });
    directories.collect()
}

fn topic(topic: &Topic) -> TopicReport {
    let partitions =
        topic.partitions.iter().enumerate().map(|(index, partition)| PartitionReport {
            partition: index,
            start_offset: partition.start_offset.0,
            end_offset: partition.end_offset.0,
            bytes: partition.bytes,
            leader_epoch: partition.leader_epoch.0,
            replicas: partition.replicas.iter().map(|(broker, _)| broker.0).collect(),
            source: partition.source().map(|path| path.display().to_string()),
        });
    TopicReport {
        name: topic.name.to_string(),
        id: topic.id.to_string(),
        replication_factor: topic.replication_factor,
        configs: topic.configs.clone(),
        partitions: partitions.collect(),
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topics = self.topics.iter().map(|topic| {
            let configs = topic.configs.iter().map(|(key, value)| format!("{key}={value}"));
            [
                topic.name.clone(),
                topic.partitions.len().to_string(),
                topic.replication_factor.to_string(),
                size(topic.partitions.iter().map(|partition| partition.bytes).sum()),
                configs.collect::<Vec<_>>().join(" "),
            ]
        });
        table(f, ["TOPIC", "PARTITIONS", "REPLICAS", "SIZE", "CONFIGS"], topics)?;
        let directories = self.nodes.iter().flat_map(|node| {
            node.directories.iter().map(|DirectoryReport { path, replicas, bytes }| {
                let selected = if node.selected { "yes" } else { "no" }.to_owned();
                [node.id.to_string(), selected, replicas.to_string(), size(*bytes), printable(path)]
            })
        });
        table(f, ["NODE", "THIS RUN", "REPLICAS", "SIZE", "DIRECTORY"], directories)?;
        writeln!(f, "cluster id:        {}", self.cluster_id)?;
        writeln!(f, "plan id:           {}", self.plan_id)?;
        writeln!(f, "groups:            {}", self.groups)?;
        writeln!(f, "committed offsets: {}", self.committed_offsets)?;
        writeln!(f, "first producer id: {}", self.next_producer_id)?;
        if !self.notes.is_empty() {
            write!(f, "\n{}", list("note", &self.notes))?;
        }
        Ok(())
    }
}

/// Writes aligned columns, and an empty line.
fn table<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    headings: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    let rows: Vec<_> = [headings.map(str::to_owned)].into_iter().chain(rows).collect();
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    for row in &rows {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  "));
        writeln!(f, "{}", cells.collect::<String>().trim_end())?;
    }
    writeln!(f)
}

fn list(label: &str, lines: &[String]) -> String {
    let shown = lines.iter().take(LINES_MAX).map(|line| format!("{label}: {}\n", printable(line)));
    let more = lines.len().saturating_sub(LINES_MAX);
    let rest = (more > 0).then(|| format!("and {more} more, which --output json lists\n"));
    shown.chain(rest).collect()
}

/// Prints the problems, and returns the command's error.
pub(super) fn refusal(problems: &[impl ToString], format: Format, process: &mut Process) -> Error {
    let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
    let printed = match format {
        Format::Table => write!(process.warnings, "{}", list("problem", &problems)),
        Format::Json => print_json(&BTreeMap::from([("problems", &problems)]), process),
    };
    let refused = || Error::Ended("the import is refused, and nothing was written".to_owned());
    printed.map_or_else(Error::Output, |()| refused())
}

pub(super) fn print_json(value: &impl Serialize, process: &mut Process) -> io::Result<()> {
    serde_json::to_writer_pretty(&mut process.output, value)?;
    writeln!(process.output)
}

/// Escapes control characters, which a file name may contain.
pub(super) fn printable(text: &str) -> String {
    let escape =
        |c: char| if c.is_control() { c.escape_default().collect() } else { c.to_string() };
    text.chars().map(escape).collect()
}

pub(super) fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => {
            format!("{}.{} {unit}", bytes >> shift, (bytes.saturating_mul(10) >> shift) % 10)
        }
        None => format!("{bytes} B"),
    }
}
