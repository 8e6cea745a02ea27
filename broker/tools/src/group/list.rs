//! `ottla group list`.

use clap::Args;
use client::Admin;
use serde::Serialize;

use super::summary::Summaries;
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table, optional_cell},
    printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla group list
  ottla group list -o json | jq -r '.[].group'
  ottla group list -o json | jq '.[] | select(.lag > 1000)'

A dash stands for an unknown value: the group has no offsets, one of its partitions is offline, or
the user lacks Describe on the group.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// One line of the list.
#[derive(Serialize)]
struct Listed {
    group: String,
    state: String,
    /// The group protocol: `classic`, `consumer`, `share` or `streams`.
    protocol: String,
    /// The protocol type, such as `consumer` or `connect`.
    purpose: String,
    members: Option<usize>,
    /// The sum over the partitions with an offset, if it is known for all of them.
    lag: Option<i64>,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let groups = Admin::new(cluster.clone()).list_groups().await?;
        let summaries = match groups.is_empty() {
            true => Summaries::default(),
            false => Summaries::of(&cluster, self.connect.timeout.limit()).await,
        };
        let groups = groups.into_iter().map(|group| Listed {
            group: group.group_id.to_string(),
            state: group.group_state.to_string(),
            protocol: group.group_type.to_string(),
            purpose: group.protocol_type.to_string(),
            members: summaries.members.get(&group.group_id).copied(),
            lag: summaries.lags.get(&group.group_id).copied(),
        });
        self.output.print(&mut *context.output, &groups.collect::<Vec<_>>(), |groups| {
            let mut table = Table::new(["GROUP", "STATE", "PROTOCOL", "MEMBERS", "LAG"]);
            for group in groups {
                let [id, state, protocol] =
                    [&group.group, &group.state, &group.protocol].map(|it| printable(it));
                table.row([
                    id,
                    state,
                    protocol,
                    optional_cell(group.members),
                    optional_cell(group.lag),
                ]);
            }
            table
        })
    }
}
