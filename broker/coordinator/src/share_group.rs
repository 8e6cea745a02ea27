//! A share group's membership (KIP-932): KIP-848 without revocation, static members or offsets. A
//! member moves straight to its target assignment, and a partition may have several members.
//!
//! Only partitions with state at the share coordinator are assigned: see [`state_partitions`]. As in
//! a consumer group, a request only produces records, which take effect once appended.

mod assignor;
mod heartbeat;
mod offsets;
mod record;
mod state_partitions;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, time::Duration};

use protocol::{
    GroupEpoch, GroupId, MemberEpoch, MemberId,
    api::{list_groups::ListedGroup, share_group_describe},
    bug,
    group_record::ShareGroupMemberMetadataValue,
    limit,
    variation::Limit,
};

use crate::{
    Cause, GroupEvent, Topics,
    assignment_interval::GroupSize,
    consumer_group::assignment::{Assignment, by_topic},
    effects::EffectsBuilder,
    member_table::{IndexEntry, Indexed, MemberTable},
    subscriptions::{Subscription, Subscriptions},
};
pub(crate) use heartbeat::check_heartbeat;
pub(crate) use record::share_group_of;
pub use state_partitions::StateChange;
use state_partitions::StatePartitions;

/// The delay before a timer fires again, in case its append or its request fails.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The limit on members removed in one write, whose records must fit in one batch.
const REMOVED_AT_ONCE_MAX: Limit = limit!(8, 1..=2);

#[derive(Clone, Debug)]
pub(crate) struct ShareGroup {
    id: GroupId,
    epoch: GroupEpoch,
    /// The hash of the assignable partitions at the start of the epoch.
    metadata_hash: i64,
    /// Set while the subscribed topics and `partitions` are unchanged, and no partition lacks an entry.
    assignable: Option<Assignable>,
    assignment_epoch: GroupEpoch,
    /// When this coordinator computed the target assignment.
    assigned_at: Option<Duration>,
    members: MemberTable<Member>,
    subscriptions: Subscriptions,
    partitions: StatePartitions,
    /// When to check whether the share coordinator must be called.
    state_check_at: Option<Duration>,
}

/// A summary of the subscribed partitions that can be assigned, in one version of the topics.
#[derive(Clone, Copy, Debug)]
struct Assignable {
    topics_version: i64,
    hash: i64,
    /// Whether any partition waits for the share coordinator.
    is_initializing: bool,
}

#[derive(Clone, Debug, Default)]
struct Member {
    metadata: ShareGroupMemberMetadataValue,
    epoch: MemberEpoch,
    /// A member that missed the response with its new epoch retries with this one.
    previous_epoch: MemberEpoch,
    assigned: Assignment,
    target: Assignment,
    session_deadline: Duration,
}

impl Indexed for Member {
    fn index_entry(&self) -> IndexEntry {
        IndexEntry {
            deadline: self.session_deadline,
            target_size: self.target.len(),
            ..IndexEntry::default()
        }
    }
}

fn subscription_of(metadata: &ShareGroupMemberMetadataValue) -> Subscription {
    Subscription { names: metadata.subscribed_topic_names.clone(), pattern: None }
}

impl ShareGroup {
    pub(crate) fn new(id: GroupId) -> Self {
        Self {
            id,
            epoch: GroupEpoch(0),
            metadata_hash: 0,
            assignable: None,
            assignment_epoch: GroupEpoch(0),
            assigned_at: None,
            members: MemberTable::default(),
            subscriptions: Subscriptions::default(),
            partitions: StatePartitions::default(),
            state_check_at: None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn size(&self) -> GroupSize {
        GroupSize {
            members: self.members.len(),
            partitions: self.members.target_size(),
            subscribed_names: self.subscriptions.size(),
        }
    }

    /// Starts all sessions (KAFKA-18931), and resumes the changes of the previous coordinator.
    pub(crate) fn on_loaded(&mut self, effects: &EffectsBuilder) {
        let now = effects.now.elapsed;
        (self.assigned_at, self.state_check_at) = (None, Some(now));
        self.members.update_all(|_, member| {
            member.session_deadline = match bug!(LoadedShareMemberNeverExpires) {
                true => now + Duration::from_hours(24),
                false => now + effects.config.share.session_timeout,
            };
        });
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.members.deadline().into_iter().chain(self.state_check_at).min()
    }

    /// Schedules the deletion of the state of deleted topics, once the metadata lacks them.
    pub(crate) fn topics_deleted(&mut self, now: Duration) {
        self.state_check_at = Some(now + RETRY_BACKOFF);
    }

    /// Removes expired members, and asks for a call to the share coordinator if one is due.
    pub(crate) fn process_timeouts(&mut self, topics: &dyn Topics, effects: &mut EffectsBuilder) {
        let now = effects.now.elapsed;
        if self.state_check_at.is_some_and(|at| at <= now) {
            let is_due =
                self.partitions.changes().next().is_some() || self.has_deleted_topics(topics);
            self.state_check_at = is_due.then_some(now + RETRY_BACKOFF);
            effects.share_state_due = is_due.then(|| self.id.clone());
        }

        let due = self.members.due(now).take(REMOVED_AT_ONCE_MAX.get());
        let expired: BTreeSet<MemberId> = due.cloned().collect();
        for member_id in &expired {
            self.members.update(member_id, |member| member.session_deadline = now + RETRY_BACKOFF);
        }
        self.remove(&expired, Cause::SESSION_EXPIRED, effects);
    }

    /// Removes members. The next heartbeat of any other member reassigns their partitions.
    fn remove(
        &self,
        leaving: &BTreeSet<MemberId>,
        reason: &'static str,
        effects: &mut EffectsBuilder,
    ) {
        if leaving.is_empty() {
            return;
        }
        for member_id in leaving {
            self.member_tombstones(member_id).into_iter().for_each(|it| effects.append(it));
            let (group, cause) = (self.id.clone(), Cause::of(member_id, reason));
            effects.events.push(GroupEvent::MemberRemoved { group, cause });
        }
        let epoch = GroupEpoch(self.epoch.0 + 1);
        effects.append(self.epoch_record(epoch, self.metadata_hash));
        if leaving.len() == self.members.len() {
            // No heartbeat will compute the target assignment of an empty group.
            effects.append(self.assignment_epoch_record(epoch));
        }
    }

    fn state(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    pub(crate) fn list(&self) -> ListedGroup {
        ListedGroup {
            group_id: self.id.clone(),
            protocol_type: "share".into(),
            group_state: self.state().into(),
            group_type: "share".into(),
        }
    }

    pub(crate) fn describe(&self, topics: &dyn Topics) -> share_group_describe::DescribedGroup {
        let topic = |(topic_id, partitions)| {
            let topic_name = topics.by_id(topic_id)?.name;
            Some(share_group_describe::TopicPartitions { topic_id, topic_name, partitions })
        };
        let member = |(member_id, member): (&MemberId, &Member)| share_group_describe::Member {
            member_id: member_id.clone(),
            rack_id: member.metadata.rack_id.clone(),
            member_epoch: member.epoch,
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            subscribed_topic_names: member.metadata.subscribed_topic_names.clone(),
            assignment: share_group_describe::Assignment {
                topic_partitions: by_topic(&member.assigned)
                    .into_iter()
                    .filter_map(topic)
                    .collect(),
            },
        };
        share_group_describe::DescribedGroup {
            group_id: self.id.clone(),
            group_state: self.state().into(),
            group_epoch: self.epoch,
            assignment_epoch: self.assignment_epoch,
            assignor_name: assignor::NAME.to_owned(),
            members: self.members.iter().map(member).collect(),
            ..Default::default()
        }
    }
}
