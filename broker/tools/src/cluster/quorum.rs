//! `ottla cluster quorum`: the leader, the voters and the observers, each with its state and lag.

pub(crate) mod change;

use clap::Args;
use protocol::{
    DirectoryId,
    api::{describe_cluster::DescribeClusterBroker, describe_quorum::QuorumReplica},
};
use serde::Serialize;
use tokio::time::Instant;

use super::{
    super::{
        Context, Error,
        connect::Connect,
        output::{Format, Output, Table, ignore_broken_pipe, optional_cell},
    },
    current::{Current, no_active_controller},
    liveness::{Liveness, State},
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster quorum
  ottla cluster quorum --bootstrap host:9092 -o json
  ottla cluster quorum add 4
  ottla cluster quorum remove 2";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub(super) struct Quorum {
    #[command(subcommand)]
    change: Option<change::Change>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct QuorumView {
    leader: i32,
    leader_epoch: i32,
    high_watermark: i64,
    voters: Vec<ReplicaView>,
    observers: Vec<ReplicaView>,
}

#[derive(Serialize)]
struct ReplicaView {
    id: i32,
    /// `None` for a node that is not a controller.
    directory_id: Option<String>,
    address: Option<String>,
    leader: bool,
    /// The replica's log end offset, as last reported to the leader.
    log_end_offset: Option<i64>,
    /// The number of entries by which the replica trails the leader.
    lag: Option<i64>,
    state: State,
    /// The time since the leader's last contact with the replica. `None` for the leader itself.
    last_contact_ms: Option<u128>,
}

impl Quorum {
    pub(super) async fn run(mut self, context: Context) -> Result<(), Error> {
        match self.change.take() {
            Some(change) => change.run(context).await,
            None => self.connect.within(self.describe(context)).await,
        }
    }

    async fn describe(&self, mut context: Context) -> Result<(), Error> {
        let deadline = Instant::now() + self.connect.timeout.limit();
        let cluster = self.connect.cluster(false).await?;
        let limit = deadline.saturating_duration_since(Instant::now()) * 3 / 4;
        let current = Current::find(cluster, limit).await?.ok_or_else(no_active_controller)?;
        let no_quorum = || Error::Cluster("the brokers do not serve DescribeQuorum".to_owned());
        let view =
            QuorumView::of(&current.quorum.ok_or_else(no_quorum)?, &current.described.brokers);
        if self.output.format == Format::Table {
            ignore_broken_pipe(view.print_heading(&mut *context.output))?;
        }
        ignore_broken_pipe(self.output.print(&mut *context.output, &view, QuorumView::table))
    }
}

impl QuorumView {
    fn of(liveness: &Liveness, brokers: &[DescribeClusterBroker]) -> Self {
        let quorum = &liveness.quorum;
        let is_member = |id| {
            quorum.voters.iter().chain(&quorum.observers).any(|member| member.replica_id == id)
        };
        // The leader lists no broker that has been down since before its election.
        let unlisted = brokers.iter().filter(|broker| !is_member(broker.broker_id)).map(|broker| {
            QuorumReplica {
                replica_id: broker.broker_id,
                log_end_offset: protocol::Offset(-1),
                ..QuorumReplica::default()
            }
        });
        let voter = |voter| ReplicaView::of(liveness, voter, liveness.voter_state(voter));
        let observer = |observer: QuorumReplica| {
            let is_fenced = brokers
                .iter()
                .any(|broker| broker.broker_id == observer.replica_id && broker.is_fenced);
            let state = if is_fenced { State::Fenced } else { liveness.observer_state(&observer) };
            ReplicaView::of(liveness, &observer, state)
        };
        Self {
            leader: quorum.leader.0,
            leader_epoch: quorum.leader_epoch.0,
            high_watermark: quorum.high_watermark.0,
            voters: quorum.voters.iter().map(voter).collect(),
            observers: quorum.observers.iter().cloned().chain(unlisted).map(observer).collect(),
        }
    }

    fn print_heading(&self, out: &mut dyn std::io::Write) -> Result<(), Error> {
        let Self { leader, leader_epoch, high_watermark, .. } = self;
        writeln!(out, "controller {leader} is the leader in epoch {leader_epoch}")?;
        Ok(writeln!(out, "high watermark {high_watermark}\n")?)
    }

    fn table(&self) -> Table {
        let mut table = Table::new([
            "NODE",
            "ADDRESS",
            "ROLE",
            "LOG END",
            "LAG",
            "DIRECTORY",
            "STATE",
            "LAST CONTACT",
        ]);
        let voters = self.voters.iter().map(|voter| (voter, "voter"));
        let observers = self.observers.iter().map(|observer| (observer, "observer"));
        for (replica, role) in voters.chain(observers) {
            table.row([
                replica.id.to_string(),
                optional_cell(replica.address.as_ref()),
                if replica.leader { "leader" } else { role }.to_owned(),
                optional_cell(replica.log_end_offset),
                optional_cell(replica.lag),
                optional_cell(replica.directory_id.as_ref()),
                replica.state.to_string(),
                replica.last_contact_ms.map_or_else(
                    || "-".to_owned(),
                    |ms| format!("{}.{} s", ms / 1000, ms % 1000 / 100),
                ),
            ]);
        }
        table
    }
}

impl ReplicaView {
    fn of(liveness: &Liveness, replica: &QuorumReplica, state: State) -> Self {
        let quorum = &liveness.quorum;
        let is_known = state != State::NeverSeen;
        let listener = quorum.nodes.get(&replica.replica_id).and_then(|all| all.first());
        Self {
            id: replica.replica_id.0,
            directory_id: Some(replica.replica_directory_id)
                .filter(|id| *id != DirectoryId::default())
                .map(|id| id.to_string()),
            address: listener.map(|at| format!("{}:{}", at.host, at.port)),
            leader: replica.replica_id == quorum.leader,
            log_end_offset: Some(replica.log_end_offset.0)
                .filter(|offset| is_known && *offset >= 0),
            lag: quorum.lag(replica).filter(|_| is_known),
            state,
            last_contact_ms: liveness.last_contact(replica).map(|silence| silence.as_millis()),
        }
    }
}
