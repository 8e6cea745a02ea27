//! `ottla trash list`, and the listing that `trash purge` prints too.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use futures_util::future::join;
use indicatif::BinaryBytes;
use protocol::{
    TopicId,
    api::{
        describe_trash::{CHANGED_RETENTION, DELETED_TOPIC, POSSIBLE_LAST_COPY},
        manage_trash::DeletedTopicDescription,
    },
};
use serde::Serialize;
use tokio::time::timeout;

use super::{
    deleted_topics,
    summary::{total_bytes, until_cell},
    survey::{Entry, Gap, Survey},
};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table, optional_cell},
    printable::printable,
    time::rfc3339,
};

const EXAMPLES: &str = "\
Examples:
  ottla trash list
  ottla trash list orders --entries
  ottla trash list --broker 2 -o json

`ottla topic undelete` brings back a deleted topic, and `ottla trash restore` any other entry.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    /// Show only what had this topic name.
    #[arg(value_name = "TOPIC")]
    topic: Option<String>,
    /// Show only the entries of this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Also list each log of the deleted topics. JSON output always does.
    #[arg(long)]
    entries: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
pub(super) struct Listing {
    deleted_topics: Vec<DeletedTopicView>,
    entries: Vec<EntryView>,
    /// The brokers whose entries are missing above.
    left_out: Vec<Gap>,
}

#[derive(Serialize)]
struct DeletedTopicView {
    topic: String,
    topic_id: String,
    partitions: i32,
    /// The partitions of which a responding broker has a log.
    partitions_with_logs: usize,
    /// The size of all replicas' logs.
    bytes: u64,
    tiered: bool,
    deleted_at_ms: i64,
    expires_at_ms: i64,
}

#[derive(Serialize)]
struct EntryView {
    id: String,
    broker: i32,
    log_dir: String,
    path: String,
    topic: String,
    topic_id: Option<String>,
    partition: i32,
    reason: String,
    /// `deleted-topic`, `changed-retention`, `possible-last-copy` or `until-command`.
    class: &'static str,
    /// Whether it has only a part of a log.
    tail: bool,
    bytes: u64,
    start_offset: Option<i64>,
    end_offset: Option<i64>,
    trashed_at_ms: Option<i64>,
    expires_at_ms: Option<i64>,
    #[serde(skip)]
    label: String,
    /// Whether the row of a deleted topic stands for it.
    #[serde(skip)]
    is_summarized: bool,
}

impl List {
    pub(super) async fn run(&self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let limit = self.connect.timeout.limit() / 2;

        // A second connection, because a broker holds ManageTrash while no controller is active.
        let to_controller = self.connect.cluster(false).await?;
        let topics = Box::pin(timeout(limit, deleted_topics(&to_controller)));
        let (topics, survey) = join(topics, Box::pin(Survey::fetch(&cluster, None, limit))).await;
        let mut topics = topics.unwrap_or_else(|_| {
            context.warn("no active controller responds, so only the brokers' entries are listed");
            Ok(Vec::new())
        })?;

        let mut survey = survey?;
        survey.restrict_to(self.broker);
        survey.warn_of_gaps(&mut context);
        if let Some(name) = &self.topic {
            topics.retain(|topic| topic.name.as_str() == name);
            survey.entries.retain(|entry| entry.log.topic.as_str() == name);
        }
        if self.broker.is_some() {
            let ids: BTreeSet<_> = survey.entries.iter().map(|entry| entry.log.topic_id).collect();
            topics.retain(|topic| ids.contains(&topic.topic_id));
        }

        let listing = Listing::of(&topics, &survey);
        self.output.print_text(&mut *context.output, &listing, |listing| listing.text(self.entries))
    }
}

impl Listing {
    pub(super) fn of(topics: &[DeletedTopicDescription], survey: &Survey) -> Self {
        let mut logs_by_topic: BTreeMap<TopicId, Vec<&Entry>> =
            topics.iter().map(|topic| (topic.topic_id, Vec::new())).collect();
        let mut entries = Vec::new();
        for entry in &survey.entries {
            let logs =
                logs_by_topic.get_mut(&entry.log.topic_id).filter(|_| entry.is_deleted_log());
            entries.push(EntryView::of(entry, logs.is_some()));
            if let Some(logs) = logs {
                logs.push(entry);
            }
        }

        let deleted_topics = topics.iter().map(|topic| {
            let logs = &logs_by_topic[&topic.topic_id];
            let partitions: BTreeSet<_> =
                logs.iter().map(|entry| entry.log.partition_index).collect();
            DeletedTopicView {
                topic: topic.name.to_string(),
                topic_id: topic.topic_id.to_string(),
                partitions: topic.partition_count,
                partitions_with_logs: partitions.len(),
                bytes: total_bytes(logs.iter().copied()),
                tiered: topic.is_tiered,
                deleted_at_ms: topic.deleted_at.0,
                expires_at_ms: topic.expires_at.0,
            }
        });
        Self { deleted_topics: deleted_topics.collect(), entries, left_out: survey.gaps.clone() }
    }

    pub(super) fn text(&self, lists_all_entries: bool) -> String {
        let mut tables = Vec::new();
        if !self.deleted_topics.is_empty() {
            tables.push(self.topics_table().to_string());
        }

        let is_listed = |entry: &&EntryView| lists_all_entries || !entry.is_summarized;
        let entries: Vec<_> = self.entries.iter().filter(is_listed).collect();
        if !entries.is_empty() {
            tables.push(entries_table(&entries).to_string());
        }

        if tables.is_empty() { "nothing in the trash\n".to_owned() } else { tables.join("\n") }
    }

    fn topics_table(&self) -> Table {
        let mut table =
            Table::new(["DELETED TOPIC", "ID", "PARTITIONS KEPT", "SIZE", "DELETED", "UNTIL"]);
        for topic in &self.deleted_topics {
            let objects = if topic.tiered { " + tiered" } else { "" };
            table.row([
                printable(&topic.topic),
                topic.topic_id.clone(),
                format!("{} of {}", topic.partitions_with_logs, topic.partitions),
                format!("{}{objects}", BinaryBytes(topic.bytes)),
                rfc3339(topic.deleted_at_ms),
                rfc3339(topic.expires_at_ms),
            ]);
        }
        table
    }
}

fn entries_table(entries: &[&EntryView]) -> Table {
    let mut table =
        Table::new(["ENTRY", "BROKER", "PARTITION", "REASON", "START", "END", "SIZE", "UNTIL"]);
    for entry in entries {
        table.row([
            entry.id.clone(),
            entry.broker.to_string(),
            entry.label.clone(),
            printable(&entry.reason),
            optional_cell(entry.start_offset),
            optional_cell(entry.end_offset),
            BinaryBytes(entry.bytes).to_string(),
            until_cell(entry.expires_at_ms),
        ]);
    }
    table
}

impl EntryView {
    fn of(entry: &Entry, is_summarized: bool) -> Self {
        let log = &entry.log;
        let known = |value: i64| (value >= 0).then_some(value);
        Self {
            id: log.entry_id.to_string(),
            broker: entry.broker.0,
            log_dir: entry.log_dir.clone(),
            path: log.path.clone(),
            topic: log.topic.to_string(),
            topic_id: (log.topic_id != TopicId::ZERO).then(|| log.topic_id.to_string()),
            partition: log.partition_index.0,
            reason: log.reason.clone(),
            class: match log.class {
                DELETED_TOPIC => "deleted-topic",
                CHANGED_RETENTION => "changed-retention",
                POSSIBLE_LAST_COPY => "possible-last-copy",
                _ => "until-command",
            },
            tail: log.is_tail,
            bytes: entry.bytes(),
            start_offset: known(log.first_offset.0),
            end_offset: known(log.log_end_offset.0),
            trashed_at_ms: known(log.trashed_at.0),
            expires_at_ms: entry.expires_at_ms(),
            label: entry.label(),
            is_summarized,
        }
    }
}
