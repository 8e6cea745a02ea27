//! Reads a JWKS from a file or a URL. It blocks, so it runs on the blocking pool, and never in a
//! simulation.

use std::{collections::BTreeMap, time::Duration};

use protocol::Secret;
use sasl::jwt::KeySet;
use ureq::Agent;

use crate::config::{JwksSource, OAuthSettings, read_text};

/// The time limit of a whole fetch, from the name lookup to the last byte.
const FETCH_TIME_MAX: Duration = Duration::from_secs(10);

/// The size limit of a response.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

const REDIRECTS_MAX: u32 = 3;

/// The reason why a fetch has failed.
#[derive(Debug)]
pub(super) enum FetchError {
    /// A setting or a file of this node is wrong.
    Unusable(String),
    /// The identity provider has failed, and may recover.
    Unavailable(String),
}

pub(super) fn key_set(settings: &OAuthSettings) -> Result<KeySet, FetchError> {
    use FetchError::{Unavailable, Unusable};
    match &settings.jwks {
        JwksSource::File(path) => {
            let json =
                read_text(path).map_err(|it| Unusable(format!("{}: {it}", path.display())))?;
            KeySet::parse(json.as_bytes()).map_err(|error| Unusable(error.to_string()))
        }
        JwksSource::Url { url, is_https } => {
            let connector = match connector(settings) {
                Err(error) if *is_https => return Err(Unusable(error.to_string())),
                // An http URL needs it only if it redirects to https.
                connector => connector.ok(),
            };
            let json = get(url.expose(), *is_https, connector).map_err(|error| match error {
                // These quote a URL, which may hold a secret.
                ureq::Error::BadUri(_) | ureq::Error::Http(_) => {
                    Unusable("the URL is invalid".into())
                }
                ureq::Error::RequireHttpsOnly(_) => {
                    Unavailable("it redirects from https to http".into())
                }
                error => Unavailable(error.to_string()),
            })?;
            KeySet::parse(&json).map_err(|error| Unavailable(error.to_string()))
        }
    }
}

fn get(
    url: &str,
    is_https: bool,
    connector: Option<tls::Connector>,
) -> Result<Vec<u8>, ureq::Error> {
    let config = Agent::config_builder()
        .https_only(is_https)
        // Like Java, and unlike ureq's default, no proxy from the environment.
        .proxy(None)
        .max_redirects(REDIRECTS_MAX)
        .timeout_global(Some(FETCH_TIME_MAX))
        .build();
    let agent = tls::http_agent(config, connector);
    agent.get(url).call()?.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec()
}

/// Trusts the configured trust store and the default one: a listener's trust store usually has only a
/// private authority, and the provider a public certificate.
fn connector(settings: &OAuthSettings) -> Result<tls::Connector, tls::Error> {
    let load = |keys: &BTreeMap<&str, Secret<String>>| {
        let lookup = |key: &str| keys.get(key).map(|value| value.expose().clone());
        tls::Stores::load(&tls::Settings::from_lookup(lookup)?)
    };
    let (own, default) = (load(&settings.trust_store)?, load(&settings.default_trust)?);
    let stores = match own.trusted_certificates() {
        [] => default,
        _ => own.trusting_also(&default),
    };
    tls::Connector::with_stores(&tls::Settings::default(), &stores)
}
