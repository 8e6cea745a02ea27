//! TLS and SASL for a client's connections.
//!
//! A [`Security`] is built in code, or from Kafka's client properties. [`Env::with_security`]
//! applies it to every connection of a [`Cluster`](crate::Cluster).
//!
//! ```no_run
//! use client::{Cluster, ClusterOptions, Endpoint, Env, Sasl, Security, Tls};
//!
//! # async fn example(password: String) -> Result<(), Box<dyn std::error::Error>> {
//! let security = Security::tls(Tls::builder().trust_file("ca.pem").build()?)
//!     .with_sasl(Sasl::scram_sha_512("alice", password));
//! let bootstrap = Endpoint::parse_list("kafka-1.example.com:9093")?;
//! let env = Env::system().with_security(security);
//! let cluster = Cluster::connect(env, bootstrap, ClusterOptions::default()).await?;
//! # Ok(())
//! # }
//! ```

mod credentials;
mod files;
mod grant;
mod http;
mod keys;
mod tickets;
mod token;
mod transport;

use std::{collections::BTreeMap, fmt, path::Path, sync::Arc};

use crate::{Env, net::SecureNet};

pub use credentials::{Sasl, Scram};
pub use grant::ClientCredentials;
pub use transport::{Tls, TlsBuilder};

/// How a client secures its connections: Kafka's `security.protocol`, with its settings. Clones
/// share the certificates, SCRAM's salted password and the OAuth token.
#[derive(Clone, Debug, Default)]
pub struct Security {
    tls: Option<Tls>,
    sasl: Option<Sasl>,
}

/// A security setting that cannot be honoured. The message names the setting, and no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SecurityError(String);

impl SecurityError {
    fn of(key: impl fmt::Display, reason: impl fmt::Display) -> Self {
        Self(format!("{key}: {reason}"))
    }
}

impl Security {
    /// Neither encryption nor authentication: PLAINTEXT.
    #[must_use]
    pub fn plaintext() -> Self {
        Self::default()
    }

    /// TLS, which is mutual if `tls` has an identity: SSL.
    #[must_use]
    pub fn tls(tls: Tls) -> Self {
        Self::plaintext().with_tls(tls)
    }

    /// Adds TLS.
    #[must_use]
    pub fn with_tls(self, tls: Tls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Adds a login: SASL_SSL with TLS, and SASL_PLAINTEXT without.
    #[must_use]
    pub fn with_sasl(self, sasl: Sasl) -> Self {
        Self { sasl: Some(sasl), ..self }
    }

    /// The same TLS settings without the login.
    #[must_use]
    pub fn without_sasl(self) -> Self {
        Self { sasl: None, ..self }
    }

    /// Reads Kafka's client properties, by the names of the Java client or of librdkafka. Keys that
    /// are not about security are ignored. It blocks while it reads the files that the keys name.
    ///
    /// ```
    /// use client::Security;
    ///
    /// let security = Security::from_properties([
    ///     ("security.protocol", "SASL_PLAINTEXT"),
    ///     ("sasl.mechanism", "SCRAM-SHA-256"),
    ///     ("sasl.username", "alice"),
    ///     ("sasl.password", "correct horse"),
    /// ]);
    /// assert_eq!(security.unwrap().protocol(), "SASL_PLAINTEXT");
    /// ```
    ///
    /// # Errors
    /// If a security key is unknown, unsupported or invalid, or a file is unusable.
    pub fn from_properties<K, V>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, SecurityError>
    where
        K: Into<String>,
        V: Into<String>,
    {
        keys::parse(properties.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
    }

    /// [`Security::from_properties`] on a file, such as Kafka's tools take for `--command-config`.
    ///
    /// # Errors
    /// As [`Security::from_properties`], and if the file is unreadable or malformed.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, SecurityError> {
        let path = path.as_ref();
        Self::from_properties(read_properties(path)?)
            .map_err(|error| SecurityError::of(path.display(), error))
    }

    /// The keytab or ticket cache that a Kerberos login would read.
    #[doc(hidden)]
    #[must_use]
    pub fn kerberos_keys(&self) -> Option<&kerberos::Keys> {
        Some(&self.sasl.as_ref()?.tickets()?.settings.keys)
    }

    /// Kafka's name of the protocol, such as `SASL_SSL`.
    #[must_use]
    pub fn protocol(&self) -> &'static str {
        match (&self.sasl, &self.tls) {
            (None, None) => "PLAINTEXT",
            (None, Some(_)) => "SSL",
            (Some(_), None) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        }
    }
}

/// Reads the keys and values of a Java properties file, in order. It blocks.
///
/// # Errors
/// If the file is unreadable or malformed.
pub fn read_properties(path: &Path) -> Result<Vec<(String, String)>, SecurityError> {
    let failed = |reason: String| SecurityError::of(path.display(), reason);
    let bytes = files::read(path).map_err(|error| failed(error.to_string()))?;
    let parsed = properties::parse(&properties::decode(&bytes))
        .map_err(|bad| failed(format!("line {}: malformed \\u escape", bad.line)))?;
    Ok(parsed.into_iter().map(|property| (property.key, property.value)).collect())
}

/// Rewrites client properties for use on another machine. The result has the security keys that
/// take effect, with each store, certificate and key as PEM text, so [`Security::from_properties`]
/// reads no file for it. A Kerberos keytab remains a path.
///
/// It holds the secrets in the clear. The call blocks while it reads the files.
///
/// # Errors
/// As [`Security::from_properties`], and if the OAuth token is in a file.
pub fn inline_properties(
    properties: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, SecurityError> {
    keys::inline(properties)
}

impl Env {
    /// Secures every connection that is opened with this environment. Call it last: it wraps `net`,
    /// and draws the nonces of logins from `entropy`.
    #[must_use]
    pub fn with_security(self, Security { tls, sasl }: Security) -> Self {
        if tls.is_none() && sasl.is_none() {
            return self;
        }
        let net = SecureNet::new(&self, tls, sasl);
        Self { net: Arc::new(net), ..self }
    }
}
