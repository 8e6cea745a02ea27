//! Identifies the client of the admin port or the registry, by HTTP Basic (RFC 7617), an OAuth token or its TLS certificate.
//!
//! A password is checked against the PLAIN and SCRAM users of the node's listeners. A browser sends it
//! with every request, so a SCRAM password is derived once, and then recognized for as long as the
//! user's credential stays the same. There is no session that could outlive a revocation.

mod limiter;

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use base::{
    config::SecurityProtocol,
    network::ListenerKind,
    runtime::blocking,
    security::{FailedLogin, Principal, acl_fence},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use hyper::{
    StatusCode,
    header::{AUTHORIZATION, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE},
};
use metadata::BrokerRegistration;
use protocol::{Secret, sync::Mutex};
use sasl::scram::{self, Algorithm, Credential};
use tokio::time::Instant;

use self::limiter::Limiter;
use super::{
    http::{self, Request, Response},
    viewer::Viewer,
};
use crate::api::Broker;

/// The limit on the users whose passwords are recognized without a derivation.
const VERIFIED_MAX: usize = 1024;

/// The feature in the registration of a broker whose clients must log in.
pub(crate) const LOGIN_FEATURE: &str = "ottla.login";

/// The reason that a request has no user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LoginError {
    #[error(
        "log in as a PLAIN or SCRAM user of this node, with an OAuth token, or with a client \
         certificate; if it has none of these, see docs/operate/console.md#access"
    )]
    Missing,
    #[error("{}", acl_fence::REASON)]
    AclsIgnored,
    /// One text for an unknown user and for a wrong password.
    #[error("invalid user name or password")]
    Invalid,
    #[error(
        "a password is accepted only over HTTPS or from a loopback address; enable TLS on the \
         admin port, or use an SSH tunnel or a port forward"
    )]
    Unencrypted,
    #[error("too many logins; try again in a second")]
    TooMany,
    #[cfg_attr(not(feature = "cli"), allow(dead_code, reason = "only the console has actions"))]
    #[error("to change users, ACLs or quotas, log in as a PLAIN or SCRAM user of this node")]
    NoPassword,
    #[cfg_attr(not(feature = "cli"), allow(dead_code, reason = "only the console has actions"))]
    #[error(
        "this node is only a controller, and cannot check the login that the brokers demand; \
         change users, ACLs and quotas in a broker's console"
    )]
    NotBroker,
}

impl LoginError {
    pub(super) fn response(self) -> Response {
        let challenge = (WWW_AUTHENTICATE, "Basic realm=\"Ottla\", charset=\"UTF-8\"");
        let (status, header) = match self {
            Self::Missing | Self::Invalid | Self::NoPassword => {
                (StatusCode::UNAUTHORIZED, Some(challenge))
            }
            // Without a challenge, a browser does not prompt for a password that it would expose.
            Self::Unencrypted | Self::NotBroker => (StatusCode::FORBIDDEN, None),
            Self::AclsIgnored => (StatusCode::SERVICE_UNAVAILABLE, None),
            Self::TooMany => (StatusCode::TOO_MANY_REQUESTS, Some((RETRY_AFTER, "1"))),
        };
        let mut response = http::text(status, &self.to_string());
        if let Some((name, value)) = header {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }
}

pub(super) struct Logins {
    broker: Arc<Broker>,
    limiter: Mutex<Limiter>,
    /// Each user's last valid password, as an HMAC with the stored key that it matched.
    verified: Mutex<BTreeMap<String, Secret<Bytes>>>,
}

impl Logins {
    pub(super) fn new(broker: Arc<Broker>) -> Self {
        Self { broker, limiter: Mutex::default(), verified: Mutex::default() }
    }

    /// The viewer of metrics and probes: the request's user, or else `User:ANONYMOUS`. Credentials
    /// are ignored where they would change nothing.
    pub(super) async fn viewer(&self, request: &Request) -> Result<Viewer, LoginError> {
        let stranger = || Viewer::stranger(Arc::clone(&self.broker), request.peer.ip());
        if self.check_serving().is_err() {
            return Ok(stranger());
        }

        let has_authorizer = self.broker.authorizer.is_enabled();
        if !has_authorizer && !self.requires_login() {
            return Ok(self.viewer_as(Principal::anonymous(), request));
        }
        Ok(match self.identify(request).await? {
            Some(principal) => self.viewer_as(principal, request),
            None if has_authorizer => self.viewer_as(Principal::anonymous(), request),
            None => stranger(),
        })
    }

    /// The viewer of the console. It must have logged in if there is an authorizer, or if clients need
    /// a login and no key has opened this part of the console to all.
    #[cfg(feature = "cli")]
    pub(super) async fn user(&self, request: &Request) -> Result<Viewer, LoginError> {
        self.check_serving()?;

        let config = &self.broker.config;
        let is_opened = match request.head.uri.path() {
            _ if config.admin_requires_login.is_some() => false,
            "/api/records" => config.console.records_access == base::config::RecordsAccess::All,
            _ if request.head.method.is_safe() => config.console.is_open(),
            _ => config.console.actions_access == base::config::RecordsAccess::All,
        };
        if !self.broker.authorizer.is_enabled() && (is_opened || !self.requires_login()) {
            return Ok(self.viewer_as(Principal::anonymous(), request));
        }
        Ok(self.viewer_as(self.require(request).await?, request))
    }

    /// Whether the admin port needs a login, apart from any ACL. A node that is only a controller
    /// shows the brokers' data, so their listeners count too.
    fn requires_login(&self) -> bool {
        let Broker { config, controller, .. } = &*self.broker;
        let by_brokers = || {
            let dedicated = controller.as_ref().filter(|_| !config.roles.broker);
            dedicated.is_some_and(|own| own.image().brokers().iter().any(requires_login))
        };
        config.admin_requires_login.unwrap_or_else(|| config.requires_login() || by_brokers())
    }

    /// Fails while the node refuses clients, because it would ignore the cluster's ACLs.
    pub(super) fn check_serving(&self) -> Result<(), LoginError> {
        match self.broker.refuses_clients(listener_kind(&self.broker)) {
            true => Err(LoginError::AclsIgnored),
            false => Ok(()),
        }
    }

    /// Like [`Self::user`], for a change of users, ACLs or quotas. A new password is a way into the
    /// cluster, so unless the change needs an ACL, it needs the login that a Kafka client needs.
    #[cfg(feature = "cli")]
    pub(super) async fn security_admin(&self, request: &Request) -> Result<Viewer, LoginError> {
        self.check_serving()?;

        let config = &self.broker.config;
        let needs_acl = config.authorizer.as_ref().is_some_and(|acls| !acls.allows_without_acls);
        if !needs_acl && !config.roles.broker {
            return Err(LoginError::NotBroker);
        }
        if needs_acl || !config.requires_login() {
            return self.user(request).await;
        }

        // A certificate that the admin port trusts is no login on a listener with SASL.
        let needs_password = !config.sasl.listeners.is_empty();
        if needs_password && !request.head.headers.contains_key(AUTHORIZATION) {
            let error =
                if is_private(request) { LoginError::NoPassword } else { LoginError::Unencrypted };
            return Err(error);
        }
        Ok(self.viewer_as(self.require(request).await?, request))
    }

    /// The request's user, who must have logged in.
    pub(super) async fn require(&self, request: &Request) -> Result<Principal, LoginError> {
        let missing =
            if is_private(request) { LoginError::Missing } else { LoginError::Unencrypted };
        self.identify(request).await?.ok_or(missing)
    }

    /// Checks a token by the rules of the listeners that have OAUTHBEARER.
    async fn check_bearer(&self, host: IpAddr, token: &str) -> Result<Principal, LoginError> {
        if !self.limiter.lock().begin_attempt(host, Instant::now()) {
            return Err(LoginError::TooMany);
        }
        let listeners: Vec<_> = self
            .broker
            .authenticator
            .listeners()
            .filter_map(|(_, it)| it.settings.oauth.as_ref().zip(it.jwks.as_ref()))
            .collect();
        for (oauth, jwks) in listeners {
            let validate = || {
                oauth.rules.validate(
                    token,
                    &jwks.keys().unwrap_or_default(),
                    self.broker.env.clock.now(),
                )
            };
            let mut result = validate();
            if result.is_err() {
                // The issuer may have a new key.
                jwks.refresh_for_unknown_key().await;
                result = validate();
            }
            if let Ok(identity) = result {
                self.limiter.lock().succeeded(host);
                return Ok(Principal::user(&identity.name));
            }
        }
        Err(LoginError::Invalid)
    }

    fn viewer_as(&self, principal: Principal, request: &Request) -> Viewer {
        Viewer::new(Arc::clone(&self.broker), principal, request.peer.ip())
    }

    /// A password wins over a certificate, which may be that of a proxy.
    async fn identify(&self, request: &Request) -> Result<Option<Principal>, LoginError> {
        let Some(header) = request.head.headers.get(AUTHORIZATION) else {
            return Ok(request.principal.clone());
        };
        let (host, basic) = (request.peer.ip(), parse_basic(header.as_bytes()));
        let bearer = request
            .header(&AUTHORIZATION)
            .and_then(|it| it.split_once(' '))
            .filter(|it| it.0.eq_ignore_ascii_case("bearer"));
        let checked = match (&basic, bearer) {
            _ if !is_private(request) => Err(LoginError::Unencrypted),
            (Some((name, password)), _) => self.check(host, name, password).await,
            (_, Some((_, token))) => self.check_bearer(host, token.trim()).await,
            _ => Err(LoginError::Invalid),
        };
        if let Err(reason) = &checked {
            let user = basic.as_ref().map(|(name, _)| name.as_str());
            let login = FailedLogin {
                listener: "admin",
                host,
                mechanism: bearer.map_or("Basic", |_| "Bearer"),
                user,
                reason,
            };
            self.broker.audit.login_failed(&login);
        }
        checked.map(Some)
    }

    async fn check(
        &self,
        host: IpAddr,
        name: &str,
        password: &Secret<String>,
    ) -> Result<Principal, LoginError> {
        // The limit precedes every comparison: otherwise a refusal would mean "wrong password", and
        // guesses would be unlimited.
        if !self.limiter.lock().begin_attempt(host, Instant::now()) {
            return Err(LoginError::TooMany);
        }
        let stored = self.scram_credentials(name);
        let mut listeners = self.broker.config.sasl.listeners.values();
        let is_plain = listeners.any(|it| it.plain_users.verify(name, password.expose()).is_ok());
        let is_valid = is_plain
            || self.is_verified(name, password, &stored)
            || self.derive(name, password, stored).await?;
        if !is_valid {
            return Err(LoginError::Invalid);
        }
        self.limiter.lock().succeeded(host);
        Ok(Principal::user(name))
    }

    /// The user's credential, if any, for each SCRAM mechanism that a listener enables.
    fn scram_credentials(&self, name: &str) -> Vec<(Algorithm, Option<Credential>)> {
        let logins = self.broker.stored_logins(listener_kind(&self.broker));
        let enabled = Algorithm::ALL.into_iter().filter(|algorithm| {
            let mut listeners = self.broker.config.sasl.listeners.values();
            listeners.any(|listener| listener.mechanisms.contains_key(&algorithm.mechanism()))
        });
        enabled.map(|algorithm| (algorithm, logins.scram_credential(algorithm, name))).collect()
    }

    fn is_verified(
        &self,
        name: &str,
        password: &Secret<String>,
        stored: &[(Algorithm, Option<Credential>)],
    ) -> bool {
        let Some(known) = self.verified.lock().get(name).cloned() else { return false };
        let mut credentials = stored.iter().filter_map(|(_, credential)| credential.as_ref());
        credentials.any(|credential| fingerprint(credential, password) == known)
    }

    /// Checks a password against SCRAM credentials, on the blocking pool.
    async fn derive(
        &self,
        name: &str,
        password: &Secret<String>,
        stored: Vec<(Algorithm, Option<Credential>)>,
    ) -> Result<bool, LoginError> {
        if stored.is_empty() {
            return Ok(false);
        }
        if !self.limiter.lock().begin_derivation(Instant::now()) {
            return Err(LoginError::TooMany);
        }
        let password = password.clone();
        let derived = blocking::spawn(move || {
            let found = stored.into_iter().find_map(|it| matching(it, &password));
            found.map(|credential| fingerprint(&credential, &password))
        });
        let Ok(Some(fingerprint)) = derived.await else { return Ok(false) };
        let mut verified = self.verified.lock();
        if verified.len() >= VERIFIED_MAX {
            verified.pop_first();
        }
        verified.insert(name.to_owned(), fingerprint);
        Ok(true)
    }
}

/// The role whose metadata the admin port uses.
pub(super) fn listener_kind(broker: &Broker) -> ListenerKind {
    if broker.config.roles.broker { ListenerKind::Broker } else { ListenerKind::Controller }
}

/// Whether a broker's clients must log in. One of 0.4.0 shows only its listeners' protocols.
fn requires_login(broker: &BrokerRegistration) -> bool {
    let sasl =
        [SecurityProtocol::SaslPlaintext, SecurityProtocol::SaslSsl].map(SecurityProtocol::code);
    broker.features.iter().any(|feature| feature.name == LOGIN_FEATURE)
        || broker.endpoints.iter().any(|endpoint| sasl.contains(&endpoint.security_protocol))
}

/// The credential, if it is that of the password. A missing one costs a derivation too, so that the
/// time does not reveal whether the user exists.
fn matching(
    (algorithm, credential): (Algorithm, Option<Credential>),
    password: &Secret<String>,
) -> Option<Credential> {
    let (salt, iterations) = match &credential {
        Some(credential) => (credential.salt.clone(), credential.iterations),
        None => (Bytes::from_static(b"no such user"), scram::ITERATIONS_DEFAULT),
    };
    let derived =
        Credential::from_password(algorithm, password.expose().as_bytes(), salt, iterations);
    credential.filter(|credential| credential.stored_key == derived.stored_key)
}

fn fingerprint(credential: &Credential, password: &Secret<String>) -> Secret<Bytes> {
    Algorithm::Sha256.hmac(credential.stored_key.expose(), password.expose().as_bytes())
}

/// Whether a password in the request is hidden from the network.
pub(super) fn is_private(request: &Request) -> bool {
    request.is_tls || request.peer.ip().to_canonical().is_loopback()
}

/// The name and the password in an Authorization header.
fn parse_basic(header: &[u8]) -> Option<(String, Secret<String>)> {
    let (scheme, encoded) = str::from_utf8(header).ok()?.split_once(' ')?;
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (name, password) = decoded.split_once(':')?;
    let is_valid = scheme.eq_ignore_ascii_case("basic") && !name.is_empty() && !password.is_empty();
    is_valid.then(|| (name.to_owned(), Secret::new(password.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn basic_credentials_are_split_at_the_first_colon() {
        let header = format!("bAsIc {}", STANDARD.encode("zoë:a:b"));
        let (name, password) = parse_basic(header.as_bytes()).unwrap();
        assert_eq!((name.as_str(), password.expose().as_str()), ("zoë", "a:b"));
    }

    #[test]
    fn other_schemes_and_malformed_credentials_are_refused() {
        assert!(parse_basic(b"Bearer YTpi").is_none() && parse_basic(b"Basic !").is_none());
        for decoded in [&b"name"[..], b":password", b"name:", b"\xff:password"] {
            let header = format!("Basic {}", STANDARD.encode(decoded));
            assert!(parse_basic(header.as_bytes()).is_none(), "{header}");
        }
    }

    #[test]
    fn passwords_need_tls_or_loopback() {
        let is_private = |peer: &str, is_tls| {
            let head = hyper::Request::new(()).into_parts().0;
            let (peer, body) = (peer.parse().unwrap(), http::Body::default());
            is_private(&Request { head, peer, principal: None, is_tls, body })
        };
        assert!(is_private("127.0.0.1:1", false) && is_private("[::ffff:127.0.0.1]:1", false));
        assert!(is_private("192.0.2.7:1", true) && !is_private("192.0.2.7:1", false));
        assert!(!LoginError::Unencrypted.response().headers().contains_key(WWW_AUTHENTICATE));
    }
}
