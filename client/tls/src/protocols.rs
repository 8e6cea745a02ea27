//! TLS versions and cipher suites, by their Java names.
//!
//! Both settings list the allowed values, so using only the part that rustls implements honours
//! them. A list of which nothing remains is an error.

use std::sync::{Arc, LazyLock};

use rustls::{
    SupportedCipherSuite, SupportedProtocolVersion, Tls12CipherSuite,
    crypto::{CipherSuiteCommon, CryptoProvider, aws_lc_rs},
    version::{TLS12, TLS13},
};

use crate::Error;

const ENABLED_PROTOCOLS: &str = "ssl.enabled.protocols";
const CIPHER_SUITES: &str = "ssl.cipher.suites";

/// The versions that Java can name and rustls does not implement.
const OBSOLETE: [&str; 4] = ["TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello"];

/// The records that one side of a TLS 1.2 connection may send. That version cannot change its keys, so
/// rustls then closes the connection. Its own limit for AES-GCM, 2^24, takes a busy client half an
/// hour, and Java has none. At this one, an attacker's advantage stays below 2^-44.
const TLS12_RECORDS_MAX: u64 = 1 << 32;

/// The supported suites, in order of preference.
static SUITES: LazyLock<Vec<SupportedCipherSuite>> = LazyLock::new(|| {
    let with_limit = |suite: &SupportedCipherSuite| match *suite {
        SupportedCipherSuite::Tls12(old) => {
            let confidentiality_limit = old.common.confidentiality_limit.max(TLS12_RECORDS_MAX);
            let common = CipherSuiteCommon { confidentiality_limit, ..old.common };
            SupportedCipherSuite::Tls12(Box::leak(Box::new(Tls12CipherSuite { common, ..*old })))
        }
        newer => newer,
    };
    aws_lc_rs::DEFAULT_CIPHER_SUITES.iter().map(with_limit).collect()
});

/// The cryptography of all TLS connections.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// The enabled cipher suites, in order of preference. They imply the enabled versions.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Suites(Vec<SupportedCipherSuite>);

impl Default for Suites {
    fn default() -> Self {
        Self(SUITES.clone())
    }
}

impl Suites {
    /// An empty list allows every value.
    pub(crate) fn parse(
        versions: &[&str],
        suites: &[&str],
        warnings: &mut Vec<Error>,
    ) -> Result<Self, Error> {
        let mut enabled = named_suites(suites, warnings)?;
        let mut known = Vec::new();
        for &name in versions {
            match name {
                "TLSv1.2" => known.push(&TLS12),
                "TLSv1.3" => known.push(&TLS13),
                _ if OBSOLETE.contains(&name) => warnings.push(Error::new(
                    ENABLED_PROTOCOLS,
                    format!("{name} is obsolete and stays disabled"),
                )),
                _ => {
                    let reason = format!("{name:?} is not a TLS version; use TLSv1.2 or TLSv1.3");
                    return Err(Error::new(ENABLED_PROTOCOLS, reason));
                }
            }
        }
        if !versions.is_empty() && known.is_empty() {
            let reason = "only TLSv1.2 and TLSv1.3 are supported; list at least one of them";
            return Err(Error::new(ENABLED_PROTOCOLS, reason));
        }
        enabled.retain(|suite| versions.is_empty() || known.contains(&suite.version()));
        if enabled.is_empty() {
            let reason = format!("no listed suite belongs to a version in {ENABLED_PROTOCOLS}");
            return Err(Error::new(CIPHER_SUITES, reason));
        }
        Ok(Self(enabled))
    }

    /// The suites of TLS 1.2, or all if there is none.
    pub(crate) fn preferably_tls12(&self) -> Self {
        let older: Vec<_> = self.0.iter().copied().filter(|it| it.version() == &TLS12).collect();
        if older.is_empty() { self.clone() } else { Self(older) }
    }

    pub(crate) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let is_enabled = |version: &&_| self.0.iter().any(|suite| suite.version() == *version);
        [&TLS13, &TLS12].into_iter().filter(is_enabled).collect()
    }

    pub(crate) fn provider(&self) -> Arc<CryptoProvider> {
        Arc::new(CryptoProvider { cipher_suites: self.0.clone(), ..aws_lc_rs::default_provider() })
    }
}

fn named_suites(
    names: &[&str],
    warnings: &mut Vec<Error>,
) -> Result<Vec<SupportedCipherSuite>, Error> {
    let Suites(all) = Suites::default();
    if names.is_empty() {
        return Ok(all);
    }
    let (mut found, mut unsupported) = (Vec::new(), Vec::new());
    for &name in names {
        match all.iter().find(|suite| java_name(suite) == name) {
            Some(suite) => found.push(*suite),
            None => unsupported.push(name),
        }
    }
    let is_misspelled = |name: &&str| !name.starts_with("TLS_") && !name.starts_with("SSL_");
    if found.is_empty() || unsupported.iter().any(is_misspelled) {
        let supported: Vec<String> = all.iter().map(java_name).collect();
        let reason =
            format!("{unsupported:?} can't be used; choose among {}", supported.join(", "));
        return Err(Error::new(CIPHER_SUITES, reason));
    }
    if !unsupported.is_empty() {
        let reason = format!("{unsupported:?} are not supported and stay disabled");
        warnings.push(Error::new(CIPHER_SUITES, reason));
    }
    Ok(found)
}

/// The IANA name, which Java uses. rustls writes `TLS13_` for the suites of TLS 1.3.
fn java_name(suite: &SupportedCipherSuite) -> String {
    suite.suite().as_str().unwrap_or_default().replacen("TLS13_", "TLS_", 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls12_connection_outlasts_the_default_limit_of_aes_gcm() {
        let provider = Suites::parse(&["TLSv1.2"], &[], &mut Vec::new()).unwrap().provider();
        let limits = provider.cipher_suites.iter().map(|suite| match suite {
            SupportedCipherSuite::Tls12(suite) => suite.common.confidentiality_limit,
            SupportedCipherSuite::Tls13(_) => 0,
        });
        assert_eq!(limits.min(), Some(TLS12_RECORDS_MAX));
    }
}
