//! Recognises a listener that expects a login from a client that has none.
//!
//! Such a listener answers ApiVersions, and closes the connection at the next request without a
//! reason. A SaslHandshake request tells it from a broker that is just stopping.

use protocol::api::sasl_handshake::SaslHandshakeRequest;

use super::Cluster;
use crate::{
    connection::Connection,
    error::{Disconnect, Error},
};

impl Cluster {
    /// Replaces the error of a Metadata request during the bootstrap, if a missing login caused it.
    pub(super) async fn explain_disconnect(&self, closed: &Connection, error: Error) -> Error {
        let Error::Disconnected { address, reason: Disconnect::ByPeer | Disconnect::Io(_) } =
            &error
        else {
            return error;
        };
        let mut bootstrap = self.shared.bootstrap.iter();
        let endpoint = bootstrap.find(|at| **address == format!("{}:{}", at.host, at.port));
        let is_possible = self.cache().brokers().is_empty()
            && closed.version_of::<SaslHandshakeRequest>().is_ok();
        if let Some(endpoint) = endpoint.filter(|_| is_possible)
            && self.env().net.login(&endpoint.host, endpoint.port).is_none()
            && let Ok(connection) = self.open(endpoint).await
            && let Some(mechanisms) = connection.required_mechanisms().await
        {
            let reason = format!(
                "the listener requires a SASL login ({mechanisms}), but this client has none"
            );
            return Error::ProtocolMismatch { address: address.clone(), reason };
        }
        error
    }
}
