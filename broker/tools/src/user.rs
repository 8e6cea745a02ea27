//! `ottla user`: lists, sets and deletes the SCRAM users in the cluster's metadata.

mod delete;
mod list;
mod set;

use clap::{Args, Subcommand};
use protocol::{ErrorCode, ScramMechanism};

use crate::{Context, Error, output::ignore_broken_pipe, printable};

#[derive(Debug, Args)]
pub struct User {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the users, with their mechanisms and iteration counts.
    List(list::List),
    /// Create a user, or change a user's password.
    Set(set::Set),
    /// Delete users, or their credentials for one mechanism.
    Delete(delete::Delete),
}

impl User {
    pub(crate) async fn run(self, context: Context) -> Result<(), Error> {
        ignore_broken_pipe(match self.action {
            Action::List(list) => list.connect.clone().within(list.run(context)).await,
            // The time at the prompt does not count towards the timeout.
            Action::Set(set) => set.run(context).await,
            Action::Delete(delete) => delete.connect.clone().within(delete.run(context)).await,
        })
    }
}

fn mechanism(text: &str) -> Result<ScramMechanism, String> {
    ScramMechanism::from_name(&text.to_ascii_uppercase())
        .ok_or_else(|| "expected SCRAM-SHA-256 or SCRAM-SHA-512".to_owned())
}

fn mechanism_names(mechanisms: &[ScramMechanism]) -> String {
    mechanisms.iter().map(|mechanism| mechanism.name()).collect::<Vec<_>>().join(" and ")
}

fn not_found(user: &str) -> Error {
    Error::NotFound(format!("user {} does not exist", printable(user)))
        .with_tip("`ottla user list` lists the SCRAM users; those of PLAIN are in the JAAS entry")
}

/// Adds a tip to an error. `operation` is the one that the command needs on the cluster.
fn explain(error: client::Error, operation: &str) -> Error {
    let tip = match &error {
        client::Error::UnsupportedVersion { .. } => {
            "this broker cannot store SCRAM users: upgrade all nodes, then run `ottla cluster \
             upgrade`"
                .to_owned()
        }
        _ if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => {
            format!("this command needs {operation} on the cluster")
        }
        _ => return error.into(),
    };
    Error::from(error).with_tip(tip)
}
