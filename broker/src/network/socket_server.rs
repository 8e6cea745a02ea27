//! The limits and memory budgets that all listeners of a node share.

use std::sync::Arc;

use super::{ListenerKind, MemoryBudget};
use crate::config::BrokerConfig;

/// Controllers take requests of other nodes up to this size, whatever `socket.request.max.bytes` says: as much
/// as it allows clients by default.
const QUORUM_REQUEST_BYTES_MAX: usize = 100 << 20;

/// How much memory the responses of all connections may hold before they are made smaller.
const RESPONSE_MEMORY_BYTES: usize = 512 << 20;

/// State shared by all listeners and connections of a node.
#[derive(Clone, Debug)]
pub(crate) struct SocketServer {
    pub(super) config: Arc<BrokerConfig>,
    /// The client connections that the open file limit allows, on all listeners together.
    pub(super) connections_max: usize,
    request_memory: MemoryBudget,
    controller_request_memory: MemoryBudget,
    pub(crate) response_memory: MemoryBudget,
}

impl SocketServer {
    pub(crate) fn new(config: Arc<BrokerConfig>, connections_max: usize) -> Self {
        let queued_max = config.request_bytes_queued_max;
        Self {
            config,
            connections_max,
            request_memory: MemoryBudget::new(queued_max),
            controller_request_memory: MemoryBudget::new(queued_max.max(QUORUM_REQUEST_BYTES_MAX)),
            response_memory: MemoryBudget::new(RESPONSE_MEMORY_BYTES),
        }
    }

    /// What the requests of a kind of listener may hold. Heartbeats and the quorum don't wait for
    /// the memory that producers fill.
    pub(super) fn request_memory(&self, kind: ListenerKind) -> &MemoryBudget {
        match kind {
            ListenerKind::Broker => &self.request_memory,
            ListenerKind::Controller => &self.controller_request_memory,
        }
    }

    /// The largest request that a kind of listener takes. The quorum's entries are as large as its decisions:
    /// a controller that refused one would never get on.
    pub(super) fn request_bytes_max(&self, kind: ListenerKind) -> usize {
        match kind {
            ListenerKind::Broker => self.config.socket_request_bytes_max,
            ListenerKind::Controller => {
                self.config.socket_request_bytes_max.max(QUORUM_REQUEST_BYTES_MAX)
            }
        }
    }
}
