//! Removal of members that leave or time out.

use std::collections::BTreeSet;

use protocol::{GroupEpoch, MemberId, group_record::CoordinatorRecord};

use super::{ConsumerGroup, member::Member};
use crate::topics::{Topics, metadata_hash};

impl ConsumerGroup {
    /// The records that remove members. Their partitions become free, and the next heartbeat of any
    /// member reassigns them.
    pub(super) fn removal_records(
        &self,
        leaving: &BTreeSet<&MemberId>,
        topics: &dyn Topics,
    ) -> Vec<CoordinatorRecord> {
        let mut records: Vec<CoordinatorRecord> =
            leaving.iter().flat_map(|member_id| self.member_tombstones(member_id)).collect();
        let remaining = || {
            let members = self.members.iter();
            members.filter(|(member_id, _)| !leaving.contains(member_id)).map(|(_, member)| member)
        };
        records.extend(
            self.unused_patterns(remaining()).map(|pattern| self.pattern_record(pattern, None)),
        );
        let names =
            remaining().flat_map(|member| self.regular_expressions.topics_of(member)).collect();
        let epoch = GroupEpoch(self.epoch.0 + 1);
        records.push(self.epoch_record(epoch, metadata_hash(&names, topics)));
        if remaining().next().is_none() {
            // No heartbeat will compute the target assignment of an empty group.
            records.push(self.assignment_epoch_record(epoch));
        }
        records
    }

    /// The regular expressions that none of these members subscribes to.
    pub(super) fn unused_patterns<'a>(
        &'a self,
        members: impl Iterator<Item = &'a Member>,
    ) -> impl Iterator<Item = &'a String> {
        let patterns = members.filter_map(|member| member.metadata.subscribed_topic_regex.as_ref());
        let used: BTreeSet<&String> = patterns.collect();
        self.regular_expressions.patterns().filter(move |pattern| !used.contains(pattern))
    }
}
