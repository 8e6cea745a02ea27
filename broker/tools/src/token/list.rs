//! `ottla token list`.

use clap::Args;
use client::Admin;

use super::{Shown, explain, principal};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table, optional_cell},
    printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla token list
  ottla token list --principal User:billing --show-hmac -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    /// Only tokens that this principal owns, requested or may renew. May be repeated.
    #[arg(long = "principal", value_name = "PRINCIPAL", value_parser = principal)]
    principals: Vec<String>,
    /// Also print each token's HMAC, which is its password.
    #[arg(long)]
    show_hmac: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let principals: Vec<_> = self.principals.iter().map(String::as_str).collect();
        let tokens = admin.describe_delegation_tokens(&principals).await.map_err(explain)?;
        let tokens: Vec<_> = tokens.into_iter().map(|it| Shown::new(it, self.show_hmac)).collect();
        self.output.print(&mut *context.output, &tokens, |tokens| {
            let hmac = if self.show_hmac { "HMAC" } else { "" };
            let mut table = Table::new([
                "TOKEN ID",
                "OWNER",
                "REQUESTER",
                "RENEWERS",
                "EXPIRES",
                "RENEWABLE UNTIL",
                hmac,
            ]);
            for token in tokens {
                let renewers = (!token.renewers.is_empty()).then(|| token.renewers.join(","));
                table.row([
                    printable(&token.token_id),
                    printable(&token.owner),
                    printable(&token.requester),
                    printable(&optional_cell(renewers)),
                    token.expires_at.clone(),
                    token.renewable_until.clone(),
                    token.hmac.clone().unwrap_or_default(),
                ]);
            }
            table
        })
    }
}
