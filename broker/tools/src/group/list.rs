//! `ottla group list`.

use clap::Args;
use client::Admin;
use serde::Serialize;

use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table},
};

const EXAMPLES: &str = "\
Examples:
  ottla group list
  ottla group list -o json | jq -r '.[].group'";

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
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let groups = admin.list_groups().await?.into_iter().map(|group| Listed {
            group: group.group_id.to_string(),
            state: group.group_state.to_string(),
            protocol: group.group_type.to_string(),
            purpose: group.protocol_type.to_string(),
        });
        self.output.print(&mut *context.output, &groups.collect::<Vec<_>>(), |groups| {
            let mut table = Table::new(["GROUP", "STATE", "PROTOCOL"]);
            for group in groups {
                table.row([&group.group, &group.state, &group.protocol].map(String::clone));
            }
            table
        })
    }
}
