//! The context of a request: its connection, its principal and its header.

use std::{
    net::IpAddr,
    sync::{Arc, OnceLock, atomic::AtomicBool},
    time::Duration,
};

use ::metadata::config::ClientAttributes;
use base::{cluster::Requester, network::ConnectionContext, runtime::Timer, security::Principal};
use protocol::{ApiKey, BrokerEpoch, BrokerId, CorrelationId, RequestHeader, Uuid, sync::Mutex};
use replica::RefusedBatches;
use tokio::time::Instant;

use super::shared::{exceeded_limits::ExceededLimits, login::Login, throttling::PendingMute};

/// State that handlers keep between the requests of one connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionState {
    /// Present on a listener that uses SASL.
    pub(super) login: Option<Box<Login>>,
    /// The broker whose heartbeats arrive on this connection.
    pub(super) heartbeat_sender: Mutex<Option<(BrokerId, BrokerEpoch)>>,
    pub(super) refused_batches: Mutex<RefusedBatches>,
    pub(super) exceeded_limits: ExceededLimits,
    pub(super) mute: PendingMute,
    /// Whether a share session has used the connection, and may end with it.
    pub(super) has_share_session: AtomicBool,
    /// Whether the connection has proved to be a follower's, or that of a sender of markers.
    pub(super) carries_replication: AtomicBool,
    /// Reused by each waiting fetch.
    pub(super) fetch_timer: Mutex<Timer>,
    /// The name and version of the client's library, from its first ApiVersions request with them.
    pub(super) client_software: OnceLock<(String, String)>,
    pub(super) first_client_id: OnceLock<Arc<str>>,
    /// When the first request arrived.
    pub(super) used_since: OnceLock<Instant>,
}

impl ConnectionState {
    /// The time since the first request.
    pub(super) fn age(&self) -> Duration {
        self.used_since.get().map_or(Duration::ZERO, Instant::elapsed)
    }

    /// A client sends the same id with every request.
    fn share_client_id(&self, id: &str) -> Arc<str> {
        let first = self.first_client_id.get_or_init(|| id.into());
        if **first == *id { Arc::clone(first) } else { id.into() }
    }

    /// The principal of the SASL login, or else the one that the connection has started with.
    pub(super) fn principal<'a>(&'a self, connection: &'a ConnectionContext) -> &'a Principal {
        self.login.as_deref().and_then(Login::principal).unwrap_or(&connection.principal)
    }
}

#[derive(Clone, Debug)]
pub(super) struct RequestContext {
    pub(super) connection: Arc<ConnectionContext>,
    pub(super) connection_state: Arc<ConnectionState>,
    /// The connection's principal, or the one that an Envelope carries.
    pub(super) principal: Principal,
    /// Whether the connection has logged in with a delegation token.
    pub(super) is_token_login: bool,
    /// The connection's peer, or the client's address that an Envelope carries.
    pub(super) client_address: IpAddr,
    pub(super) client_id: Option<Arc<str>>,
    pub(super) correlation_id: CorrelationId,
    pub(super) api_version: i16,
    /// The earliest time at which the request may have reached this node. Absent within an Envelope.
    pub(super) backlog_since: Option<Instant>,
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
            principal: connection_state.principal(&connection).clone(),
            is_token_login: connection_state.login.as_deref().is_some_and(Login::is_token_login),
            client_address: connection.peer.ip(),
            client_id: header.client_id.as_deref().map(|id| connection_state.share_client_id(id)),
            connection,
            connection_state,
            correlation_id: header.correlation_id,
            api_version: header.api_version,
            backlog_since: None,
            misdirected: None,
        }
    }

    /// Whether the request comes before the connection's login, or re-authenticates it.
    pub(super) fn is_part_of_login(&self, api: ApiKey) -> bool {
        self.connection_state.login.as_ref().is_some_and(|login| {
            login.principal().is_none()
                || matches!(api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
        })
    }

    /// The client, for matching it against client metrics subscriptions.
    pub(super) fn client_attributes(&self, instance_id: Uuid) -> ClientAttributes {
        let unknown = || ("unknown".to_owned(), "unknown".to_owned());
        let software = self.connection_state.client_software.get().cloned();
        let (software_name, software_version) = software.unwrap_or_else(unknown);
        ClientAttributes {
            instance_id: instance_id.to_string(),
            client_id: self.client_id.as_deref().unwrap_or_default().to_owned(),
            software_name,
            software_version,
            source_address: self.connection.peer.ip().to_string(),
            source_port: self.connection.peer.port().to_string(),
        }
    }

    /// The client, for forwarding its request.
    pub(super) fn requester(&self) -> Requester<'_> {
        Requester {
            principal: &self.principal,
            address: self.client_address,
            client_id: self.client_id.as_deref(),
            correlation_id: self.correlation_id,
        }
    }
}
