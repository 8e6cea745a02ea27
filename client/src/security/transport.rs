//! A client's TLS settings: the authorities that it trusts, and its own certificate.

use std::{collections::BTreeMap, path::Path};

use protocol::Secret;

use super::SecurityError;

/// Loaded TLS settings. Clones share them.
#[derive(Clone, Debug)]
pub struct Tls(pub(crate) tls::Connector);

impl Tls {
    /// Starts from the defaults: the system's authorities, host name verification, and no
    /// certificate of the client's own.
    pub fn builder() -> TlsBuilder {
        TlsBuilder::default()
    }
}

/// For Ottla's nodes, whose certificates are reloaded in place.
#[doc(hidden)]
impl From<tls::Connector> for Tls {
    fn from(connector: tls::Connector) -> Self {
        Self(connector)
    }
}

/// Collects TLS settings. The errors of [`TlsBuilder::build`] name them by Kafka's `ssl.*` keys.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct TlsBuilder {
    settings: BTreeMap<String, Secret<String>>,
}

impl TlsBuilder {
    /// Trusts only the authorities in this PEM text.
    pub fn trust_pem(self, certificates: impl Into<String>) -> Self {
        self.without("ssl.truststore.")
            .set("ssl.truststore.type", "PEM")
            .set("ssl.truststore.certificates", certificates)
    }

    /// Trusts only the authorities in this PEM file.
    pub fn trust_file(self, path: impl AsRef<Path>) -> Self {
        self.without("ssl.truststore.")
            .set("ssl.truststore.type", "PEM")
            .set("ssl.truststore.location", path.as_ref().to_string_lossy())
    }

    /// Trusts only the authorities in this PKCS12 or JKS file.
    pub fn trust_store(self, path: impl AsRef<Path>, password: impl Into<String>) -> Self {
        self.without("ssl.truststore.")
            .set("ssl.truststore.location", path.as_ref().to_string_lossy())
            .set("ssl.truststore.password", password)
    }

    /// Presents this certificate chain, for mutual TLS. Both texts are PEM.
    pub fn identity_pem(self, chain: impl Into<String>, key: impl Into<String>) -> Self {
        self.without("ssl.keystore.")
            .set("ssl.keystore.type", "PEM")
            .set("ssl.keystore.certificate.chain", chain)
            .set("ssl.keystore.key", key)
    }

    /// Presents the certificate chain of a PEM file that also has the key, for mutual TLS.
    pub fn identity_file(self, path: impl AsRef<Path>) -> Self {
        self.without("ssl.keystore.")
            .set("ssl.keystore.type", "PEM")
            .set("ssl.keystore.location", path.as_ref().to_string_lossy())
    }

    /// Presents the certificate chain of a PKCS12 or JKS file, for mutual TLS.
    pub fn identity_store(self, path: impl AsRef<Path>, password: impl Into<String>) -> Self {
        self.without("ssl.keystore.")
            .set("ssl.keystore.location", path.as_ref().to_string_lossy())
            .set("ssl.keystore.password", password)
    }

    /// Sets the password of an encrypted PEM key, or of a key in a JKS file.
    pub fn key_password(self, password: impl Into<String>) -> Self {
        self.set("ssl.key.password", password)
    }

    /// Accepts a trusted certificate whatever host it names. Anyone who has a certificate from a
    /// trusted authority can then pose as a broker.
    pub fn without_host_name_verification(self) -> Self {
        self.set("ssl.endpoint.identification.algorithm", "")
    }

    /// Loads the certificates and the key. It blocks while it reads their files.
    ///
    /// # Errors
    /// If a file is unreadable, a password is wrong, or a certificate or key is unusable.
    pub fn build(self) -> Result<Tls, SecurityError> {
        self.load(tls::Connector::new).map(Tls)
    }

    /// Reads the stores, and returns the properties that hold them as PEM text.
    pub(super) fn inline_stores(&self) -> Result<Vec<(String, String)>, SecurityError> {
        let properties = self.load(|it| tls::Stores::load(it)?.to_client_properties())?;
        Ok(properties.iter().map(|(key, pem)| ((*key).to_owned(), pem.expose().clone())).collect())
    }

    fn load<T>(
        &self,
        load: impl FnOnce(&tls::Settings) -> Result<T, tls::Error>,
    ) -> Result<T, SecurityError> {
        let lookup = |key: &str| self.settings.get(key).map(|value| value.expose().clone());
        let loaded = tls::Settings::from_lookup(lookup).and_then(|settings| load(&settings));
        loaded.map_err(|error| SecurityError(error.to_string()))
    }

    pub(super) fn set(mut self, key: &str, value: impl Into<String>) -> Self {
        self.settings.insert(key.to_owned(), Secret::new(value.into()));
        self
    }

    fn without(mut self, prefix: &str) -> Self {
        self.settings.retain(|key, _| !key.starts_with(prefix));
        self
    }
}
