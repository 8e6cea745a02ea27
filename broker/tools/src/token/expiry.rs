//! `ottla token renew` and `ottla token expire`. They take token ids and look up the HMACs that the
//! protocol needs, so that no secret is on the command line.

use std::time::Duration;

use clap::Args;
use client::Admin;
use protocol::ErrorCode;

use super::explain;
use crate::{
    Context, Error, connect::Connect, outcomes::Outcomes, output::Output, printable, time,
};

const RENEW_EXAMPLES: &str = "\
Examples:
  ottla token renew 4L6g3nShT-eMCtK--X86sw
  ottla token renew 4L6g3nShT-eMCtK--X86sw --for 2h";

const EXPIRE_EXAMPLES: &str = "\
Examples:
  ottla token expire 4L6g3nShT-eMCtK--X86sw
  ottla token expire 4L6g3nShT-eMCtK--X86sw --after 10m";

#[derive(Debug, Args)]
#[command(after_help = RENEW_EXAMPLES)]
pub(super) struct Renew {
    /// The validity from now, such as 2h [default and limit: delegation.token.expiry.time.ms].
    #[arg(long = "for", value_name = "DURATION", value_parser = time::duration)]
    period: Option<Duration>,
    #[command(flatten)]
    pub(super) tokens: Tokens,
}

#[derive(Debug, Args)]
#[command(after_help = EXPIRE_EXAMPLES)]
pub(super) struct Expire {
    /// Let the tokens expire after this time, such as 10m, instead of deleting them now.
    #[arg(long, value_name = "DURATION", value_parser = time::duration)]
    after: Option<Duration>,
    #[command(flatten)]
    pub(super) tokens: Tokens,
}

#[derive(Debug, Args)]
pub(super) struct Tokens {
    /// The ids of the tokens.
    #[arg(value_name = "TOKEN-ID", required = true)]
    ids: Vec<String>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy)]
enum Change {
    Renew(Option<Duration>),
    Expire(Option<Duration>),
}

impl Renew {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        self.tokens.change(Change::Renew(self.period), context).await
    }
}

impl Expire {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        self.tokens.change(Change::Expire(self.after), context).await
    }
}

impl Tokens {
    async fn change(self, change: Change, context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let tokens = admin.describe_delegation_tokens(&[]).await.map_err(explain)?;
        let mut outcomes = Outcomes::new("token_id");
        for id in &self.ids {
            let Some(token) = tokens.iter().find(|token| token.id == *id) else {
                outcomes.failure(id, not_found(id));
                continue;
            };
            let changed = match change {
                Change::Renew(period) => admin.renew_delegation_token(&token.hmac, period).await,
                Change::Expire(after) => admin.expire_delegation_token(&token.hmac, after).await,
            };
            let shown = printable(id);
            match (changed, change) {
                (Ok(_), Change::Expire(None)) => {
                    outcomes.success(id, format!("Deleted token {shown}."), "deleted");
                }
                (Ok(expiry), _) => {
                    let line = format!("Token {shown} expires at {}.", time::rfc3339(expiry.0));
                    let is_renewal = matches!(change, Change::Renew(_));
                    outcomes.success(id, line, if is_renewal { "renewed" } else { "expiring" });
                }
                (Err(error), _) if error.code() == Some(ErrorCode::DelegationTokenNotFound) => {
                    outcomes.failure(id, not_found(id));
                }
                (Err(error), _) => outcomes.failure(id, explain(error)),
            }
        }
        outcomes.finish(context, &self.output)
    }
}

/// Does not quote an argument that is too long for an id: it may be an HMAC.
fn not_found(id: &str) -> Error {
    const ID_CHARS_MAX: usize = 36;
    let message = match id.len() <= ID_CHARS_MAX {
        true => format!("token {} does not exist, or you may not see it", printable(id)),
        false => "no such token: pass its id, not its HMAC".to_owned(),
    };
    Error::NotFound(message).with_tip("`ottla token list` lists the tokens")
}
