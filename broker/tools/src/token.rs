//! `ottla token`: creates, lists, renews and expires delegation tokens.

mod create;
mod expiry;
mod list;

use clap::{Args, Subcommand};
use client::admin::DelegationToken;
use protocol::ErrorCode;
use serde::Serialize;

use crate::{Context, Error, output::ignore_broken_pipe, time::rfc3339};

#[derive(Debug, Args)]
pub struct Token {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a token, and print its id and its HMAC.
    Create(create::Create),
    /// List the tokens that you own, requested, may renew or may describe.
    List(list::List),
    /// Extend the validity of tokens.
    Renew(expiry::Renew),
    /// Delete tokens, or set when they expire.
    Expire(expiry::Expire),
}

impl Token {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::Create(create) => create.connect.clone(),
            Action::List(list) => list.connect.clone(),
            Action::Renew(renew) => renew.tokens.connect.clone(),
            Action::Expire(expire) => expire.tokens.connect.clone(),
        };
        if matches!(self.action, Action::Expire(_)) {
            connect.announce(&mut context);
        }
        let command = async {
            match self.action {
                Action::Create(create) => create.run(context).await,
                Action::List(list) => list.run(context).await,
                Action::Renew(renew) => renew.run(context).await,
                Action::Expire(expire) => expire.run(context).await,
            }
        };
        ignore_broken_pipe(connect.within(command).await)
    }
}

/// A token in JSON.
#[derive(Serialize)]
struct Shown {
    token_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    hmac: Option<String>,
    owner: String,
    requester: String,
    renewers: Vec<String>,
    issued_at: String,
    expires_at: String,
    renewable_until: String,
}

impl Shown {
    fn new(token: DelegationToken, shows_hmac: bool) -> Self {
        Self {
            hmac: shows_hmac.then(|| token.hmac.expose().clone()),
            token_id: token.id,
            owner: token.owner,
            requester: token.requester,
            renewers: token.renewers,
            issued_at: rfc3339(token.issued_at.0),
            expires_at: rfc3339(token.expires_at.0),
            renewable_until: rfc3339(token.renewable_until.0),
        }
    }
}

/// Parses `User:name`, or a name alone.
fn principal(text: &str) -> Result<String, String> {
    match text.strip_prefix("User:").unwrap_or(text) {
        "" => Err("expected a principal such as User:alice".to_owned()),
        name => Ok(format!("User:{name}")),
    }
}

/// Adds a tip to an error. The responses of the token APIs have no message.
fn explain(error: client::Error) -> Error {
    let is_unsupported = matches!(error, client::Error::UnsupportedVersion { .. });
    let tip = match error.code() {
        Some(ErrorCode::DelegationTokenRequestNotAllowed) => {
            "log in with a password, an OAuth token or a certificate (--command-config), not with \
             a delegation token"
        }
        Some(ErrorCode::DelegationTokenAuthDisabled) => {
            "set the same delegation.token.secret.key on all brokers and controllers"
        }
        Some(ErrorCode::DelegationTokenAuthorizationFailed) => {
            "a token for another owner needs CreateTokens on that user"
        }
        Some(ErrorCode::DelegationTokenOwnerMismatch) => {
            "only a token's owner and its renewers can change it"
        }
        Some(ErrorCode::DelegationTokenExpired) => "`ottla token create` creates a new token",
        Some(ErrorCode::PolicyViolation) => "you have too many tokens: expire some",
        Some(ErrorCode::InvalidRequest) => "the names of the renewers are too long in total",
        code if is_unsupported || code == Some(ErrorCode::UnsupportedVersion) => {
            "the cluster does not support this yet: upgrade all nodes, then run `ottla cluster \
             upgrade`"
        }
        _ => return error.into(),
    };
    Error::from(error).with_tip(tip)
}
