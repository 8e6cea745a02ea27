//! Checks a SASL token against the node's current credentials.

use std::{cell::Cell, sync::Arc};

use base::{
    network::ListenerKind,
    runtime::blocking,
    security::{ListenerAuthenticator, SessionCredential},
};
use bytes::Bytes;
use protocol::Secret;
use sasl::{
    Accounts, Failure, Identity, Mechanism, Reason, Server, ServerStep, gssapi, plain,
    scram::{Algorithm, Credential},
};
use tracing::debug;

use super::Login;
use crate::api::{Broker, shared::stored_logins::StoredLogins};

/// The result of one step of an exchange.
pub(super) struct Checked {
    pub(super) server: Server,
    pub(super) step: ServerStep,
    /// The stored credential that the step has used, if any.
    pub(super) credential: Option<SessionCredential>,
}

impl Login {
    /// Runs one step of an exchange. `None` if it has no result, and the client should reconnect.
    pub(super) async fn check_token(
        &self,
        broker: &Arc<Broker>,
        server: Server,
        token: Secret<Bytes>,
    ) -> Option<Checked> {
        // A password takes a few hashes: no more time than any other small request.
        if !server.is_expensive(token.expose()) {
            return step(broker, &self.listener, self.connection.kind, server, &token);
        }
        if server.mechanism() != Mechanism::OAuthBearer {
            return self.expensive_step(broker, server, token).await;
        }
        let jwks = self.listener.jwks.as_ref()?;
        if jwks.keys().is_none() {
            jwks.refresh_for_unknown_key().await;
        }
        // Clients retry a closed connection, but not a refused login.
        let keys = jwks.keys()?;
        let checked = self.expensive_step(broker, server.clone(), token.clone()).await?;
        if matches!(&checked.step, ServerStep::Failure(it, _) if it.reason == Reason::UnknownSigningKey)
        {
            jwks.refresh_for_unknown_key().await;
            if jwks.keys().is_some_and(|newer| !Arc::ptr_eq(&keys, &newer)) {
                return self.expensive_step(broker, server, token).await;
            }
        }
        Some(checked)
    }

    /// Runs a step off the async workers, which serve the connected clients.
    async fn expensive_step(
        &self,
        broker: &Arc<Broker>,
        server: Server,
        token: Secret<Bytes>,
    ) -> Option<Checked> {
        let permit = self.listener.check_permit(self.principal().is_some()).await;
        let (broker, listener) = (Arc::clone(broker), Arc::clone(&self.listener));
        let kind = self.connection.kind;
        let job = blocking::spawn(move || {
            let _permit = permit;
            step(&broker, &listener, kind, server, &token)
        });
        job.await.ok().flatten()
    }
}

fn step(
    broker: &Broker,
    listener: &ListenerAuthenticator,
    kind: ListenerKind,
    mut server: Server,
    token: &Secret<Bytes>,
) -> Option<Checked> {
    let stored = broker.stored_logins(kind);
    let accounts = NodeAccounts { broker, listener, stored, used: Cell::default() };
    let step = server.step(token.expose(), &accounts);
    if server.mechanism().scram().is_some()
        && matches!(step, ServerStep::Failure(..))
        && !accounts.stored.is_loaded()
    {
        debug!("closing a SCRAM login: the node has not loaded its credentials yet");
        return None;
    }
    Some(Checked { server, step, credential: accounts.used.take() })
}

struct NodeAccounts<'a> {
    broker: &'a Broker,
    listener: &'a ListenerAuthenticator,
    stored: StoredLogins<'a>,
    used: Cell<Option<SessionCredential>>,
}

impl Accounts for NodeAccounts<'_> {
    fn plain_users(&self) -> &plain::Users {
        &self.listener.settings.plain_users
    }

    fn scram_credential(&self, algorithm: Algorithm, name: &str) -> Option<Credential> {
        self.used.set(SessionCredential::user(self.stored.image(), algorithm, name));
        self.stored.scram_credential(algorithm, name)
    }

    fn delegation_token(&self, algorithm: Algorithm, id: &str) -> Option<(Credential, Identity)> {
        self.used.set(Some(SessionCredential::token(id)));
        self.stored.delegation_token(algorithm, id)
    }

    fn bearer_token(&self, token: &str) -> Result<Identity, Failure> {
        match (&self.listener.settings.oauth, &self.listener.jwks) {
            (Some(oauth), Some(jwks)) => oauth.rules.validate(
                token,
                &jwks.keys().unwrap_or_default(),
                self.broker.env.clock.now(),
            ),
            _ => Err(Failure::new(None, Reason::UnsupportedMechanism)),
        }
    }

    fn kerberos_ticket(&self, token: &[u8]) -> Result<(Identity, gssapi::Token), Failure> {
        let acceptor = self.listener.settings.kerberos.as_ref();
        acceptor.ok_or_else(|| Failure::new(None, Reason::UnsupportedMechanism))?.accept(token)
    }

    /// Every node has the cluster's id, and none sends it to a client that has not logged in.
    fn decoy_key(&self) -> &[u8] {
        self.broker.cluster.cluster_id.as_bytes()
    }
}
