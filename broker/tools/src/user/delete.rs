//! `ottla user delete`.

use clap::{Args, builder::NonEmptyStringValueParser};
use client::Admin;
use protocol::{ErrorCode, ScramMechanism};

use super::{explain, mechanism, mechanism_names, not_found};
use crate::{Context, Error, connect::Connect, outcomes::Outcomes, output::Output, printable};

const EXAMPLES: &str = "\
A deleted user cannot log in again. Its open connections, ACLs and delegation tokens remain.

Examples:
  ottla user delete alice bob
  ottla user delete billing --mechanism SCRAM-SHA-256";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Delete {
    /// The users.
    #[arg(value_name = "USER", required = true, value_parser = NonEmptyStringValueParser::new())]
    users: Vec<String>,
    /// Delete only the credential of SCRAM-SHA-256 or of SCRAM-SHA-512 [default: both].
    #[arg(long, short, value_parser = mechanism)]
    mechanism: Option<ScramMechanism>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Delete {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        self.connect.announce(&mut context);
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut outcomes = Outcomes::new("user");
        for user in &self.users {
            match self.delete(&admin, user).await {
                Ok(deleted) => {
                    let (name, mechanisms) = (printable(user), mechanism_names(&deleted));
                    let line = format!("Deleted user {name} for {mechanisms}.");
                    outcomes.success(user, line, "deleted");
                }
                Err(error) => outcomes.failure(user, error),
            }
        }
        outcomes.finish(context, &self.output)
    }

    /// Returns the mechanisms that the user had. Each is tried, so that Alter alone suffices.
    async fn delete(&self, admin: &Admin, user: &str) -> Result<Vec<ScramMechanism>, Error> {
        let mut deleted = Vec::new();
        for &mechanism in ScramMechanism::ALL {
            if self.mechanism.is_some_and(|only| only != mechanism) {
                continue;
            }
            match admin.delete_scram_credential(user, mechanism).await {
                Ok(()) => deleted.push(mechanism),
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
                Err(error) => return Err(explain(error, "Alter")),
            }
        }
        match self.mechanism {
            _ if !deleted.is_empty() => Ok(deleted),
            Some(only) => {
                Err(Error::NotFound(format!("user {} has no {only} credential", printable(user))))
            }
            None => Err(not_found(user)),
        }
    }
}
