//! `ottla user set`.

use std::path::PathBuf;

use clap::{Args, builder::NonEmptyStringValueParser};
use client::{Admin, admin::NewScramCredential};
use protocol::{ScramMechanism, Secret};

use super::{explain, mechanism, mechanism_names};
use crate::{
    Context, Error, connect::Connect, outcomes::Outcomes, output::Output, password, printable,
};

const EXAMPLES: &str = "\
The password comes from --password-file, or else from standard input, with a prompt on a terminal.

Examples:
  ottla user set alice
  ottla user set billing --password-file billing.password
  printenv PASSWORD | ottla user set billing --mechanism SCRAM-SHA-512 --iterations 8192";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Set {
    /// The user's name. Its principal is User:USER.
    #[arg(value_name = "USER", value_parser = NonEmptyStringValueParser::new())]
    user: String,
    /// A file with the password on its only line.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Set only the credential of SCRAM-SHA-256 or of SCRAM-SHA-512 [default: both].
    #[arg(long, short, value_parser = mechanism)]
    mechanism: Option<ScramMechanism>,
    /// The PBKDF2 iteration count, from 4096 to 16384.
    #[arg(long, value_name = "COUNT", default_value_t = 4096)]
    #[arg(value_parser = clap::value_parser!(i32).range(4096..=16_384))]
    iterations: i32,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Set {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        self.connect.announce(&mut context);
        let prompt = format!("Password for {}: ", printable(&self.user));
        let password = password::read(self.password_file.clone(), prompt).await?;
        self.connect.within(self.set(&password, context)).await
    }

    async fn set(&self, password: &Secret<String>, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let user = printable(&self.user);
        let chosen = |mechanism: &ScramMechanism| self.mechanism.is_none_or(|it| it == *mechanism);
        let mechanisms: Vec<_> = ScramMechanism::ALL.iter().copied().filter(chosen).collect();
        // A request can change only one credential of a user.
        for (done, mechanism) in mechanisms.iter().enumerate() {
            let credential = NewScramCredential::new(&self.user, *mechanism, password.expose());
            let set = admin.set_scram_credential(&credential.iterations(self.iterations)).await;
            if set.is_err() && done > 0 {
                context.warn(format!("only {} has the new password", mechanisms[0]));
            }
            set.map_err(|error| explain(error, "Alter"))?;
        }
        // A client that may not list users gets no warning.
        if self.mechanism.is_some()
            && let Ok(users) = admin.describe_scram_users(&[self.user.as_str()]).await
            && let Some(other) = users.values().flat_map(|it| it.keys()).find(|it| !chosen(it))
        {
            context.warn(format!("the {other} credential of {user} keeps its password"));
        }
        let mut outcomes = Outcomes::new("user");
        let line = format!("Set the password of user {user} for {}.", mechanism_names(&mechanisms));
        outcomes.success(&self.user, line, "set");
        outcomes.finish(context, &self.output)
    }
}
