//! `ottla txn find-hanging`.

use std::collections::BTreeSet;

use clap::Args;
use client::{Admin, admin::OpenTransaction};
use protocol::TopicPartition;
use serde::Serialize;

use crate::{
    Context, Error,
    advice::describe_topic,
    connect::Connect,
    output::{Output, Table, optional_cell},
    time::rfc3339,
};

const EXAMPLES: &str = "\
Examples:
  ottla txn find-hanging
  ottla txn find-hanging orders payments -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct FindHanging {
    /// The topics to search [default: all, including internal ones].
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// The topics, as a comma-separated flag.
    #[arg(short = 't', long = "topic", value_name = "TOPIC", value_delimiter = ',')]
    #[arg(conflicts_with = "topics")]
    named: Vec<String>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// A hanging transaction.
#[derive(Serialize)]
pub(crate) struct Hanging {
    topic: String,
    partition: i32,
    start_offset: i64,
    producer_id: i64,
    producer_epoch: i16,
    coordinator_epoch: i32,
    /// The timestamp of the producer's last record, in RFC 3339.
    last_write: Option<String>,
}

impl Hanging {
    pub(crate) fn of(open: &OpenTransaction) -> Self {
        Self {
            topic: open.partition.topic.to_string(),
            partition: open.partition.partition.0,
            start_offset: open.first_offset.0,
            producer_id: open.producer_id.0,
            producer_epoch: open.producer_epoch.0,
            coordinator_epoch: open.coordinator_epoch,
            last_write: Some(open.last_timestamp.0).filter(|time| *time >= 0).map(rfc3339),
        }
    }

    fn abort_command(&self) -> String {
        let Self { topic, partition, start_offset, .. } = self;
        format!(
            "ottla txn abort --topic {topic} --partition {partition} --start-offset {start_offset}"
        )
    }
}

impl FindHanging {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let search = admin.find_hanging_transactions(&self.partitions(&admin).await?).await?;
        let hanging: Vec<_> = search.hanging.iter().map(Hanging::of).collect();
        let text = |hanging: &[Hanging]| match hanging {
            [] => "no hanging transactions found\n".to_owned(),
            _ => table(hanging).to_string(),
        };
        self.output.print_text(&mut *context.output, hanging.as_slice(), text)?;
        if let Some(first) = hanging.first() {
            context.note(format!("`{}` aborts the first", first.abort_command()));
        }
        match search.unchecked.values().next() {
            Some(cause) => {
                let count = search.unchecked.len();
                Err(Error::Cluster(format!("{count} of the partitions not searched: {cause}")))
            }
            None => Ok(()),
        }
    }

    async fn partitions(&self, admin: &Admin) -> Result<BTreeSet<TopicPartition>, Error> {
        let mut topics = Vec::new();
        for name in self.topics.iter().chain(&self.named) {
            topics.push(describe_topic(admin, &name.as_str().into()).await?);
        }
        if topics.is_empty() {
            topics = admin.list_topics().await?;
        }
        let partitions = topics.iter().flat_map(|topic| {
            let at = |&partition| TopicPartition { topic: topic.name.clone(), partition };
            topic.partitions.keys().map(at)
        });
        Ok(partitions.collect())
    }
}

fn table(hanging: &[Hanging]) -> Table {
    let mut table =
        Table::new(["TOPIC", "PARTITION", "START OFFSET", "PRODUCER", "EPOCH", "LAST WRITE"]);
    for transaction in hanging {
        table.row([
            transaction.topic.clone(),
            transaction.partition.to_string(),
            transaction.start_offset.to_string(),
            transaction.producer_id.to_string(),
            transaction.producer_epoch.to_string(),
            optional_cell(transaction.last_write.as_ref()),
        ]);
    }
    table
}
