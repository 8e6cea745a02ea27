//! The share consumer's background work: heartbeats, and the metadata of its assignment.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    BrokerId, ErrorCode, MemberEpoch, TopicPartition,
    api::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Shared, session::Partitions};
use crate::{backoff::Throttle, error::Error, warnings::Warnings};

const JOIN_EPOCH: MemberEpoch = MemberEpoch(0);
const LEAVE_EPOCH: MemberEpoch = MemberEpoch(-1);

/// Keeps a coordinator's interval of zero from becoming a busy loop.
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_millis(10);

impl Shared {
    /// Keeps the member in its group for as long as the application polls. Never returns.
    pub(super) async fn run_heartbeats(&self) {
        let (mut epoch, mut failures) = (JOIN_EPOCH, 0_u32);
        let mut warnings = Warnings::default();
        let is_stalled = || self.state().polled_at.elapsed() > self.options.max_poll_interval;
        loop {
            if is_stalled() {
                tracing::warn!(group = %self.group_id, "no poll within max_poll_interval; leaving the share group");
                self.leave().await;
                epoch = JOIN_EPOCH;
                while is_stalled() {
                    self.polled.notified().await;
                }
            }
            let wait = match self.heartbeat(epoch).await {
                Ok(response) => {
                    (epoch, failures) = (response.member_epoch, 0);
                    warnings.end();
                    if let Some(assignment) = response.assignment {
                        let topics = assignment.topic_partitions.into_iter();
                        self.state().assignment =
                            topics.map(|topic| (topic.topic_id, topic.partitions)).collect();
                    }
                    let interval = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0);
                    Duration::from_millis(interval).max(HEARTBEAT_INTERVAL_MIN)
                }
                Err(error) => {
                    use ErrorCode::{FencedMemberEpoch, GroupIdNotFound, UnknownMemberId};
                    if warnings.are_due() {
                        tracing::warn!(group = %self.group_id, %error, "share group heartbeat failed; retrying");
                    }
                    match error.code() {
                        // For a join, GROUP_ID_NOT_FOUND means that the group has another type.
                        Some(GroupIdNotFound) if epoch == JOIN_EPOCH => self.report(error),
                        Some(FencedMemberEpoch | GroupIdNotFound | UnknownMemberId) => {
                            epoch = JOIN_EPOCH;
                            self.state().assignment.clear();
                        }
                        _ => self.report(error),
                    }
                    failures = failures.saturating_add(1);
                    self.backoff(failures)
                }
            };
            self.changed.notify_one();
            sleep(wait).await;
        }
    }

    /// Every heartbeat carries the subscription, so every response has the assignment, and a lost
    /// response needs no repair.
    async fn heartbeat(&self, epoch: MemberEpoch) -> Result<ShareGroupHeartbeatResponse, Error> {
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group_id.clone(),
            member_id: self.member_id.clone(),
            member_epoch: epoch,
            rack_id: None,
            subscribed_topic_names: (epoch != LEAVE_EPOCH).then(|| self.topics.clone()),
        };
        let exchange = self.coordinator.call(async |connection| {
            let response = connection.call(&request).await?;
            self.check(response.error_code, response.error_message.as_deref())?;
            Ok(response)
        });
        exchange.await
    }

    /// Leaves the group. If that fails, the session timeout removes the member.
    pub(super) async fn leave(&self) {
        self.state().assignment.clear();
        let at_most = self.cluster.options().connection.request_timeout;
        if !matches!(timeout(at_most, self.heartbeat(LEAVE_EPOCH)).await, Ok(Ok(_))) {
            tracing::debug!(group = %self.group_id, "failed to leave the share group");
        }
    }

    /// Refreshes the metadata whenever [`Shared::route`] lacks a leader. Never returns.
    pub(super) async fn run_metadata_refreshes(&self) {
        let mut throttle = Throttle::default();
        loop {
            self.needs_metadata.notified().await;
            let now = Instant::now();
            throttle.try_start(now);
            // Auto-creation is off: a deleted topic must stay deleted.
            if let Err(error) = self.cluster.refresh_missing(&self.topics, false, Some(now)).await {
                self.report(error);
            }
            self.changed.notify_one();
            let next_at = Instant::now() + self.backoff(throttle.failures());
            throttle.finish(next_at);
            sleep_until(next_at).await;
        }
    }

    /// The assigned partitions by leader. Requests a metadata refresh if any has no known leader.
    pub(super) fn route(&self) -> BTreeMap<BrokerId, Partitions> {
        let state = self.state();
        let mut routes = BTreeMap::<_, Partitions>::new();
        let mut unrouted: usize = state.assignment.values().map(Vec::len).sum();
        for topic in self.topics.iter().filter_map(|name| self.cluster.latest_topic(name)) {
            let assigned = topic.id.and_then(|id| state.assignment.get_key_value(&id));
            let Some((id, partitions)) = assigned else { continue };
            for &partition in partitions {
                if let Some(leader) = topic.leader(partition) {
                    let name = TopicPartition { topic: topic.name.clone(), partition };
                    routes.entry(leader.id).or_default().insert((*id, partition), name);
                    unrouted = unrouted.saturating_sub(1);
                }
            }
        }
        if unrouted > 0 {
            self.needs_metadata.notify_one();
        }
        routes
    }
}
