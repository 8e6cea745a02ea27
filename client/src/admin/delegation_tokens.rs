//! Creates, lists, renews and expires delegation tokens (KIP-48, KIP-373).

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use protocol::{
    ErrorCode, Message, Secret, Timestamp,
    api::{
        create_delegation_token::{CreatableRenewer, CreateDelegationTokenRequest},
        describe_delegation_token::{
            DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribedDelegationToken,
        },
        expire_delegation_token::ExpireDelegationTokenRequest,
        renew_delegation_token::RenewDelegationTokenRequest,
    },
};

use super::Admin;
use crate::error::Error;

/// The first CreateDelegationToken version that can name an owner.
const OWNERS_FROM: i16 = 3;

/// A request for a token. Principals are spelled `User:name`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewDelegationToken {
    /// The principal that a login acts as; by default, this client's.
    pub owner: Option<String>,
    /// The principals that may renew and expire the token, besides its owner.
    pub renewers: Vec<String>,
    /// The time after which no renewal helps; by default and at most, the cluster's limit.
    pub max_lifetime: Option<Duration>,
}

/// A delegation token. Principals are spelled `User:name`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DelegationToken {
    /// The user name of a login with this token.
    pub id: String,
    /// The HMAC in base64: the password of a login with this token.
    pub hmac: Secret<String>,
    /// The principal that a login acts as.
    pub owner: String,
    /// The principal that created the token.
    pub requester: String,
    /// The principals that may renew and expire the token, besides its owner.
    pub renewers: Vec<String>,
    /// When the token was created.
    pub issued_at: Timestamp,
    /// When the token expires, unless it is renewed.
    pub expires_at: Timestamp,
    /// The limit of `expires_at`.
    pub renewable_until: Timestamp,
}

impl Admin {
    /// Creates a token. If a response is lost, the retry creates another, and the first one
    /// expires unused.
    ///
    /// ```no_run
    /// use client::admin::NewDelegationToken;
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let token = admin.create_delegation_token(&NewDelegationToken::default()).await?;
    /// admin.renew_delegation_token(&token.hmac, None).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// DELEGATION_TOKEN_REQUEST_NOT_ALLOWED unless this client has logged in other than with a
    /// token, DELEGATION_TOKEN_AUTH_DISABLED if the cluster has no secret key,
    /// DELEGATION_TOKEN_AUTHORIZATION_FAILED for another owner without CreateTokens on that user,
    /// or if no broker responds.
    pub async fn create_delegation_token(
        &self,
        token: &NewDelegationToken,
    ) -> Result<DelegationToken, Error> {
        let owner = token.owner.as_deref().map(|owner| split("owner", owner)).transpose()?;
        let version_min = if owner.is_some() { OWNERS_FROM } else { 1 };
        let (owner_principal_type, owner_principal_name) = owner.unzip();
        let mut renewers = Vec::new();
        for renewer in &token.renewers {
            let (principal_type, principal_name) = split("renewers", renewer)?;
            renewers.push(CreatableRenewer { principal_type, principal_name });
        }
        let request = CreateDelegationTokenRequest {
            owner_principal_type,
            owner_principal_name,
            renewers,
            max_lifetime_ms: limit_ms(token.max_lifetime),
        };
        let create = || async {
            let connection = self.cluster.any().await?;
            let versions = version_min..=*CreateDelegationTokenRequest::VERSIONS.end();
            let version = connection.version_within::<CreateDelegationTokenRequest>(versions)?;
            let response = connection.call_at(&request, version).await?;
            Error::check(response.error_code, "CreateDelegationToken", None)?;
            Ok(response)
        };
        let response = self.cluster.retry(create).await?;
        let created = convert(DescribedDelegationToken {
            principal_type: response.principal_type,
            principal_name: response.principal_name,
            token_requester_principal_type: response.token_requester_principal_type,
            token_requester_principal_name: response.token_requester_principal_name,
            issue_timestamp: response.issue_timestamp_ms,
            expiry_timestamp: response.expiry_timestamp_ms,
            max_timestamp: response.max_timestamp_ms,
            token_id: response.token_id,
            hmac: response.hmac,
            renewers: Vec::new(),
        });
        Ok(DelegationToken { renewers: token.renewers.clone(), ..created })
    }

    /// The tokens that this client may see, oldest first. Unless `principals` is empty, only those
    /// that one of them owns, has requested or may renew.
    ///
    /// # Errors
    /// The first two of [`Admin::create_delegation_token`], or if no broker responds.
    pub async fn describe_delegation_tokens(
        &self,
        principals: &[&str],
    ) -> Result<Vec<DelegationToken>, Error> {
        let mut owners = Vec::new();
        for principal in principals {
            let (principal_type, principal_name) = split("principals", principal)?;
            owners.push(DescribeDelegationTokenOwner { principal_type, principal_name });
        }
        let request =
            DescribeDelegationTokenRequest { owners: (!owners.is_empty()).then_some(owners) };
        let describe = || async {
            let response = self.call(&request).await?;
            Error::check(response.error_code, "DescribeDelegationToken", None)?;
            Ok(response.tokens)
        };
        let tokens = self.cluster.retry(describe).await?;
        let mut tokens: Vec<_> = tokens.into_iter().map(convert).collect();
        tokens.sort_by(|a, b| (a.issued_at, &a.id).cmp(&(b.issued_at, &b.id)));
        Ok(tokens)
    }

    /// Makes a token valid for `period` from now: by default and at most, for the cluster's
    /// `delegation.token.expiry.time.ms`. Returns its new expiry time.
    ///
    /// # Errors
    /// DELEGATION_TOKEN_NOT_FOUND, DELEGATION_TOKEN_EXPIRED, DELEGATION_TOKEN_OWNER_MISMATCH unless
    /// this client is the owner or a renewer, and those of [`Admin::describe_delegation_tokens`].
    pub async fn renew_delegation_token(
        &self,
        hmac: &Secret<String>,
        period: Option<Duration>,
    ) -> Result<Timestamp, Error> {
        let request =
            RenewDelegationTokenRequest { hmac: decode(hmac)?, renew_period_ms: limit_ms(period) };
        let renew = || async {
            let response = self.call(&request).await?;
            Error::check(response.error_code, "RenewDelegationToken", None)?;
            Ok(response.expiry_timestamp_ms)
        };
        self.cluster.retry(renew).await
    }

    /// Makes a token expire `after` a time from now, or deletes it at once. Returns its expiry time.
    ///
    /// # Errors
    /// Those of [`Admin::renew_delegation_token`].
    pub async fn expire_delegation_token(
        &self,
        hmac: &Secret<String>,
        after: Option<Duration>,
    ) -> Result<Timestamp, Error> {
        let expiry_time_period_ms = after.map_or(-1, millis);
        let request = ExpireDelegationTokenRequest { hmac: decode(hmac)?, expiry_time_period_ms };
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        let mut may_have_deleted = false;
        loop {
            let result = self.call(&request).await.and_then(|response| {
                Error::check(response.error_code, "ExpireDelegationToken", None)?;
                Ok(response.expiry_timestamp_ms)
            });
            let error = match result {
                Ok(expiry) => return Ok(expiry),
                Err(error) => error,
            };
            if may_have_deleted && error.code() == Some(ErrorCode::DelegationTokenNotFound) {
                return Ok(self.cluster.env().clock.now());
            }
            may_have_deleted |= after.is_none() && error.leaves_in_doubt();
            retries.back_off_if_retriable(error).await?;
        }
    }
}

fn convert(token: DescribedDelegationToken) -> DelegationToken {
    let owner = format!("{}:{}", token.principal_type, token.principal_name);
    let requester = match token.token_requester_principal_type.as_str() {
        // Before version 3, only the owner can request a token.
        "" => owner.clone(),
        kind => format!("{kind}:{}", token.token_requester_principal_name),
    };
    let renewers = token.renewers.iter();
    DelegationToken {
        hmac: Secret::new(BASE64_STANDARD.encode(token.hmac.expose())),
        renewers: renewers
            .map(|it| format!("{}:{}", it.principal_type, it.principal_name))
            .collect(),
        id: token.token_id,
        owner,
        requester,
        issued_at: token.issue_timestamp,
        expires_at: token.expiry_timestamp,
        renewable_until: token.max_timestamp,
    }
}

/// The type and the name of a principal. An empty name is refused: a broker would take it for the
/// requester's.
fn split(option: &'static str, principal: &str) -> Result<(String, String), Error> {
    match principal.split_once(':') {
        Some((kind, name)) if !name.is_empty() => Ok((kind.to_owned(), name.to_owned())),
        _ => {
            let reason = format!("{principal:?} is not a principal such as User:alice");
            Err(Error::InvalidOption { name: option, reason })
        }
    }
}

fn decode(hmac: &Secret<String>) -> Result<Secret<Bytes>, Error> {
    let invalid = |_| Error::InvalidOption { name: "hmac", reason: "it is not base64".to_owned() };
    BASE64_STANDARD.decode(hmac.expose()).map(|bytes| Secret::new(bytes.into())).map_err(invalid)
}

/// A broker takes 0 for its own limit, so the shortest period is 1 ms.
fn limit_ms(limit: Option<Duration>) -> i64 {
    limit.map_or(-1, |limit| millis(limit).max(1))
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
