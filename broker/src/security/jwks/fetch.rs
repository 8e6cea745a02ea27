//! Reads a JWKS from a file or a URL. It blocks, so it runs on the blocking pool, and never in a
//! simulation.

use std::time::Duration;

use sasl::jwt::KeySet;
use ureq::{
    Agent,
    tls::{Certificate, RootCerts, TlsConfig},
};

use crate::config::{JwksSource, OAuthSettings, read_text};

/// The time limit of a whole fetch, from the name lookup to the last byte.
const FETCH_TIME_MAX: Duration = Duration::from_secs(10);

/// The size limit of a response.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

const REDIRECTS_MAX: u32 = 3;

pub(super) fn key_set(settings: &OAuthSettings) -> Result<KeySet, String> {
    let json = match &settings.jwks {
        JwksSource::File(path) => {
            read_text(path).map_err(|error| format!("{}: {error}", path.display()))?.into_bytes()
        }
        JwksSource::Url { url, is_https } => {
            let roots = if *is_https { trusted_certificates(settings)? } else { Vec::new() };
            get(url.expose(), *is_https, &roots).map_err(|error| match error {
                // These quote a URL, which may hold a secret.
                ureq::Error::BadUri(_) => "the URL is invalid".to_owned(),
                ureq::Error::RequireHttpsOnly(_) => "it redirects from https to http".to_owned(),
                error => error.to_string(),
            })?
        }
    };
    KeySet::parse(&json).map_err(|error| error.to_string())
}

fn get(url: &str, is_https: bool, roots: &[Certificate<'static>]) -> Result<Vec<u8>, ureq::Error> {
    let tls_config = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(tls::provider())
        .root_certs(RootCerts::new_with_certs(roots))
        .build();
    let config = Agent::config_builder()
        .tls_config(tls_config)
        .https_only(is_https)
        // Like Java, and unlike ureq's default, no proxy from the environment.
        .proxy(None)
        .max_redirects(REDIRECTS_MAX)
        .timeout_global(Some(FETCH_TIME_MAX))
        .build();
    let mut response = config.new_agent().get(url).call()?;
    response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec()
}

/// The configured trust store, and the system's authorities: a listener's trust store usually has
/// only a private authority, and the provider a public certificate.
fn trusted_certificates(settings: &OAuthSettings) -> Result<Vec<Certificate<'static>>, String> {
    let lookup = |key: &str| settings.trust_store.get(key).map(|value| value.expose().clone());
    let configured = tls::Settings::from_lookup(lookup).map_err(|error| error.to_string())?;
    let mut all = tls::trusted_certificates(&configured).map_err(|error| error.to_string())?;
    if configured.has_trust_store() {
        all.extend(tls::trusted_certificates(&tls::Settings::default()).unwrap_or_default());
    }
    Ok(all.iter().map(|der| Certificate::from_der(der).to_owned()).collect())
}
