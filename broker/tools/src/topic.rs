//! `ottla topic`: creates, lists, describes, alters, deletes and undeletes topics, and repairs their
//! partitions.

mod alter;
pub(crate) mod bulk_alter;
mod create;
mod delete;
mod delete_records;
mod describe;
mod discard_damage;
mod elect;
mod explain;
mod list;
pub(crate) mod partition_list;
pub(crate) mod reassign;
mod tiering;
mod undelete;

use clap::{Args, Subcommand};

use crate::{Context, Error, output::ignore_broken_pipe};

#[derive(Debug, Args)]
pub struct Topic {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create topics.
    Create(create::Create),
    /// List the topics.
    List(list::List),
    /// Show topics: partitions, leaders, replicas, offsets, sizes, configuration.
    Describe(describe::Describe),
    /// Add partitions to a topic, or change its configuration.
    Alter(alter::Alter),
    /// Delete topics and all their records.
    Delete(delete::Delete),
    /// Bring a deleted topic back from the trash.
    Undelete(undelete::Undelete),
    /// Delete the records before an offset or a time, or all of them.
    DeleteRecords(delete_records::DeleteRecords),
    /// Say why partitions are offline, under min ISR or lagging, and how to repair them.
    Explain(explain::Explain),
    /// Elect the preferred leaders, or preview and hold an unclean election.
    Elect(elect::Elect),
    /// Give up damaged records that no replica has a copy of, so that consumers can go on.
    DiscardDamage(discard_damage::DiscardDamage),
    /// Move partitions to other brokers, or change their replication factor.
    Reassign(reassign::Reassign),
}

impl Topic {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::Create(create) => create.connect.clone(),
            Action::List(list) => list.connect.clone(),
            Action::Describe(describe) => describe.connect.clone(),
            Action::Alter(alter) => alter.connect.clone(),
            Action::Delete(delete) => delete.connect.clone(),
            Action::Undelete(undelete) => undelete.connect.clone(),
            Action::DeleteRecords(delete) => delete.connect.clone(),
            Action::Explain(explain) => explain.connect.clone(),
            Action::Elect(elect) => elect.connect.clone(),
            Action::DiscardDamage(discard) => discard.connect.clone(),
            Action::Reassign(reassign) => reassign.connect.clone(),
        };
        if !matches!(self.action, Action::List(_) | Action::Describe(_) | Action::Explain(_)) {
            connect.announce(&mut context);
        }

        // `reassign --wait` and `undelete` may outlast the default limit, and bound their own steps.
        let bounds_itself = matches!(self.action, Action::Reassign(_) | Action::Undelete(_));
        let command = async {
            match self.action {
                Action::Create(create) => create.run(context).await,
                Action::List(list) => list.run(context).await,
                Action::Describe(describe) => Box::pin(describe.run(context)).await,
                Action::Alter(alter) => Box::pin(alter.run(context)).await,
                Action::Delete(delete) => Box::pin(delete.run(context)).await,
                Action::Undelete(undelete) => Box::pin(undelete.run(context)).await,
                Action::DeleteRecords(delete) => Box::pin(delete.run(context)).await,
                Action::Explain(explain) => Box::pin(explain.run(context)).await,
                Action::Elect(elect) => Box::pin(elect.run(context)).await,
                Action::DiscardDamage(discard) => Box::pin(discard.run(context)).await,
                Action::Reassign(reassign) => Box::pin(reassign.run(context)).await,
            }
        };

        let command = Box::pin(command);
        ignore_broken_pipe(if bounds_itself {
            command.await
        } else {
            connect.within(command).await
        })
    }
}
