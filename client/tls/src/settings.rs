//! Kafka's `ssl.*` keys, for one listener or one client. Parsing them reads no file.

use std::path::PathBuf;

use protocol::Secret;

use crate::{Error, PrincipalMapping, protocols::Suites};

pub(crate) const KEYSTORE_LOCATION: &str = "ssl.keystore.location";
pub(crate) const KEYSTORE_PASSWORD: &str = "ssl.keystore.password";
pub(crate) const KEY_PASSWORD: &str = "ssl.key.password";
pub(crate) const KEYSTORE_KEY: &str = "ssl.keystore.key";
pub(crate) const KEYSTORE_CHAIN: &str = "ssl.keystore.certificate.chain";
pub(crate) const TRUSTSTORE_LOCATION: &str = "ssl.truststore.location";
pub(crate) const TRUSTSTORE_PASSWORD: &str = "ssl.truststore.password";
pub(crate) const TRUSTSTORE_CERTIFICATES: &str = "ssl.truststore.certificates";
const MAPPING_RULES: &str = "ssl.principal.mapping.rules";

/// Every key that [`Settings::from_lookup`] reads.
pub const KEYS: &[&str] = &[
    "ssl.keystore.type",
    KEYSTORE_LOCATION,
    KEYSTORE_PASSWORD,
    KEY_PASSWORD,
    KEYSTORE_KEY,
    KEYSTORE_CHAIN,
    "ssl.truststore.type",
    TRUSTSTORE_LOCATION,
    TRUSTSTORE_PASSWORD,
    TRUSTSTORE_CERTIFICATES,
    "ssl.client.auth",
    MAPPING_RULES,
    "ssl.endpoint.identification.algorithm",
    "ssl.protocol",
    "ssl.enabled.protocols",
    "ssl.cipher.suites",
    "ssl.provider",
    "ssl.keymanager.algorithm",
    "ssl.trustmanager.algorithm",
    "ssl.engine.factory.class",
];

/// The keys that take one of a few values, in any case. The values of all but the first two select
/// behaviour that this crate has.
const CHOICES: [(&str, &[&str]); 9] = [
    ("ssl.client.auth", &["none", "requested", "required"]),
    ("ssl.protocol", &["TLSv1.3", "TLSv1.2", "TLS", "SSL", "Default"]),
    ("ssl.keystore.type", &["JKS", "PKCS12", "PEM"]),
    ("ssl.truststore.type", &["JKS", "PKCS12", "PEM"]),
    ("ssl.endpoint.identification.algorithm", &["https"]),
    ("ssl.provider", &["SunJSSE"]),
    ("ssl.keymanager.algorithm", &["SunX509", "NewSunX509", "PKIX"]),
    ("ssl.trustmanager.algorithm", &["PKIX", "SunPKIX", "SunX509", "X509", "X.509"]),
    ("ssl.engine.factory.class", &["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"]),
];

/// `ssl.client.auth`: whether a server asks its clients for a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientAuth {
    /// It does not ask.
    #[default]
    None,
    /// A client may present none. One that it presents must be valid.
    Requested,
    /// Every client must present a valid certificate.
    Required,
}

/// The source of the private key and its certificate chain.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum KeySource {
    File(PathBuf),
    Inline { key: Secret<String>, chain: Secret<String> },
}

/// The source of the trusted certificates.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum TrustSource {
    #[default]
    System,
    File(PathBuf),
    Inline(Secret<String>),
}

/// Validated TLS settings. The default is that of a client that trusts the system's roots.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    pub(crate) key_source: Option<KeySource>,
    pub(crate) keystore_password: Option<Secret<String>>,
    pub(crate) key_password: Option<Secret<String>>,
    pub(crate) trust_source: TrustSource,
    pub(crate) truststore_password: Option<Secret<String>>,
    client_auth: ClientAuth,
    principal_mapping: PrincipalMapping,
    skips_host_names: bool,
    pub(crate) server_suites: Suites,
    pub(crate) client_suites: Suites,
    warnings: Vec<Error>,
}

impl Settings {
    /// Reads [`KEYS`] through `lookup`, which returns `None` for a key that is not set. An empty
    /// value counts as unset, except that it turns off `ssl.endpoint.identification.algorithm`.
    ///
    /// # Errors
    /// The first key that cannot be honoured.
    pub fn from_lookup(lookup: impl Fn(&str) -> Option<String>) -> Result<Self, Error> {
        let get = |key: &str| {
            lookup(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
        };
        let is = |key: &str, value: &str| get(key).is_some_and(|it| it.eq_ignore_ascii_case(value));
        for (key, choices) in CHOICES {
            if let Some(value) = get(key).filter(|_| !choices.iter().any(|it| is(key, it))) {
                let reason = format!("{value:?} is not supported; use {}", choices.join(" or "));
                return Err(Error::new(key, reason));
            }
        }
        let mut warnings = Vec::new();
        let (versions, suites) = (get("ssl.enabled.protocols"), get("ssl.cipher.suites"));
        let suites =
            Suites::parse(&list(versions.as_deref()), &list(suites.as_deref()), &mut warnings)?;
        let principal_mapping = match get(MAPPING_RULES) {
            Some(rules) => PrincipalMapping::parse(&rules)
                .map_err(|reason| Error::new(MAPPING_RULES, reason))?,
            None => PrincipalMapping::default(),
        };
        Ok(Self {
            key_source: key_source(&get)?,
            keystore_password: get(KEYSTORE_PASSWORD).map(Secret::new),
            key_password: get(KEY_PASSWORD).map(Secret::new),
            trust_source: trust_source(&get)?,
            truststore_password: get(TRUSTSTORE_PASSWORD).map(Secret::new),
            client_auth: match get("ssl.client.auth") {
                _ if is("ssl.client.auth", "required") => ClientAuth::Required,
                _ if is("ssl.client.auth", "requested") => ClientAuth::Requested,
                _ => ClientAuth::None,
            },
            principal_mapping,
            skips_host_names: lookup("ssl.endpoint.identification.algorithm")
                .is_some_and(|algorithm| algorithm.trim().is_empty()),
            client_suites: match is("ssl.protocol", "TLSv1.2") {
                true => suites.preferably_tls12(),
                false => suites.clone(),
            },
            server_suites: suites,
            warnings,
        })
    }

    /// The parts of values that have no effect, such as an obsolete TLS version.
    #[must_use]
    pub fn warnings(&self) -> &[Error] {
        &self.warnings
    }

    /// `ssl.client.auth`.
    #[must_use]
    pub fn client_auth(&self) -> ClientAuth {
        self.client_auth
    }

    /// `ssl.principal.mapping.rules`.
    #[must_use]
    pub fn principal_mapping(&self) -> &PrincipalMapping {
        &self.principal_mapping
    }

    /// Whether a client checks that the server's certificate names the host.
    #[must_use]
    pub fn verifies_host_names(&self) -> bool {
        !self.skips_host_names
    }

    /// Whether a private key is configured.
    #[must_use]
    pub fn has_key_store(&self) -> bool {
        self.key_source.is_some()
    }

    /// Whether trusted certificates are configured. If not, the system's are trusted.
    #[must_use]
    pub fn has_trust_store(&self) -> bool {
        self.trust_source != TrustSource::System
    }

    /// The key that holds or names the own certificate.
    #[must_use]
    pub fn certificate_key(&self) -> &'static str {
        match self.key_source {
            Some(KeySource::Inline { .. }) => KEYSTORE_CHAIN,
            _ => KEYSTORE_LOCATION,
        }
    }
}

fn list(value: Option<&str>) -> Vec<&str> {
    value.unwrap_or_default().split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
}

fn key_source(get: &impl Fn(&str) -> Option<String>) -> Result<Option<KeySource>, Error> {
    match (get(KEYSTORE_LOCATION), get(KEYSTORE_KEY), get(KEYSTORE_CHAIN)) {
        (None, None, None) => Ok(None),
        (Some(path), None, None) => Ok(Some(KeySource::File(file(KEYSTORE_LOCATION, path)?))),
        (None, Some(key), Some(chain)) => {
            Ok(Some(KeySource::Inline { key: Secret::new(key), chain: Secret::new(chain) }))
        }
        (Some(_), ..) => Err(Error::new(
            KEYSTORE_LOCATION,
            format!("set either this key, or {KEYSTORE_KEY} and {KEYSTORE_CHAIN}"),
        )),
        (None, Some(_), None) => {
            Err(Error::new(KEYSTORE_KEY, format!("also set {KEYSTORE_CHAIN}")))
        }
        (None, None, Some(_)) => {
            Err(Error::new(KEYSTORE_CHAIN, format!("also set {KEYSTORE_KEY}")))
        }
    }
}

fn trust_source(get: &impl Fn(&str) -> Option<String>) -> Result<TrustSource, Error> {
    match (get(TRUSTSTORE_LOCATION), get(TRUSTSTORE_CERTIFICATES)) {
        // Trusting the system's roots instead would admit far more peers than intended.
        (None, None) if get(TRUSTSTORE_PASSWORD).is_some() => {
            Err(Error::new(TRUSTSTORE_PASSWORD, format!("also set {TRUSTSTORE_LOCATION}")))
        }
        (None, None) => Ok(TrustSource::System),
        (Some(path), None) => Ok(TrustSource::File(file(TRUSTSTORE_LOCATION, path)?)),
        (None, Some(certificates)) => Ok(TrustSource::Inline(Secret::new(certificates))),
        (Some(_), Some(_)) => Err(Error::new(
            TRUSTSTORE_LOCATION,
            format!("set either this key or {TRUSTSTORE_CERTIFICATES}"),
        )),
    }
}

/// Refuses PEM text in place of a path, because errors quote paths.
fn file(key: &'static str, path: String) -> Result<PathBuf, Error> {
    match path.contains("-----BEGIN") {
        true => Err(Error::new(key, "the value is PEM text; this key takes the path of a file")),
        false => Ok(path.into()),
    }
}
