//! `ottla txn list`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use client::{Admin, admin::TransactionFilter};
use protocol::ErrorCode;
use serde::Serialize;

use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table},
    time,
};

const EXAMPLES: &str = "\
Examples:
  ottla txn list
  ottla txn list --state ongoing --older-than 5m
  ottla txn list --pattern 'billing-.*' -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    /// Only ids in these states, separated by commas.
    #[arg(long, value_delimiter = ',', ignore_case = true)]
    state: Vec<State>,
    /// Only ids whose last transaction began longer ago than this, such as 30s or 5m.
    #[arg(long, value_name = "DURATION", value_parser = time::duration)]
    older_than: Option<Duration>,
    /// Only ids that match this regular expression as a whole.
    #[arg(long, value_name = "REGEX")]
    pattern: Option<String>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The states that a coordinator stores. The variants have Kafka's names.
#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
enum State {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

/// One line of the list.
#[derive(Serialize)]
struct Listed {
    transactional_id: String,
    state: String,
    producer_id: i64,
    coordinator: i32,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut filter = TransactionFilter::default();
        filter.states = self.state.iter().map(|state| format!("{state:?}")).collect();
        filter.older_than = self.older_than;
        filter.pattern = self.pattern;
        let listed =
            admin.list_transactions(&filter).await.map_err(|error| match error.code() {
                Some(ErrorCode::InvalidRegularExpression) => {
                    Error::Usage("--pattern: not a valid RE2 regular expression".to_owned())
                }
                _ => error.into(),
            })?;
        let listed = listed.into_iter().map(|listed| Listed {
            transactional_id: listed.transactional_id.to_string(),
            state: listed.state,
            producer_id: listed.producer_id.0,
            coordinator: listed.coordinator.0,
        });
        self.output.print(&mut *context.output, &listed.collect::<Vec<_>>(), |listed| {
            let mut table = Table::new(["TRANSACTIONAL ID", "STATE", "PRODUCER", "COORDINATOR"]);
            for Listed { transactional_id, state, producer_id, coordinator } in listed {
                table.row([
                    transactional_id.clone(),
                    state.clone(),
                    producer_id.to_string(),
                    coordinator.to_string(),
                ]);
            }
            table
        })
    }
}
