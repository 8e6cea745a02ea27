//! OAuth's client credentials grant (RFC 6749, section 4.4), and the cache of its token.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use protocol::Secret;
use serde_json::Value;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

use super::{
    SecurityError, Tls,
    http::{self, Response, Url},
};
use crate::{
    deadline::after,
    error::quoted,
    net::{CredentialError, Net},
};

/// The time limit of a token request. It leaves half of the default `connect_timeout` for the login.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);

/// The assumed lifetime of a token whose response has no `expires_in`.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(60);

/// The pause after a failed request, so that reconnecting clients do not flood the provider.
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);

/// The identity provider and the client's credentials there.
#[derive(Clone, Debug)]
pub struct ClientCredentials {
    url: Url,
    /// `None` for an `http` URL.
    tls: Option<Tls>,
    id: String,
    secret: Secret<String>,
    scope: Option<String>,
    pub(super) encodes_header: bool,
}

impl ClientCredentials {
    /// Describes a provider whose certificate, for an `https` URL, is from one of the system's
    /// authorities. It blocks while it reads them.
    ///
    /// # Errors
    /// If `token_url` is not an `https` or `http` URL, or the system has no authorities.
    pub fn new(
        token_url: &str,
        client_id: impl Into<String>,
        client_secret: impl Into<String>,
    ) -> Result<Self, SecurityError> {
        Self::with_tls(token_url, client_id, client_secret, Tls::builder())
    }

    /// Like [`ClientCredentials::new`], with other TLS settings for the provider.
    ///
    /// # Errors
    /// If `token_url` is not an `https` or `http` URL, or the TLS settings are unusable.
    pub fn with_tls(
        token_url: &str,
        client_id: impl Into<String>,
        client_secret: impl Into<String>,
        tls: super::TlsBuilder,
    ) -> Result<Self, SecurityError> {
        let url = Url::parse(token_url).ok_or_else(|| {
            SecurityError::of(
                "sasl.oauthbearer.token.endpoint.url",
                "expected a URL of the form https://host/path, without a user name",
            )
        })?;
        Ok(Self {
            tls: url.is_https.then(|| tls.build()).transpose()?,
            url,
            id: client_id.into(),
            secret: Secret::new(client_secret.into()),
            scope: None,
            encodes_header: false,
        })
    }

    /// Requests tokens for this scope.
    #[must_use]
    pub fn with_scope(self, scope: impl Into<String>) -> Self {
        Self { scope: Some(scope.into()), ..self }
    }

    async fn request(&self, net: &dyn Net) -> Result<(Secret<String>, Duration), CredentialError> {
        // RFC 6749 wants both parts encoded. Some providers do not decode them, so Kafka makes it
        // an option.
        let encode = |text: &str| match self.encodes_header {
            true => form_urlencoded::byte_serialize(text.as_bytes()).collect(),
            false => text.to_owned(),
        };
        let basic = format!("{}:{}", encode(&self.id), encode(self.secret.expose()));
        let authorization = format!("Basic {}", BASE64_STANDARD.encode(basic));
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", "client_credentials")
            .extend_pairs(self.scope.iter().map(|scope| ("scope", scope)))
            .finish();
        let posting = http::post(net, self.tls.as_ref(), &self.url, &authorization, &form);
        let provider = format!("the identity provider at {}", self.url.endpoint);
        match timeout(REQUEST_TIME_MAX, posting).await {
            Ok(Ok(response)) => parse(&provider, &response),
            Ok(Err(error)) if tls::is_refusal(&error) => {
                Err(CredentialError::Invalid(format!("TLS with {provider} failed: {error}")))
            }
            Ok(Err(error)) => Err(CredentialError::Unavailable(format!("{provider}: {error}"))),
            Err(_) => Err(CredentialError::Unavailable(format!(
                "{provider} did not respond within {REQUEST_TIME_MAX:?}"
            ))),
        }
    }
}

/// The token of a response, and its lifetime.
fn parse(
    provider: &str,
    response: &Response,
) -> Result<(Secret<String>, Duration), CredentialError> {
    let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let status = response.status;
    if status != 200 {
        let details = ["error", "error_description"].map(|field| json[field].as_str());
        let details: String =
            details.into_iter().flatten().map(|text| format!(": {}", quoted(text))).collect();
        let reason = format!("{provider} responded with HTTP {status}{details}");
        return Err(match status {
            408 | 429 | 500.. => CredentialError::Unavailable(reason),
            _ => CredentialError::Invalid(reason),
        });
    }
    let token = json["access_token"].as_str().ok_or_else(|| {
        CredentialError::Invalid(format!("{provider} responded without an access_token"))
    })?;
    // Some providers send the number as a string.
    let expires_in = &json["expires_in"];
    let seconds = expires_in.as_u64().or_else(|| expires_in.as_str()?.parse().ok());
    Ok((Secret::new(token.to_owned()), seconds.map_or(LIFETIME_DEFAULT, Duration::from_secs)))
}

/// The grant, with the token that all connections share.
pub(super) struct Grant {
    credentials: ClientCredentials,
    /// Locked during a request, so that concurrent logins send one.
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    /// The last token, and its expiry.
    token: Option<(Secret<String>, Instant)>,
    failure: Option<CredentialError>,
    next_request_at: Option<Instant>,
}

impl Grant {
    pub(super) fn new(credentials: ClientCredentials) -> Self {
        Self { credentials, cache: Mutex::default() }
    }

    /// A valid token. It is replaced after three quarters of its lifetime, which is before a
    /// connection that logged in with it re-authenticates. It outlives a failure to replace it.
    pub(super) async fn token(&self, net: &dyn Net) -> Result<Secret<String>, CredentialError> {
        let mut cache = self.cache.lock().await;
        let sent_at = Instant::now();
        if cache.next_request_at.is_none_or(|at| sent_at >= at) {
            match self.credentials.request(net).await {
                Ok((token, lifetime)) => {
                    *cache = Cache {
                        token: Some((token.clone(), after(sent_at, lifetime))),
                        failure: None,
                        next_request_at: Some(after(sent_at, lifetime / 4 * 3)),
                    };
                    return Ok(token);
                }
                Err(error) => {
                    cache.failure = Some(error);
                    cache.next_request_at = Some(Instant::now() + FAILURE_BACKOFF);
                }
            }
        }
        match (&cache.token, &cache.failure) {
            (Some((token, _)), None) => Ok(token.clone()),
            (Some((token, expiry)), _) if Instant::now() < *expiry => Ok(token.clone()),
            (_, Some(failure)) => Err(failure.clone()),
            (None, None) => unreachable!("a request leaves a token or a failure"),
        }
    }
}

#[cfg(test)]
mod tests;
