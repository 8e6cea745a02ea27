//! Monitoring APIs: the event log and the decision counters.

use protocol::ErrorCode;

use super::Controller;
use crate::{
    DecisionCounts,
    events::{ClusterEvent, ClusterEventsRequest, ClusterEventsResponse},
};

impl Controller {
    /// Returns recent cluster events. Every controller has them, but only the active one is sure to
    /// be up to date.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub fn cluster_events(
        &self,
        request: &ClusterEventsRequest,
    ) -> Result<ClusterEventsResponse, ErrorCode> {
        self.quorum.lease_term().ok_or(ErrorCode::NotController)?;
        Ok(self.events.respond(request))
    }

    /// All events that this controller retains, oldest first, whether or not it is active.
    #[must_use]
    pub fn retained_events(&self) -> Vec<ClusterEvent> {
        self.events.retained()
    }

    /// The elections and fencings that this node has decided as the active controller.
    #[must_use]
    pub fn decision_counts(&self) -> DecisionCounts {
        self.decision_counter.read()
    }
}
