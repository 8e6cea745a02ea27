//! `ottla token create`.

use std::time::Duration;

use clap::Args;
use client::{Admin, admin::NewDelegationToken};

use super::{Shown, explain, principal};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, optional_cell},
    printable, time,
};

const EXAMPLES: &str = "\
A client logs in with SCRAM: the id is its username, the HMAC its password, and tokenauth=\"true\".

Examples:
  ottla token create --command-config alice.properties
  ottla token create --owner User:billing --renewer User:scheduler --max-lifetime 12h -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Create {
    /// The principal that the token logs in as [default: yours].
    #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
    owner: Option<String>,
    /// A principal that may renew and expire the token, besides its owner. May be repeated.
    #[arg(long = "renewer", value_name = "PRINCIPAL", value_parser = principal)]
    renewers: Vec<String>,
    /// The time after which no renewal helps, such as 12h [default: the cluster's limit].
    #[arg(long, value_name = "DURATION", value_parser = time::duration)]
    max_lifetime: Option<Duration>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Create {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut new = NewDelegationToken::default();
        (new.owner, new.renewers, new.max_lifetime) =
            (self.owner, self.renewers, self.max_lifetime);
        let token = admin.create_delegation_token(&new).await.map_err(explain)?;
        self.output.print_text(&mut *context.output, &Shown::new(token, true), |token| {
            let renewers = (!token.renewers.is_empty()).then(|| token.renewers.join(", "));
            let fields = [
                ("Token id", &token.token_id),
                ("HMAC", &optional_cell(token.hmac.as_ref())),
                ("Owner", &token.owner),
                ("Renewers", &optional_cell(renewers)),
                ("Expires", &token.expires_at),
                ("Renewable until", &token.renewable_until),
            ];
            fields.map(|(name, value)| format!("{name:17}{}\n", printable(value))).concat()
        })
    }
}
