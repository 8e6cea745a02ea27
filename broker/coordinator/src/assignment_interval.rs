//! The time between two target assignments (KIP-1263).
//!
//! The members of a deployment start and stop together, and each starts a group epoch. An assignment for every
//! epoch would be quadratic work. So a large group waits in proportion to the cost of its assignment,
//! and the changes in that time share the next one. A small group only has its configured interval.

use std::time::Duration;

use protocol::{limit, sometimes, variation::Limit};

/// The factor on a group's numbers. A simulation raises it, since its groups have only a few members.
const SIZE_FACTOR: Limit = limit!(1, 64..=1024);

/// A group with no more members is small, since they cause only as many assignments.
const SMALL_GROUP_MEMBERS_MAX: usize = 16;

/// A group of no greater cost is small.
const SMALL_GROUP_COST_MAX: usize = 1000;

/// A large group's interval for each unit of cost. It is far above the time to assign one partition.
const INTERVAL_PER_COST: Duration = Duration::from_micros(25);

/// The limit on the interval that a group's size can cause.
const LARGE_GROUP_INTERVAL_MAX: Duration = Duration::from_secs(5);

/// The numbers on which the cost of a group's assignment depends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupSize {
    pub(crate) members: usize,
    /// The partitions or tasks in the current target assignment.
    pub(crate) partitions: usize,
    /// The topic names in all distinct subscriptions.
    pub(crate) subscribed_names: usize,
}

impl GroupSize {
    fn cost(self) -> usize {
        (self.members + self.partitions + self.subscribed_names) * SIZE_FACTOR.get()
    }

    pub(crate) fn is_large(self) -> bool {
        self.members * SIZE_FACTOR.get() > SMALL_GROUP_MEMBERS_MAX
            && self.cost() > SMALL_GROUP_COST_MAX
    }

    /// The shortest time between two target assignments.
    pub(crate) fn assignment_interval(self, configured: Duration) -> Duration {
        if !self.is_large() {
            return configured;
        }

        sometimes!("a group's size sets its assignment interval");
        let cost = u32::try_from(self.cost()).unwrap_or(u32::MAX);
        configured.max((INTERVAL_PER_COST * cost).min(LARGE_GROUP_INTERVAL_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interval_ms(members: usize, partitions: usize, configured_ms: u64) -> u128 {
        let size = GroupSize { members, partitions, subscribed_names: 0 };
        size.assignment_interval(Duration::from_millis(configured_ms)).as_millis()
    }

    #[test]
    fn only_a_large_group_waits_longer_than_configured() {
        assert_eq!(interval_ms(16, 50_000, 0), 0);
        assert_eq!(interval_ms(100, 900, 0), 0);
        assert_eq!(interval_ms(1000, 3000, 0), 100);
        assert_eq!(interval_ms(1000, 3000, 700), 700);
        assert_eq!(interval_ms(1000, 1_000_000, 0), 5000);
    }
}
