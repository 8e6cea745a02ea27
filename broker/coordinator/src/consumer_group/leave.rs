//! Removal of members that leave or time out.

use std::collections::BTreeSet;

use protocol::{GroupEpoch, MemberId, group_record::CoordinatorRecord};

use super::{ConsumerGroup, member::Member};
use crate::{subscriptions::SubscriptionsView, topics::Topics};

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

        let members = leaving.iter().filter_map(|member_id| self.members.get(*member_id));
        let remaining = self.subscriptions.view_after(members.map(Member::subscription), None);
        records.extend(self.unused_pattern_tombstones(&remaining));

        let epoch = GroupEpoch(self.epoch.0 + 1);
        records.push(self.epoch_record(epoch, self.hash_of(&remaining, topics)));
        if leaving.len() == self.members.len() {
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
