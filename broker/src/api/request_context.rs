//! The context of a request: its connection, its principal and its header.

use std::sync::{Arc, Mutex, atomic::AtomicBool};

use protocol::{BrokerEpoch, BrokerId, CorrelationId, RequestHeader};

use super::refused_batches::RefusedBatches;
use crate::{cluster::Requester, network::ConnectionContext, security::Principal};

/// State that handlers keep between the requests of one connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionState {
    /// The broker whose heartbeats arrive on this connection.
    pub(super) heartbeat_sender: Mutex<Option<(BrokerId, BrokerEpoch)>>,
    pub(super) refused_batches: Mutex<RefusedBatches>,
}

#[derive(Clone, Debug)]
pub(super) struct RequestContext {
    pub(super) connection: Arc<ConnectionContext>,
    pub(super) connection_state: Arc<ConnectionState>,
    /// The connection's principal, or the one that an Envelope carries.
    pub(super) principal: Principal,
    pub(super) client_id: Option<String>,
    pub(super) correlation_id: CorrelationId,
    pub(super) api_version: i16,
    /// Present for a forwarded request. Set if this controller is not the active one, so that the
    /// forwarding broker tries another.
    pub(super) misdirected: Option<Arc<AtomicBool>>,
}

impl RequestContext {
    pub(super) fn new(
        connection: Arc<ConnectionContext>,
        connection_state: Arc<ConnectionState>,
        header: &RequestHeader,
    ) -> Self {
        Self {
            principal: connection.principal.clone(),
            connection,
            connection_state,
            client_id: header.client_id.clone(),
            correlation_id: header.correlation_id,
            api_version: header.api_version,
            misdirected: None,
        }
    }

    /// The client, for forwarding its request.
    pub(super) fn requester(&self) -> Requester<'_> {
        Requester {
            principal: &self.principal,
            address: self.connection.peer.ip(),
            client_id: self.client_id.as_deref(),
            correlation_id: self.correlation_id,
        }
    }
}
