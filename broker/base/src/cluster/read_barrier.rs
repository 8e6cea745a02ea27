//! Read barrier: waits until local metadata has caught up with the active controller.
//!
//! Most responses need no barrier: a deposed leader that has not noticed yet serves only committed
//! records, and cannot commit new ones. But it lacks its successor's records, and a wrong
//! OFFSET_OUT_OF_RANGE makes a consumer reset its position. DescribeConfigs also waits here, so
//! that it includes every acknowledged change.

use std::{sync::Arc, time::Duration};

use controller::metadata_poll::MetadataPollRequest;
use protocol::ErrorCode;
use tokio::time::{Instant, sleep, timeout};

use super::{ClusterView, ControllerChannel};

/// How long a barrier waits for the active controller.
const BARRIER_TIME_MAX: Duration = Duration::from_secs(2);

/// The backoff after a query that did not reach the active controller.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

#[derive(Clone, Debug)]
pub struct ReadBarrier {
    cluster: Arc<ClusterView>,
}

impl ReadBarrier {
    pub fn new(cluster: Arc<ClusterView>) -> Self {
        Self { cluster }
    }

    /// Waits until this broker has applied all metadata that was committed before `instant`.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER on timeout, since another broker may be the leader by now.
    pub async fn wait(&self, instant: Instant) -> Result<(), ErrorCode> {
        let left = (instant + BARRIER_TIME_MAX).saturating_duration_since(Instant::now());
        let caught_up =
            timeout(left, self.cluster.active_controller.wait_for_catch_up(instant)).await;
        caught_up.map_err(|_| ErrorCode::NotLeaderOrFollower)
    }

    /// Like [`ReadBarrier::wait`], but passes while the quorum is down. The read may then be stale.
    ///
    /// # Errors
    /// As [`ReadBarrier::wait`].
    pub async fn wait_unless_quorum_is_down(&self, instant: Instant) -> Result<(), ErrorCode> {
        let is_down = || self.cluster.active_controller.refused_voters().is_quorum_down();
        if is_down() {
            return Ok(());
        }
        self.wait(instant).await.or_else(|error| if is_down() { Ok(()) } else { Err(error) })
    }

    /// Queries the controller on behalf of the waiters, once for all of them. Never returns.
    pub async fn run(self) {
        let cluster = &self.cluster;
        let channel = cluster.channels.open(BARRIER_TIME_MAX);
        loop {
            cluster.active_controller.wait_for_catch_up_request().await;
            let sent_at = Instant::now();
            match fetch_controller_index(cluster, &channel).await {
                // An image is published only after the broker's replicas reflect it.
                Some(index) => {
                    let published =
                        timeout(BARRIER_TIME_MAX, cluster.metadata.wait_beyond(index - 1)).await;
                    if published.is_ok() {
                        cluster.active_controller.mark_caught_up(sent_at);
                    }
                }
                None => sleep(RETRY_BACKOFF).await,
            }
        }
    }
}

/// The index of the last metadata log entry that the active controller has applied.
async fn fetch_controller_index(cluster: &ClusterView, channel: &ControllerChannel) -> Option<i64> {
    let request = MetadataPollRequest {
        cluster_id: cluster.cluster_id.clone(),
        broker_id: cluster.node_id,
        applied_index: cluster.metadata.index(),
        max_bytes: 0,
        ..MetadataPollRequest::default()
    };
    let controller = channel.connection().await.ok()?;
    let timeout = controller.connection.request_timeout();
    let response = channel.poll(&controller, &request, timeout).await.ok()?;
    (response.error_code.is_none() && response.is_active).then_some(response.controller_index)
}
