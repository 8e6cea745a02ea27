//! The timers of the groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::GroupId;

/// Each group's next timeout. A timer may fire early but never late: heartbeats only postpone
/// deadlines, and don't update it.
#[derive(Debug, Default)]
pub(super) struct Wakeups {
    by_time: BTreeSet<(Duration, GroupId)>,
    by_group: BTreeMap<GroupId, Duration>,
}

impl Wakeups {
    /// The earliest timer.
    pub(super) fn first(&self) -> Option<Duration> {
        self.by_time.first().map(|(time, _)| *time)
    }

    /// A group whose timer is due.
    pub(super) fn due(&self, now: Duration) -> Option<&GroupId> {
        self.by_time.first().filter(|(time, _)| *time <= now).map(|(_, group_id)| group_id)
    }

    /// Sets or cancels a group's timer.
    pub(super) fn set(&mut self, group_id: &GroupId, time: Option<Duration>) {
        let before = match time {
            Some(time) => self.by_group.insert(group_id.clone(), time),
            None => self.by_group.remove(group_id),
        };
        if before == time {
            return;
        }
        if let Some(before) = before {
            self.by_time.remove(&(before, group_id.clone()));
        }
        if let Some(time) = time {
            self.by_time.insert((time, group_id.clone()));
        }
    }
}
