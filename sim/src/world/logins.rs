//! Clients that log in to a secured cluster.

use std::sync::Arc;

use anyhow::Result;
use client::{Cluster, Env, Sasl, Security, net::Net};
use tokio::time::Instant;

use super::{CLIENT_RETRY_TIMEOUT, World};
use crate::{
    cluster_spec::{SUPER_USER, password_of},
    entity::draw_seed,
    env::{SeededEntropy, SkewedClock},
    machine::Machine,
};

impl World {
    /// Like [`Self::client`], as one of the PLAIN [`USERS`](crate::cluster_spec::USERS).
    ///
    /// # Errors
    /// No broker responds, or the login fails.
    pub async fn client_as(&self, user: &str) -> Result<Cluster> {
        self.client_with(Sasl::plain(user, password_of(user))).await
    }

    /// Like [`Self::client`], with any login.
    ///
    /// # Errors
    /// No broker responds, or the login fails. The source is a [`client::Error`].
    pub async fn client_with(&self, login: Sasl) -> Result<Cluster> {
        let addresses = self.brokers().map(Machine::address).collect();
        let security = Security::plaintext().with_sasl(login);
        self.connect_client_with(security, addresses, CLIENT_RETRY_TIMEOUT).await
    }

    /// The clients' network, for single connections. In a secured cluster, they log in as a super
    /// user.
    #[must_use]
    pub fn client_net(&self) -> Arc<dyn Net> {
        match self.spec.is_secured() {
            true => self.client_env(self.default_security()).net,
            false => self.network.for_machine(self.clients()),
        }
    }

    /// The clients' network, on which every connection logs in with `login`.
    #[must_use]
    pub fn client_net_with(&self, login: Sasl) -> Arc<dyn Net> {
        self.client_env(Security::plaintext().with_sasl(login)).net
    }

    pub(super) fn default_security(&self) -> Security {
        match self.spec.is_secured() {
            true => {
                Security::plaintext().with_sasl(Sasl::plain(SUPER_USER, password_of(SUPER_USER)))
            }
            false => Security::plaintext(),
        }
    }

    pub(super) fn client_env(&self, security: Security) -> Env {
        let env = Env {
            net: self.network.for_machine(self.clients()),
            clock: Arc::new(SkewedClock::new(Instant::now(), 0)),
            entropy: Arc::new(SeededEntropy::new(draw_seed())),
        };
        env.with_security(security)
    }
}
