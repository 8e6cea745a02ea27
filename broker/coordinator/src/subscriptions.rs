//! The subscriptions of a consumer or share group. Its members mostly have the same one, so each distinct
//! subscription is indexed once. A join or a leave then costs as much as the member's own subscription.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{MemberId, TopicName};

use crate::counts::Counts;

/// The topics that a member subscribes to.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subscription {
    pub(crate) names: Vec<TopicName>,
    pub(crate) pattern: Option<String>,
}

/// The number of distinct subscriptions that have each name and each pattern.
#[derive(Clone, Debug, Default)]
struct Usage {
    names: Counts<TopicName>,
    patterns: Counts<String>,
    /// The sum of the counts in `names`.
    size: usize,
}

impl Usage {
    fn add(&mut self, subscription: &Subscription) {
        for name in &subscription.names {
            self.names.add(name.clone());
        }
        if let Some(pattern) = &subscription.pattern {
            self.patterns.add(pattern.clone());
        }
        self.size += subscription.names.len();
    }

    fn remove(&mut self, subscription: &Subscription) {
        for name in &subscription.names {
            self.names.remove(name.as_str());
        }
        if let Some(pattern) = &subscription.pattern {
            self.patterns.remove(pattern.as_str());
        }
        self.size -= subscription.names.len();
    }
}

/// The distinct subscriptions of a group, each with its members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Subscriptions {
    members: BTreeMap<Subscription, BTreeSet<MemberId>>,
    usage: Usage,
}

impl Subscriptions {
    /// Moves a member from one subscription to another; `None` stands for a join or a leave. Returns
    /// whether the set of distinct subscriptions has changed.
    pub(crate) fn replace(
        &mut self,
        member_id: &MemberId,
        before: Option<Subscription>,
        after: Option<Subscription>,
    ) -> bool {
        // A member that a load has created from its other records has no entry yet.
        let before = before.filter(|before| {
            self.members.get(before).is_some_and(|members| members.contains(member_id))
        });
        if before == after {
            return false;
        }

        let is_abandoned = before.is_some_and(|before| self.remove(member_id, &before));
        let is_new = after.is_some_and(|after| self.add(member_id, after));
        is_abandoned || is_new
    }

    /// Returns whether the member is the subscription's first.
    fn add(&mut self, member_id: &MemberId, subscription: Subscription) -> bool {
        if let Some(members) = self.members.get_mut(&subscription) {
            members.insert(member_id.clone());
            return false;
        }

        self.usage.add(&subscription);
        self.members.insert(subscription, BTreeSet::from([member_id.clone()]));
        true
    }

    /// Returns whether the member was the subscription's last.
    fn remove(&mut self, member_id: &MemberId, subscription: &Subscription) -> bool {
        let Some(members) = self.members.get_mut(subscription) else { return false };
        members.remove(member_id);
        if !members.is_empty() {
            return false;
        }

        self.members.remove(subscription);
        self.usage.remove(subscription);
        true
    }

    /// The number of topic names in all distinct subscriptions.
    pub(crate) fn size(&self) -> usize {
        self.usage.size
    }

    /// The subscriptions as they are.
    pub(crate) fn view(&self) -> SubscriptionsView<'_> {
        SubscriptionsView {
            usage: &self.usage,
            abandoned: Usage::default(),
            new: Subscription::default(),
            is_changed: false,
        }
    }

    /// The subscriptions once one member has given up each of `removed`, and one has taken `added`.
    pub(crate) fn view_after(
        &self,
        removed: impl Iterator<Item = Subscription>,
        added: Option<Subscription>,
    ) -> SubscriptionsView<'_> {
        let mut leaving: BTreeMap<Subscription, usize> = BTreeMap::new();
        for subscription in removed {
            *leaving.entry(subscription).or_default() += 1;
        }

        let mut view = self.view();
        for (subscription, count) in &leaving {
            let is_last = self.members.get(subscription).is_some_and(|all| all.len() <= *count);
            if is_last && added.as_ref() != Some(subscription) {
                view.abandoned.add(subscription);
                view.is_changed = true;
            }
        }

        if let Some(new) = added.filter(|added| !self.members.contains_key(added)) {
            view.new = new;
            view.is_changed = true;
        }
        view
    }

    /// Each subscription that has members, once `sender` has taken `own` and has replaced `replaces`.
    /// The sender is the last member of its subscription.
    pub(crate) fn with_members<'a>(
        &'a self,
        sender: &'a MemberId,
        own: &'a Subscription,
        replaces: Option<&MemberId>,
    ) -> Vec<(&'a Subscription, Vec<&'a MemberId>)> {
        let mut all = Vec::with_capacity(self.members.len() + 1);
        for (subscription, members) in &self.members {
            let others = members.iter().filter(|id| *id != sender && Some(*id) != replaces);
            let mut members: Vec<&MemberId> = others.collect();
            if subscription == own {
                members.push(sender);
            }
            if !members.is_empty() {
                all.push((subscription, members));
            }
        }

        if !self.members.contains_key(own) {
            all.push((own, vec![sender]));
        }
        all
    }
}

/// A group's subscriptions, with a change whose records are not appended yet.
#[derive(Debug)]
pub(crate) struct SubscriptionsView<'a> {
    usage: &'a Usage,
    /// The subscriptions that lose their last member.
    abandoned: Usage,
    /// The subscription that gains its first member; empty if none does.
    new: Subscription,
    is_changed: bool,
}

impl SubscriptionsView<'_> {
    /// Whether the set of distinct subscriptions changes. If not, the group keeps its topics.
    pub(crate) fn is_changed(&self) -> bool {
        self.is_changed
    }

    pub(crate) fn has_pattern(&self, pattern: &str) -> bool {
        self.usage.patterns.get(pattern) > self.abandoned.patterns.get(pattern)
            || self.new.pattern.as_deref() == Some(pattern)
    }

    /// The topics that any member subscribes to by name.
    pub(crate) fn names(&self) -> BTreeSet<&TopicName> {
        self.usage.names.without(&self.abandoned.names).chain(&self.new.names).collect()
    }

    /// The topics that any member subscribes to, given the topics that match each pattern.
    pub(crate) fn topics<'s>(
        &'s self,
        matching: impl Fn(&str) -> &'s [TopicName],
    ) -> BTreeSet<&'s TopicName> {
        let mut topics = self.names();
        let patterns = self.usage.patterns.without(&self.abandoned.patterns);
        for pattern in patterns.chain(&self.new.pattern) {
            topics.extend(matching(pattern));
        }
        topics
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The low two bits select the names, and the third one the pattern.
    fn subscription(bits: u8) -> Subscription {
        let names = [(1_u8, "a"), (2, "b")].into_iter().filter(|(bit, _)| bits & *bit != 0);
        Subscription {
            names: names.map(|(_, name)| name.into()).collect(),
            pattern: (bits & 4 != 0).then(|| "c.*".to_owned()),
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn view_predicts_the_subscriptions_after_a_change(
            steps in prop::collection::vec((0..4_u8, prop::option::of(0..8_u8)), 1..40),
        ) {
            let mut subscriptions = Subscriptions::default();
            let mut members: BTreeMap<MemberId, Subscription> = BTreeMap::new();
            for (id, bits) in steps {
                let member_id = MemberId::from(id.to_string());
                let after = bits.map(subscription);
                let before = match after.clone() {
                    Some(after) => members.insert(member_id.clone(), after),
                    None => members.remove(&member_id),
                };
                let names: BTreeSet<&TopicName> =
                    members.values().flat_map(|member| &member.names).collect();
                let has_pattern = members.values().any(|member| member.pattern.is_some());

                let view = subscriptions.view_after(before.iter().cloned(), after.clone());
                prop_assert_eq!(&view.names(), &names);
                prop_assert_eq!(view.has_pattern("c.*"), has_pattern);

                let is_changed = view.is_changed();
                prop_assert_eq!(subscriptions.replace(&member_id, before, after), is_changed);
                let view = subscriptions.view();
                prop_assert_eq!(&view.names(), &names);
                prop_assert_eq!(view.has_pattern("c.*"), has_pattern);
            }
        }
    }
}
