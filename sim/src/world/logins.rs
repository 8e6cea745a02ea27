//! Clients that log in to a secured cluster.

use std::sync::Arc;

use client::{Env, Sasl, Security, net::Net};
use tokio::time::Instant;

use super::World;
use crate::{
    cluster_spec::{SUPER_USER, password_of},
    entity::draw_seed,
    env::{SeededEntropy, SkewedClock},
};

impl World {
    /// The clients' network, for single connections. In a secured cluster, they log in as a super
    /// user.
    #[must_use]
    pub(crate) fn client_net(&self) -> Arc<dyn Net> {
        match self.spec.is_secured() {
            true => self.client_env(self.default_security()).net,
            false => self.network.for_machine(self.clients()),
        }
    }

    /// The clients' network, on which every connection logs in with `login`.
    #[must_use]
    pub(crate) fn client_net_with(&self, login: Sasl) -> Arc<dyn Net> {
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
