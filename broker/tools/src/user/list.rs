//! `ottla user list`.

use clap::Args;
use client::Admin;
use serde::Serialize;

use super::{explain, not_found};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table},
    printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla user list
  ottla user list alice -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    /// Only these users.
    #[arg(value_name = "USER")]
    users: Vec<String>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// One credential of a user.
#[derive(Serialize)]
struct Listed<'a> {
    user: &'a str,
    mechanism: &'static str,
    iterations: i32,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let names: Vec<_> = self.users.iter().map(String::as_str).collect();
        let users = admin.describe_scram_users(&names).await;
        let users = users.map_err(|error| explain(error, "Describe"))?;
        let mut listed = Vec::new();
        for (user, credentials) in &users {
            for (mechanism, iterations) in credentials {
                listed.push(Listed { user, mechanism: mechanism.name(), iterations: *iterations });
            }
        }
        self.output.print(&mut *context.output, &listed, |listed| {
            let mut table = Table::new(["USER", "MECHANISM", "ITERATIONS"]);
            for Listed { user, mechanism, iterations } in listed {
                table.row([printable(user), (*mechanism).to_owned(), iterations.to_string()]);
            }
            table
        })?;
        let missing = names.into_iter().filter(|name| !users.contains_key(*name));
        context.report_failures(missing.map(not_found).collect())
    }
}
