//! The group membership state machine: the next request to the coordinator, and the partitions that
//! the application may consume. No I/O.
//!
//! It has two callers. The membership task gets the next [`Step`], performs it and passes in the
//! response. The application's `poll` gets the next [`AssignmentUpdate`] and reports when it has
//! been applied. The coordinator learns of a revocation only after the application has applied it,
//! which keeps two members from consuming the same partition.
//!
//! [`MemberState`] is common to both group protocols; their rules are in [`classic`] and
//! [`consumer`].

mod classic;
mod consumer;
mod state;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use protocol::{
    ErrorCode, GenerationId, GroupId, GroupInstanceId, MemberId, TopicName, TopicPartition, Uuid,
    api::{
        consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse},
        heartbeat::{HeartbeatRequest, HeartbeatResponse},
        join_group::{JoinGroupRequest, JoinGroupResponse},
        leave_group::LeaveGroupRequest,
        offset_commit::OffsetCommitRequest,
        sync_group::{SyncGroupRequest, SyncGroupResponse},
    },
};
use tokio::time::Instant;

use self::{classic::Classic, consumer::ConsumerProtocol, state::MemberState};
use super::{
    offsets::{OffsetAndMetadata, Offsets},
    options::{GroupOptions, GroupProtocol},
    subscription::Subscription,
};
use crate::{deadline::after, error::Error, metadata_cache::Topic};

/// A member's identity in its group. The coordinator uses it to fence offset commits, including
/// transactional ones, from former members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMetadata {
    /// The group id.
    pub group_id: GroupId,
    /// The generation, or the member epoch in the consumer protocol. -1 if not a member.
    pub generation_id: GenerationId,
    /// The member id. Empty until the member has one.
    pub member_id: MemberId,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<GroupInstanceId>,
}

/// A group without a member, for a consumer whose partitions are assigned manually.
impl From<GroupId> for GroupMetadata {
    fn from(group_id: GroupId) -> Self {
        Self { group_id, ..Default::default() }
    }
}

/// The membership task's next action.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    Join(JoinGroupRequest),
    /// Fetch metadata for these topics, or for all topics if `None`.
    FetchMetadata(Option<BTreeSet<TopicName>>),
    Sync(SyncGroupRequest),
    Heartbeat(HeartbeatRequest),
    /// Send a heartbeat in the consumer protocol.
    ConsumerHeartbeat(ConsumerGroupHeartbeatRequest),
    /// Send the commit from [`Membership::pending_commit_request`].
    Commit,
    /// Fetch the committed offsets of these partitions.
    FetchOffsets(BTreeSet<TopicPartition>),
    Leave(LeaveRequest),
    /// Wait until this time, or until woken.
    Wait(Option<Instant>),
}

/// The request that leaves the group, in either protocol.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum LeaveRequest {
    Classic(LeaveGroupRequest),
    Consumer(ConsumerGroupHeartbeatRequest),
}

/// An assignment change for the application to apply.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum AssignmentUpdate {
    /// Stop consuming these partitions.
    Revoke {
        partitions: BTreeSet<TopicPartition>,
        /// Whether another member may already own them, so that it is too late to commit.
        are_lost: bool,
    },
    /// Start consuming these partitions at the committed offset, or by the reset policy.
    Assign(BTreeMap<TopicPartition, Option<OffsetAndMetadata>>),
}

#[derive(Debug)]
pub(super) struct Membership {
    state: MemberState,
    protocol: Protocol,
}

/// The protocol-specific state.
#[derive(Debug)]
enum Protocol {
    Classic(Classic),
    Consumer(ConsumerProtocol),
}

impl Membership {
    /// Creates a member that has not joined yet. `id` is its member id in the consumer protocol.
    pub(super) fn new(options: Arc<GroupOptions>, id: Uuid, now: Instant) -> Self {
        let protocol = match &options.protocol {
            GroupProtocol::Classic => Protocol::Classic(Classic::default()),
            GroupProtocol::Consumer { assignor } => {
                Protocol::Consumer(ConsumerProtocol::new(id, assignor.clone()))
            }
        };
        Self { state: MemberState::new(options, now), protocol }
    }

    /// The identity under which the consumed partitions were assigned. After a removal from the
    /// group, that is the former identity until the application has seen the loss: a transactional
    /// commit without a generation would not be fenced (KIP-447).
    pub(super) fn metadata(&self) -> &GroupMetadata {
        let state = &self.state;
        let has_unreported_loss = !state.is_member() && !state.lost.is_empty();
        state.former_metadata.as_ref().filter(|_| has_unreported_loss).unwrap_or(&state.metadata)
    }

    /// # Panics
    /// If given a pattern in the classic protocol, where the coordinator does not match patterns.
    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        self.state.subscribe(subscription);
        if let Protocol::Classic(classic) = &mut self.protocol {
            let is_pattern = matches!(self.state.subscription, Subscription::Pattern(_));
            assert!(!is_pattern, "pattern subscriptions require the consumer group protocol");
            classic.rejoin_reason = Some("the subscription changed");
        }
    }

    /// Resets the poll timer. Returns whether the member was inactive until now.
    ///
    /// # Errors
    /// The error that made the member inactive. The next call reactivates it.
    pub(super) fn on_poll(&mut self, now: Instant) -> Result<bool, Error> {
        self.state.on_poll(now)
    }

    pub(super) fn is_member(&self) -> bool {
        self.state.is_member()
    }

    /// The next step. Call it after the previous one has finished.
    pub(super) fn next(&mut self, now: Instant) -> Step {
        let state = &mut self.state;
        state.committing.clear();
        if state.is_inactive {
            return Step::Wait(None);
        }
        if state.poll_deadline() <= now {
            state.is_inactive = true;
            return self.leave("consumer poll timeout has expired");
        }
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.next(state, now),
            Protocol::Consumer(consumer) => consumer.next(state, now),
        }
    }

    /// Gives up the membership. Returns the step that notifies the coordinator, if one is needed.
    pub(super) fn leave(&mut self, reason: &str) -> Step {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.leave(&mut self.state, reason),
            Protocol::Consumer(consumer) => consumer.leave(&mut self.state),
        }
    }
}

/// Methods for the application's `poll` and commits.
impl Membership {
    /// The next change needed to align the consumed partitions with the assignment.
    pub(super) fn next_update(&self) -> Option<AssignmentUpdate> {
        let may_assign = match &self.protocol {
            Protocol::Classic(classic) => classic.is_synced(&self.state),
            Protocol::Consumer(_) => true,
        };
        let may_consume = |partition: &TopicPartition| match &self.protocol {
            Protocol::Classic(classic) => classic.may_consume(&self.state, partition),
            Protocol::Consumer(_) => consumer::may_consume(&self.state, partition),
        };
        self.state.next_update(may_consume, may_assign)
    }

    /// The partitions whose assignment the application has fully applied.
    pub(super) fn consuming(&self) -> &BTreeSet<TopicPartition> {
        &self.state.consuming
    }

    /// Records that the application has applied an update.
    pub(super) fn on_update_applied(&mut self, update: AssignmentUpdate) {
        self.state.on_update_applied(update);
    }

    /// Builds a commit request. Drops the queued commits of the same partitions, which are older.
    ///
    /// # Errors
    /// If the member does not consume one of the partitions, as its new owner may be further ahead.
    pub(super) fn commit(&mut self, offsets: &Offsets) -> Result<OffsetCommitRequest, Error> {
        self.state.commit(offsets)
    }

    /// Builds the request for a [`Step::Commit`], or `None` if nothing is left. It omits partitions
    /// that the application has committed since, so that it cannot overwrite newer offsets.
    pub(super) fn pending_commit_request(&self) -> Option<OffsetCommitRequest> {
        self.state.pending_commit_request()
    }

    /// Queues an asynchronous commit.
    ///
    /// # Errors
    /// As [`Membership::commit`].
    pub(super) fn commit_async(&mut self, offsets: Offsets) -> Result<(), Error> {
        self.state.commit_async(offsets)
    }

    /// Takes the asynchronous commits that are queued or in flight, for use when closing.
    pub(super) fn unfinished_commits(&mut self) -> Offsets {
        self.state.unfinished_commits()
    }

    /// Handles the failure of a commit sent in `generation_id`. Returns whether the cause is only a
    /// rebalance in progress, so that the commit can be retried.
    pub(super) fn on_commit_error(&mut self, generation_id: GenerationId, error: &Error) -> bool {
        use ErrorCode::{
            FencedInstanceId, GroupIdNotFound, IllegalGeneration, RebalanceInProgress,
            StaleMemberEpoch, UnknownMemberId,
        };
        let is_current = generation_id == self.state.metadata.generation_id;
        match error.code() {
            Some(RebalanceInProgress) => true,
            // The next heartbeat returns the new member epoch.
            Some(StaleMemberEpoch) => {
                self.state.heartbeat_due_at = None;
                true
            }
            // The group has a new generation, which the member is about to receive.
            Some(IllegalGeneration) if self.is_joining() || !is_current => true,
            Some(FencedInstanceId | GroupIdNotFound | IllegalGeneration | UnknownMemberId)
                if is_current =>
            {
                self.on_error(error.clone());
                false
            }
            _ => false,
        }
    }

    fn is_joining(&self) -> bool {
        matches!(&self.protocol, Protocol::Classic(classic) if classic.is_joining)
    }
}

/// Response handlers. Each returns the broker's error, if any, which the caller passes to
/// [`Membership::on_error`].
impl Membership {
    pub(super) fn on_join_response(
        &mut self,
        response: JoinGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        let (classic, state) = self.classic();
        classic.on_join_response(state, response, now)
    }

    pub(super) fn on_sync_response(
        &mut self,
        response: SyncGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        let (classic, state) = self.classic();
        classic.on_sync_response(state, response, now)
    }

    pub(super) fn on_heartbeat_response(
        &mut self,
        response: &HeartbeatResponse,
    ) -> Result<(), Error> {
        self.state.check(response.error_code, None)
    }

    /// Handles a ConsumerGroupHeartbeat response.
    pub(super) fn on_consumer_heartbeat_response(
        &mut self,
        response: ConsumerGroupHeartbeatResponse,
        now: Instant,
    ) -> Result<(), Error> {
        match &mut self.protocol {
            Protocol::Consumer(consumer) => {
                consumer.on_heartbeat_response(&mut self.state, response, now)
            }
            Protocol::Classic(_) => {
                unreachable!("a classic member does not send ConsumerGroupHeartbeat")
            }
        }
    }

    /// Whether the names of all assigned topic ids are known.
    pub(super) fn has_all_topic_names(&self) -> bool {
        match &self.protocol {
            Protocol::Classic(_) => true,
            Protocol::Consumer(consumer) => consumer.has_all_topic_names(),
        }
    }

    /// Handles the metadata fetched by a [`Step::FetchMetadata`].
    pub(super) fn on_metadata(
        &mut self,
        existing: &[Arc<Topic>],
        age_max: Duration,
        now: Instant,
    ) -> Result<(), Error> {
        match &mut self.protocol {
            Protocol::Classic(classic) => {
                classic.on_metadata(&mut self.state, existing, age_max, now)
            }
            Protocol::Consumer(consumer) => {
                consumer.on_metadata(&mut self.state, existing, age_max, now);
                Ok(())
            }
        }
    }

    /// Handles the fetched committed offsets.
    pub(super) fn on_committed_offsets(
        &mut self,
        offsets: BTreeMap<TopicPartition, Option<OffsetAndMetadata>>,
    ) {
        self.state.on_committed_offsets(offsets);
    }

    /// Handles a failed request. Returns whether to back off before the next one.
    pub(super) fn on_error(&mut self, error: Error) -> bool {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.on_error(&mut self.state, error),
            Protocol::Consumer(consumer) => consumer.on_error(&mut self.state, error),
        }
    }

    fn classic(&mut self) -> (&mut Classic, &mut MemberState) {
        match &mut self.protocol {
            Protocol::Classic(classic) => (classic, &mut self.state),
            Protocol::Consumer(_) => {
                unreachable!("a consumer protocol member does not send JoinGroup or SyncGroup")
            }
        }
    }
}

fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
