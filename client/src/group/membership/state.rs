//! The member state common to both group protocols: the assigned partitions, those that the
//! application consumes, and pending commits.

use protocol::TopicId;

use super::*;
use crate::group::offsets;

#[derive(Debug)]
pub(super) struct MemberState {
    pub(super) options: Arc<GroupOptions>,
    pub(super) subscription: Subscription,
    /// The topics that currently match the subscription.
    pub(super) topics: BTreeSet<TopicName>,
    pub(super) metadata: GroupMetadata,
    /// The member's identity before it was last removed from the group.
    pub(super) former_metadata: Option<GroupMetadata>,
    /// The partitions that the group has assigned to this member.
    pub(super) owned: BTreeSet<TopicPartition>,
    /// The ids of the topics that are assigned, consumed or being committed. Consumer protocol
    /// only.
    topic_ids: BTreeMap<TopicName, TopicId>,
    /// The partitions that the application consumes.
    pub(super) consuming: BTreeSet<TopicPartition>,
    /// The consumed partitions that another member may already own.
    pub(super) lost: BTreeSet<TopicPartition>,
    /// The committed offsets of assigned partitions that are not consumed yet.
    pub(super) start_offsets: BTreeMap<TopicPartition, Option<OffsetAndMetadata>>,
    /// Queued asynchronous commits.
    pub(super) to_commit: Offsets,
    /// Asynchronous commits in flight.
    pub(super) committing: Offsets,
    polled_at: Instant,
    /// The time of the next heartbeat. `None` means now.
    pub(super) heartbeat_due_at: Option<Instant>,
    pub(super) metadata_due_at: Option<Instant>,
    /// While set, the member sends nothing until the application polls.
    pub(super) is_inactive: bool,
    pub(super) failure: Option<Error>,
}

impl MemberState {
    pub(super) fn new(options: Arc<GroupOptions>, now: Instant) -> Self {
        let metadata = GroupMetadata {
            group_id: options.group_id.clone(),
            instance_id: options.instance_id.clone(),
            ..Default::default()
        };
        Self {
            options,
            subscription: Subscription::Names(BTreeSet::new()),
            topics: BTreeSet::new(),
            metadata,
            former_metadata: None,
            owned: BTreeSet::new(),
            topic_ids: BTreeMap::new(),
            consuming: BTreeSet::new(),
            lost: BTreeSet::new(),
            start_offsets: BTreeMap::new(),
            to_commit: Offsets::new(),
            committing: Offsets::new(),
            polled_at: now,
            heartbeat_due_at: None,
            metadata_due_at: None,
            is_inactive: true,
            failure: None,
        }
    }

    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        self.topics = subscription.topics(&[]);
        self.subscription = subscription;
        self.metadata_due_at = None;
    }

    pub(super) fn on_poll(&mut self, now: Instant) -> Result<bool, Error> {
        self.polled_at = now;
        match self.failure.take() {
            Some(error) => Err(error),
            None => Ok(std::mem::take(&mut self.is_inactive)),
        }
    }

    /// The time at which `max_poll_interval` expires.
    pub(super) fn poll_deadline(&self) -> Instant {
        after(self.polled_at, self.options.max_poll_interval)
    }

    pub(super) fn is_member(&self) -> bool {
        self.metadata.generation_id != GenerationId::default()
    }

    /// Starts the queued asynchronous commits, if there are any.
    pub(super) fn start_pending_commits(&mut self) -> Option<Step> {
        if !self.is_member() || self.to_commit.is_empty() {
            return None;
        }
        self.committing.append(&mut self.to_commit);
        Some(Step::Commit)
    }

    /// The request for the started commits that have not been superseded.
    pub(super) fn pending_commit_request(&self) -> Option<OffsetCommitRequest> {
        let is_left = self.is_member() && !self.committing.is_empty();
        is_left.then(|| self.commit_request(&self.committing))
    }

    /// The step that fetches the missing committed offsets of newly assigned partitions, if any.
    pub(super) fn maybe_fetch_offsets(
        &self,
        may_consume: impl Fn(&TopicPartition) -> bool,
    ) -> Option<Step> {
        let new = self.owned.iter().filter(|at| may_consume(at) && !self.consuming.contains(*at));
        let unknown: BTreeSet<_> =
            new.filter(|at| !self.start_offsets.contains_key(*at)).cloned().collect();
        (!unknown.is_empty()).then_some(Step::FetchOffsets(unknown))
    }

    pub(super) fn on_committed_offsets(
        &mut self,
        offsets: BTreeMap<TopicPartition, Option<OffsetAndMetadata>>,
    ) {
        // The partitions may have been revoked since the request.
        let owned = offsets.into_iter().filter(|(partition, _)| self.owned.contains(partition));
        self.start_offsets.extend(owned);
    }

    /// Sets the assigned partitions, each with its topic id.
    pub(super) fn set_owned(&mut self, named: Vec<(TopicId, TopicPartition)>) {
        for (id, TopicPartition { topic, .. }) in &named {
            let before = self.topic_ids.insert(topic.clone(), *id);
            if before.is_some_and(|before| before != *id) {
                self.lose_topic(topic);
            }
        }
        self.owned = named.into_iter().map(|(_, partition)| partition).collect();
        self.start_offsets.retain(|partition, _| self.owned.contains(partition));
        let waiting = self.to_commit.keys().chain(self.committing.keys());
        let in_use = self.owned.iter().chain(&self.consuming).chain(waiting);
        let in_use: BTreeSet<_> = in_use.map(|partition| &partition.topic).collect();
        self.topic_ids.retain(|topic, _| in_use.contains(topic));
    }

    /// Handles a re-created topic: its consumed partitions are lost, and their offsets are invalid.
    fn lose_topic(&mut self, topic: &TopicName) {
        let is_other = |partition: &TopicPartition| partition.topic != *topic;
        self.lost.extend(self.consuming.iter().filter(|at| !is_other(at)).cloned());
        self.start_offsets.retain(|partition, _| is_other(partition));
        self.to_commit.retain(|partition, _| is_other(partition));
        self.committing.retain(|partition, _| is_other(partition));
    }

    /// Builds a commit request with topic ids, so that it cannot apply to a re-created topic.
    fn commit_request(&self, offsets: &Offsets) -> OffsetCommitRequest {
        let mut request = offsets::commit_request(&self.metadata, offsets);
        for topic in &mut request.topics {
            topic.topic_id = self.topic_ids.get(&topic.name).copied().unwrap_or_default();
        }
        request
    }

    /// Resets the membership and marks the partitions as lost.
    pub(super) fn reset_membership(&mut self) {
        if self.is_member() {
            self.former_metadata = Some(self.metadata.clone());
        }
        self.metadata.generation_id = GenerationId::default();
        self.owned.clear();
        self.lost.clone_from(&self.consuming);
        self.start_offsets.clear();
        self.to_commit.clear();
        self.committing.clear();
    }

    /// Suspends the member until `poll` has returned `error`.
    pub(super) fn fail(&mut self, error: Error) {
        self.is_inactive = true;
        self.failure = Some(error);
    }

    pub(super) fn check(&self, code: ErrorCode, message: Option<&str>) -> Result<(), Error> {
        Error::check(code, self.subject(), message)
    }

    pub(super) fn subject(&self) -> String {
        format!("group {}", self.metadata.group_id)
    }
}

/// Methods for the application's `poll` and commits.
impl MemberState {
    pub(super) fn next_update(
        &self,
        may_consume: impl Fn(&TopicPartition) -> bool,
        may_assign: bool,
    ) -> Option<AssignmentUpdate> {
        if !self.lost.is_empty() {
            return Some(AssignmentUpdate::Revoke {
                partitions: self.lost.clone(),
                are_lost: true,
            });
        }
        let revoked = self.consuming.iter().filter(|partition| !may_consume(partition));
        let partitions: BTreeSet<_> = revoked.cloned().collect();
        if !partitions.is_empty() {
            return Some(AssignmentUpdate::Revoke { partitions, are_lost: false });
        }
        let new = self.start_offsets.iter().filter(|(at, _)| may_consume(at));
        let new: BTreeMap<_, _> = new.map(|(at, offset)| (at.clone(), offset.clone())).collect();
        (may_assign && !new.is_empty()).then_some(AssignmentUpdate::Assign(new))
    }

    pub(super) fn on_update_applied(&mut self, update: AssignmentUpdate) {
        match update {
            AssignmentUpdate::Revoke { partitions, .. } => {
                self.consuming.retain(|at| !partitions.contains(at));
                self.lost.retain(|at| !partitions.contains(at));
            }
            AssignmentUpdate::Assign(start_offsets) => {
                // The assignment may have changed while the listener ran. If a partition's
                // committed offset is no longer the same, treat it as lost, so that it restarts
                // from the new one.
                let current = &self.start_offsets;
                let outdated =
                    start_offsets.iter().filter(|(at, start)| current.get(*at) != Some(*start));
                self.lost.extend(outdated.map(|(at, _)| at.clone()));
                self.start_offsets.retain(|at, start| start_offsets.get(at) != Some(start));
                self.consuming.extend(start_offsets.into_keys());
            }
        }
    }

    pub(super) fn commit(&mut self, offsets: &Offsets) -> Result<OffsetCommitRequest, Error> {
        self.check_consuming(offsets)?;
        self.to_commit.retain(|partition, _| !offsets.contains_key(partition));
        self.committing.retain(|partition, _| !offsets.contains_key(partition));
        Ok(self.commit_request(offsets))
    }

    pub(super) fn commit_async(&mut self, offsets: Offsets) -> Result<(), Error> {
        self.check_consuming(&offsets)?;
        self.to_commit.extend(offsets);
        Ok(())
    }

    pub(super) fn unfinished_commits(&mut self) -> Offsets {
        let mut offsets = std::mem::take(&mut self.committing);
        offsets.append(&mut self.to_commit);
        offsets
    }

    fn check_consuming(&self, offsets: &Offsets) -> Result<(), Error> {
        if offsets.is_empty() {
            return Ok(());
        }
        if !self.is_member() || offsets.keys().any(|partition| self.lost.contains(partition)) {
            return Err(Error::from_code(ErrorCode::UnknownMemberId, self.subject(), None));
        }
        match offsets.keys().find(|partition| !self.consuming.contains(*partition)) {
            Some(partition) => Err(Error::NotAssigned { partition: partition.clone() }),
            None => Ok(()),
        }
    }
}
