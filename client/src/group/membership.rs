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
mod place;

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

use self::{classic::Classic, consumer::ByCoordinator, place::Place};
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

/// The membership task's next action.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    Join(JoinGroupRequest),
    /// Fetch metadata for these topics, or for all topics if `None`.
    LookUp(Option<BTreeSet<TopicName>>),
    Sync(SyncGroupRequest),
    Heartbeat(HeartbeatRequest),
    /// Send a heartbeat in the consumer protocol.
    Report(ConsumerGroupHeartbeatRequest),
    /// Send the commit from [`Membership::pending_commit_request`].
    Commit,
    /// Fetch the committed offsets of these partitions.
    FetchOffsets(BTreeSet<TopicPartition>),
    Leave(Farewell),
    /// Wait until this time, or until woken.
    Wait(Option<Instant>),
}

/// The request that leaves the group, in either protocol.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Farewell {
    Classic(LeaveGroupRequest),
    Consumer(ConsumerGroupHeartbeatRequest),
}

/// An assignment change for the application to apply.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Order {
    /// Stop consuming these partitions.
    GiveUp {
        partitions: BTreeSet<TopicPartition>,
        /// Whether another member may already own them, so that it is too late to commit.
        are_lost: bool,
    },
    /// Start consuming these partitions at the committed offset, or by the reset policy.
    Take(BTreeMap<TopicPartition, Option<OffsetAndMetadata>>),
}

#[derive(Debug)]
pub(super) struct Membership {
    place: Place,
    protocol: Protocol,
}

/// The protocol-specific state.
#[derive(Debug)]
enum Protocol {
    Classic(Classic),
    Consumer(ByCoordinator),
}

impl Membership {
    /// Creates a member that has not joined yet. `id` is its member id in the consumer protocol.
    pub(super) fn new(options: Arc<GroupOptions>, id: Uuid, now: Instant) -> Self {
        let protocol = match &options.protocol {
            GroupProtocol::Classic => Protocol::Classic(Classic::default()),
            GroupProtocol::Consumer { assignor } => {
                Protocol::Consumer(ByCoordinator::new(id, assignor.clone()))
            }
        };
        Self { place: Place::new(options, now), protocol }
    }

    pub(super) fn metadata(&self) -> &GroupMetadata {
        &self.place.metadata
    }

    /// # Panics
    /// If given a pattern in the classic protocol, where the coordinator does not match patterns.
    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        self.place.subscribe(subscription);
        if let Protocol::Classic(classic) = &mut self.protocol {
            let is_pattern = matches!(self.place.subscription, Subscription::Pattern(_));
            assert!(!is_pattern, "pattern subscriptions require the consumer group protocol");
            classic.joins_because = Some("the subscription changed");
        }
    }

    /// Resets the poll timer. Returns whether the member was inactive until now.
    ///
    /// # Errors
    /// The error that made the member inactive. The next call reactivates it.
    pub(super) fn polled(&mut self, now: Instant) -> Result<bool, Error> {
        self.place.polled(now)
    }

    pub(super) fn is_member(&self) -> bool {
        self.place.is_member()
    }

    /// The next step. Call it after the previous one has finished.
    pub(super) fn next(&mut self, now: Instant) -> Step {
        let place = &mut self.place;
        place.committing.clear();
        if place.is_away {
            return Step::Wait(None);
        }
        if place.polls_by() <= now {
            place.is_away = true;
            return self.leave("consumer poll timeout has expired");
        }
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.next(place, now),
            Protocol::Consumer(consumer) => consumer.next(place, now),
        }
    }

    /// Gives up the membership. Returns the step that notifies the coordinator, if one is needed.
    pub(super) fn leave(&mut self, reason: &str) -> Step {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.leave(&mut self.place, reason),
            Protocol::Consumer(consumer) => consumer.leave(&mut self.place),
        }
    }
}

/// Methods for the application's `poll` and commits.
impl Membership {
    /// The next change needed to align the consumed partitions with the assignment.
    pub(super) fn order(&self) -> Option<Order> {
        let may_begin = match &self.protocol {
            Protocol::Classic(classic) => classic.has_its_part(&self.place),
            Protocol::Consumer(_) => true,
        };
        let may_read = |partition: &TopicPartition| match &self.protocol {
            Protocol::Classic(classic) => classic.may_read(&self.place, partition),
            Protocol::Consumer(_) => consumer::may_read(&self.place, partition),
        };
        self.place.order(may_read, may_begin)
    }

    /// The partitions whose assignment the application has fully applied.
    pub(super) fn read(&self) -> &BTreeSet<TopicPartition> {
        &self.place.read
    }

    /// Records that the application has applied an update.
    pub(super) fn obeyed(&mut self, order: Order) {
        self.place.obeyed(order);
    }

    /// Builds a commit request. Drops the queued commits of the same partitions, which are older.
    ///
    /// # Errors
    /// If the member does not consume one of the partitions, as its new owner may be further ahead.
    pub(super) fn commit(&mut self, offsets: &Offsets) -> Result<OffsetCommitRequest, Error> {
        self.place.commit(offsets)
    }

    /// Builds the request for a [`Step::Commit`], or `None` if nothing is left. It omits partitions
    /// that the application has committed since, so that it cannot overwrite newer offsets.
    pub(super) fn commit_waiting(&self) -> Option<OffsetCommitRequest> {
        self.place.commit_waiting()
    }

    /// Queues an asynchronous commit.
    ///
    /// # Errors
    /// As [`Membership::commit`].
    pub(super) fn commit_later(&mut self, offsets: Offsets) -> Result<(), Error> {
        self.place.commit_later(offsets)
    }

    /// Takes the asynchronous commits that are queued or in flight, for use when closing.
    pub(super) fn unfinished_commits(&mut self) -> Offsets {
        self.place.unfinished_commits()
    }

    /// Handles the failure of a commit sent in `generation_id`. Returns whether the cause is only a
    /// rebalance in progress, so that the commit can be retried.
    pub(super) fn commit_refused(&mut self, generation_id: GenerationId, error: &Error) -> bool {
        use ErrorCode::{
            FencedInstanceId, GroupIdNotFound, IllegalGeneration, RebalanceInProgress,
            StaleMemberEpoch, UnknownMemberId,
        };
        let is_current = generation_id == self.place.metadata.generation_id;
        match error.code() {
            Some(RebalanceInProgress) => true,
            // The next heartbeat returns the new member epoch.
            Some(StaleMemberEpoch) => {
                self.place.beats_at = None;
                true
            }
            // The group has a new generation, which the member is about to receive.
            Some(IllegalGeneration) if self.is_joining() || !is_current => true,
            Some(FencedInstanceId | GroupIdNotFound | IllegalGeneration | UnknownMemberId)
                if is_current =>
            {
                self.refused(error.clone());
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
    pub(super) fn joined(
        &mut self,
        response: JoinGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        let (classic, place) = self.classic();
        classic.joined(place, response, now)
    }

    pub(super) fn synced(
        &mut self,
        response: SyncGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        let (classic, place) = self.classic();
        classic.synced(place, response, now)
    }

    pub(super) fn beaten(&mut self, response: &HeartbeatResponse) -> Result<(), Error> {
        self.place.check(response.error_code, None)
    }

    /// Handles a ConsumerGroupHeartbeat response.
    pub(super) fn heard(
        &mut self,
        response: ConsumerGroupHeartbeatResponse,
        now: Instant,
    ) -> Result<(), Error> {
        match &mut self.protocol {
            Protocol::Consumer(consumer) => consumer.heard(&mut self.place, response, now),
            Protocol::Classic(_) => {
                unreachable!("a classic member does not send ConsumerGroupHeartbeat")
            }
        }
    }

    /// Whether the names of all assigned topic ids are known.
    pub(super) fn knows_its_topics(&self) -> bool {
        match &self.protocol {
            Protocol::Classic(_) => true,
            Protocol::Consumer(consumer) => consumer.knows_names(),
        }
    }

    /// Handles the metadata fetched by a [`Step::FetchMetadata`].
    pub(super) fn looked(
        &mut self,
        existing: &[Arc<Topic>],
        age_max: Duration,
        now: Instant,
    ) -> Result<(), Error> {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.looked(&mut self.place, existing, age_max, now),
            Protocol::Consumer(consumer) => {
                consumer.looked(&mut self.place, existing, age_max, now);
                Ok(())
            }
        }
    }

    /// Handles the fetched committed offsets.
    pub(super) fn fetched(&mut self, offsets: BTreeMap<TopicPartition, Option<OffsetAndMetadata>>) {
        self.place.fetched(offsets);
    }

    /// Handles a failed request. Returns whether to back off before the next one.
    pub(super) fn refused(&mut self, error: Error) -> bool {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.refused(&mut self.place, error),
            Protocol::Consumer(consumer) => consumer.refused(&mut self.place, error),
        }
    }

    fn classic(&mut self) -> (&mut Classic, &mut Place) {
        match &mut self.protocol {
            Protocol::Classic(classic) => (classic, &mut self.place),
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
