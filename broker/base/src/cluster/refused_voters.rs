//! Whether so many voters refuse connections that the quorum cannot have an active controller.
//!
//! No leader can be elected then, so the leaders keep serving reads that would otherwise need a
//! confirmation, as in Kafka. A voter that is only silent does not count: this broker may be the one
//! that is cut off. Even a refusal proves nothing about the time before it, so such a read may be stale.

use std::{collections::BTreeMap, time::Duration};

use protocol::sync::Mutex;
use tokio::time::Instant;

use super::active_controller::Address;

/// How long a refusal counts. The channels try every voter more often, even if one of them is silent.
const REFUSAL_AGE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct RefusedVoters {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The number of voters; 0 until a controller has responded.
    count: usize,
    /// The addresses whose last connection attempt was refused, and when.
    refused: BTreeMap<Address, Instant>,
}

impl RefusedVoters {
    pub(super) fn set_count(&self, count: usize) {
        self.state.lock().count = count;
    }

    /// Records the outcome of a connection attempt to a voter.
    pub(super) fn record(&self, address: &Address, is_refused: bool) {
        let refused = &mut self.state.lock().refused;
        refused.retain(|other, at| other != address && at.elapsed() <= REFUSAL_AGE_MAX);
        if is_refused {
            refused.insert(address.clone(), Instant::now());
        }
    }

    /// Whether the voters that do not refuse connections are too few for a majority.
    pub fn is_quorum_down(&self) -> bool {
        let state = self.state.lock();
        let refused = state.refused.values().filter(|at| at.elapsed() <= REFUSAL_AGE_MAX).count();
        state.count > 0 && 2 * refused >= state.count
    }
}
