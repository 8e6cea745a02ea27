//! The registry's URLs, login and TLS settings. No error quotes a URL, which may hold a password.

use std::fmt;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use percent_encoding::percent_decode_str;
use protocol::Secret;
use ureq::http::Uri;

use crate::Error;

const URL: &str = "url";
const USER_INFO: &str = "basic.auth.user.info";
const TOKEN: &str = "bearer.auth.token";

/// Validated settings. They display as the URLs without their user info.
#[derive(Clone, Debug, PartialEq)]
pub struct RegistrySettings {
    prefix: String,
    /// At least one.
    pub(super) servers: Vec<Server>,
    tls: tls::Settings,
}

impl Eq for RegistrySettings {}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Server {
    /// Without user info, and without a slash at the end.
    pub(super) url: String,
    pub(super) login: Option<Login>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Login {
    pub(super) scheme: &'static str,
    /// The rest of the `Authorization` header.
    pub(super) credentials: Secret<String>,
    /// The password or the token.
    pub(super) secret: Secret<String>,
}

impl RegistrySettings {
    /// Reads `url`, `basic.auth.user.info`, `bearer.auth.token` and Kafka's `ssl.*` keys through
    /// `lookup`. `None` without a URL. `prefix` only goes before the keys that an error names.
    ///
    /// # Errors
    /// The first key that cannot be honoured.
    pub fn from_lookup(
        prefix: &str,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, Error> {
        Self::read(prefix, &lookup).map_err(|error| Error::Setting(format!("{prefix}{error}")))
    }

    fn read(prefix: &str, lookup: &dyn Fn(&str) -> Option<String>) -> Result<Option<Self>, String> {
        let get = |key| lookup(key).map(|it| it.trim().to_owned()).filter(|it| !it.is_empty());
        let Some(urls) = get(URL) else { return Ok(None) };
        let login = match (get(USER_INFO), get(TOKEN)) {
            (None, None) => None,
            (Some(info), None) if info.contains(':') => Some(Login::basic(&info)),
            (Some(_), None) => return Err(format!("{USER_INFO}: write it as USER:PASSWORD")),
            (None, Some(token)) if token.bytes().all(|it| it.is_ascii_graphic()) => {
                let secret = Secret::new(token);
                Some(Login { scheme: "Bearer", credentials: secret.clone(), secret })
            }
            (None, Some(_)) => {
                return Err(format!("{TOKEN}: give only the token, in ASCII and without spaces"));
            }
            (Some(_), Some(_)) => {
                return Err(format!("{TOKEN}: set this or {USER_INFO}, not both"));
            }
        };
        let servers = urls.split(',').map(|url| Server::parse(url.trim(), login.as_ref()));
        let servers = servers.collect::<Result<_, _>>().map_err(|it| format!("{URL}: {it}"))?;
        let tls = tls::Settings::from_lookup(lookup).map_err(|error| error.to_string())?;
        Ok(Some(Self { prefix: prefix.to_owned(), servers, tls }))
    }

    /// Loads the stores. Plain HTTP also works on a machine without trusted certificates.
    pub(super) fn connector(&self) -> Result<Option<tls::Connector>, Error> {
        let has_https = self.servers.iter().any(|server| server.url.starts_with("https:"));
        let is_needed = has_https || self.tls.has_key_store() || self.tls.has_trust_store();
        let connector = is_needed.then(|| tls::Connector::new(&self.tls)).transpose();
        connector.map_err(|error| Error::Setting(format!("{}{error}", self.prefix)))
    }
}

impl fmt::Display for RegistrySettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let urls: Vec<_> = self.servers.iter().map(|server| server.url.as_str()).collect();
        f.write_str(&urls.join(","))
    }
}

impl Server {
    /// The URL's own user info replaces `login`.
    fn parse(url: &str, login: Option<&Login>) -> Result<Self, &'static str> {
        const FORM: &str = "write each URL as http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH], with \
                            percent-encoding for any of ,/?# in the user or the password";
        let (scheme, rest) = url.split_once("://").ok_or(FORM)?;
        let (login, rest) = match rest.rsplit_once('@') {
            Some((info, _)) if info.contains(['/', '?', '#']) => return Err(FORM),
            Some((info, rest)) => {
                (Some(Login::basic(&percent_decode_str(info).decode_utf8_lossy())), rest)
            }
            None => (login.cloned(), rest),
        };
        let url = format!("{}://{}", scheme.to_ascii_lowercase(), rest.trim_end_matches('/'));
        let uri: Uri = url.parse().map_err(|_| FORM)?;
        let (authority, host) = uri.authority().zip(uri.host()).ok_or(FORM)?;
        let is_valid = matches!(uri.scheme_str(), Some("http" | "https"))
            && !host.is_empty()
            && (authority.as_str() == host || uri.port_u16().is_some())
            && !url.contains(['?', '#']);
        is_valid.then_some(Self { url, login }).ok_or(FORM)
    }
}

impl Login {
    fn basic(info: &str) -> Self {
        let (user, password) = info.split_once(':').unwrap_or((info, ""));
        Self {
            scheme: "Basic",
            credentials: Secret::new(STANDARD.encode(format!("{user}:{password}"))),
            secret: Secret::new(if password.is_empty() { user } else { password }.to_owned()),
        }
    }
}
