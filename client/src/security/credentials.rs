//! A client's SASL mechanism, with its credentials or the source of its tokens.

use std::{
    error::Error,
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
};

use futures_util::{FutureExt as _, TryFutureExt as _};
use kerberos::{Keys, Settings};
use protocol::Secret;
use sasl::{Login, oauthbearer::Extensions, scram::Algorithm};

use super::{ClientCredentials, grant::Grant, tickets::Tickets, token::TokenSource};
use crate::net::{CredentialError, Net};

/// The hash algorithm of a SCRAM login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scram {
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

/// A SASL login. Clones share SCRAM's salted password and the OAuth token, so only the first
/// connection computes or fetches them.
///
/// If the broker limits the session, a connection logs in again before that ends (KIP-368).
#[derive(Clone, Debug)]
pub struct Sasl(Credentials);

#[derive(Clone, Debug)]
enum Credentials {
    Password(Login),
    Bearer { source: TokenSource, extensions: Extensions },
    Kerberos(Arc<Tickets>),
}

impl Sasl {
    /// PLAIN. It sends the password itself, so use it with TLS.
    #[must_use]
    pub fn plain(user: impl AsRef<str>, password: impl AsRef<str>) -> Self {
        Login::plain(user.as_ref(), password.as_ref()).into()
    }

    /// SCRAM-SHA-256.
    #[must_use]
    pub fn scram_sha_256(user: impl AsRef<str>, password: impl AsRef<str>) -> Self {
        Login::scram(Algorithm::Sha256, user.as_ref(), password.as_ref()).into()
    }

    /// SCRAM-SHA-512.
    #[must_use]
    pub fn scram_sha_512(user: impl AsRef<str>, password: impl AsRef<str>) -> Self {
        Login::scram(Algorithm::Sha512, user.as_ref(), password.as_ref()).into()
    }

    /// SCRAM with a delegation token: its id, and its HMAC in Base64.
    #[must_use]
    pub fn delegation_token(scram: Scram, id: impl AsRef<str>, hmac: impl AsRef<str>) -> Self {
        let algorithm = match scram {
            Scram::Sha256 => Algorithm::Sha256,
            Scram::Sha512 => Algorithm::Sha512,
        };
        Login::delegation_token(algorithm, id.as_ref(), hmac.as_ref()).into()
    }

    /// OAUTHBEARER with one token. Logins fail once it has expired.
    #[must_use]
    pub fn oauth_token(token: impl Into<String>) -> Self {
        Self::bearer(TokenSource::Fixed(Secret::new(token.into())))
    }

    /// OAUTHBEARER with the token in a file, such as a projected service account token of
    /// Kubernetes. Each login reads the file again.
    #[must_use]
    pub fn oauth_token_file(path: impl Into<PathBuf>) -> Self {
        Self::bearer(TokenSource::File(path.into()))
    }

    /// OAUTHBEARER with a function that each login calls for a token. It should cache its tokens.
    /// If it fails, the connection attempt fails with a retriable [`Error::Connect`].
    ///
    /// ```
    /// # async fn fetch_token() -> std::io::Result<String> { Ok(String::new()) }
    /// let login = client::Sasl::oauth_callback(|| async { fetch_token().await });
    /// # let _ = login;
    /// ```
    ///
    /// [`Error::Connect`]: crate::Error::Connect
    #[must_use]
    pub fn oauth_callback<F, E>(callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send + 'static,
        E: Into<Box<dyn Error + Send + Sync>> + 'static,
    {
        let call = move || callback().map_err(|error| error.into().to_string()).boxed();
        Self::bearer(TokenSource::Callback(Arc::new(call)))
    }

    /// OAUTHBEARER with tokens from an identity provider, by the client credentials grant.
    #[must_use]
    pub fn oauth_client_credentials(credentials: ClientCredentials) -> Self {
        Self::bearer(TokenSource::Grant(Arc::new(Grant::new(credentials))))
    }

    /// GSSAPI with the keys in a keytab, for the brokers `service/HOST`. It needs MIT's Kerberos library.
    #[must_use]
    pub fn kerberos_keytab(
        service: impl Into<String>,
        principal: impl Into<String>,
        keytab: impl Into<String>,
    ) -> Self {
        Settings {
            service: service.into(),
            principal: Some(principal.into()),
            keys: Keys::Keytab(keytab.into()),
        }
        .into()
    }

    /// GSSAPI with the ticket that `kinit` has stored in the default cache.
    #[must_use]
    pub fn kerberos_ticket_cache(service: impl Into<String>) -> Self {
        Settings { service: service.into(), principal: None, keys: Keys::TicketCache(None) }.into()
    }

    /// Adds an extension to an OAUTHBEARER login (KIP-342). Other mechanisms have none.
    #[must_use]
    pub fn with_extension(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        if let Credentials::Bearer { extensions, .. } = &mut self.0 {
            extensions.insert(name.into(), value.into());
        }
        self
    }

    /// The name of the mechanism, such as `SCRAM-SHA-512`.
    #[must_use]
    pub fn mechanism(&self) -> &'static str {
        match &self.0 {
            Credentials::Password(login) => login.mechanism().name(),
            Credentials::Bearer { .. } => sasl::Mechanism::OAuthBearer.name(),
            Credentials::Kerberos(_) => sasl::Mechanism::Gssapi.name(),
        }
    }

    fn bearer(source: TokenSource) -> Self {
        Self(Credentials::Bearer { source, extensions: Extensions::new() })
    }

    pub(super) fn tickets(&self) -> Option<&Tickets> {
        if let Credentials::Kerberos(tickets) = &self.0 { Some(tickets) } else { None }
    }

    /// A server has refused the credentials of [`Self::current`].
    pub(crate) fn was_refused(&self) {
        if let Some(tickets) = self.tickets() {
            tickets.are_stale.store(true, Ordering::Relaxed);
        }
    }

    /// The credentials for one login to `host`. `net` reaches the identity provider.
    pub(crate) async fn current(
        &self,
        net: &dyn Net,
        host: &str,
    ) -> Result<Login, CredentialError> {
        match &self.0 {
            Credentials::Password(login) => Ok(login.clone()),
            Credentials::Kerberos(tickets) => tickets.login(host).await,
            Credentials::Bearer { source, extensions } => {
                let token = source.token(net).await.map_err(|error| match error {
                    CredentialError::Unavailable(reason) => {
                        CredentialError::Unavailable(format!("no OAuth token: {reason}"))
                    }
                    invalid => invalid,
                })?;
                Login::oauth_bearer(token.expose().trim(), extensions)
                    .map_err(|error| CredentialError::Invalid(error.to_string()))
            }
        }
    }
}

/// For logins that are read from a JAAS entry.
#[doc(hidden)]
impl From<Login> for Sasl {
    fn from(login: Login) -> Self {
        Self(Credentials::Password(login))
    }
}

#[doc(hidden)]
impl From<Settings> for Sasl {
    fn from(settings: Settings) -> Self {
        Self(Credentials::Kerberos(Arc::new(Tickets::new(settings))))
    }
}
