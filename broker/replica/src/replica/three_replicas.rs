//! A property test of three replicas, a controller, and a network that delays, drops and duplicates
//! messages.
//!
//! In any order of events, an elected leader has every acknowledged record, and replicas agree on
//! the committed records. Logs and controller are minimal models: only the replica rules are under
//! test.

use std::collections::BTreeMap;

use proptest::{collection::vec, prelude::*, sample::Index};
use protocol::records::{BatchBuilder, BatchOptions};

use super::*;
use crate::{AppendOrigin, IsrProposal};

const NODES: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];
const MIN_ISR: usize = 2;
const LAG_TIME_MAX: Duration = Duration::from_millis(100);

/// A record: its leader epoch and a unique value.
type Record = (LeaderEpoch, u32);

struct Node {
    replica: Replica,
    log: Vec<Record>,
    /// The number of records that survive a power failure.
    synced: usize,
    /// The index of the next assignment that this node will apply.
    next_assignment: usize,
    broker_epoch: BrokerEpoch,
    alive: bool,
    /// Whether the controller has fenced the broker for missing heartbeats.
    fenced: bool,
    waits: Vec<(ProduceWait, u32)>,
}

/// The start offset of each leader epoch in a log.
fn epochs(log: &[Record]) -> BTreeMap<LeaderEpoch, usize> {
    let mut starts = BTreeMap::new();
    for (offset, (epoch, _)) in log.iter().enumerate() {
        starts.entry(*epoch).or_insert(offset);
    }
    starts
}

fn offset(len: usize) -> Offset {
    Offset(i64::try_from(len).unwrap())
}

fn len(offset: Offset) -> usize {
    usize::try_from(offset.0).unwrap()
}

impl Node {
    fn offsets(&self) -> LogOffsets {
        LogOffsets {
            log_start_offset: Offset(0),
            log_end_offset: offset(self.log.len()),
            synced_end: offset(self.synced),
        }
    }

    /// The largest epoch not above `requested`, and its end offset in this log.
    fn epoch_end(&self, requested: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let mut starts = epochs(&self.log);
        if self.replica.leader().is_ok() {
            starts.entry(self.replica.leader_epoch()).or_insert(self.log.len());
        }
        let next = starts.range(requested..).find(|(epoch, _)| **epoch > requested);
        let end = next.map_or(self.log.len(), |(_, start)| *start);
        let epoch = starts.range(..=requested).next_back().map_or(requested, |(epoch, _)| *epoch);
        (!starts.is_empty()).then(|| (epoch, offset(end)))
    }

    fn append(&mut self, record: Record) -> Appended {
        let header = BatchHeader {
            base_offset: offset(self.log.len()),
            partition_leader_epoch: record.0,
            ..one_record()
        };
        self.log.push(record);
        self.replica.appended(&header, None)
    }

    fn truncate(&mut self, to: Offset) {
        self.log.truncate(len(to));
        self.synced = self.synced.min(self.log.len());
        self.replica.truncated(self.offsets(), ProducerStates::new());
    }
}

fn one_record() -> BatchHeader {
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(0), None, None, &[]);
    BatchHeader::parse(&builder.finish(&BatchOptions::default())).unwrap()
}

#[derive(Clone, Debug)]
enum Message {
    Fetch { from: usize, broker_epoch: BrokerEpoch, position: FetchPosition, last: LeaderEpoch },
    FetchResponse { to: usize, position: FetchPosition, result: FetchResult },
    AlterPartition { from: usize, proposal: IsrProposal },
    AlterPartitionResponse { to: usize, proposal: IsrProposal, decision: Option<usize> },
}

#[derive(Clone, Debug)]
enum FetchResult {
    Records(Vec<Record>, Offset),
    Diverging(LeaderEpoch, Offset),
}

/// One randomly chosen event.
#[derive(Clone, Debug)]
enum Step {
    Produce(usize, bool),
    Fetch(usize),
    Deliver(Index),
    Duplicate(Index),
    Lose(Index),
    UpdateMetadata(usize),
    CheckIsr(usize),
    Sync(usize),
    Crash(usize),
    LosePower(usize),
    Restart(usize),
    Fence(usize),
    Unfence(usize),
    MoveLeader(usize),
    Wait(u64),
}

struct Cluster {
    nodes: Vec<Node>,
    network: Vec<Message>,
    /// The assignments that the controller has committed, in order.
    assignments: Vec<Assignment>,
    elr: BTreeSet<BrokerId>,
    next_broker_epoch: i64,
    next_value: u32,
    acknowledged: Vec<(usize, u32)>,
    /// Brokers that lost power and haven't registered again yet.
    unclean_shutdowns: BTreeSet<BrokerId>,
    now: Duration,
}

impl Cluster {
    fn new() -> Self {
        let config = ReplicaConfig { min_insync_replicas: MIN_ISR, ..Default::default() };
        let node = |id: &BrokerId| Node {
            replica: Replica::open(
                *id,
                config,
                LogOffsets::default(),
                Offset(0),
                ProducerStates::new(),
            ),
            log: Vec::new(),
            synced: 0,
            next_assignment: 0,
            broker_epoch: BrokerEpoch(0),
            alive: true,
            fenced: false,
            waits: Vec::new(),
        };
        let first = Assignment {
            partition_epoch: PartitionEpoch(0),
            leader_epoch: LeaderEpoch(0),
            leader: NODES[0],
            replicas: NODES.to_vec(),
            adding_replicas: Vec::new(),
            isr: NODES.to_vec(),
            is_recovering: false,
        };
        Self {
            nodes: NODES.iter().map(node).collect(),
            network: Vec::new(),
            assignments: vec![first],
            elr: BTreeSet::new(),
            next_broker_epoch: 1,
            next_value: 0,
            acknowledged: Vec::new(),
            unclean_shutdowns: BTreeSet::new(),
            now: Duration::ZERO,
        }
    }

    fn current_assignment(&self) -> &Assignment {
        self.assignments.last().unwrap()
    }

    fn node_of(&self, id: BrokerId) -> Option<&Node> {
        NODES.iter().position(|node| *node == id).map(|index| &self.nodes[index])
    }

    fn is_active(&self, id: BrokerId) -> bool {
        self.node_of(id).is_some_and(|node| node.alive && !node.fenced)
    }

    /// Commits an ISR, and elects a new leader if one is preferred or the current one is
    /// unavailable.
    fn commit_isr(&mut self, isr: Vec<BrokerId>, preferred_leader: Option<BrokerId>) {
        let before = self.current_assignment().clone();
        // KIP-966: a replica that leaves an ISR below the minimum has every committed record.
        let left = before.isr.iter().filter(|broker| !isr.contains(broker));
        self.elr.extend(left);
        if isr.len() >= MIN_ISR {
            self.elr.clear();
        }
        self.elr.retain(|broker| !isr.contains(broker));
        let mut isr = isr;
        let stays = isr.contains(&before.leader) && self.is_active(before.leader);
        let preferred =
            preferred_leader.filter(|broker| isr.contains(broker) && self.is_active(*broker));
        let leader = preferred.or_else(|| stays.then_some(before.leader)).or_else(|| {
            let mut candidates = isr.iter().chain(&self.elr).copied();
            candidates
                .find(|broker| self.is_active(*broker) && !self.unclean_shutdowns.contains(broker))
        });
        if let Some(leader) = leader
            && self.elr.remove(&leader)
        {
            isr.push(leader);
        }
        let leader = leader.unwrap_or(BrokerId(-1));
        let elected = leader != before.leader;
        self.assignments.push(Assignment {
            partition_epoch: PartitionEpoch(before.partition_epoch.0 + 1),
            leader_epoch: LeaderEpoch(before.leader_epoch.0 + i32::from(elected)),
            leader,
            isr,
            ..before
        });
    }

    /// Fences a broker, which removes it from the ISR.
    fn fence(&mut self, id: BrokerId) {
        let isr =
            self.current_assignment().isr.iter().copied().filter(|broker| *broker != id).collect();
        self.commit_isr(isr, None);
    }

    fn send_fetch(&mut self, from: usize) {
        let node = &self.nodes[from];
        if let (true, Some(position)) = (node.alive, node.replica.fetch_position()) {
            let last = node.log.last().map_or(LeaderEpoch(-1), |(epoch, _)| *epoch);
            let broker_epoch = node.broker_epoch;
            self.network.push(Message::Fetch { from, broker_epoch, position, last });
        }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Fetch { from, broker_epoch, position, last } => {
                self.handle_fetch(from, broker_epoch, position, last);
            }
            Message::FetchResponse { to, position, result } => {
                self.handle_fetch_response(to, &position, result)
            }
            Message::AlterPartition { from, proposal } => {
                self.handle_alter_partition(from, proposal)
            }
            Message::AlterPartitionResponse { to, proposal, decision } => {
                let node = &mut self.nodes[to];
                if let Some(decision) = decision {
                    let _ = node.replica.assign(&self.assignments[decision], self.now);
                } else {
                    let (epoch, partition_epoch) =
                        (proposal.leader_epoch, proposal.partition_epoch);
                    let _ = node.replica.isr_rejected(epoch, partition_epoch);
                }
            }
        }
    }

    /// Handles a fetch on the leader, with the checks in the same order as in the broker.
    fn handle_fetch(
        &mut self,
        from: usize,
        broker_epoch: BrokerEpoch,
        position: FetchPosition,
        last: LeaderEpoch,
    ) {
        let Some(at) = NODES.iter().position(|id| *id == position.leader) else { return };
        let node = &mut self.nodes[at];
        let current = node.replica.check_leader_epoch(position.leader_epoch);
        if !node.alive || current.is_err() || node.replica.leader().is_err() {
            return;
        }
        let diverging = (last >= LeaderEpoch(0)).then(|| node.epoch_end(last).unwrap());
        let diverging = diverging.filter(|(epoch, end)| *epoch < last || *end < position.offset);
        let result = if let Some((epoch, end)) = diverging {
            FetchResult::Diverging(epoch, end)
        } else {
            let fetched =
                node.replica.follower_fetched(NODES[from], broker_epoch, position.offset, self.now);
            if fetched.is_err() {
                return;
            }
            let records = node.log[len(position.offset)..].to_vec();
            FetchResult::Records(records, node.replica.high_watermark())
        };
        self.network.push(Message::FetchResponse { to: from, position, result });
    }

    fn handle_fetch_response(&mut self, to: usize, position: &FetchPosition, result: FetchResult) {
        let node = &mut self.nodes[to];
        if !node.alive || !node.replica.can_apply_fetch_response(position) {
            return;
        }
        match result {
            FetchResult::Records(records, high_watermark) => {
                for record in records {
                    let _ = node.append(record);
                }
                let _ = node.replica.update_high_watermark_from_leader(high_watermark);
            }
            FetchResult::Diverging(epoch, end) => {
                let own = node.epoch_end(epoch).filter(|_| !node.log.is_empty());
                let truncate_to = truncation_offset((epoch, end), own, position.offset);
                assert!(truncate_to < position.offset, "each diverging epoch must shorten the log");
                node.truncate(truncate_to);
            }
        }
    }

    /// The controller's rules for AlterPartition.
    fn handle_alter_partition(&mut self, from: usize, proposal: IsrProposal) {
        let current_assignment = self.current_assignment();
        if current_assignment.leader != NODES[from]
            || current_assignment.leader_epoch != proposal.leader_epoch
            || current_assignment.partition_epoch != proposal.partition_epoch
        {
            return; // The sender will receive the newer assignment.
        }
        let is_eligible = |(broker, epoch): (&BrokerId, &BrokerEpoch)| {
            let known = self.node_of(*broker).unwrap();
            let is_known = *epoch == known.broker_epoch || *epoch == BrokerEpoch(-1);
            is_known && self.is_active(*broker)
        };
        let decision = proposal.isr.iter().all(is_eligible).then_some(self.assignments.len());
        // A rejection also bumps the partition epoch, so that no duplicate is accepted later.
        let isr = match decision {
            Some(_) => proposal.isr.keys().copied().collect(),
            None => self.current_assignment().isr.clone(),
        };
        self.commit_isr(isr, None);
        self.network.push(Message::AlterPartitionResponse { to: from, proposal, decision });
    }

    fn apply_step(&mut self, step: &Step) {
        match *step {
            Step::Produce(at, all) => self.produce(at, if all { Acks::All } else { Acks::Leader }),
            Step::Fetch(at) => self.send_fetch(at),
            Step::Deliver(which) if !self.network.is_empty() => {
                let message = self.network.swap_remove(which.index(self.network.len()));
                self.deliver(message);
            }
            Step::Duplicate(which) if !self.network.is_empty() => {
                let message = which.get(&self.network).clone();
                // A duplicated request gets a second response, but responses to AlterPartition are
                // not duplicated.
                if !matches!(message, Message::AlterPartitionResponse { .. }) {
                    self.deliver(message);
                }
            }
            Step::Lose(which) if !self.network.is_empty() => {
                self.network.swap_remove(which.index(self.network.len()));
            }
            Step::Deliver(_) | Step::Duplicate(_) | Step::Lose(_) => {}
            Step::UpdateMetadata(at) => self.update_metadata(at),
            Step::CheckIsr(at) => self.check_isr(at),
            Step::Sync(at) => {
                let node = &mut self.nodes[at];
                node.synced = node.log.len();
                let _ = node.replica.synced(offset(node.synced));
            }
            Step::Crash(at) => self.crash(at),
            Step::LosePower(at) => self.lose_power(at),
            Step::Restart(at) => self.restart(at),
            Step::Fence(at) if self.is_active(NODES[at]) => {
                self.nodes[at].fenced = true;
                self.fence(NODES[at]);
            }
            Step::Unfence(at) => self.unfence(at),
            Step::Fence(_) => {}
            Step::MoveLeader(at) => {
                if self.current_assignment().isr.contains(&NODES[at]) && self.is_active(NODES[at]) {
                    self.commit_isr(self.current_assignment().isr.clone(), Some(NODES[at]));
                }
            }
            Step::Wait(ms) => self.now += Duration::from_millis(ms),
        }
    }

    fn produce(&mut self, at: usize, acks: Acks) {
        let node = &mut self.nodes[at];
        let header = one_record();
        let Ok(append) = node.replica.append(&header, acks, AppendOrigin::default()) else {
            return;
        };
        if node.alive {
            self.next_value += 1;
            let value = self.next_value;
            let _ = node.append((node.replica.leader_epoch(), value));
            node.waits.push((append.wait(&header, acks), value));
        }
    }

    /// Delivers the active brokers and the next assignment to a broker.
    fn update_metadata(&mut self, at: usize) {
        let active_nodes = NODES.iter().zip(&self.nodes).filter(|(id, _)| self.is_active(**id));
        let active = Arc::new(active_nodes.map(|(id, node)| (*id, node.broker_epoch)).collect());
        let node = &mut self.nodes[at];
        let _ = node.replica.update_active_brokers(active);
        if let (true, Some(decision)) = (node.alive, self.assignments.get(node.next_assignment)) {
            let _ = node.replica.assign(decision, self.now);
            node.next_assignment += 1;
        }
    }

    fn check_isr(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let _ = node.replica.expire_isr_candidates(self.now, LAG_TIME_MAX);
        if let (true, Some(proposal)) =
            (node.alive, node.replica.isr_change(self.now, LAG_TIME_MAX))
        {
            node.replica.isr_proposed(proposal.isr.keys().copied().collect()).unwrap();
            self.network.push(Message::AlterPartition { from: at, proposal });
        }
    }

    fn crash(&mut self, at: usize) {
        if self.nodes[at].alive {
            self.nodes[at].alive = false;
            self.nodes[at].waits.clear();
            // Responses to the crashed broker are dropped. Its requests may still arrive.
            self.network.retain(|message| match message {
                Message::FetchResponse { to, .. } | Message::AlterPartitionResponse { to, .. } => {
                    *to != at
                }
                Message::Fetch { .. } | Message::AlterPartition { .. } => true,
            });
            self.fence(NODES[at]);
        }
    }

    /// Loses power, unless no other electable replica with a complete log would remain (KIP-966).
    fn lose_power(&mut self, at: usize) {
        let electable = self.current_assignment().isr.iter().chain(&self.elr);
        let mut others =
            electable.filter(|id| **id != NODES[at] && !self.unclean_shutdowns.contains(id));
        if others.next().is_none() {
            return;
        }
        self.unclean_shutdowns.insert(NODES[at]);
        self.crash(at);
        let node = &mut self.nodes[at];
        node.log.truncate(node.synced);
    }

    fn restart(&mut self, at: usize) {
        if self.nodes[at].alive {
            return;
        }
        if self.unclean_shutdowns.remove(&NODES[at]) {
            self.elr.remove(&NODES[at]);
        }
        let node = &mut self.nodes[at];
        node.alive = true;
        // A restarted broker skips the assignments from before its registration.
        node.next_assignment = self.assignments.len() - 1;
        node.broker_epoch = BrokerEpoch(self.next_broker_epoch);
        self.next_broker_epoch += 1;
        node.synced = node.log.len();
        let config = ReplicaConfig { min_insync_replicas: MIN_ISR, ..Default::default() };
        let high_watermark = node.replica.high_watermark();
        let (offsets, producers) = (node.offsets(), ProducerStates::new());
        node.replica = Replica::open(NODES[at], config, offsets, high_watermark, producers);
        self.unfence(at);
    }

    /// Unfences a broker, and holds an election if the partition has no leader.
    fn unfence(&mut self, at: usize) {
        self.nodes[at].fenced = false;
        if self.current_assignment().leader < BrokerId(0) {
            self.commit_isr(self.current_assignment().isr.clone(), None);
        }
    }

    /// Completes the produces that are no longer waiting.
    fn acknowledge(&mut self) {
        for node in &mut self.nodes {
            let (replica, acknowledged) = (&node.replica, &mut self.acknowledged);
            node.waits.retain(|(wait, value)| {
                let done = replica.completion(wait);
                if done == Some(Ok(())) && wait.acks == Acks::All {
                    acknowledged.push((len(wait.end) - 1, *value));
                }
                done.is_none()
            });
        }
    }

    fn check(&self) {
        // The elected leader has every acknowledged record.
        if let Some(leader) = self.node_of(self.current_assignment().leader) {
            for (index, value) in &self.acknowledged {
                let found = leader.log.get(*index).map(|(_, value)| value);
                assert_eq!(found, Some(value), "acknowledged record lost at offset {index}");
            }
        }
        for (a, b) in [(0, 1), (0, 2), (1, 2)] {
            let (a, b) = (&self.nodes[a], &self.nodes[b]);
            // Log matching: the same epoch at the same offset implies identical logs up to that
            // offset.
            let shared = a.log.iter().zip(&b.log).rposition(|(a, b)| a.0 == b.0);
            let shared = shared.map_or(0, |last| last + 1);
            assert_eq!(a.log[..shared], b.log[..shared], "logs differ within a shared epoch");
            let both = a.replica.high_watermark().min(b.replica.high_watermark());
            let both = len(both).min(a.log.len()).min(b.log.len());
            assert_eq!(a.log[..both], b.log[..both], "committed records differ");
        }
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let at = || 0_usize..3;
    let step = prop_oneof![
        12 => (at(), any::<bool>()).prop_map(|(at, all)| Step::Produce(at, all)),
        30 => at().prop_map(Step::Fetch),
        60 => any::<Index>().prop_map(Step::Deliver),
        4 => any::<Index>().prop_map(Step::Duplicate),
        4 => any::<Index>().prop_map(Step::Lose),
        30 => at().prop_map(Step::UpdateMetadata),
        12 => at().prop_map(Step::CheckIsr),
        3 => at().prop_map(Step::Sync),
        2 => at().prop_map(Step::Crash),
        2 => at().prop_map(Step::LosePower),
        8 => at().prop_map(Step::Restart),
        2 => at().prop_map(Step::Fence),
        6 => at().prop_map(Step::Unfence),
        2 => at().prop_map(Step::MoveLeader),
        6 => (1_u64..200).prop_map(Step::Wait),
    ];
    vec(step, 100..600)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn acknowledged_records_survive_and_logs_match(steps in steps()) {
        let mut cluster = Cluster::new();
        for step in &steps {
            cluster.apply_step(step);
            cluster.acknowledge();
            cluster.check();
        }
    }
}

#[test]
fn model_cluster_makes_progress() {
    let mut cluster = Cluster::new();
    for round in 0..200 {
        for at in 0..3 {
            cluster.apply_step(&Step::UpdateMetadata(at));
            cluster.apply_step(&Step::Produce(at, true));
            cluster.apply_step(&Step::Fetch(at));
            cluster.apply_step(&Step::CheckIsr(at));
        }
        while let Some(message) = cluster.network.pop() {
            cluster.deliver(message);
        }
        cluster.acknowledge();
        cluster.check();
        match round % 40 {
            10 => cluster.crash(round / 40 % 3),
            20 => cluster.restart(round / 40 % 3),
            _ => {}
        }
    }
    assert!(cluster.acknowledged.len() > 150, "{}", cluster.acknowledged.len());
    assert_eq!(cluster.current_assignment().isr.len(), 3);
}
