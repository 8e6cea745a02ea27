//! The times at which half of the voters or more may have refused connections. Group coordinators then
//! serve reads without confirming their leadership.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use protocol::BrokerId;

use super::ClusterView;
use crate::{journal::ProcessState, trace::now};

/// How long a broker believes a refusal.
const REFUSAL_AGE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct QuorumOutages {
    /// The nodes that are down or starting.
    refusing: BTreeSet<BrokerId>,
    /// The last one ends at `Duration::MAX` while it lasts.
    times: Vec<Range<Duration>>,
}

impl ClusterView {
    pub(crate) fn process_changed(&self, node: BrokerId, process: ProcessState) {
        let state = &mut *self.state();
        let QuorumOutages { refusing, times } = &mut state.quorum_outages;
        match process {
            ProcessState::Down | ProcessState::Starting => refusing.insert(node),
            ProcessState::Serving => refusing.remove(&node),
            ProcessState::Paused => return,
        };
        let voters = &state.voters.1;
        let is_down =
            !voters.is_empty() && 2 * voters.intersection(refusing).count() >= voters.len();
        match times.last_mut().filter(|outage| outage.end == Duration::MAX) {
            Some(outage) if !is_down => outage.end = now() + REFUSAL_AGE_MAX,
            None if is_down => times.push(now()..Duration::MAX),
            _ => {}
        }
    }

    /// Whether a broker may have found the quorum down at some time in `during`.
    pub(crate) fn was_quorum_down(&self, during: &Range<Duration>) -> bool {
        self.state()
            .quorum_outages
            .times
            .iter()
            .any(|outage| outage.start <= during.end && during.start < outage.end)
    }
}
