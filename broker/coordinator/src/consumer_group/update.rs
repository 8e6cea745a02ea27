//! The steps by which a heartbeat updates a group. They only produce records: the group itself
//! changes when those are appended.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{
    GroupEpoch, MemberEpoch, MemberId, TopicId, TopicName,
    group_record::{
        ConsumerGroupMemberMetadataValue, ConsumerGroupRegularExpressionValue, CoordinatorRecord,
    },
};

use super::{
    ConsumerGroup, Rejection,
    assignment::Assignment,
    assignor::Assignor,
    member::{Member, Sender},
    regular_expressions::resolve,
    target_assignment::{self, SubscribedMembers, preferred_assignor},
};
use crate::{
    Cause, GroupEvent, Now,
    membership::State,
    subscriptions::{Subscription, SubscriptionsView},
    topics::{TopicAccess, Topics, metadata_hash},
};

/// A view of the group with the pending changes applied.
pub(super) struct Update<'a> {
    group: &'a ConsumerGroup,
    topics: &'a dyn Topics,
    pub(super) member_id: MemberId,
    pub(super) member: Member,
    replaces: Option<MemberId>,
    subscriptions: SubscriptionsView<'a>,
    /// The new resolution of the member's pattern, if it has other topics than the stored one.
    resolved: Option<ConsumerGroupRegularExpressionValue>,
    pub(super) epoch: GroupEpoch,
    assignment_epoch: GroupEpoch,
    /// Whether the member's subscription has changed, by name or by pattern.
    subscription_changed: bool,
    /// Whether the member's `server_assignor` has changed.
    assignor_changed: bool,
    pub(super) records: Vec<CoordinatorRecord>,
}

impl<'a> Update<'a> {
    pub(super) fn new(group: &'a ConsumerGroup, topics: &'a dyn Topics, sender: Sender) -> Self {
        let Sender { member_id, member, replaces } = sender;
        let mut records = Vec::new();
        if let Some(predecessor) = &replaces {
            records.extend(group.member_tombstones(predecessor));
            records.push(group.metadata_record(&member_id, &member.metadata));
            records.push(group.target_assignment_record(&member_id, &member.target));
            records.push(group.current_assignment_record(&member_id, &member.current));
        }
        Self {
            group,
            topics,
            member_id,
            member,
            replaces,
            subscriptions: group.subscriptions.view(),
            resolved: None,
            epoch: group.epoch,
            assignment_epoch: group.assignment_epoch,
            subscription_changed: false,
            assignor_changed: false,
            records,
        }
    }

    /// All members, with the sender in its updated state.
    fn members(&self) -> impl Iterator<Item = (&MemberId, &Member)> {
        let is_other = |member_id: &MemberId| {
            *member_id != self.member_id && Some(member_id) != self.replaces.as_ref()
        };
        let others = self.group.members.iter().filter(move |(member_id, _)| is_other(member_id));
        others.chain([(&self.member_id, &self.member)])
    }

    /// The topics that match a pattern.
    fn matching(&self, pattern: &str) -> &[TopicName] {
        let is_own = self.member.metadata.subscribed_topic_regex.as_deref() == Some(pattern);
        match &self.resolved {
            Some(resolved) if is_own => &resolved.topics,
            _ => self.group.regular_expressions.matching(pattern),
        }
    }

    /// The topics of a subscription that exist, with their partition counts. May contain duplicates.
    fn existing_topics(&self, subscription: &Subscription) -> Vec<(TopicId, i32)> {
        let matching = subscription.pattern.iter().flat_map(|pattern| self.matching(pattern));
        let names = subscription.names.iter().chain(matching);
        let topics = names.filter_map(|name| self.topics.by_name(name));
        topics.map(|topic| (topic.id, topic.partitions)).collect()
    }

    /// The topics that the member subscribes to.
    fn own_topics(&self) -> BTreeSet<TopicId> {
        let topics = self.existing_topics(&self.member.subscription());
        topics.into_iter().map(|(topic_id, _)| topic_id).collect()
    }

    /// Applies the member's new metadata and subscription.
    pub(super) fn update_member_metadata(
        &mut self,
        metadata: ConsumerGroupMemberMetadataValue,
        access: Option<&dyn TopicAccess>,
        now: Now,
    ) -> Result<(), Rejection> {
        let before = std::mem::replace(&mut self.member.metadata, metadata);
        let metadata = &self.member.metadata;
        let regex_changed = metadata.subscribed_topic_regex != before.subscribed_topic_regex;
        self.subscription_changed =
            regex_changed || metadata.subscribed_topic_names != before.subscribed_topic_names;
        self.assignor_changed = metadata.server_assignor != before.server_assignor;
        if *metadata != before {
            self.records.push(self.group.metadata_record(&self.member_id, metadata));
        }

        if self.subscription_changed || self.replaces.is_some() {
            let group = self.group;
            let ids = self.replaces.iter().chain([&self.member_id]);
            let removed = ids.filter_map(|id| group.members.get(id)).map(Member::subscription);
            let added = self.member.subscription();
            self.subscriptions = group.subscriptions.view_after(removed, Some(added));
        }

        self.resolve_pattern(access, now)?;
        if regex_changed {
            self.records.extend(self.group.unused_pattern_tombstones(&self.subscriptions));
        }
        Ok(())
    }

    /// Resolves the member's pattern if it is new or outdated. The other patterns wait for their own
    /// members: a heartbeat then matches at most one, and only with the rights of a subscriber.
    fn resolve_pattern(
        &mut self,
        access: Option<&dyn TopicAccess>,
        now: Now,
    ) -> Result<(), Rejection> {
        let known = &self.group.regular_expressions;
        let Some(pattern) = &self.member.metadata.subscribed_topic_regex else { return Ok(()) };
        if !known.is_due(pattern, self.topics.version(), now.timestamp) {
            return Ok(());
        }

        let resolved = resolve(pattern, self.topics, access, now.timestamp)?;
        self.records.push(self.group.pattern_record(pattern, Some(resolved.clone())));
        self.resolved = (known.matching(pattern) != resolved.topics).then_some(resolved);
        Ok(())
    }

    /// Bumps the group epoch if a subscription, a subscribed topic or the group's assignor changed.
    pub(super) fn maybe_bump_group_epoch(
        &mut self,
        assignors: &[Assignor],
        events: &mut Vec<GroupEvent>,
    ) {
        // The first member always bumps the epoch, also when it continues from a classic group's
        // generation.
        let is_new = self.group.epoch == GroupEpoch(0) || self.group.members.is_empty();
        let must_bump = is_new || self.subscription_changed || self.changes_assignor(assignors);
        let hash = if self.resolved.is_some() {
            let names = self.subscriptions.topics(|pattern| self.matching(pattern));
            metadata_hash(&names, self.topics)
        } else {
            self.group.hash_of(&self.subscriptions, self.topics)
        };

        if must_bump || hash != self.group.metadata_hash {
            let is_member =
                self.replaces.is_some() || self.group.members.contains_key(&self.member_id);
            let cause = match () {
                () if !must_bump => Cause::new("the subscribed topics changed"),
                () if !is_member => Cause::of(&self.member_id, Cause::JOINED),
                () => Cause::of(&self.member_id, "a member changed its subscription or assignor"),
            };
            let (group, generation) = (self.group.id.clone(), self.epoch.0);
            events.push(GroupEvent::RebalanceStarted {
                group_type: "consumer",
                group,
                generation,
                cause,
            });
            self.epoch = GroupEpoch(self.epoch.0 + 1);
            self.records.push(self.group.epoch_record(self.epoch, hash, None));
        }
    }

    fn changes_assignor(&self, assignors: &[Assignor]) -> bool {
        self.assignor_changed
            && preferred_assignor(self.members().map(|(_, member)| member), assignors)
                != preferred_assignor(self.group.members.values(), assignors)
    }

    /// Whether the next target assignment waits for a later request. It does not if the member's target
    /// has topics that it has just unsubscribed from.
    pub(super) fn delays_assignment(&self, configured: Duration, now: Now) -> bool {
        self.group.is_within_assignment_interval(configured, now.elapsed)
            && !self.has_stale_target()
    }

    fn has_stale_target(&self) -> bool {
        if !self.subscription_changed || self.member.target.is_empty() {
            return false;
        }

        let subscribed = self.own_topics();
        self.member.target.iter().any(|(topic_id, _)| !subscribed.contains(topic_id))
    }

    /// Computes a new target assignment if the group epoch is ahead of the assignment epoch.
    pub(super) fn maybe_update_target_assignment(&mut self, assignors: &[Assignor]) {
        if self.assignment_epoch == self.epoch {
            return;
        }

        for (member_id, target) in self.changed_targets(assignors) {
            self.records.push(self.group.target_assignment_record(&member_id, &target));
            if member_id == self.member_id {
                self.member.target = target;
            }
        }
        self.assignment_epoch = self.epoch;
        self.records.push(self.group.assignment_epoch_record(self.epoch));
    }

    /// Runs the assignor, and returns the target assignments that differ from the current ones.
    fn changed_targets(&self, assignors: &[Assignor]) -> Vec<(MemberId, Assignment)> {
        let own = self.member.subscription();
        let distinct =
            self.group.subscriptions.with_members(&self.member_id, &own, self.replaces.as_ref());
        let subscriptions = distinct.into_iter().map(|(subscription, member_ids)| {
            SubscribedMembers { topics: self.existing_topics(subscription), member_ids }
        });

        let members: BTreeMap<&MemberId, &Member> = self.members().collect();
        let targets = target_assignment::assign(&members, subscriptions, assignors);

        let all = members.into_iter().zip(targets);
        let changed = all.filter(|((_, member), target)| member.target != *target);
        changed.map(|((member_id, _), target)| (member_id.clone(), target)).collect()
    }

    /// Moves the member one step towards its target assignment. `owned` is the partitions that it
    /// reports.
    pub(super) fn reconcile(&mut self, owned: Option<&Assignment>) {
        let is_free = |partition: &_| {
            let owner = self.group.owners.get(partition);
            owner.is_none_or(|owner| {
                *owner == self.member_id || Some(owner) == self.replaces.as_ref()
            })
        };
        let target_epoch = MemberEpoch(self.assignment_epoch.0);
        let current = &self.member.current;
        let mut next = current.reconcile(target_epoch, &self.member.target, owned, is_free);
        // A revocation in progress holds back the target assignment, but not an unsubscription.
        if self.subscription_changed && next.state == State::UnrevokedPartitions {
            next.revoke_unsubscribed(&self.own_topics());
        }
        if next != *current {
            self.records.push(self.group.current_assignment_record(&self.member_id, &next));
            self.member.current = next;
        }
    }
}
