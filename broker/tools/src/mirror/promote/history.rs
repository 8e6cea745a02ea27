//! How a promotion has ended, from the cluster's events. A mirror's description is the same after a
//! promotion and after a failover.

use client::Cluster;
use controller::events::{ClusterEvent, ClusterEventsRequest};

use crate::{Error, cluster::fetch_events};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::mirror) enum Ending {
    Promoted,
    /// At this index of the metadata log.
    Cancelled(i64),
    FailedOver,
}

/// The events of one mirror, up to a log index.
#[derive(Debug, Default)]
pub(in crate::mirror) struct History {
    /// The index of the last events that were read.
    index: Option<i64>,
    /// The end of the last promotion, or a failover of the whole mirror.
    pub(in crate::mirror) ending: Option<Ending>,
    /// Whether any topics were failed over. The events do not name them.
    pub(super) has_failover: bool,
}

impl History {
    /// Reads the new events.
    pub(super) async fn update(&mut self, cluster: &Cluster, mirror: &str) -> Result<(), Error> {
        let request = ClusterEventsRequest::after(self.index.unwrap_or(-1));
        let response = fetch_events(cluster, &request).await?;
        self.index = self.index.max(Some(response.index));
        response.events.iter().for_each(|event| self.apply(event, mirror));
        Ok(())
    }

    /// Forgets the events so far.
    pub(super) fn clear(&mut self) {
        (self.ending, self.has_failover) = (None, false);
    }

    pub(in crate::mirror) fn apply(&mut self, event: &ClusterEvent, mirror: &str) {
        let reason = event.reason.as_deref().unwrap_or_default();
        let Some(scope) = reason.strip_prefix(mirror).and_then(|it| it.strip_prefix(": ")) else {
            return;
        };
        match event.kind.as_str() {
            "mirror-created" => self.clear(),
            "mirror-promotion-started" => self.ending = None,
            "mirror-promoted" => self.ending = Some(Ending::Promoted),
            "mirror-promotion-cancelled" => self.ending = Some(Ending::Cancelled(event.index)),
            "mirror-failed-over" => {
                self.has_failover = true;
                // A failover of all the promotion's topics cancels it in the same log entry.
                if scope == "all topics" || self.ending == Some(Ending::Cancelled(event.index)) {
                    self.ending = Some(Ending::FailedOver);
                }
            }
            _ => {}
        }
    }
}
