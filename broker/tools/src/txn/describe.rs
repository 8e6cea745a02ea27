//! `ottla txn describe`.

use clap::Args;
use client::{Admin, admin::TransactionDescription};
use protocol::TransactionalId;
use serde::Serialize;

use super::explain;
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table, optional_cell},
    time::rfc3339,
};

const EXAMPLES: &str = "\
Examples:
  ottla txn describe billing-1
  ottla txn describe billing-1 billing-2 -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Describe {
    /// The transactional ids.
    #[arg(value_name = "ID", required_unless_present = "named")]
    ids: Vec<String>,
    /// A transactional id, as a flag. May be repeated.
    #[arg(long = "transactional-id", value_name = "ID", conflicts_with = "ids")]
    named: Vec<String>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Described {
    transactional_id: String,
    state: String,
    producer_id: i64,
    producer_epoch: i16,
    timeout_ms: u128,
    /// When the last transaction began, in RFC 3339.
    started: Option<String>,
    partitions: Vec<PartitionView>,
}

#[derive(Serialize)]
struct PartitionView {
    topic: String,
    partition: i32,
}

impl Describe {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let ids = self.ids.iter().chain(&self.named).map(|id| TransactionalId::from(id.as_str()));
        let (mut described, mut failures) = (Vec::new(), Vec::new());
        for (id, result) in admin.describe_transactions(&ids.collect::<Vec<_>>()).await {
            match result {
                Ok(description) => described.push(Described::of(&id, description)),
                Err(error) => failures.push(explain(&id, error)),
            }
        }
        self.output.print_text(&mut *context.output, described.as_slice(), text)?;
        context.report_failures(failures)
    }
}

impl Described {
    fn of(id: &TransactionalId, description: TransactionDescription) -> Self {
        let partitions = description
            .partitions
            .iter()
            .map(|at| PartitionView { topic: at.topic.to_string(), partition: at.partition.0 });
        Self {
            transactional_id: id.to_string(),
            partitions: partitions.collect(),
            state: description.state,
            producer_id: description.producer_id.0,
            producer_epoch: description.producer_epoch.0,
            timeout_ms: description.timeout.as_millis(),
            started: description.started_at.map(|time| rfc3339(time.0)),
        }
    }
}

fn text(described: &[Described]) -> String {
    if described.is_empty() {
        return String::new();
    }
    let mut table = Table::new([
        "TRANSACTIONAL ID",
        "STATE",
        "PRODUCER",
        "EPOCH",
        "TIMEOUT",
        "STARTED",
        "PARTITIONS",
    ]);
    for id in described {
        let name = |PartitionView { topic, partition }: &_| format!("{topic}-{partition}");
        let partitions: Vec<_> = id.partitions.iter().map(name).collect();
        table.row([
            id.transactional_id.clone(),
            id.state.clone(),
            id.producer_id.to_string(),
            id.producer_epoch.to_string(),
            format!("{}ms", id.timeout_ms),
            optional_cell(id.started.as_ref()),
            optional_cell((!partitions.is_empty()).then(|| partitions.join(","))),
        ]);
    }
    table.to_string()
}
