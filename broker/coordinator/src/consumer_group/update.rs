//! The steps by which a heartbeat updates a group. They only produce records: the group itself
//! changes when those are appended.

use std::{borrow::Cow, collections::BTreeMap, time::Duration};

use protocol::{
    GroupEpoch, MemberEpoch, MemberId,
    group_record::{ConsumerGroupMemberMetadataValue, CoordinatorRecord},
};

use super::{
    ConsumerGroup, Rejection,
    assignment::Assignment,
    assignor::Assignor,
    member::{Member, Sender},
    regular_expressions::{RegularExpressions, resolve},
    target_assignment::{self, preferred_assignor},
};
use crate::{
    Cause, GroupEvent, Now,
    membership::State,
    topics::{TopicAccess, Topics, metadata_hash},
};

/// A view of the group with the pending changes applied.
pub(super) struct Update<'a> {
    group: &'a ConsumerGroup,
    topics: &'a dyn Topics,
    pub(super) member_id: MemberId,
    pub(super) member: Member,
    replaces: Option<MemberId>,
    regular_expressions: Cow<'a, RegularExpressions>,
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
            regular_expressions: Cow::Borrowed(&group.regular_expressions),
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
        self.resolve_patterns(access, now)?;
        if regex_changed {
            let members = self.members().map(|(_, member)| member);
            let unused: Vec<String> = self.group.unused_patterns(members).cloned().collect();
            for pattern in unused {
                self.records.push(self.group.pattern_record(&pattern, None));
                self.regular_expressions.to_mut().remove(&pattern);
            }
        }
        Ok(())
    }

    /// Resolves the member's pattern if it is new, and refreshes the outdated ones. With ACLs, a
    /// member refreshes only its own: its rights say nothing about another member's topics.
    fn resolve_patterns(
        &mut self,
        access: Option<&dyn TopicAccess>,
        now: Now,
    ) -> Result<(), Rejection> {
        let known = &self.group.regular_expressions;
        let is_new = |pattern: &&String| !known.contains(pattern);
        let new = self.member.metadata.subscribed_topic_regex.iter().filter(is_new);
        let outdated = known.outdated(self.topics.version(), now.timestamp);
        let own = self.member.metadata.subscribed_topic_regex.as_ref();
        let outdated = outdated.filter(|pattern| access.is_none() || own == Some(*pattern));
        let patterns: Vec<String> = new.chain(outdated).cloned().collect();
        for pattern in patterns {
            let resolved = resolve(&pattern, self.topics, access, now.timestamp)?;
            self.records.push(self.group.pattern_record(&pattern, Some(resolved.clone())));
            self.regular_expressions.to_mut().insert(pattern, resolved);
        }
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
        let may_have_changed = self.group.known_topics_version != Some(self.topics.version())
            || matches!(self.regular_expressions, Cow::Owned(_));
        if !must_bump && !may_have_changed {
            return;
        }
        let members = self.members().map(|(_, member)| member);
        let names = members.flat_map(|member| self.regular_expressions.topics_of(member)).collect();
        let hash = metadata_hash(&names, self.topics);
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
            self.records.push(self.group.epoch_record(self.epoch, hash));
        }
    }

    fn changes_assignor(&self, assignors: &[Assignor]) -> bool {
        self.assignor_changed
            && preferred_assignor(self.members().map(|(_, member)| member), assignors)
                != preferred_assignor(self.group.members.values(), assignors)
    }

    /// Whether the last target assignment is so recent that the next waits for a later heartbeat
    /// (KIP-1263). A group's first member never waits, and neither does a member whose target may
    /// have topics that it has just unsubscribed from.
    pub(super) fn delays_assignment(&self, interval: Duration, now: Now) -> bool {
        let has_stale_target = self.subscription_changed && !self.member.target.is_empty();
        self.group.assigned_at.is_some_and(|at| now.elapsed < at + interval)
            && self.assignment_epoch > GroupEpoch(0)
            && !self.group.members.is_empty()
            && !has_stale_target
    }

    /// Computes a new target assignment if the group epoch is ahead of the assignment epoch.
    pub(super) fn maybe_update_target_assignment(&mut self, assignors: &[Assignor]) {
        if self.assignment_epoch == self.epoch {
            return;
        }
        let members: BTreeMap<&MemberId, &Member> = self.members().collect();
        let expressions = &self.regular_expressions;
        let mut targets = target_assignment::assign(&members, expressions, self.topics, assignors);
        targets.retain(|member_id, target| members[member_id].target != *target);
        for (member_id, target) in targets {
            self.records.push(self.group.target_assignment_record(&member_id, &target));
            if member_id == self.member_id {
                self.member.target = target;
            }
        }
        self.assignment_epoch = self.epoch;
        self.records.push(self.group.assignment_epoch_record(self.epoch));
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
            let names = self.regular_expressions.topics_of(&self.member);
            let topic_ids = names.filter_map(|name| Some(self.topics.by_name(name)?.id));
            next.revoke_unsubscribed(&topic_ids.collect());
        }
        if next != *current {
            self.records.push(self.group.current_assignment_record(&self.member_id, &next));
            self.member.current = next;
        }
    }
}
