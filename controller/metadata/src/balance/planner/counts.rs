//! Evens out the number of replicas, or of preferred leaders, in each topic and in total.
//!
//! The search is for augmenting paths, as in a minimum-cost flow: a chain of shifts from a broker
//! to one that has at least two fewer. The brokers in between keep their count. Paths that only
//! amend moves of this plan copy no further data, and are used up first. Without racks, the plan
//! therefore has the fewest moves that reach even counts.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    iter,
    ops::Range,
};

use super::model::{Holdings, Model, Shift};

/// The number of possible shifts between two brokers of which the best is taken.
const CANDIDATES_MAX: usize = 32;

/// A prime by which the start of each scan advances, so that moves are spread over the partitions.
const SCAN_STRIDE: usize = 7919;

/// The things to count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Item {
    Replica,
    Leader,
}

/// The shifts that a search may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cost {
    /// Only amendments of the moves that are already planned.
    Free,
    Any,
}

#[derive(Clone, Copy)]
struct Search {
    item: Item,
    /// `None` for the totals of all topics.
    topic: Option<usize>,
    cost: Cost,
}

/// The failures of one search, which it does not repeat. A later shift may outdate them, so the
/// planner repeats all searches until none changes anything.
#[derive(Default)]
struct DeadEnds {
    brokers: BTreeSet<usize>,
    pairs: BTreeSet<(usize, usize)>,
    /// Whether a rack is closed to a broker's replicas. One scan stands for all brokers of the rack.
    closed_racks: BTreeMap<(usize, Option<usize>), bool>,
}

impl Model<'_> {
    /// Evens out each topic, and then the totals. Returns whether anything changed.
    pub(super) fn even_out(&mut self, item: Item, costs: &[Cost]) -> bool {
        let open = self.brokers.iter().filter(|broker| broker.is_open()).count();
        let mut has_changed = false;
        for topic in (0..self.topics.len()).map(Some).chain([None]) {
            for &cost in costs {
                let is_needless = topic.is_some_and(|topic| {
                    (cost == Cost::Free && !self.topics[topic].has_changed)
                        || self.is_even(item, topic, open)
                });
                if !is_needless {
                    let (search, mut dead_ends) =
                        (Search { item, topic, cost }, DeadEnds::default());
                    while self.may_work() && self.improve(search, &mut dead_ends) {
                        has_changed = true;
                    }
                }
            }
        }
        has_changed
    }

    fn holdings(&self, item: Item) -> &Holdings {
        match item {
            Item::Replica => &self.replicas,
            Item::Leader => &self.leaders,
        }
    }

    /// A check that looks only at the topic's own brokers. `open` is the number of open brokers.
    fn is_even(&self, item: Item, topic: usize, open: usize) -> bool {
        let counts = &self.holdings(item).by_topic[topic];
        let on_open = || counts.iter().filter(|(broker, _)| self.brokers[**broker].is_open());
        let least = on_open().map(|(_, count)| *count).min().filter(|_| on_open().count() == open);
        counts.values().all(|count| *count <= least.unwrap_or(0) + 1)
    }

    /// Applies one augmenting path from the most loaded broker that has one.
    fn improve(&mut self, search: Search, dead_ends: &mut DeadEnds) -> bool {
        self.spend(self.brokers.len());
        let holdings = self.holdings(search.item);
        let load = |broker| match search.topic {
            Some(topic) => holdings.in_topic(topic, broker),
            None => holdings.total(broker),
        };
        let loads: Vec<usize> = (0..self.brokers.len()).map(load).collect();
        let mut order: Vec<usize> = (0..self.brokers.len()).collect();
        order.sort_by_key(|it| (loads[*it], holdings.total(*it), self.brokers[*it].bytes));
        for &source in order.iter().rev() {
            if dead_ends.brokers.contains(&source) {
                continue;
            }
            let is_usable =
                |it: &usize| self.brokers[*it].is_open() && !dead_ends.brokers.contains(it);
            let targets: Vec<usize> = order.iter().copied().filter(is_usable).collect();
            let is_end = |broker: usize| loads[broker] + 2 <= loads[source];
            if !self.may_work() || !targets.first().is_some_and(|least| is_end(*least)) {
                return false;
            }
            let path = self.find_path(search, source, targets, is_end, dead_ends);
            if path.is_some_and(|path| self.apply(search.item, &path)) {
                return true;
            }
            dead_ends.brokers.insert(source);
        }
        false
    }

    /// A breadth-first search, which tries the least loaded of `unvisited` first.
    fn find_path(
        &self,
        search: Search,
        source: usize,
        mut unvisited: Vec<usize>,
        is_end: impl Fn(usize) -> bool,
        dead_ends: &mut DeadEnds,
    ) -> Option<Vec<Shift>> {
        let mut reached_by: BTreeMap<usize, (usize, Vec<Shift>)> = BTreeMap::new();
        let mut queue = VecDeque::from([source]);
        unvisited.retain(|broker| *broker != source);
        while let Some(from) = queue.pop_front().filter(|_| self.may_work()) {
            self.spend(unvisited.len());
            for &to in &unvisited {
                if dead_ends.pairs.contains(&(from, to)) {
                    continue;
                }
                let Some(mut path) = self.edge(search, from, to, dead_ends) else {
                    dead_ends.pairs.insert((from, to));
                    continue;
                };
                if is_end(to) {
                    let mut at = from;
                    while let Some((previous, shifts)) = reached_by.remove(&at) {
                        path.extend(shifts);
                        at = previous;
                    }
                    return Some(path);
                }
                reached_by.insert(to, (from, path));
                queue.push_back(to);
            }
            unvisited.retain(|broker| !reached_by.contains_key(broker));
        }
        // These brokers have no more than the source, and reach nothing that it does not.
        dead_ends.brokers.extend(reached_by.keys());
        None
    }

    /// The shifts that take one item from one broker, and give one to the other.
    fn edge(
        &self,
        search: Search,
        from: usize,
        to: usize,
        dead_ends: &mut DeadEnds,
    ) -> Option<Vec<Shift>> {
        if !self.is_rack_closed(search, from, to, dead_ends)
            && let Some(shift) = self.best_shift(search, from, to)
        {
            return Some(vec![shift]);
        }
        let is_free_in_total =
            search.item == Item::Replica && search.cost == Cost::Free && search.topic.is_none();
        if !is_free_in_total {
            return None;
        }
        self.change_of_source(search, from, to, dead_ends)
            .or_else(|| self.change_of_partition(search, from, to, dead_ends))
    }

    /// Whether the spread over racks keeps all replicas of `from` out of the rack of `to`.
    fn is_rack_closed(
        &self,
        search: Search,
        from: usize,
        to: usize,
        dead_ends: &mut DeadEnds,
    ) -> bool {
        let mut held = self.replicas.by_broker[from].range(self.partitions_of(search.topic));
        search.item == Item::Replica
            && *dead_ends.closed_racks.entry((from, self.brokers[to].rack)).or_insert_with(|| {
                held.all(|&partition| {
                    self.spend(1);
                    !self.keeps_rack_spread(Shift { partition, from, to })
                })
            })
    }

    fn partitions_of(&self, topic: Option<usize>) -> Range<usize> {
        topic.map_or(0..self.partitions.len(), |topic| self.topics[topic].partitions.clone())
    }

    /// Lets `to` keep a replica that it was to give away. `from` gives one of that topic instead.
    fn change_of_source(
        &self,
        search: Search,
        from: usize,
        to: usize,
        dead_ends: &mut DeadEnds,
    ) -> Option<Vec<Shift>> {
        let has_surplus = |topic| self.replicas.has_surplus(topic, from, to);
        let mut removed =
            self.scan(&self.brokers[to].removed, self.partitions_of(None), has_surplus);
        removed.find_map(|index| {
            self.spend(1);
            let partition = &self.partitions[index];
            let mut added = partition.replicas.iter().filter(|it| !partition.before.contains(it));
            added.find_map(|&receiver| {
                let back = Shift { partition: index, from: receiver, to };
                self.replace_move(search, back, from, receiver, dead_ends)
            })
        })
    }

    /// Cancels a move to `from` that cannot be redirected, because `to` has that partition. The
    /// move's source gives another partition of the topic to `to` instead.
    fn change_of_partition(
        &self,
        search: Search,
        from: usize,
        to: usize,
        dead_ends: &mut DeadEnds,
    ) -> Option<Vec<Shift>> {
        let has_surplus = |topic| self.replicas.has_surplus(topic, from, to);
        let mut added = self.scan(&self.brokers[from].added, self.partitions_of(None), has_surplus);
        added.find_map(|index| {
            self.spend(1);
            let partition = &self.partitions[index];
            let mut removed = partition.before.iter().filter(|it| !partition.replicas.contains(it));
            removed.find_map(|&source| {
                let back = Shift { partition: index, from, to: source };
                self.replace_move(search, back, source, to, dead_ends)
            })
        })
    }

    /// Cancels a move with the shift `back`, and plans one of the same topic in its place.
    fn replace_move(
        &self,
        search: Search,
        back: Shift,
        from: usize,
        to: usize,
        dead_ends: &mut DeadEnds,
    ) -> Option<Vec<Shift>> {
        if self.is_rack_closed(search, from, to, dead_ends) || !self.may_move(back) {
            return None;
        }
        let topic = Some(self.partitions[back.partition].topic);
        let in_topic = Search { topic, cost: Cost::Any, ..search };
        Some(vec![back, self.best_shift(in_topic, from, to)?])
    }

    fn best_shift(&self, search: Search, from: usize, to: usize) -> Option<Shift> {
        let Search { item, topic, cost } = search;
        let holdings = self.holdings(item);
        let held = match (item, cost) {
            (Item::Replica, Cost::Free) => &self.brokers[from].added,
            _ => &holdings.by_broker[from],
        };
        let Range { start, end } = self.partitions_of(topic);
        let middle = start + self.changes.wrapping_mul(SCAN_STRIDE).checked_rem(end - start)?;
        let may_give = |of: usize| topic.is_some() || holdings.has_surplus(of, from, to);
        let shifts = self.scan(held, middle..end, may_give);
        let shifts = shifts.chain(self.scan(held, start..middle, may_give));
        let shifts = shifts.map(|partition| Shift { partition, from, to }).filter(|shift| {
            self.may_shift(item, *shift)
                && (cost == Cost::Any || self.partitions[shift.partition].is_copied())
        });
        let (source, target) = (&self.brokers[from], &self.brokers[to]);
        // Replicas of this size would even out the bytes along with the counts.
        let count_gap = self.replicas.total(from).saturating_sub(self.replicas.total(to)).max(1);
        let ideal_bytes = source.bytes.saturating_sub(target.bytes) / count_gap as u64;
        shifts.take(CANDIDATES_MAX).min_by_key(|shift| {
            let partition = &self.partitions[shift.partition];
            match item {
                Item::Replica => (
                    partition.before.contains(&from) && !partition.before.contains(&to),
                    // Two copies of one partition would both load its leader.
                    partition.is_copied(),
                    partition.layout.bytes.abs_diff(ideal_bytes),
                ),
                Item::Leader => (partition.before[0] != to, partition.before[0] == from, 0),
            }
        })
    }

    /// The partitions of `held` in `range`. A topic that `includes` rejects is skipped in one step.
    fn scan(
        &self,
        held: &BTreeSet<usize>,
        range: Range<usize>,
        includes: impl Fn(usize) -> bool,
    ) -> impl Iterator<Item = usize> {
        let mut rest = held.range(range.clone());
        iter::from_fn(move || {
            loop {
                let partition = *rest.next()?;
                let topic = self.partitions[partition].topic;
                if includes(topic) {
                    return Some(partition);
                }
                self.spend(1);
                rest = held.range(self.topics[topic].partitions.end.min(range.end)..range.end);
            }
        })
    }

    fn may_shift(&self, item: Item, shift: Shift) -> bool {
        match item {
            Item::Replica => self.may_move(shift),
            Item::Leader => self.may_lead(shift),
        }
    }

    fn shift(&mut self, item: Item, shift: Shift) {
        match item {
            Item::Replica => self.move_replica(shift),
            Item::Leader => self.move_leader(shift),
        }
    }

    /// Applies all shifts or none: two shifts of one partition can exclude each other.
    pub(super) fn apply(&mut self, item: Item, path: &[Shift]) -> bool {
        for (applied, shift) in path.iter().enumerate() {
            if !self.may_shift(item, *shift) {
                for &Shift { partition, from, to } in path[..applied].iter().rev() {
                    self.shift(item, Shift { partition, from: to, to: from });
                }
                return false;
            }
            self.shift(item, *shift);
        }
        true
    }
}
