//! The heartbeats of a share group's member.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, bail};
use client::Cluster;
use protocol::{
    ErrorCode, MemberEpoch, PartitionIndex, TopicName,
    api::share_group_heartbeat::ShareGroupHeartbeatRequest,
};

use super::GROUP;
use crate::workload::coordinator_link::CoordinatorLink;

#[derive(Debug)]
pub(crate) struct Member {
    link: CoordinatorLink,
    topic: TopicName,
    /// The next heartbeat.
    request: ShareGroupHeartbeatRequest,
    pub(crate) assigned: BTreeSet<PartitionIndex>,
}

impl Member {
    pub(crate) fn new(cluster: &Cluster, topic: &TopicName, id: &str) -> Self {
        let request = ShareGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: id.into(),
            ..Default::default()
        };
        let link = CoordinatorLink::new(cluster, GROUP);
        Self { link, topic: topic.clone(), request, assigned: BTreeSet::new() }
    }

    /// Sends one heartbeat, which joins if necessary. Returns the time until the next one.
    ///
    /// # Errors
    /// The response has an error that a client does not survive.
    pub(crate) async fn heartbeat(&mut self) -> Result<Duration> {
        let is_join = self.request.member_epoch == MemberEpoch(0);
        // A retry omits the subscription too, so the coordinator must repeat a lost assignment.
        self.request.subscribed_topic_names = is_join.then(|| vec![self.topic.clone()]);
        let Some(response) = self.link.call(&self.request, |it| it.error_code).await else {
            return Ok(Duration::ZERO);
        };
        tracing::debug!(target: "sim::queue", member = %self.request.member_id, "{response:?}");
        match response.error_code {
            ErrorCode::None => self.request.member_epoch = response.member_epoch,
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => {
                (self.request.member_epoch, self.assigned) = (MemberEpoch(0), BTreeSet::new());
            }
            error => bail!("ShareGroupHeartbeat: {error}: {:?}", response.error_message),
        }
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            self.assigned = topics.flat_map(|topic| topic.partitions).collect();
        }
        Ok(Duration::from_millis(response.heartbeat_interval_ms.try_into()?))
    }

    /// Makes one attempt to leave.
    pub(crate) async fn leave(mut self) {
        (self.request.member_epoch, self.request.subscribed_topic_names) = (MemberEpoch(-1), None);
        self.link.call(&self.request, |it| it.error_code).await;
    }
}
