//! The login of a connection to a SASL listener: drives its [`Session`], checks its tokens against
//! the node's credentials, and counts, audits and delays its failures.

mod accounts;

use std::{
    fmt::Display,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use base::{
    network::{ConnectionContext, ListenerKind, LoginLimits},
    runtime::Shutdown,
    security::{FailedLogin, ListenerAuthenticator, Principal, SessionCredential, node_principal},
};
use bytes::Bytes;
use protocol::{ApiKey, Secret, sync::Mutex};
use sasl::{
    Mechanism, Nonce, Reason,
    session::{Now, Response, Session, Violation},
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use tracing::debug;

use self::accounts::Checked;
use crate::api::Broker;

/// The login of one connection.
#[derive(Debug)]
pub(in crate::api) struct Login {
    listener: Arc<ListenerAuthenticator>,
    connection: Arc<ConnectionContext>,
    /// The origin of the session's times.
    opened_at: Instant,
    session: Mutex<Session>,
    /// Set by the first login. A re-authentication cannot change it.
    principal: OnceLock<Principal>,
    is_token_login: AtomicBool,
    /// Requested when the stored credential of the last login is deleted.
    revocation: Mutex<Shutdown>,
    revocation_replaced: Notify,
}

impl Login {
    /// `None` if the connection's listener does not use SASL.
    pub(in crate::api) fn new(
        broker: &Broker,
        connection: &Arc<ConnectionContext>,
    ) -> Option<Self> {
        Some(Self {
            listener: Arc::clone(broker.authenticator.listener(&connection.listener)?),
            connection: Arc::clone(connection),
            opened_at: Instant::now(),
            session: Mutex::default(),
            principal: OnceLock::new(),
            is_token_login: AtomicBool::new(false),
            revocation: Mutex::default(),
            revocation_replaced: Notify::new(),
        })
    }

    /// `None` until the first login has succeeded.
    pub(in crate::api) fn principal(&self) -> Option<&Principal> {
        self.principal.get()
    }

    /// Whether the last login used a delegation token.
    pub(in crate::api) fn is_token_login(&self) -> bool {
        self.is_token_login.load(Ordering::Relaxed)
    }

    /// Waits until the credential of the last login is deleted.
    pub(in crate::api) async fn revoked(&self) {
        loop {
            let revocation = self.revocation.lock().clone();
            tokio::select! {
                biased;
                () = self.revocation_replaced.notified() => {}
                () = revocation.requested() => return,
            }
        }
    }

    /// Ties the session to the stored credential with which `user` has just logged in.
    fn watch_credential(&self, broker: &Broker, user: &str, credential: SessionCredential) {
        // Without the sessions of the nodes' own user, no quorum would remain to create it again.
        let kind = self.connection.kind;
        if kind == ListenerKind::Controller
            && node_principal(&broker.config).is_some_and(|node| node.name() == user)
        {
            return;
        }

        let current_image = || broker.stored_logins(kind).into_image();
        *self.revocation.lock() = self.listener.sessions.open(credential, current_image);
        self.revocation_replaced.notify_one();
    }

    /// The limits that apply until the first login has succeeded.
    pub(in crate::api) fn limits(&self, broker: &Broker) -> Option<LoginLimits> {
        let sasl = &broker.config.sasl;
        self.principal().is_none().then(|| LoginLimits {
            request_bytes_max: self.listener.settings.receive_bytes_max,
            // The delay of a failure must not cost the client its error response.
            deadline: self.opened_at + sasl.login_timeout + sasl.failure_delay,
        })
    }

    pub(in crate::api) fn mechanisms(&self) -> Vec<Mechanism> {
        self.listener.settings.mechanisms.keys().copied().collect()
    }

    pub(in crate::api) fn expects_bare_token(&self) -> bool {
        self.session.lock().expects_bare_token()
    }

    /// Decides whether a request may start. It counts as of its arrival, so that a request that
    /// waited behind a long poll or a quota is not refused for that wait.
    pub(in crate::api) fn admit(&self, api: ApiKey, received: Instant) -> Result<(), Violation> {
        let admitted =
            self.session.lock().admit(api, received.saturating_duration_since(self.opened_at));
        if matches!(admitted, Err(Violation::Expired(_))) {
            self.listener.metrics.expired_sessions.increment();
        }
        admitted
    }

    /// Takes a SaslHandshake request.
    pub(in crate::api) async fn handshake(
        &self,
        broker: &Broker,
        version: i16,
        name: &str,
    ) -> Response {
        let mut nonce = Nonce::default();
        broker.env.entropy.fill(&mut nonce);
        let response = self.session.lock().handshake(version, name, &self.mechanisms(), nonce);
        self.conclude(broker, name, response).await
    }

    /// Takes a token. `None` if the connection must close without a response.
    pub(in crate::api) async fn step(
        &self,
        broker: &Arc<Broker>,
        token: Secret<Bytes>,
    ) -> Option<Response> {
        // A re-authentication has the frame limit of any request. An empty token is malformed.
        let is_oversized = token.expose().len() > self.listener.settings.receive_bytes_max;
        let token = if is_oversized { Secret::default() } else { token };
        let exchange = self.session.lock().begin_step();
        let response = match exchange {
            Err(response) => *response,
            Ok(server) => {
                let Checked { server, step, credential } =
                    self.check_token(broker, server, token).await?;
                let lifetime_max = self.listener.settings.mechanisms.get(&server.mechanism());
                let now = Now { monotonic: self.opened_at.elapsed(), wall: broker.env.clock.now() };
                let lifetime_max = lifetime_max.copied().flatten();
                let response = self.session.lock().finish_step(server, step, lifetime_max, now);

                if let (Some(identity), Some(credential)) = (&response.identity, credential) {
                    self.watch_credential(broker, &identity.name, credential);
                }
                response
            }
        };
        let response = self.conclude(broker, self.mechanism_name(), response).await;
        Some(response)
            .filter(|it| it.failure.as_ref().is_none_or(|it| it.reason != Reason::RetriableTicket))
    }

    /// The connection closes before its first login, for a reason outside the exchange.
    pub(in crate::api) fn abort(&self, broker: &Broker, reason: &dyn Display) {
        let is_audited = self.session.lock().has_failed();
        if !is_audited {
            self.record_failure(broker, self.mechanism_name(), None, reason);
        }
    }

    /// Applies the consequences of a response before it is sent.
    async fn conclude(&self, broker: &Broker, mechanism: &str, response: Response) -> Response {
        if let Some(identity) = &response.identity {
            let metrics = &self.listener.metrics;
            let counter = match self.principal() {
                Some(_) => Some(&metrics.reauthentications),
                None => Mechanism::from_name(mechanism).and_then(|it| metrics.logins.get(&it)),
            };
            if let Some(counter) = counter {
                counter.increment();
            }
            self.is_token_login.store(identity.is_delegation_token, Ordering::Relaxed);
            let principal = self.principal.get_or_init(|| Principal::user(&identity.name));
            let peer = self.connection.peer;
            debug!(%peer, principal = principal.as_str(), mechanism, "authenticated");
        }
        if let Some(failure) = &response.failure {
            let detail = failure.detail.as_ref().map(|it| format!(": {it}")).unwrap_or_default();
            self.record_failure(
                broker,
                mechanism,
                failure.name.as_deref(),
                &format!("{}{detail}", failure.reason),
            );
            sleep(broker.config.sasl.failure_delay).await;
        }
        response
    }

    fn record_failure(
        &self,
        broker: &Broker,
        mechanism: &str,
        user: Option<&str>,
        reason: &dyn Display,
    ) {
        match self.principal() {
            Some(_) => self.listener.metrics.failed_reauthentications.increment(),
            None => self.listener.metrics.failed_logins.increment(),
        }
        let (listener, host) = (self.connection.listener.as_str(), self.connection.peer.ip());
        broker.audit.login_failed(&FailedLogin { listener, host, mechanism, user, reason });
    }

    fn mechanism_name(&self) -> &'static str {
        self.session.lock().mechanism().map_or("none", Mechanism::name)
    }
}
