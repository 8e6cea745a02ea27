//! The limits and memory budgets that all listeners of a node share.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use tokio::sync::{Semaphore, SemaphorePermit};

use super::{
    ListenerKind, MemoryBudget, SocketMemory, address_rates::AddressRates,
    creation_rate::CreationRate,
};
use crate::{
    config::{
        BrokerConfig, Share,
        dynamic::{ConnectionLimits, DynamicConfig},
    },
    metrics::Metrics,
    security::quota::QuotaManager,
};

/// The minimum request size limit on a controller listener, even if `socket.request.max.bytes` is
/// lower. It equals that key's default.
const QUORUM_REQUEST_BYTES_MAX: usize = 100 << 20;

/// The most lists of all transactions that are built at once. They count towards the budget
/// only once they are complete.
const COORDINATOR_LISTINGS_MAX: usize = 2;

/// The memory budget for the requests of connections that have yet to log in, for each kind of
/// listener. It is separate, so that such connections cannot delay the requests of the others.
const LOGIN_MEMORY_BYTES: usize = 16 << 20;

/// State shared by all listeners and connections of a node.
#[derive(Clone, Debug)]
pub struct SocketServer {
    pub(super) config: Arc<BrokerConfig>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) dynamic: Arc<DynamicConfig>,
    /// The limits of the static configuration, which apply to controller listeners.
    pub(super) static_limits: Arc<ConnectionLimits>,
    /// The new connections of all broker listeners.
    pub(super) creation_rate: Arc<CreationRate>,
    pub(super) address_rates: AddressRates,
    /// The client connections that the open file limit allows, on all listeners together.
    pub(super) connections_max: usize,
    connections_accepted: Arc<AtomicU64>,
    request_memory: MemoryBudget,
    /// For the requests on broker listeners that must not wait behind producers.
    pub(super) request_reserve: MemoryBudget,
    /// For the requests of followers and for transaction markers, which must wait behind no client.
    pub(super) replication_request_memory: MemoryBudget,
    controller_request_memory: MemoryBudget,
    login_memory: MemoryBudget,
    controller_login_memory: MemoryBudget,
    pub response_memory: MemoryBudget,
    pub socket_memory: Arc<SocketMemory>,
    coordinator_listings: Arc<Semaphore>,
}

impl SocketServer {
    pub fn new(
        config: Arc<BrokerConfig>,
        dynamic: Arc<DynamicConfig>,
        metrics: Arc<Metrics>,
        quotas: Arc<QuotaManager>,
        connections_max: usize,
    ) -> Self {
        let responses_max = config.memory.bytes(Share::Responses);
        let queued_max = config.request_bytes_queued_max;
        Self {
            static_limits: Arc::new(dynamic.values().connections.clone()),
            creation_rate: Arc::default(),
            address_rates: AddressRates::new(quotas),
            socket_memory: Arc::new(SocketMemory::new(&config)),
            dynamic,
            config,
            metrics,
            connections_max,
            connections_accepted: Arc::default(),
            request_memory: MemoryBudget::new(queued_max),
            request_reserve: MemoryBudget::new(queued_max / 4),
            replication_request_memory: MemoryBudget::new(queued_max / 4),
            controller_request_memory: MemoryBudget::new(queued_max.max(QUORUM_REQUEST_BYTES_MAX)),
            login_memory: MemoryBudget::new(LOGIN_MEMORY_BYTES),
            controller_login_memory: MemoryBudget::new(LOGIN_MEMORY_BYTES),
            response_memory: MemoryBudget::new(responses_max),
            coordinator_listings: Arc::new(Semaphore::new(COORDINATOR_LISTINGS_MAX)),
        }
    }

    /// Waits for the turn to list all transactions.
    pub async fn listing_turn(&self) -> SemaphorePermit<'_> {
        self.coordinator_listings.acquire().await.expect("never closed")
    }

    pub(super) fn next_connection_sequence(&self) -> u64 {
        self.connections_accepted.fetch_add(1, Ordering::Relaxed)
    }

    /// The request memory budget for a kind of listener. Controller listeners have their own, so
    /// that producers cannot delay heartbeats or Raft messages.
    pub fn request_memory(&self, kind: ListenerKind) -> &MemoryBudget {
        match kind {
            ListenerKind::Broker => &self.request_memory,
            ListenerKind::Controller => &self.controller_request_memory,
        }
    }

    /// The request memory budget of the connections that have yet to log in.
    pub(super) fn login_memory(&self, kind: ListenerKind) -> &MemoryBudget {
        match kind {
            ListenerKind::Broker => &self.login_memory,
            ListenerKind::Controller => &self.controller_login_memory,
        }
    }

    /// The request size limit for a kind of listener. A Raft entry holds a whole metadata batch,
    /// and a controller that rejected one could never catch up.
    pub(super) fn request_bytes_max(&self, kind: ListenerKind) -> usize {
        match kind {
            ListenerKind::Broker => self.config.socket_request_bytes_max,
            ListenerKind::Controller => {
                self.config.socket_request_bytes_max.max(QUORUM_REQUEST_BYTES_MAX)
            }
        }
    }
}
