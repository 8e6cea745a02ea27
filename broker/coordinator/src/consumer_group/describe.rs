//! ConsumerGroupDescribe and ListGroups entries of a consumer group.

use protocol::{
    MemberEpoch, MemberId,
    api::{
        consumer_group_describe::{
            self, DescribedGroup, MEMBER_CLASSIC, MEMBER_CONSUMER, TopicPartitions,
        },
        list_groups::ListedGroup,
    },
};

use super::{
    Assignor, ConsumerGroup,
    assignment::{Assignment, by_topic},
    member::Member,
    target_assignment,
};
use crate::topics::Topics;

impl ConsumerGroup {
    fn state_name(&self) -> &'static str {
        let epoch = MemberEpoch(self.assignment_epoch.0);
        if self.is_empty() {
            "Empty"
        } else if self.epoch > self.assignment_epoch {
            "Assigning"
        } else if self.members.values().all(|member| member.current.is_reconciled_to(epoch)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// The group's ListGroups entry.
    pub(crate) fn list(&self) -> ListedGroup {
        ListedGroup {
            group_id: self.id.clone(),
            protocol_type: "consumer".into(),
            group_state: self.state_name().into(),
            group_type: "consumer".into(),
        }
    }

    /// The group's ConsumerGroupDescribe entry.
    pub(crate) fn describe(&self, topics: &dyn Topics, assignors: &[Assignor]) -> DescribedGroup {
        let describe = |(member_id, member): (&MemberId, &Member)| {
            let metadata = &member.metadata;
            consumer_group_describe::Member {
                member_id: member_id.clone(),
                instance_id: metadata.instance_id.clone(),
                rack_id: metadata.rack_id.clone(),
                member_epoch: member.current.epoch,
                client_id: metadata.client_id.clone(),
                client_host: metadata.client_host.clone(),
                subscribed_topic_names: metadata.subscribed_topic_names.clone(),
                subscribed_topic_regex: metadata.subscribed_topic_regex.clone(),
                assignment: with_names(&member.current.assigned, topics),
                target_assignment: with_names(&member.target, topics),
                member_type: match member.classic() {
                    Some(_) => MEMBER_CLASSIC,
                    None => MEMBER_CONSUMER,
                },
            }
        };
        let assignor = target_assignment::preferred_assignor(self.members.values(), assignors);
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: self.state_name().to_owned(),
            group_epoch: self.epoch,
            assignment_epoch: self.assignment_epoch,
            assignor_name: assignor.name().to_owned(),
            members: self.members.iter().map(describe).collect(),
            ..Default::default()
        }
    }
}

/// Adds topic names to an assignment, omitting deleted topics.
fn with_names(assignment: &Assignment, topics: &dyn Topics) -> consumer_group_describe::Assignment {
    let named = by_topic(assignment).into_iter().filter_map(|(topic_id, partitions)| {
        let topic_name = topics.by_id(topic_id)?.name;
        Some(TopicPartitions { topic_id, topic_name, partitions })
    });
    consumer_group_describe::Assignment { topic_partitions: named.collect() }
}
