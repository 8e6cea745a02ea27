//! A group member that follows the protocol, but fetches no records.

use super::classic;
use crate::connection::Connection;
use crate::coordinators::TIMEOUT;
use anyhow::{Result, bail, ensure};
use protocol::api::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, TopicPartitions,
};
use protocol::api::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::{ErrorCode, GroupId, MemberEpoch, MemberId, TopicName};
use std::sync::Arc;
use std::time::Duration;
use testkit::wait;

const HEARTBEAT_VERSION: i16 = 1;

pub(super) const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

/// The Java consumer's defaults for `max.poll.interval.ms` and `retry.backoff.ms`.
const REBALANCE_TIMEOUT_MS: i32 = 300_000;
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The kind of group, with the member's subscription.
#[derive(Debug, Clone)]
pub(crate) enum Subscription {
    /// The consumer protocol of KIP-848.
    Consumer(Arc<[TopicName]>),
    /// The same, with a regular expression that the coordinator evaluates.
    Pattern(String),
    Share(Arc<[TopicName]>),
    Classic(Arc<[TopicName]>),
}

/// The state of a member that has nothing to do until its next heartbeat.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    /// The member epoch, or a classic group's generation.
    pub(super) epoch: i32,
    pub(super) partitions: usize,
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(super) group: GroupId,
    pub(super) id: MemberId,
    pub(super) epoch: i32,
    /// Whether the member is in the group, and the coordinator knows which partitions it owns.
    pub(super) is_reconciled: bool,
    subscription: Subscription,
    owned: Vec<TopicPartitions>,
    /// A heartbeat has the subscription only when joining, and after an error.
    sends_subscription: bool,
}

/// The common fields of the responses to consumer and share group heartbeats.
struct Response {
    code: ErrorCode,
    message: Option<String>,
    epoch: MemberEpoch,
    interval_ms: i32,
    assignment: Option<Assignment>,
}

impl Member {
    pub(crate) fn new(group: GroupId, number: usize, subscription: Subscription) -> Self {
        let id = match subscription {
            // The coordinator chooses it.
            Subscription::Classic(_) => MemberId::default(),
            _ => MemberId::from(format!("member-{number:015}")),
        };
        Self {
            group,
            id,
            epoch: JOIN_EPOCH,
            is_reconciled: false,
            subscription,
            owned: Vec::new(),
            sends_subscription: true,
        }
    }

    pub(super) fn progress(&self) -> Option<Progress> {
        let partitions = self.owned.iter().map(|topic| topic.partitions.len()).sum();
        self.is_reconciled.then_some(Progress { epoch: self.epoch, partitions })
    }

    /// Polls until the member is in the group, and has acknowledged its current assignment.
    pub(crate) fn reconcile(&mut self, connection: &mut Connection) -> Result<()> {
        wait::until("the member is in its group", TIMEOUT, || {
            self.poll(connection)?;
            Ok(self.is_reconciled)
        })
    }

    /// Takes the protocol's next step, and returns the pause before the one after it.
    pub(super) fn poll(&mut self, connection: &mut Connection) -> Result<Duration> {
        if let Subscription::Classic(topics) = &self.subscription {
            let topics = Arc::clone(topics);
            return classic::poll(self, &topics, connection);
        }

        let response = self.heartbeat(connection, self.epoch)?;
        self.accept(response)
    }

    pub(crate) fn leave(&mut self, connection: &mut Connection) -> Result<()> {
        self.sends_subscription = false;
        wait::until("the member has left", TIMEOUT, || {
            let code = match self.subscription {
                Subscription::Classic(_) => classic::leave(self, connection)?,
                _ => self.heartbeat(connection, LEAVE_EPOCH)?.code,
            };
            let has_left = matches!(
                code,
                ErrorCode::None | ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound
            );
            ensure!(has_left || code.is_retriable(), "leaving {} failed: {code}", self.group);
            Ok(has_left)
        })
    }

    fn heartbeat(&self, connection: &mut Connection, epoch: i32) -> Result<Response> {
        let (subscribed_topic_names, subscribed_topic_regex) = match &self.subscription {
            _ if !self.sends_subscription => (None, None),
            Subscription::Pattern(pattern) => (None, Some(pattern.clone())),
            Subscription::Consumer(topics)
            | Subscription::Share(topics)
            | Subscription::Classic(topics) => (Some(topics.to_vec()), None),
        };
        let (group_id, member_id) = (self.group.clone(), self.id.clone());

        if matches!(self.subscription, Subscription::Share(_)) {
            let request = ShareGroupHeartbeatRequest {
                group_id,
                member_id,
                member_epoch: MemberEpoch(epoch),
                subscribed_topic_names,
                ..ShareGroupHeartbeatRequest::default()
            };
            let response = connection.call(&request, HEARTBEAT_VERSION)?;
            return Ok(Response {
                code: response.error_code,
                message: response.error_message,
                epoch: response.member_epoch,
                interval_ms: response.heartbeat_interval_ms,
                assignment: response.assignment,
            });
        }

        let request = ConsumerGroupHeartbeatRequest {
            group_id,
            member_id,
            member_epoch: MemberEpoch(epoch),
            rebalance_timeout_ms: if self.sends_subscription { REBALANCE_TIMEOUT_MS } else { -1 },
            subscribed_topic_names,
            subscribed_topic_regex,
            topic_partitions: (!self.is_reconciled).then(|| self.owned.clone()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        let response = connection.call(&request, HEARTBEAT_VERSION)?;
        Ok(Response {
            code: response.error_code,
            message: response.error_message,
            epoch: response.member_epoch,
            interval_ms: response.heartbeat_interval_ms,
            assignment: response.assignment,
        })
    }

    fn accept(&mut self, response: Response) -> Result<Duration> {
        let Response { code, message, epoch, interval_ms, assignment } = response;
        self.sends_subscription = !code.is_none();
        self.is_reconciled = false;

        match code {
            ErrorCode::None => self.epoch = epoch.0,
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => {
                self.epoch = JOIN_EPOCH;
                self.owned.clear();
                return Ok(RETRY_BACKOFF);
            }
            _ if code.is_retriable() => return Ok(RETRY_BACKOFF),
            _ => bail!("a heartbeat to {} failed: {code}, {message:?}", self.group),
        }

        // Like a real client, the member acknowledges a new assignment at once.
        if let Some(assignment) = assignment.filter(|new| new.topic_partitions != self.owned) {
            self.owned = assignment.topic_partitions;
            return Ok(Duration::ZERO);
        }
        self.is_reconciled = true;
        Ok(Duration::from_millis(u64::try_from(interval_ms)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member() -> Member {
        Member::new("group".into(), 0, Subscription::Pattern(".*".to_owned()))
    }

    fn response(code: ErrorCode, partitions: Option<i32>) -> Response {
        let assignment = partitions.map(|count| {
            let partitions = (0..count).map(Into::into).collect();
            Assignment {
                topic_partitions: vec![TopicPartitions { partitions, ..Default::default() }],
            }
        });
        Response { code, message: None, epoch: MemberEpoch(7), interval_ms: 5000, assignment }
    }

    #[test]
    fn new_assignment_counts_only_after_its_acknowledgement() {
        let mut member = member();
        assert_eq!(member.accept(response(ErrorCode::None, Some(2))).unwrap(), Duration::ZERO);
        assert!(member.progress().is_none());

        let pause = member.accept(response(ErrorCode::None, None)).unwrap();
        assert_eq!(pause, Duration::from_secs(5));
        assert!(matches!(member.progress(), Some(Progress { epoch: 7, partitions: 2 })));
    }

    #[test]
    fn fenced_member_joins_again_without_partitions() {
        let mut member = member();
        member.accept(response(ErrorCode::None, Some(2))).unwrap();
        member.accept(response(ErrorCode::FencedMemberEpoch, None)).unwrap();

        assert!(member.epoch == JOIN_EPOCH && member.owned.is_empty() && member.sends_subscription);
        assert!(member.accept(response(ErrorCode::InvalidRequest, None)).is_err());
    }
}
