//! The planner's working copy of a layout. Brokers, topics and partitions are indexes, and every
//! change keeps the loads up to date.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use protocol::{BrokerId, TopicName, TopicPartition};

use crate::balance::{
    BrokerLayout, BrokerLoad, BrokerState, Layout, Move, MoveReason, PartitionLayout,
};

/// A move that is only for balance, or that nobody asked for, leaves this fraction of the target's capacity free.
const HEADROOM_DIVISOR: u64 = 10;

pub(super) struct Model<'a> {
    pub brokers: Vec<Broker>,
    /// Sorted by topic.
    pub partitions: Vec<Partition<'a>>,
    pub topics: Vec<Topic<'a>>,
    pub replicas: Holdings,
    pub leaders: Holdings,
    /// The number of changes so far.
    pub changes: usize,
    work_left: Cell<u64>,
}

pub(super) struct Broker {
    pub id: BrokerId,
    /// `None` is a rack of its own, as in replica placement.
    pub rack: Option<usize>,
    pub state: BrokerState,
    pub bytes: u64,
    /// The partitions that the plan adds to this broker, and those that it removes.
    pub added: BTreeSet<usize>,
    pub removed: BTreeSet<usize>,
    free_bytes: Option<u64>,
    /// The bytes that planned moves and moves in progress bring.
    incoming_bytes: u64,
    before: BrokerLoad,
}

pub(super) struct Topic<'a> {
    pub name: &'a TopicName,
    pub partitions: Range<usize>,
    pub has_changed: bool,
}

pub(super) struct Partition<'a> {
    pub topic: usize,
    pub layout: &'a PartitionLayout,
    pub before: Vec<usize>,
    pub replicas: Vec<usize>,
    /// The members of `before` that are down or outside the ISR.
    lagging: Vec<usize>,
    pub reason: MoveReason,
}

/// The replicas, or the preferred leaderships, of each broker.
pub(super) struct Holdings {
    pub by_broker: Vec<BTreeSet<usize>>,
    /// For each topic, the counts of the brokers that have any.
    pub by_topic: Vec<BTreeMap<usize, usize>>,
}

/// One replica, or one leadership, that changes its broker.
#[derive(Clone, Copy)]
pub(super) struct Shift {
    pub partition: usize,
    pub from: usize,
    pub to: usize,
}

impl Holdings {
    fn new(brokers: usize, topics: usize) -> Self {
        Self { by_broker: vec![BTreeSet::new(); brokers], by_topic: vec![BTreeMap::new(); topics] }
    }

    pub(super) fn total(&self, broker: usize) -> usize {
        self.by_broker[broker].len()
    }

    pub(super) fn in_topic(&self, topic: usize, broker: usize) -> usize {
        self.by_topic[topic].get(&broker).copied().unwrap_or(0)
    }

    /// Whether a shift between the two brokers leaves the topic at least as even as it is.
    pub(super) fn has_surplus(&self, topic: usize, from: usize, to: usize) -> bool {
        self.in_topic(topic, from) > self.in_topic(topic, to)
    }

    fn add(&mut self, topic: usize, partition: usize, broker: usize) {
        self.by_broker[broker].insert(partition);
        *self.by_topic[topic].entry(broker).or_default() += 1;
    }

    fn shift(&mut self, topic: usize, Shift { partition, from, to }: Shift) {
        self.by_broker[from].remove(&partition);
        match self.in_topic(topic, from) {
            0 | 1 => self.by_topic[topic].remove(&from),
            count => self.by_topic[topic].insert(from, count - 1),
        };
        self.add(topic, partition, to);
    }
}

impl Broker {
    pub(super) fn is_open(&self) -> bool {
        self.state == BrokerState::Open
    }

    /// Whether the broker can store `bytes` more, after all that is already on its way.
    pub(super) fn has_space(&self, bytes: u64) -> bool {
        let needed = self.incoming_bytes.saturating_add(bytes);
        self.free_bytes.is_none_or(|free| free > 0 && needed <= free)
    }

    pub(super) fn has_headroom(&self, bytes: u64) -> bool {
        let capacity = self.free_bytes.unwrap_or(0).saturating_add(self.before.bytes);
        self.has_space(bytes.saturating_add(capacity / HEADROOM_DIVISOR))
    }
}

impl Partition<'_> {
    /// Whether the partition may move for balance: it is fully replicated, or will be.
    pub(super) fn is_healthy(&self) -> bool {
        !self.layout.is_reassigning && !self.lagging.iter().any(|id| self.replicas.contains(id))
    }

    /// Whether the plan already copies the partition to some broker.
    pub(super) fn is_copied(&self) -> bool {
        self.replicas.iter().any(|broker| !self.before.contains(broker))
    }
}

impl<'a> Model<'a> {
    pub(super) fn new(layout: &'a Layout) -> Self {
        let brokers = brokers(layout);
        let mut model = Self {
            replicas: Holdings::new(brokers.len(), layout.topics.len()),
            leaders: Holdings::new(brokers.len(), layout.topics.len()),
            brokers,
            partitions: Vec::new(),
            topics: Vec::new(),
            changes: 0,
            work_left: Cell::new(0),
        };
        for (topic, (name, partitions)) in layout.topics.iter().enumerate() {
            let start = model.partitions.len();
            for partition in partitions {
                model.add_partition(topic, partition);
            }
            let partitions = start..model.partitions.len();
            model.topics.push(Topic { name, partitions, has_changed: false });
        }
        for broker in 0..model.brokers.len() {
            model.brokers[broker].before = model.load(broker);
        }
        model
    }

    fn add_partition(&mut self, topic: usize, layout: &'a PartitionLayout) {
        let position = |id: &BrokerId| self.brokers.binary_search_by_key(id, |it| it.id).ok();
        let replicas: Vec<usize> = layout.replicas.iter().filter_map(position).collect();
        // A command's layout comes from the network.
        let has_duplicate = (1..replicas.len()).any(|at| replicas[..at].contains(&replicas[at]));
        let Some(&leader) = replicas.first().filter(|_| !has_duplicate) else { return };
        let partition = self.partitions.len();
        self.leaders.add(topic, partition, leader);
        let mut lagging = Vec::new();
        for &index in &replicas {
            self.replicas.add(topic, partition, index);
            let broker = &mut self.brokers[index];
            broker.bytes = broker.bytes.saturating_add(layout.bytes);
            let is_in_sync = layout.isr.contains(&broker.id);
            if !is_in_sync || broker.state == BrokerState::Down {
                lagging.push(index);
            }
            if !is_in_sync && layout.is_reassigning {
                broker.incoming_bytes = broker.incoming_bytes.saturating_add(layout.bytes);
            }
        }
        let (before, reason) = (replicas.clone(), MoveReason::Balance);
        self.partitions.push(Partition { topic, layout, before, replicas, lagging, reason });
    }

    /// Runs a stage, and subtracts its work from `work_left`.
    pub(super) fn with_work<T>(
        &mut self,
        work_left: &mut u64,
        stage: impl FnOnce(&mut Self) -> T,
    ) -> T {
        self.work_left.set(*work_left);
        let result = stage(self);
        *work_left = self.work_left.get();
        result
    }

    pub(super) fn spend(&self, work: usize) {
        self.work_left.set(self.work_left.get().saturating_sub(work as u64));
    }

    pub(super) fn may_work(&self) -> bool {
        self.work_left.get() > 0
    }

    /// The partition's replicas in the rack of `broker`, without the one on `except`.
    pub(super) fn in_rack(&self, partition: usize, broker: usize, except: usize) -> usize {
        let rack = self.brokers[broker].rack;
        let replicas = self.partitions[partition].replicas.iter();
        replicas.filter(|other| **other != except && self.brokers[**other].rack == rack).count()
    }

    /// Whether the partition is spread over the racks at least as well after a shift.
    pub(super) fn keeps_rack_spread(&self, Shift { partition, from, to }: Shift) -> bool {
        self.in_rack(partition, to, from) <= self.in_rack(partition, from, from)
    }

    /// Whether a replica may move for balance.
    pub(super) fn may_move(&self, shift: Shift) -> bool {
        self.spend(1);
        let Shift { partition: index, from, to } = shift;
        let (partition, target) = (&self.partitions[index], &self.brokers[to]);
        target.is_open()
            && partition.replicas.contains(&from)
            && !partition.replicas.contains(&to)
            && (partition.is_healthy() || !partition.before.contains(&from))
            && self.keeps_rack_spread(shift)
            && (partition.before.contains(&to) || target.has_headroom(partition.layout.bytes))
    }

    /// Whether another replica may become the preferred leader.
    pub(super) fn may_lead(&self, Shift { partition, from, to }: Shift) -> bool {
        self.spend(1);
        let (partition, target) = (&self.partitions[partition], &self.brokers[to]);
        partition.replicas[0] == from
            && partition.replicas[1..].contains(&to)
            && partition.is_healthy()
            && target.is_open()
            && target.free_bytes != Some(0)
    }

    /// Replaces a replica. The new one takes its position in the list.
    pub(super) fn move_replica(&mut self, shift: Shift) {
        let Shift { partition: index, from, to } = shift;
        let partition = &mut self.partitions[index];
        let (topic, bytes) = (partition.topic, partition.layout.bytes);
        let position = partition.replicas.iter().position(|broker| *broker == from);
        let position = position.expect("only an existing replica is moved");
        partition.replicas[position] = to;
        self.replicas.shift(topic, shift);
        if position == 0 {
            self.leaders.shift(topic, shift);
        }
        let source = &mut self.brokers[from];
        source.bytes = source.bytes.saturating_sub(bytes);
        if source.added.remove(&index) {
            source.incoming_bytes = source.incoming_bytes.saturating_sub(bytes);
        } else {
            source.removed.insert(index);
        }
        self.count_arrival(index, to);
    }

    fn count_arrival(&mut self, index: usize, to: usize) {
        let (topic, bytes) = (self.partitions[index].topic, self.partitions[index].layout.bytes);
        let target = &mut self.brokers[to];
        target.bytes = target.bytes.saturating_add(bytes);
        if !target.removed.remove(&index) {
            target.added.insert(index);
            target.incoming_bytes = target.incoming_bytes.saturating_add(bytes);
        }
        self.topics[topic].has_changed = true;
        self.changes += 1;
    }

    /// Raises a partition's replication factor.
    pub(super) fn add_replica(&mut self, index: usize, to: usize) {
        let partition = &mut self.partitions[index];
        partition.replicas.push(to);
        partition.reason = partition.reason.min(MoveReason::Replication);
        self.replicas.add(partition.topic, index, to);
        self.count_arrival(index, to);
    }

    /// Makes another replica the preferred leader.
    pub(super) fn move_leader(&mut self, shift: Shift) {
        let partition = &mut self.partitions[shift.partition];
        let position = partition.replicas.iter().position(|broker| *broker == shift.to);
        partition.replicas.swap(0, position.expect("only a replica becomes the leader"));
        self.leaders.shift(partition.topic, shift);
        self.changes += 1;
    }

    pub(super) fn name(&self, partition: &Partition<'_>) -> TopicPartition {
        let topic = self.topics[partition.topic].name.clone();
        TopicPartition { topic, partition: partition.layout.index }
    }

    /// The net change of each partition. Among evacuations, the smallest ISR is first.
    pub(super) fn moves(&self) -> Vec<Move> {
        let reason = |partition: &Partition<'_>| match partition.is_copied() {
            true => partition.reason,
            false => MoveReason::Leader,
        };
        let is_changed = |it: &&Partition<'_>| it.is_copied() || it.replicas[0] != it.before[0];
        let mut changed: Vec<_> = self.partitions.iter().filter(is_changed).collect();
        // Topics alternate, so that a new broker gets a part of each of them early.
        changed.sort_by_cached_key(|it| (reason(it), it.layout.isr.len(), it.layout.index));
        let moves = changed.into_iter().map(|partition| Move {
            partition: self.name(partition),
            from: partition.layout.replicas.clone(),
            to: partition.replicas.iter().map(|broker| self.brokers[*broker].id).collect(),
            bytes: partition.layout.bytes,
            reason: reason(partition),
        });
        moves.collect()
    }

    pub(super) fn loads(&self) -> BTreeMap<BrokerId, (BrokerLoad, BrokerLoad)> {
        let brokers = self.brokers.iter().enumerate();
        brokers.map(|(index, broker)| (broker.id, (broker.before, self.load(index)))).collect()
    }

    fn load(&self, broker: usize) -> BrokerLoad {
        BrokerLoad {
            replicas: self.replicas.total(broker),
            leaders: self.leaders.total(broker),
            bytes: self.brokers[broker].bytes,
        }
    }
}

/// The listed brokers and those that only replica lists name, in ascending order of id.
fn brokers(layout: &Layout) -> Vec<Broker> {
    let mut ids: BTreeSet<BrokerId> = layout.brokers.keys().copied().collect();
    ids.extend(layout.topics.values().flatten().flat_map(|partition| &partition.replicas));
    let racks: Vec<_> = layout.brokers.values().filter_map(|it| it.rack.as_ref()).collect();
    let unlisted = BrokerLayout::default();
    let broker = |id: BrokerId| {
        let BrokerLayout { rack, state, free_bytes } = layout.brokers.get(&id).unwrap_or(&unlisted);
        Broker {
            id,
            rack: racks.iter().position(|name| Some(*name) == rack.as_ref()),
            state: *state,
            bytes: 0,
            added: BTreeSet::new(),
            removed: BTreeSet::new(),
            free_bytes: *free_bytes,
            incoming_bytes: 0,
            before: BrokerLoad::default(),
        }
    };
    ids.into_iter().map(broker).collect()
}
