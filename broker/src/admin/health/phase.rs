//! The phase of a node's life, which the node sets and the probes report.

use std::{fmt, sync::Arc};

use protocol::{BrokerId, sync::Mutex};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Holds the current step of startup, worded to follow "the node is starting: ".
    Starting(&'static str),
    /// All listeners accept connections.
    Serving,
    Stopping,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starting(step) => write!(f, "the node is starting: {step}"),
            Self::Serving => f.write_str("the node is serving"),
            Self::Stopping => f.write_str("the node is shutting down"),
        }
    }
}

/// A node's current phase. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct NodePhase {
    node_id: BrokerId,
    phase: Arc<Mutex<Phase>>,
}

impl NodePhase {
    pub(crate) fn new(node_id: BrokerId) -> Self {
        Self { node_id, phase: Arc::new(Mutex::new(Phase::Starting("binding its ports"))) }
    }

    pub(crate) fn set(&self, phase: Phase) {
        *self.phase.lock() = phase;
    }

    pub(super) fn get(&self) -> Phase {
        *self.phase.lock()
    }

    pub(super) fn node_id(&self) -> BrokerId {
        self.node_id
    }
}
