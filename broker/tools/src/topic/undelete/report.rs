//! The report of `ottla topic undelete`, as text and as JSON.

use std::collections::BTreeMap;

use serde::Serialize;

use super::comparison::{Completeness, Forecast, OpenTransaction, Outcome, PartitionForecast};
use crate::{
    output::{Table, ids_cell, optional_cell},
    printable::printable,
    time::rfc3339,
    trash::{
        access_gain::{self, AccessGain},
        survey::Gap,
        verification::{ROWS_MAX, Verification},
    },
};

#[derive(Serialize)]
pub(super) struct Report {
    /// The name under which the topic returns.
    pub(super) topic: String,
    pub(super) deleted_name: String,
    pub(super) topic_id: String,
    pub(super) deleted_at_ms: i64,
    pub(super) executed: bool,
    /// Whether every committed record returns, and every transaction gets its true outcome.
    pub(super) lossless: bool,
    /// The topic that goes to the trash, because it has the name.
    pub(super) replaced_topic_id: Option<String>,
    pub(super) tiered: bool,
    /// The mirror that was copying the topic.
    pub(super) mirror: Option<String>,
    pub(super) configs: BTreeMap<String, String>,
    #[serde(flatten)]
    pub(super) forecast: Forecast,
    /// The brokers that did not describe their trash.
    pub(super) left_out: Vec<Gap>,
    pub(super) access_gains: Vec<AccessGain>,
    /// `None` unless the topic was undeleted.
    pub(super) verification: Option<Verification>,
}

impl Report {
    pub(super) fn text(&self) -> String {
        let mut text = format!(
            "topic {}, id {}, deleted at {}\n",
            printable(&self.deleted_name),
            self.topic_id,
            rfc3339(self.deleted_at_ms)
        );
        if !self.configs.is_empty() {
            let configs: Vec<_> =
                self.configs.iter().map(|(key, value)| format!("{key}={value}")).collect();
            text += &format!("configuration: {}\n", printable(&configs.join(" ")));
        }
        if self.tiered {
            text += "The records in the object store return too, unless `cluster forget-store` has given them up. \
                     They are not compared below.\n";
        }
        if let Some(mirror) = &self.mirror {
            text += &format!("It leaves the mirror {}, and is writable.\n", printable(mirror));
        }

        text += &partitions_text(&self.forecast.partitions);
        text += &transactions_text(&self.forecast.transactions);
        text += &access_gain::text(&self.access_gains, &self.topic);
        text + "\n" + &self.conclusion()
    }

    fn conclusion(&self) -> String {
        let name = printable(&self.topic);
        let mut text = String::new();
        if let Some(id) = &self.replaced_topic_id {
            let verb = if self.executed { "went" } else { "would go" };
            text += &format!("The other topic {name}, id {id}, {verb} to the trash.\n");
        }

        text += &match (&self.verification, self.lossless) {
            (Some(verification), _) => {
                format!("Topic {name} is undeleted.\n{}", verification.text())
            }
            (None, true) => {
                format!("Nothing was changed. Topic {name} would return without a loss.\n")
            }
            (None, false) => {
                "Nothing was changed. An undelete may lose records, and needs --accept-loss.\n"
                    .to_owned()
            }
        };
        text
    }
}

/// The partitions at risk come first, so that the limit on the rows hides the complete ones.
fn partitions_text(partitions: &[PartitionForecast]) -> String {
    let mut partitions: Vec<_> = partitions.iter().collect();
    partitions.sort_by_key(|partition| partition.state == Completeness::Complete);

    let mut table = Table::new(["PARTITION", "BEST LOG", "START", "END", "RECORDS"]);
    for partition in partitions.iter().take(ROWS_MAX) {
        table.row([
            partition.partition.to_string(),
            optional_cell(partition.broker.map(|broker| format!("broker {broker}"))),
            optional_cell(partition.start_offset),
            optional_cell(partition.end_offset),
            records_cell(partition),
        ]);
    }
    format!("\n{table}{}", omitted_rows(partitions.len()))
}

fn records_cell(partition: &PartitionForecast) -> String {
    let state = match partition.state {
        Completeness::Complete => return "complete".to_owned(),
        Completeness::Uncertain => "THE LATEST MAY BE MISSING".to_owned(),
        Completeness::Incomplete => format!("AT LEAST {} MISSING", partition.missing_records),
        Completeness::NoLog => "ALL MISSING".to_owned(),
    };
    match partition.unknown_replicas.as_slice() {
        [] => state,
        brokers => format!("{state}, unless broker {} has them", ids_cell(brokers)),
    }
}

fn transactions_text(transactions: &[OpenTransaction]) -> String {
    if transactions.is_empty() {
        return String::new();
    }

    let mut transactions: Vec<_> = transactions.iter().collect();
    transactions.sort_by_key(|open| open.outcome != Outcome::Unknown);

    let mut table = Table::new(["PARTITION", "OPEN TRANSACTION OF", "FIRST OFFSET", "OUTCOME"]);
    for open in transactions.iter().take(ROWS_MAX) {
        let producer = format!("producer {}, epoch {}", open.producer_id, open.producer_epoch);
        let outcome = match open.outcome {
            Outcome::Committed => "committed",
            Outcome::Aborted => "aborted",
            Outcome::Running => "still running",
            Outcome::Unknown => "UNKNOWN: is aborted",
        };
        table.row([
            open.partition.to_string(),
            open.transactional_id.as_deref().map_or(producer, printable),
            open.first_offset.to_string(),
            outcome.to_owned(),
        ]);
    }
    format!("\n{table}{}", omitted_rows(transactions.len()))
}

fn omitted_rows(total: usize) -> String {
    match total.saturating_sub(ROWS_MAX) {
        0 => String::new(),
        more => format!("and {more} more: -o json lists them all\n"),
    }
}
