//! `ottla group delete`.

use clap::Args;
use client::Admin;
use protocol::GroupId;

use super::explain;
use crate::{Context, Error, connect::Connect, outcomes::Outcomes, output::Output};

const EXAMPLES: &str = "\
Examples:
  ottla group delete billing
  ottla group delete --bootstrap-server host:9092 --group billing";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Delete {
    /// The groups.
    #[arg(value_name = "GROUP", required_unless_present = "named")]
    groups: Vec<String>,
    /// A group, as a flag. May be repeated.
    #[arg(short = 'g', long = "group", value_name = "GROUP", conflicts_with = "groups")]
    named: Vec<String>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Delete {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let groups = self.groups.iter().chain(&self.named).map(|name| GroupId::from(name.as_str()));
        let mut outcomes = Outcomes::new("group");
        for (group, result) in admin.delete_consumer_groups(&groups.collect::<Vec<_>>()).await {
            match result {
                Ok(()) => outcomes.success(&group, format!("group {group} deleted"), "deleted"),
                Err(error) => outcomes.failure(&group, explain(&admin, &group, error).await),
            }
        }
        outcomes.finish(context, &self.output)
    }
}
