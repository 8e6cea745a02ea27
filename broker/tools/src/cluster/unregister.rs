//! `ottla cluster unregister`: removes the registrations of brokers that are permanently gone.

use clap::Args;
use client::Admin;
use protocol::BrokerId;

use crate::{Context, Error, connect::Connect, outcomes::Outcomes, output::Output};

const EXAMPLES: &str = "\
Examples:
  ottla cluster unregister 4

The broker's replicas stay assigned to it. `ottla cluster decommission` moves them first.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Unregister {
    /// The `node.id` of each broker. A broker that is still running registers again.
    #[arg(value_name = "ID", required = true)]
    ids: Vec<i32>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Unregister {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        self.connect.announce(&mut context);
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut outcomes = Outcomes::new("broker");
        for id in self.ids {
            match admin.unregister_broker(BrokerId(id)).await {
                Ok(()) => outcomes.success(&id, format!("broker {id} unregistered"), "forgotten"),
                Err(error) => outcomes.failure(&id, error.into()),
            }
        }
        outcomes.finish(context, &self.output)
    }
}
