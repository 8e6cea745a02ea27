//! `ottla cluster log-dirs`: the brokers' log directories, their trash, and the replicas that move
//! between them.

mod move_replicas;
mod view;

use clap::{Args, Subcommand};
use client::{Admin, Cluster};
use controller::join::join_all;
use protocol::BrokerId;

use self::view::BrokerDirs;
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    trash::survey::Survey,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster log-dirs
  ottla cluster log-dirs --broker 2 --replicas
  ottla cluster log-dirs move orders-0 --broker 2 --to /disk2/ottla --wait";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub(super) struct LogDirs {
    #[command(subcommand)]
    action: Option<Action>,
    /// Show only this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// List every replica with its directory and size. JSON output always does.
    #[arg(long)]
    replicas: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Move replicas to another log directory of their broker. The current one cancels a move.
    Move(move_replicas::MoveReplicas),
}

impl LogDirs {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        match self.action {
            Some(Action::Move(request)) => request.run(context).await,
            None => self.connect.within(self.describe(context)).await,
        }
    }

    async fn describe(&self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let ids = match self.broker {
            Some(id) => vec![live_broker(&cluster, id)?],
            None => cluster.brokers().iter().map(|broker| broker.id).collect(),
        };
        let admin = Admin::new(cluster.clone());
        let described = join_all(ids.iter().map(|id| admin.describe_log_dirs(*id, None))).await;
        // Apache Kafka has no trash to describe.
        let trash = Survey::fetch(&cluster, None, self.connect.timeout.limit() / 4).await;
        let mut trash = trash.unwrap_or_default();
        trash.restrict_to(self.broker);

        let (mut brokers, mut failures) = (Vec::new(), Vec::new());
        for (id, result) in ids.into_iter().zip(described) {
            match result {
                Ok(dirs) => brokers.push(BrokerDirs::of(id, dirs).with_trash(&trash.entries)),
                Err(error) => failures.push(Error::Cluster(format!("broker {id}: {error}"))),
            }
        }
        let text = |brokers: &[BrokerDirs]| view::text(brokers, &trash.entries, self.replicas);
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &brokers[..], text))?;
        context.report_failures(failures)
    }
}

/// Checks that a broker is in the metadata, which lists only those that are up.
fn live_broker(cluster: &Cluster, id: i32) -> Result<BrokerId, Error> {
    if cluster.brokers().iter().any(|broker| broker.id.0 == id) {
        return Ok(BrokerId(id));
    }
    Err(Error::NotFound(format!("broker {id} is down or does not exist"))
        .with_tip("`ottla cluster status` lists the brokers"))
}
