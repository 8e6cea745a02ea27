//! `ottla txn`: lists and describes transactions, finds hanging ones, and aborts them.

mod abort;
mod describe;
pub(crate) mod find_hanging;
mod list;

use clap::{Args, Subcommand};
use protocol::{ErrorCode, TransactionalId};

use crate::{Context, Error, output::ignore_broken_pipe};

#[derive(Debug, Args)]
pub struct Txn {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the transactional ids and their states.
    List(list::List),
    /// Show transactional ids: producer, epoch, timeout, and the open transaction's partitions.
    Describe(describe::Describe),
    /// Find open transactions that no coordinator will end. They block read_committed consumers.
    FindHanging(find_hanging::FindHanging),
    /// Abort a hanging transaction, or the transaction of a transactional id.
    Abort(abort::Abort),
}

impl Txn {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::List(list) => list.connect.clone(),
            Action::Describe(describe) => describe.connect.clone(),
            Action::FindHanging(find) => find.connect.clone(),
            Action::Abort(abort) => abort.connect.clone(),
        };
        if matches!(self.action, Action::Abort(_)) {
            connect.announce(&mut context);
        }
        let command = async {
            match self.action {
                Action::List(list) => list.run(context).await,
                Action::Describe(describe) => describe.run(context).await,
                Action::FindHanging(find) => find.run(context).await,
                Action::Abort(abort) => abort.run(context).await,
            }
        };
        ignore_broken_pipe(connect.within(command).await)
    }
}

/// Adds a tip to the error for a missing transactional id.
fn explain(id: &TransactionalId, error: client::Error) -> Error {
    match error.code() {
        Some(ErrorCode::TransactionalIdNotFound) => {
            Error::NotFound(format!("transactional id {id} does not exist"))
                .with_tip("`ottla txn list` lists the transactional ids")
        }
        _ => error.into(),
    }
}
