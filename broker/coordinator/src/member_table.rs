//! The members of a group of any type, with the indexes that spare a request from visiting them all.
//!
//! The table can be read as a map. Every change goes through its methods, which update the indexes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    time::Duration,
};

use protocol::{GroupInstanceId, MemberId};

/// The properties of a member that the table indexes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    /// The member's earliest timeout.
    pub(crate) deadline: Duration,
    pub(crate) instance: Option<GroupInstanceId>,
    /// Whether the member of a classic group is in the middle of a join.
    pub(crate) is_joining: bool,
    /// The number of partitions or tasks in the member's target assignment.
    pub(crate) target_size: usize,
}

/// A member that a [`MemberTable`] can hold.
pub(crate) trait Indexed {
    fn index_entry(&self) -> IndexEntry;
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Index {
    deadlines: BTreeSet<(Duration, MemberId)>,
    instances: BTreeSet<(GroupInstanceId, MemberId)>,
    joining: usize,
    target_size: usize,
}

impl Index {
    fn add(&mut self, member_id: &MemberId, entry: IndexEntry) {
        self.deadlines.insert((entry.deadline, member_id.clone()));
        if let Some(instance) = entry.instance {
            self.instances.insert((instance, member_id.clone()));
        }
        self.joining += usize::from(entry.is_joining);
        self.target_size += entry.target_size;
    }

    fn remove(&mut self, member_id: &MemberId, entry: IndexEntry) {
        self.deadlines.remove(&(entry.deadline, member_id.clone()));
        if let Some(instance) = entry.instance {
            self.instances.remove(&(instance, member_id.clone()));
        }
        self.joining -= usize::from(entry.is_joining);
        self.target_size -= entry.target_size;
    }

    fn replace(&mut self, member_id: &MemberId, before: IndexEntry, after: IndexEntry) {
        if before != after {
            self.remove(member_id, before);
            self.add(member_id, after);
        }
    }
}

/// The members of a group, by id.
#[derive(Clone, Debug)]
pub(crate) struct MemberTable<T> {
    members: BTreeMap<MemberId, T>,
    index: Index,
}

impl<T> Default for MemberTable<T> {
    fn default() -> Self {
        Self { members: BTreeMap::new(), index: Index::default() }
    }
}

impl<T> Deref for MemberTable<T> {
    type Target = BTreeMap<MemberId, T>;

    fn deref(&self) -> &Self::Target {
        &self.members
    }
}

impl<T: Indexed> MemberTable<T> {
    /// Adds or replaces a member.
    pub(crate) fn insert(&mut self, member_id: MemberId, member: T) {
        self.remove(&member_id);
        self.index.add(&member_id, member.index_entry());
        self.members.insert(member_id, member);
    }

    pub(crate) fn remove(&mut self, member_id: &MemberId) -> Option<T> {
        let member = self.members.remove(member_id)?;
        self.index.remove(member_id, member.index_entry());
        Some(member)
    }

    /// Changes a member, if it exists.
    pub(crate) fn update(&mut self, member_id: &MemberId, change: impl FnOnce(&mut T)) {
        if let Some(member) = self.members.get_mut(member_id) {
            let before = member.index_entry();
            change(member);
            self.index.replace(member_id, before, member.index_entry());
        }
    }

    /// Changes a member, and first creates it if it is new: a load finds its records in any order.
    pub(crate) fn upsert(&mut self, member_id: &MemberId, change: impl FnOnce(&mut T))
    where
        T: Default,
    {
        if !self.members.contains_key(member_id) {
            self.insert(member_id.clone(), T::default());
        }
        self.update(member_id, change);
    }

    pub(crate) fn update_all(&mut self, mut change: impl FnMut(&MemberId, &mut T)) {
        for (member_id, member) in &mut self.members {
            let before = member.index_entry();
            change(member_id, member);
            self.index.replace(member_id, before, member.index_entry());
        }
    }

    /// Changes the members whose deadline has passed.
    pub(crate) fn update_due(&mut self, now: Duration, mut change: impl FnMut(&mut T)) {
        let due: Vec<MemberId> = self.due(now).cloned().collect();
        for member_id in &due {
            self.update(member_id, &mut change);
        }
    }

    /// The earliest timeout of any member.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.index.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// The members whose deadline has passed, from the earliest one.
    pub(crate) fn due(&self, now: Duration) -> impl Iterator<Item = &MemberId> {
        let due = self.index.deadlines.iter().take_while(move |(deadline, _)| *deadline <= now);
        due.map(|(_, member_id)| member_id)
    }

    /// The member id of a static member.
    pub(crate) fn static_member(&self, instance: &GroupInstanceId) -> Option<&MemberId> {
        let start = (instance.clone(), MemberId::default());
        let (found, member_id) = self.index.instances.range(start..).next()?;
        (found == instance).then_some(member_id)
    }

    /// The number of members that are joining.
    pub(crate) fn joining(&self) -> usize {
        self.index.joining
    }

    /// The number of partitions or tasks in all target assignments.
    pub(crate) fn target_size(&self) -> usize {
        self.index.target_size
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A member whose indexed properties all derive from one number.
    #[derive(Debug, Default)]
    struct Numbered(u8);

    impl Indexed for Numbered {
        fn index_entry(&self) -> IndexEntry {
            IndexEntry {
                deadline: Duration::from_secs(self.0.into()),
                instance: (self.0 < 4).then(|| self.0.to_string().into()),
                is_joining: self.0 > 4,
                target_size: self.0.into(),
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn indexes_agree_with_a_scan(
            steps in prop::collection::vec((0..6_u8, 0..5_u8, 0..8_u8), 1..40),
        ) {
            let mut table = MemberTable::<Numbered>::default();
            for (operation, id, number) in steps {
                let member_id = MemberId::from(id.to_string());
                let now = Duration::from_secs(number.into());
                match operation {
                    0 => table.insert(member_id, Numbered(number)),
                    1 => table.update(&member_id, |member| member.0 = number),
                    2 => table.upsert(&member_id, |member| member.0 = number),
                    3 => table.update_all(|_, member| member.0 ^= number),
                    4 => table.update_due(now, |member| member.0 = id),
                    _ => {
                        table.remove(&member_id);
                    }
                }

                let mut rebuilt = Index::default();
                for (member_id, member) in table.iter() {
                    rebuilt.add(member_id, member.index_entry());
                }
                prop_assert_eq!(&table.index, &rebuilt);

                let due = table.values().filter(|member| member.0 <= number).count();
                prop_assert_eq!(table.due(now).count(), due);

                let owner = table.iter().find(|(_, member)| number < 4 && member.0 == number);
                let instance = GroupInstanceId::from(number.to_string());
                prop_assert_eq!(table.static_member(&instance), owner.map(|(id, _)| id));
            }
        }
    }
}
