//! What only the leader of a partition can say is true at a moment at which it led: this waits for one.
//!
//! Most answers need no such thing. A leader that was deposed, and hasn't heard of it, reads out what was
//! committed, and can't get anything new committed. But it doesn't know what its successor has written, and
//! whoever is told that an offset isn't there begins to read anew somewhere else. DescribeConfigs waits here too, so
//! that it tells of every change that was acknowledged.

use std::{sync::Arc, time::Duration};

use controller::metadata_poll::MetadataPollRequest;
use protocol::ErrorCode;
use tokio::time::{Instant, sleep, timeout};

use super::{ClusterView, ControllerChannel};

/// How long it's waited for a controller that is active, and tells.
const BARRIER_TIME_MAX: Duration = Duration::from_secs(2);

/// After a question that wasn't answered by the active controller.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Debug)]
pub(crate) struct ReadBarrier {
    cluster: Arc<ClusterView>,
}

impl ReadBarrier {
    pub(crate) fn new(cluster: Arc<ClusterView>) -> Self {
        Self { cluster }
    }

    /// Waits until this broker knows all that was decided before an instant.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER: the controller doesn't tell in time, and others may lead by now.
    pub(crate) async fn wait(&self, then: Instant) -> Result<(), ErrorCode> {
        let left = (then + BARRIER_TIME_MAX).saturating_duration_since(Instant::now());
        let told = timeout(left, self.cluster.active_controller.until_told_all(then)).await;
        told.map_err(|_| ErrorCode::NotLeaderOrFollower)
    }

    /// Queries the controller on behalf of the waiters, once for all of them. Never returns.
    pub(crate) async fn run(self) {
        let cluster = &self.cluster;
        let channel = cluster.channels.open(BARRIER_TIME_MAX);
        loop {
            cluster.active_controller.until_waited_for().await;
            let asked_at = Instant::now();
            match last_decision(cluster, &channel).await {
                // What it says is done here before it's published.
                Some(index) => {
                    let known =
                        timeout(BARRIER_TIME_MAX, cluster.metadata.wait_beyond(index - 1)).await;
                    if known.is_ok() {
                        cluster.active_controller.told_everything(asked_at);
                    }
                }
                None => sleep(RETRY_PAUSE).await,
            }
        }
    }
}

/// The last entry of the metadata log that the active controller has applied.
async fn last_decision(cluster: &ClusterView, channel: &ControllerChannel) -> Option<i64> {
    let request = MetadataPollRequest {
        cluster_id: cluster.cluster_id.clone(),
        broker_id: cluster.node_id,
        applied_index: cluster.metadata.index(),
        max_bytes: 0,
        ..MetadataPollRequest::default()
    };
    let reached = channel.reach().await.ok()?;
    let timeout = reached.connection.request_timeout();
    let answered =
        channel.ask_whoever(&reached, &request, timeout, |response| response.error_code).await;
    let response = answered.ok()?;
    (response.error_code.is_none() && response.is_active).then_some(response.controller_index)
}
