//! Removal of members that leave or time out.

use std::collections::BTreeSet;

use protocol::{GroupEpoch, MemberId, Timestamp, group_record::CoordinatorRecord};

use super::{ConsumerGroup, member::Member};
use crate::{subscriptions::SubscriptionsView, topics::Topics};

impl ConsumerGroup {
    /// The records that remove members. Their partitions become free, and the next heartbeat of any
    /// member reassigns them.
    pub(super) fn removal_records(
        &self,
        leaving: &BTreeSet<&MemberId>,
        topics: &dyn Topics,
        now: Timestamp,
    ) -> Vec<CoordinatorRecord> {
        let mut records: Vec<CoordinatorRecord> =
            leaving.iter().flat_map(|member_id| self.member_tombstones(member_id)).collect();

        let members = leaving.iter().filter_map(|member_id| self.members.get(*member_id));
        let remaining = self.subscriptions.view_after(members.map(Member::subscription), None);
        records.extend(self.unused_pattern_tombstones(&remaining));

        let epoch = GroupEpoch(self.epoch.0 + 1);
        let becomes_empty = leaving.len() == self.members.len();
        let hash = self.hash_of(&remaining, topics);
        records.push(self.epoch_record(epoch, hash, becomes_empty.then_some(now)));
        if becomes_empty {
            // No heartbeat will compute the target assignment of an empty group.
            records.push(self.assignment_epoch_record(epoch));
        }
        records
    }

    /// The records that delete the regular expressions which `subscriptions` lack.
    pub(super) fn unused_pattern_tombstones(
        &self,
        subscriptions: &SubscriptionsView<'_>,
    ) -> Vec<CoordinatorRecord> {
        let patterns = self.regular_expressions.patterns();
        let unused = patterns.filter(|pattern| !subscriptions.has_pattern(pattern));
        unused.map(|pattern| self.pattern_record(pattern, None)).collect()
    }
}
