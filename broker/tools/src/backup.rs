//! `ottla backup`: the flags and the output of the `backup` crate's commands.

mod create;
mod list;
mod local_time;
mod progress;
mod prune;
mod restore;
mod selection;
mod store;
mod verify;
mod view;

use clap::{Args, Subcommand};

use crate::{Context, Error, printable};

#[derive(Debug, Args)]
pub struct Backup {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Take a backup. It copies only the records that earlier ones lack.
    Create(create::Create),
    /// List the backups.
    List(list::List),
    /// Read and check every object of the backups, without a cluster.
    Verify(verify::Verify),
    /// Restore a backup, or some of its topics, into a running cluster.
    Restore(restore::Restore),
    /// Delete old backups, and the objects that only they need.
    Prune(prune::Prune),
}

impl Backup {
    /// Whether only a signal ends the command.
    pub(crate) fn is_endless(&self) -> bool {
        matches!(&self.action, Action::Create(create) if create.is_endless())
    }

    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        match self.action {
            Action::Create(create) => Box::pin(create.run(&mut context)).await,
            Action::List(list) => Box::pin(list.run(&mut context)).await,
            Action::Verify(verify) => Box::pin(verify.run(&mut context)).await,
            Action::Restore(restore) => Box::pin(restore.run(&mut context)).await,
            Action::Prune(prune) => Box::pin(prune.run(&mut context)).await,
        }
    }
}

impl From<::backup::Error> for Error {
    fn from(error: ::backup::Error) -> Self {
        match error {
            ::backup::Error::Cluster(error) => error.into(),
            ::backup::Error::Refused { cause, remedy } => {
                Self::Cluster(printable(&cause)).with_tip(printable(&remedy))
            }
            other => Self::Cluster(printable(&other.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_has_its_remedy_as_the_tip_and_escapes_names() {
        let (cause, remedy) = ("group a\x1b[2J has members".to_owned(), "stop them".to_owned());

        let error = Error::from(::backup::Error::Refused { cause, remedy });

        assert_eq!(error.to_string(), r"group a\u{1b}[2J has members");
        assert_eq!(error.tip(), Some("stop them"));
    }
}
