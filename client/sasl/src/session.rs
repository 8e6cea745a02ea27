//! The SASL session of one connection to a server: which requests it may send, and when.
//!
//! ```text
//! idle --SaslHandshake--> exchanging --tokens--> idle, and logged in --SaslHandshake--> ..
//!                             `--failure--> closed
//! ```
//!
//! Before the first login, only ApiVersions and the two SASL requests are admitted. A login with a
//! lifetime ends at its expiry: from then on, the next request must be the SaslHandshake of a
//! re-authentication (KIP-368). Requests that were admitted earlier are not affected.
//!
//! Monotonic times are durations since any fixed instant.

use std::time::Duration;

use bytes::Bytes;
use protocol::{ApiKey, ErrorCode, Secret, Timestamp, bug};

use crate::{Failure, Identity, Mechanism, Nonce, Reason, Server, ServerStep};

/// The most ApiVersions requests before a login. A client repeats one that was refused for its
/// version.
const API_VERSIONS_REQUESTS_MAX: u8 = 4;

/// The session of one connection.
#[derive(Debug, Default)]
pub struct Session {
    state: State,
    /// The last successful login.
    login: Option<Established>,
    /// The mechanism of the last handshake.
    mechanism: Option<Mechanism>,
    /// Whether the last handshake had version 0, whose tokens have no request header.
    has_bare_tokens: bool,
    api_versions_requests: u8,
}

#[derive(Debug, Default)]
enum State {
    /// No exchange is in progress.
    #[default]
    Idle,
    /// The client's next token is due.
    Exchanging(Server),
    /// The caller has the exchange, and is checking a token.
    Checking,
    /// The login has failed, and the response to the client's next token says so.
    Refused(String),
    Closed,
}

#[derive(Debug)]
struct Established {
    name: String,
    mechanism: Mechanism,
    expires_at: Option<Duration>,
}

/// The reason why a request is not admitted. It gets no response, and its connection closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Violation {
    /// The connection has not logged in.
    #[error(
        "{} request before SASL authentication; check the client's security.protocol",
        .0.name()
    )]
    NotLoggedIn(ApiKey),
    /// An exchange is in progress, or has failed.
    #[error("{} request during a SASL exchange", .0.name())]
    DuringExchange(ApiKey),
    /// The session has expired.
    #[error("{} request after the SASL session expired, without re-authentication", .0.name())]
    Expired(ApiKey),
    /// The client repeats ApiVersions instead of logging in.
    #[error("more than {API_VERSIONS_REQUESTS_MAX} ApiVersions requests before authentication")]
    TooManyApiVersions,
}

/// The response to a SaslHandshake or to a token, and its consequences.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Response {
    /// The error code.
    pub error_code: ErrorCode,
    /// The error message, for a SaslAuthenticate response.
    pub error_message: Option<String>,
    /// The server's token.
    pub token: Secret<Bytes>,
    /// The time within which the client must re-authenticate.
    pub lifetime: Option<Duration>,
    /// Set if this response completes a login.
    pub identity: Option<Identity>,
    /// Set once for each failed login. The caller audits it, and delays the response.
    pub failure: Option<Failure>,
    /// Whether the connection closes after the response.
    pub is_last: bool,
}

impl Response {
    /// The response to a SASL request on a connection that has no login to do. As in Kafka, the
    /// connection stays open.
    #[must_use]
    pub fn unexpected() -> Self {
        let message = "SaslAuthenticate request received after successful authentication";
        let error_message = Some(message.to_owned());
        Self { error_code: ErrorCode::IllegalSaslState, error_message, ..Self::default() }
    }
}

/// The clocks at the end of a login.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// For the session's expiry, so that a step of the wall clock does not move it.
    pub monotonic: Duration,
    /// For the expiry of a token.
    pub wall: Timestamp,
}

impl Session {
    /// Whether a login has ever succeeded.
    #[must_use]
    pub fn has_logged_in(&self) -> bool {
        self.login.is_some()
    }

    /// Whether a login has failed, and [`Response::failure`] has reported it.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        matches!(self.state, State::Refused(_) | State::Closed)
    }

    /// The mechanism that the client has selected.
    #[must_use]
    pub fn mechanism(&self) -> Option<Mechanism> {
        self.mechanism
    }

    /// Whether the next frame is a token without a request header.
    #[must_use]
    pub fn expects_bare_token(&self) -> bool {
        self.has_bare_tokens && !matches!(self.state, State::Idle)
    }

    /// Decides whether a request may start, which has arrived at the time `received`.
    ///
    /// # Errors
    /// The reason to close the connection.
    pub fn admit(&mut self, api: ApiKey, received: Duration) -> Result<(), Violation> {
        match (&self.state, &self.login) {
            (State::Closed, _) => Err(Violation::DuringExchange(api)),
            _ if matches!(api, ApiKey::SaslHandshake) => Ok(()),
            (State::Idle, Some(Established { expires_at: Some(end), .. }))
                if received >= *end && !bug!(SessionOutlivesExpiry) =>
            {
                Err(Violation::Expired(api))
            }
            (State::Idle, Some(_)) => Ok(()),
            _ if matches!(api, ApiKey::SaslAuthenticate) => Ok(()),
            (State::Idle, None) if matches!(api, ApiKey::ApiVersions) => {
                self.api_versions_requests = self.api_versions_requests.saturating_add(1);
                let is_within = self.api_versions_requests <= API_VERSIONS_REQUESTS_MAX;
                is_within.then_some(()).ok_or(Violation::TooManyApiVersions)
            }
            (State::Idle, None) => Err(Violation::NotLoggedIn(api)),
            _ => Err(Violation::DuringExchange(api)),
        }
    }

    /// Takes a SaslHandshake request.
    pub fn handshake(
        &mut self,
        version: i16,
        mechanism: &str,
        enabled: &[Mechanism],
        nonce: Nonce,
    ) -> Response {
        if !matches!(self.state, State::Idle) {
            return self.out_of_order();
        }
        // Version 0 has no re-authentication. Kafka also refuses it for a session without an end.
        if self.login.as_ref().is_some_and(|login| login.expires_at.is_none() || version == 0) {
            return Response::unexpected();
        }
        let Some(mechanism) = Mechanism::from_name(mechanism).filter(|it| enabled.contains(it))
        else {
            let failure = self.failure(Reason::UnsupportedMechanism);
            return self.close(ErrorCode::UnsupportedSaslMechanism, None, Some(failure));
        };
        (self.mechanism, self.has_bare_tokens) = (Some(mechanism), version == 0);
        if self.login.as_ref().is_some_and(|login| login.mechanism != mechanism) {
            return self.refuse_next_token(self.failure(Reason::OtherMechanism), mechanism);
        }
        self.state = State::Exchanging(Server::new(mechanism, nonce));
        Response::default()
    }

    /// A token has arrived. Returns the exchange, on which the caller runs [`Server::step`] for
    /// [`Session::finish_step`]. That may be slow, so it happens outside the session.
    ///
    /// # Errors
    /// The response, if no token is to be checked.
    pub fn begin_step(&mut self) -> Result<Server, Box<Response>> {
        let response = match std::mem::replace(&mut self.state, State::Checking) {
            State::Exchanging(server) => return Ok(server),
            State::Refused(message) => {
                self.close(ErrorCode::SaslAuthenticationFailed, Some(message), None)
            }
            State::Idle if self.has_logged_in() => {
                self.state = State::Idle;
                Response::unexpected()
            }
            State::Idle | State::Checking | State::Closed => self.out_of_order(),
        };
        Err(Box::new(response))
    }

    /// Takes the result of a step. `lifetime_max` is `connections.max.reauth.ms`.
    pub fn finish_step(
        &mut self,
        server: Server,
        step: ServerStep,
        lifetime_max: Option<Duration>,
        now: Now,
    ) -> Response {
        let mechanism = server.mechanism();
        let failure = match step {
            ServerStep::Challenge(token) => {
                self.state = State::Exchanging(server);
                return Response { token, ..Response::default() };
            }
            ServerStep::Success(identity, _)
                if self.login.as_ref().is_some_and(|login| login.name != identity.name) =>
            {
                Failure::new(Some(&identity.name), Reason::OtherPrincipal)
            }
            ServerStep::Success(identity, token) => {
                let lifetime = lifetime(&identity, lifetime_max, now.wall);
                let expires_at = lifetime.map(|lifetime| now.monotonic.saturating_add(lifetime));
                self.login =
                    Some(Established { name: identity.name.clone(), mechanism, expires_at });
                self.state = State::Idle;
                return Response {
                    token,
                    lifetime,
                    identity: Some(identity),
                    ..Response::default()
                };
            }
            ServerStep::Failure(failure, Some(token)) => {
                return Response { token, ..self.refuse_next_token(failure, mechanism) };
            }
            ServerStep::Failure(failure, None) => failure,
        };
        let message = failure.client_message(mechanism);
        self.close(ErrorCode::SaslAuthenticationFailed, Some(message), Some(failure))
    }

    /// A failure under the name of the established login, if there is one.
    fn failure(&self, reason: Reason) -> Failure {
        Failure::new(self.login.as_ref().map(|login| login.name.as_str()), reason)
    }

    fn out_of_order(&mut self) -> Response {
        let failure = (!self.has_failed()).then(|| self.failure(Reason::OutOfOrder));
        self.close(ErrorCode::IllegalSaslState, Some(Reason::OutOfOrder.to_string()), failure)
    }

    fn refuse_next_token(&mut self, failure: Failure, mechanism: Mechanism) -> Response {
        self.state = State::Refused(failure.client_message(mechanism));
        Response { failure: Some(failure), ..Response::default() }
    }

    fn close(
        &mut self,
        error_code: ErrorCode,
        error_message: Option<String>,
        failure: Option<Failure>,
    ) -> Response {
        self.state = State::Closed;
        Response { error_code, error_message, failure, is_last: true, ..Response::default() }
    }
}

/// The lesser of the configured lifetime and the credential's. It is never zero, which on the wire
/// means that the session has no end.
fn lifetime(identity: &Identity, max: Option<Duration>, now: Timestamp) -> Option<Duration> {
    let left = identity.expires_at.map(|end| end.0.saturating_sub(now.0).max(0).unsigned_abs());
    let lifetime = [left.map(Duration::from_millis), max].into_iter().flatten().min()?;
    Some(lifetime.max(Duration::from_millis(1)))
}
