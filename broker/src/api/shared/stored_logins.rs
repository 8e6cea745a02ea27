//! The SCRAM users and delegation tokens that a listener accepts.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::{network::ListenerKind, security::scram_credential};
use sasl::{
    Identity,
    scram::{Algorithm, Credential},
};

use crate::api::Broker;

/// The stored credentials of a node at one moment.
#[derive(Debug)]
pub(crate) struct StoredLogins<'a> {
    broker: &'a Broker,
    image: Arc<ClusterImage>,
    is_loaded: bool,
}

impl Broker {
    /// The credentials for a login on a listener. A controller listener has the controller's
    /// metadata: this node may have no broker, and its broker needs that listener to get any.
    pub(crate) fn stored_logins(&self, kind: ListenerKind) -> StoredLogins<'_> {
        let (image, is_loaded) = match (kind, &self.controller) {
            (ListenerKind::Controller, Some(controller)) => match controller.initial_users() {
                Some(initial) => (initial, false),
                None => (controller.image(), true),
            },
            _ => {
                // The index is published after its image, so it is read first.
                let is_loaded = self.cluster.metadata.index() >= 0;
                (self.cluster.metadata.owned_image(), is_loaded)
            }
        };
        StoredLogins { broker: self, image, is_loaded }
    }

    /// Ends the sessions on one kind of listener whose credential `image` lacks.
    pub(crate) fn end_revoked_sessions(&self, kind: ListenerKind, image: &ClusterImage) {
        for (name, listener) in self.authenticator.listeners() {
            if self.config.is_controller_listener(name) == (kind == ListenerKind::Controller) {
                listener.sessions.end_revoked(image);
            }
        }
    }
}

impl StoredLogins<'_> {
    /// Whether the node has loaded its metadata. If not, a failed SCRAM login may be valid, and its
    /// connection must be closed without SASL_AUTHENTICATION_FAILED, which clients do not retry.
    pub(crate) fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    pub(crate) fn image(&self) -> &ClusterImage {
        &self.image
    }

    pub(crate) fn into_image(self) -> Arc<ClusterImage> {
        self.image
    }

    /// A user's credential.
    pub(crate) fn scram_credential(&self, algorithm: Algorithm, name: &str) -> Option<Credential> {
        scram_credential(&self.image, algorithm, name)
    }

    /// The credential and the owner of a token that has not expired. The first call for a token
    /// derives the credential, which takes too long for an async worker.
    pub(crate) fn delegation_token(
        &self,
        algorithm: Algorithm,
        id: &str,
    ) -> Option<(Credential, Identity)> {
        let signer = self.broker.token_signer.as_ref()?;
        signer.login(&self.image, algorithm, id, self.broker.env.clock.now())
    }
}
