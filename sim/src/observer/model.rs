//! The observer's model of the cluster, and how each event changes it. An event is first checked
//! against the state before it, then applied; some checks run again on the new state.

mod clocks;
mod generations;
mod transitions;

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use broker::observer::{Event, ReplicaId};
use controller::{HardState, Milestone};
use metadata::{
    ClusterImage, ConfigResource, MetadataRecord,
    config::{Overrides, TopicConfig},
    record::{MirrorTopicRecord, QuorumGeneration},
};
use protocol::{
    BrokerEpoch, BrokerId, LeaderEpoch, Offset, TopicId, TopicName, TopicPartition,
    api::fetch::PartitionData, records::BatchHeader,
};
use replica::{Acks, Assignment};
use tiering::Retention;

use super::{
    ExitKind, Observer,
    bucket::Bucket,
    compaction::CompactedLogs,
    coverage::{self as point, Coverage},
    disk::DiskLog,
    invariant::{self, Entry, EventContext, PartitionTransition, last_copy::LastCopies},
    lives::Lives,
    log::{BatchInfo, Log},
    losses::Election,
    partition::{Appender, Partition, PartitionId},
    quorum::{Outcome, Quorum},
    replica::{Replica, Role},
    shadow::ShadowRecovery,
    transactions::Transactions,
};
use crate::{
    env::true_time,
    format::CLUSTER_ID,
    property::{Finding, Violation},
};

/// The result of checking an event.
pub(crate) type CheckResult = Result<(), Violation>;

/// The modelled state of all nodes, topics and partitions.
#[derive(Debug, Default)]
pub(crate) struct Model {
    /// The static configuration, which is the same on all nodes.
    pub(super) static_config: Overrides,
    pub(crate) quorum: Quorum,
    former: Vec<generations::FormerHistory>,
    pub(crate) machines: BTreeMap<BrokerId, Machine>,
    /// All topics, including deleted ones.
    pub(crate) topics: BTreeMap<TopicId, Topic>,
    pub(crate) partitions: BTreeMap<PartitionId, Partition>,
    pub(crate) transactions: Transactions,
    pub(super) compacted_logs: CompactedLogs,
    pub(super) shadow: ShadowRecovery,
    pub(crate) bucket: Bucket,
    pub(super) lives: Lives,
    /// Whether a disaster has ended all checks but those of `lives`.
    pub(super) is_stopped: bool,
    pub(super) last_copies: LastCopies,
    /// Whether faults may destroy all copies of a record.
    pub(super) ignores_fault_budget: bool,
    pub(crate) coverage: Coverage,
    /// The cluster id, unless this is the first cluster of its run.
    pub(super) neighbour_id: Option<&'static str>,
    /// The observer of the cluster that mirrors copy from.
    pub(super) source: Option<Observer>,
}

/// A machine that runs a node.
#[derive(Debug, Default)]
pub(crate) struct Machine {
    /// The number of processes started so far.
    pub(crate) incarnation: u32,
    pub(crate) is_up: bool,
    /// The broker epoch when the last process ended. A new process must register with a higher one.
    pub(crate) epoch_at_end: BrokerEpoch,
    /// The disk has injected damage.
    is_damaged: bool,
    /// The damage is not repaired yet, so the logs may lack records that the model has.
    is_under_repair: bool,
    /// A scrub has found no damage since the last was injected.
    is_repaired: bool,
    /// The index of the broker's published image.
    pub(crate) published: Option<i64>,
    /// The latest generation that the broker has published since its disk was new.
    generation: QuorumGeneration,
    /// The furthest that its clock was ever ahead.
    skew_ms_max: i64,
}

/// A topic, with the weakest configuration that it ever had, since brokers apply changes late.
#[derive(Clone, Debug)]
pub(crate) struct Topic {
    /// Its present name, or its last.
    pub(super) name: TopicName,
    pub(crate) min_insync_replicas: usize,
    /// Whether that key was ever unset.
    was_min_isr_unset: bool,
    /// Whether the topic has always committed only synced records.
    pub(crate) is_synced: bool,
    /// Whether it has always had `flush.messages=1`.
    pub(crate) is_leader_ack_synced: bool,
    /// Whether the topic has ever been compacted.
    pub(crate) is_compacted: bool,
    /// Whether the topic has ever been without tiering, so that its log started where a local one did.
    pub(super) was_untiered: bool,
    /// Whether `retention.bytes` has ever been set.
    pub(crate) has_size_retention: bool,
    /// The shortest retention that it ever had.
    pub(crate) retention: Retention,
    /// Whether an unclean election is currently allowed.
    pub(crate) is_unclean_allowed: bool,
    /// Whether an operator has requested an unclean election.
    is_unclean_requested: bool,
    /// Whether it has ever been deleted. An undelete or a disaster recovery may have brought it back.
    pub(crate) was_deleted: bool,
    /// Whether the metadata has ever had it neither as a topic nor in the trash.
    pub(crate) is_purged: bool,
    /// Set if the topic is or was a mirror.
    pub(crate) mirror: Option<Arc<MirrorTopicRecord>>,
}

impl Model {
    pub(crate) fn new(static_config: Overrides, quorum: Quorum) -> Self {
        Self { static_config, quorum, ..Self::default() }
    }

    pub(crate) fn cluster_id(&self) -> &'static str {
        self.neighbour_id.unwrap_or(CLUSTER_ID)
    }

    /// The partition's name, for messages and directory names.
    pub(crate) fn name(&self, id: PartitionId) -> Option<TopicPartition> {
        let topic = self.topics.get(&id.topic)?.name.clone();
        Some(TopicPartition { topic, partition: id.partition })
    }

    /// The offset up to which a replica has reported a sync.
    pub(crate) fn synced_end(&self, id: PartitionId, broker: BrokerId) -> Offset {
        let replica = self.partitions.get(&id).and_then(|known| known.replicas.get(&broker));
        replica.map_or(Offset(0), |replica| replica.synced_end)
    }

    /// The lowest effective `min.insync.replicas` that the partition ever had.
    pub(crate) fn min_insync_replicas(&self, id: PartitionId) -> usize {
        let Some(topic) = self.topics.get(&id.topic) else { return 1 };
        let existing = self.partitions.get(&id).filter(|partition| partition.decided.is_some());
        let factor = existing.and_then(|partition| partition.replication_factor_min).unwrap_or(1);

        let lowest = protocol::effective_min_insync_replicas(topic.min_insync_replicas, factor);
        let default = if factor >= 3 { 2 } else { 1 };
        if topic.was_min_isr_unset { lowest.min(default) } else { lowest }
    }

    /// Whether the leader of this epoch may lack committed records.
    pub(crate) fn permits_loss(&self, id: PartitionId, leader_epoch: LeaderEpoch) -> bool {
        self.partitions.get(&id).is_some_and(|Partition { losses, .. }| {
            self.ignores_fault_budget && losses.is_election_pending()
                || losses.permits_loss(leader_epoch, self.min_insync_replicas(id))
        })
    }

    /// Whether compaction may have removed batches from the middle of the log.
    pub(crate) fn is_compacted(&self, id: PartitionId) -> bool {
        self.topics.get(&id.topic).is_some_and(|topic| topic.is_compacted)
    }

    /// The identity of a batch in this partition.
    pub(crate) fn batch_info(&self, id: PartitionId, header: &BatchHeader) -> BatchInfo {
        let batch = BatchInfo::from(header);
        if self.is_compacted(id) { batch.compacted() } else { batch }
    }

    /// The open replicas that may become leader. There are none while an unsafe election is
    /// pending, since its losses are still unknown. A damaged replica is checked only if it leads.
    pub(crate) fn candidates<'a>(
        &'a self,
        partition: &'a Partition,
    ) -> impl Iterator<Item = (BrokerId, &'a Replica)> {
        let decided = partition.decided.iter().filter(|_| !partition.losses.is_election_pending());
        decided
            .flat_map(|decided| decided.isr.iter().chain(&decided.elr))
            .filter(|broker| {
                self.is_registered_process(**broker) && !self.is_under_repair(**broker)
            })
            .filter_map(|broker| Some((*broker, partition.replicas.get(broker)?)))
            .filter(|(_, replica)| replica.is_open)
    }

    /// Whether the broker is running, and its current process is the registered one.
    pub(crate) fn is_registered_process(&self, broker: BrokerId) -> bool {
        let registered = self.quorum.image.brokers().get(broker);
        let machine = self.machines.get(&broker);
        machine.is_some_and(|machine| {
            machine.is_up && registered.is_some_and(|broker| broker.epoch > machine.epoch_at_end)
        })
    }

    pub(crate) fn process_started(&mut self, broker: BrokerId) -> u32 {
        let machine = self.machines.entry(broker).or_default();
        machine.incarnation += 1;
        machine.is_up = true;
        machine.incarnation
    }

    /// Whether this process of the broker is alive.
    pub(crate) fn is_alive(&self, broker: BrokerId, incarnation: u32) -> bool {
        let machine = self.machines.get(&broker);
        machine.is_some_and(|machine| machine.is_up && machine.incarnation == incarnation)
    }

    pub(crate) fn process_ended(&mut self, broker: BrokerId, exit_kind: ExitKind) {
        let epoch = self.quorum.broker_epochs.get(&broker).copied();
        let machine = self.machines.entry(broker).or_default();
        machine.is_up = false;
        machine.published = None;
        machine.epoch_at_end = epoch.unwrap_or(machine.epoch_at_end);
        self.history_of(broker).quorum.progress.remove(&broker);
        for (losses, replica) in replicas_on(&mut self.partitions, broker) {
            if exit_kind != ExitKind::Clean {
                losses.stopped_uncleanly(broker, exit_kind == ExitKind::PowerLost);
            }
            replica.closed();
            replica.power_lost |= exit_kind == ExitKind::PowerLost;
        }
    }

    pub(crate) fn wiped(&mut self, broker: BrokerId) {
        let machine = self.machines.entry(broker).or_default();
        (machine.is_damaged, machine.is_under_repair) = (false, false);
        machine.generation = QuorumGeneration::default();
        for partition in self.partitions.values_mut() {
            if partition.replicas.remove(&broker).is_some() {
                partition.losses.stopped_uncleanly(broker, true);
            }
        }
    }

    pub(crate) fn disk_damaged(&mut self, broker: BrokerId) {
        let machine = self.machines.entry(broker).or_default();
        (machine.is_damaged, machine.is_repaired) = (true, false);
        for (losses, _) in replicas_on(&mut self.partitions, broker) {
            losses.stopped_uncleanly(broker, true);
        }
    }

    pub(crate) fn set_under_repair(&mut self, broker: BrokerId, is_under_repair: bool) {
        let machine = self.machines.entry(broker).or_default();
        (machine.is_under_repair, machine.is_repaired) = (is_under_repair, !is_under_repair);
    }

    pub(crate) fn is_under_repair(&self, broker: BrokerId) -> bool {
        self.machines.get(&broker).is_some_and(|machine| machine.is_under_repair)
    }

    /// Whether each replicated partition has all its committed records on a broker outside `excluded`.
    pub(crate) fn has_intact_copies_without(&self, excluded: &[BrokerId]) -> bool {
        self.partitions.values().all(|partition| {
            let Some(decided) = partition.decided.as_ref().filter(|it| it.replicas.len() > 1)
            else {
                return true;
            };
            let is_intact = |broker: &BrokerId| {
                let copy = partition
                    .replicas
                    .get(broker)
                    .filter(|copy| !copy.power_lost && !copy.is_discarding);
                !excluded.contains(broker)
                    && !self.is_under_repair(*broker)
                    && !decided.adding_replicas.contains(broker)
                    && !partition.erased.contains(broker)
                    && copy.is_some_and(|copy| {
                        partition.committed_end_in(&copy.log) == partition.committed.end()
                    })
            };
            !partition.losses.is_election_pending() && decided.replicas.iter().any(is_intact)
        })
    }

    /// Whether the broker's disk has no injected damage.
    pub(crate) fn is_disk_intact(&self, broker: BrokerId) -> bool {
        self.machines.get(&broker).is_none_or(|machine| !machine.is_damaged)
    }

    pub(super) fn is_disk_intact_or_repaired(&self, broker: BrokerId) -> bool {
        self.machines.get(&broker).is_none_or(|machine| !machine.is_damaged || machine.is_repaired)
    }

    pub(crate) fn unclean_election_requested(&mut self, name: &TopicName) {
        for topic in self.topics.values_mut().filter(|topic| topic.name == *name) {
            topic.is_unclean_requested = true;
        }
    }

    /// Checks and applies an event of a replica. `found` is the log on the disk for an `Opened`
    /// event, or its durable part for a `Synced` event.
    pub(crate) fn on_replica_event(
        &mut self,
        id: ReplicaId,
        event: &Event<'_>,
        mut found: Option<DiskLog>,
    ) -> CheckResult {
        let partition_id = PartitionId { topic: id.topic, partition: id.partition };
        if let Event::FollowerFetched { follower, broker_epoch, fetch_offset } = *event {
            // A fast path for the most frequent event, which has one check.
            let fetcher = (follower, broker_epoch);
            invariant::acknowledgement::check_fetch(
                self,
                partition_id,
                id.broker,
                fetcher,
                fetch_offset,
            )
            .map_err(|finding| self.violation(finding, Some(partition_id)))?;
            let replicas =
                self.partitions.get_mut(&partition_id).map(|partition| &mut partition.replicas);
            let leader = replicas.and_then(|replicas| replicas.get_mut(&id.broker));
            if let Some(leading) = leader.and_then(Replica::leading_mut) {
                leading.fetched.insert(follower, fetch_offset);
                leading.fetch_broker_epochs.insert(follower, broker_epoch);
            }
            return Ok(());
        }

        if let Event::Opened { log_end_offset: Offset(0), .. } = event
            && let Some(partition) = self.partitions.get_mut(&partition_id)
        {
            partition.opened_empty(id.broker);
        }
        if let Event::Opened { log_start_offset, log_end_offset, .. } = *event
            && self.is_under_repair(id.broker)
        {
            // The model keeps the records in a hole, because their repair is no event.
            let known =
                self.partitions.get(&partition_id).and_then(|it| it.replicas.get(&id.broker));
            let is_whole = |log: &Log| {
                log.start() <= log_start_offset
                    && log.end() == log_end_offset
                    && known.is_none_or(|it| !it.log.has_other_epochs_than(log))
            };
            found = found.filter(|found| found.log.as_ref().is_ok_and(is_whole));
        }
        if self.is_compacted(partition_id) {
            found = found.map(|found| DiskLog { log: found.log.map(Log::compacted), ..found });
        }

        let defaults = (Partition::default(), Replica::default());
        let partition = self.partitions.get(&partition_id).unwrap_or(&defaults.0);
        let replica = partition.replicas.get(&id.broker).unwrap_or(&defaults.1);
        let found = found.as_ref();
        let context = EventContext {
            model: self,
            partition_id,
            broker: id.broker,
            partition,
            replica,
            event,
            found,
        };
        for property in invariant::EVENT_CHECKS {
            property(&context).map_err(|finding| self.violation(finding, Some(partition_id)))?;
        }

        let committed_end = partition.true_high_watermark();
        self.track_copies(partition_id, id.broker, event);
        self.apply_event(partition_id, id.broker, event, found);
        self.commit_transactions(partition_id, committed_end)?;
        if matches!(event, Event::Opened { .. } | Event::LogStartMoved { .. }) {
            self.check_local_starts(partition_id)?;
        }
        match event {
            Event::Opened { .. }
            | Event::Truncated { .. }
            | Event::HighWatermark { as_leader: true, .. } => self.check_partition(partition_id),
            _ => Ok(()),
        }
    }

    /// Checks and applies the batches from `from` on, which have just been committed.
    fn commit_transactions(&mut self, partition_id: PartitionId, from: Offset) -> CheckResult {
        let existing = self.partitions.get(&partition_id).filter(|it| it.decided.is_some());
        for batch in existing.into_iter().flat_map(|partition| partition.committed.beyond(from)) {
            let Some(name) = self.transactional_name(partition_id) else { break };
            let result =
                match self.source.as_ref().filter(|_| self.is_mirrored(partition_id, batch)) {
                    Some(source) => {
                        // Another topic of the source may have the name by now.
                        let original = self
                            .source_of(partition_id, |model, id, _| model.transactional_name(id))
                            .flatten();
                        self.transactions.commit_mirrored(&name, batch, |offset| {
                            source.transactions(|all| all.outcome(original.as_ref()?, offset))
                        })
                    }
                    None => self.transactions.commit(&name, batch, &mut self.coverage),
                };
            result.map_err(|finding| self.violation(finding, Some(partition_id)))?;
        }
        Ok(())
    }

    /// The first offset of the oldest transaction that is open in the committed log.
    pub(crate) fn first_unstable_offset(&self, id: PartitionId) -> Option<Offset> {
        self.transactions.first_unstable_offset(&self.transactional_name(id)?)
    }

    /// The last stable offset of the committed log.
    pub(crate) fn last_stable_offset(&self, name: &TopicPartition) -> Offset {
        let end = self.partition_named(name).map(Partition::true_high_watermark);
        self.transactions.first_unstable_offset(name).or(end).unwrap_or(Offset(0))
    }

    pub(crate) fn partition_named(&self, name: &TopicPartition) -> Option<&Partition> {
        self.partitions.get(&self.id_of(name)?)
    }

    pub(crate) fn id_of(&self, name: &TopicPartition) -> Option<PartitionId> {
        let topic = self.quorum.image.topics().get(name.topic.as_str())?;
        Some(PartitionId { topic: topic.id, partition: name.partition })
    }

    pub(crate) fn check_read_committed(
        &self,
        name: &TopicPartition,
        response: &PartitionData,
    ) -> CheckResult {
        if self.id_of(name).is_some_and(|id| self.transactional_name(id).is_none()) {
            return Ok(());
        }

        // A mirror's log start offset follows its source's into an open transaction, and the last stable offset with it.
        let image = &self.quorum.image;
        let topic = image.topics().get(name.topic.as_str());
        let is_mirror = topic.is_some_and(|topic| image.mirrors().topic(topic.id).is_some());
        let mirrored = self.partition_named(name).filter(|_| is_mirror);
        let start = mirrored.map(|it| it.log_start_max.max(it.local_start_max));
        let stable_end = self.last_stable_offset(name).max(start.unwrap_or_default());
        let result = self.transactions.check_fetch(name, stable_end, response);
        result.map_err(|Finding { property, details }| Violation {
            property,
            partition: Some(name.clone()),
            details,
        })
    }

    /// Checks a partition's current state.
    fn check_partition(&self, partition_id: PartitionId) -> CheckResult {
        let Some(partition) = self.partitions.get(&partition_id) else { return Ok(()) };
        for property in invariant::PARTITION_CHECKS {
            property(self, partition_id, partition)
                .map_err(|finding| self.violation(finding, Some(partition_id)))?;
        }
        Ok(())
    }

    /// Checks and records that a controller applied an entry of the metadata log.
    pub(crate) fn applied(
        &mut self,
        node: BrokerId,
        term: u64,
        index: u64,
        records: &[MetadataRecord],
        image: &ClusterImage,
    ) -> CheckResult {
        let digest = image.digest();
        invariant::same_applied::check_order(&self.quorum, node, index)
            .and_then(|()| {
                invariant::same_applied::check(&self.quorum, node, Some(term), index, digest)
            })
            .and_then(|()| invariant::state_order::check_applied(&self.quorum, node, term, index))
            .map_err(|finding| self.violation(finding, None))?;
        self.quorum.progress.entry(node).or_default().applied = Some(index);
        if self.quorum.is_applied(index) {
            return Ok(());
        }
        let steps = self.steps(records, image);
        self.configure(image);
        let entry = Entry { model: self, records, steps: &steps, image };
        for property in invariant::ENTRY_CHECKS {
            let result = property(&entry);
            result.map_err(|(finding, partition_id)| self.violation(finding, partition_id))?;
        }
        self.count_coverage(records);
        self.quorum.record(index, Outcome { term: Some(term), digest }, image);
        for step in &steps {
            self.decided(step);
        }
        steps.iter().try_for_each(|step| self.check_partition(step.partition_id))?;
        self.apply_recorded_starts(true_time)?;
        // A registration makes the broker's replicas leader candidates again.
        let registers = |record: &_| matches!(record, MetadataRecord::RegisterBroker(_));
        if records.iter().any(registers) {
            self.partitions
                .keys()
                .try_for_each(|partition_id| self.check_partition(*partition_id))?;
        }
        Ok(())
    }

    /// Checks and records an image that a controller loaded from a snapshot or its store.
    pub(crate) fn restored(
        &mut self,
        node: BrokerId,
        index: u64,
        image: &ClusterImage,
    ) -> CheckResult {
        let digest = image.digest();
        invariant::same_applied::check(&self.quorum, node, None, index, digest)
            .map_err(|finding| self.violation(finding, None))?;
        self.quorum.progress.entry(node).or_default().applied = Some(index);
        self.coverage.reach_if(index > 0, point::CONTROLLER_RESTORED);
        if !self.quorum.is_applied(index) {
            self.configure(image);
            self.quorum.record(index, Outcome { term: None, digest }, image);
            self.adopt(image);
        }
        self.apply_recorded_starts(true_time)
    }

    pub(crate) fn active(&mut self, node: BrokerId, term: u64) -> CheckResult {
        invariant::election_safety::check(&self.quorum, node, term)
            .map_err(|finding| self.violation(finding, None))?;
        let before = self.quorum.active.replace((term, node));
        let is_another = before.is_some_and(|(_, before)| before != node);
        self.coverage.reach_if(is_another, point::CONTROLLER_FAILOVER);
        Ok(())
    }

    /// Checks a controller's acknowledgement of a change.
    pub(crate) fn acknowledged(&self, node: BrokerId, after: i64) -> CheckResult {
        invariant::acked_change::check(&self.quorum, node, after)
            .map_err(|finding| self.violation(finding, None))
    }

    /// Checks and records a voter's new vote or log end.
    pub(crate) fn on_hard_state(&mut self, node: BrokerId, hard_state: HardState) -> CheckResult {
        invariant::voter_memory::check_vote(&self.quorum, node, hard_state)
            .map_err(|finding| self.violation(finding, None))?;
        self.quorum.update_voter(node, hard_state);
        Ok(())
    }

    /// Checks the state that a controller recovered at startup. It may be ahead of the last report.
    pub(crate) fn on_recovered(
        &mut self,
        node: BrokerId,
        hard_states: &[HardState],
    ) -> CheckResult {
        invariant::voter_memory::check(&self.quorum, node, hard_states)
            .map_err(|finding| self.violation(finding, None))?;
        hard_states.iter().for_each(|hard_state| self.quorum.update_voter(node, *hard_state));
        Ok(())
    }

    /// Checks and records a controller's new commit, snapshot or purge index.
    pub(crate) fn reached(
        &mut self,
        node: BrokerId,
        milestone: Milestone,
        index: u64,
    ) -> CheckResult {
        invariant::state_order::check_milestone(&self.quorum, node, milestone, index)
            .map_err(|finding| self.violation(finding, None))?;
        self.quorum.progress.entry(node).or_default().reach(milestone, index);
        Ok(())
    }

    /// Checks a broker that starts to serve requests.
    pub(crate) fn serves(&mut self, broker: BrokerId) -> CheckResult {
        invariant::epochs::check_serving(self, broker)
            .map_err(|finding| self.violation(finding, None))
    }

    pub(crate) fn published(
        &mut self,
        broker: BrokerId,
        index: i64,
        image: &ClusterImage,
    ) -> CheckResult {
        let machine = self.machines.entry(broker).or_default();
        let before = machine.published.replace(index);
        let generation = std::mem::replace(&mut machine.generation, image.generation());
        let (quorum, digest) = (self.quorum_of(image), image.digest());
        generations::check_published(broker, generation, image.generation())
            .and_then(|()| {
                invariant::published_prefix::check(quorum, broker, before, index, digest)
            })
            .map_err(|finding| self.violation(finding, None))
    }

    pub(super) fn violation(
        &self,
        finding: Finding,
        partition_id: Option<PartitionId>,
    ) -> Violation {
        let Finding { property, details } = finding;
        Violation {
            property,
            partition: partition_id.and_then(|partition_id| self.name(partition_id)),
            details,
        }
    }

    /// Updates the configuration of each topic from an image.
    fn configure(&mut self, image: &ClusterImage) {
        self.follow_trash(image);
        for topic in image.topics().iter() {
            let layers = image.configs().layers(topic.name.as_str(), &self.static_config);
            let config = TopicConfig::resolve(&layers);
            let mirror = image.mirrors().topic(topic.id).cloned();
            let has_holes =
                mirror.as_ref().is_some_and(|record| self.restores_compacted_topic(record));
            let known = self.topics.entry(topic.id).or_insert_with(|| Topic {
                name: topic.name.clone(),
                min_insync_replicas: usize::MAX,
                was_min_isr_unset: false,
                is_synced: true,
                is_leader_ack_synced: true,
                is_compacted: false,
                was_untiered: false,
                has_size_retention: false,
                retention: Retention::default(),
                is_unclean_allowed: false,
                is_unclean_requested: false,
                was_deleted: false,
                is_purged: false,
                mirror: None,
            });

            known.name.clone_from(&topic.name);
            known.mirror = mirror;
            match config.min_insync_replicas {
                Some(count) => known.min_insync_replicas = known.min_insync_replicas.min(count),
                None => known.was_min_isr_unset = true,
            }
            let is_overridden = |it: &ConfigResource| {
                image.configs().of(it).get("log.flush.interval.messages").is_some()
            };
            // A broker may have a default of its own.
            known.is_leader_ack_synced &= config.flush_messages == Some(1)
                && (layers.topic.get("flush.messages").is_some()
                    || !image.configs().resources().any(is_overridden));
            known.is_synced &= known.is_leader_ack_synced
                || image.is_always_synced(topic.name.as_str())
                || layers
                    .topic
                    .get(metadata::config::SYNC_ENABLE)
                    .is_some_and(|value| value == "true");
            known.is_compacted |= config.cleanup_policy.compact || has_holes;
            known.was_untiered |= !config.remote.is_enabled;
            known.has_size_retention |= config.retention_bytes.is_some();
            known.retention = Retention {
                ms: known.retention.ms.into_iter().chain(config.retention_ms).min(),
                bytes: known.retention.bytes.into_iter().chain(config.retention_bytes).min(),
            };
            known.is_unclean_allowed =
                config.unclean_leader_election_enable || known.is_unclean_requested;
        }
    }

    fn count_coverage(&mut self, records: &[MetadataRecord]) {
        for record in records {
            match record {
                MetadataRecord::BrokerRegistrationChange(change) => {
                    self.coverage.reach_if(change.fenced == Some(true), point::BROKER_FENCED);
                }
                MetadataRecord::RegisterBroker(record) => {
                    let known = self.quorum.image.brokers().get(record.broker_id);
                    self.coverage.reach_if(known.is_some(), point::BROKER_RETURNED);
                }
                MetadataRecord::RestoredTopic(_) => self.coverage.reach(point::TOPIC_UNDELETED),
                MetadataRecord::Topic(record) => {
                    let mut others = self.topics.iter().filter(|(id, _)| **id != record.topic_id);
                    let known = others.any(|(_, topic)| topic.name == record.name);
                    self.coverage.reach_if(known, point::TOPIC_RECREATED);
                }
                _ => {}
            }
        }
    }

    /// Applies a committed change of a partition.
    fn decided(&mut self, step: &PartitionTransition) {
        let PartitionTransition { partition_id, before, after, .. } = step;
        // The controller may elect a process that has died, whose log then never leads.
        let running_leader = after
            .as_ref()
            .and_then(|after| after.leader)
            .filter(|leader| self.is_registered_process(*leader));

        let partition = self.partitions.entry(*partition_id).or_default();
        partition.decided.clone_from(after);

        let Some(after) = after else {
            let is_down = partition
                .replicas
                .keys()
                .any(|broker| !self.machines.get(broker).is_some_and(|machine| machine.is_up));
            self.coverage.reach_if(is_down, point::TOPIC_DELETED_BEHIND_A_BROKER);
            for broker in partition.replicas.keys() {
                partition.losses.stopped_uncleanly(*broker, false);
            }
            self.topic_deleted(partition_id.topic);
            return;
        };

        partition.replicas_decided(before.as_ref(), after);
        partition.elected.insert(after.leader_epoch, after.leader);
        self.coverage.reach_if(after.leader.is_none(), point::LEADERLESS);
        if before.as_ref().is_none_or(|before| before.leader_epoch != after.leader_epoch) {
            let closed = partition.replicas.iter().filter(|(_, replica)| !replica.is_open);
            partition.losses.unseen_replicas = closed.map(|(broker, _)| *broker).collect();
        }
        let Some(before) = before else { return };
        let (was, is) = (before.isr.len(), after.isr.len());
        self.coverage.reach_if(is < was, point::ISR_SHRUNK);
        self.coverage.reach_if(is < was && is == 1, point::ISR_SHRUNK_TO_ONE);
        self.coverage.reach_if(is > was, point::ISR_EXPANDED);

        if after.leader_epoch == before.leader_epoch {
            let joined = after.isr.iter().filter(|broker| !before.isr.contains(broker));
            joined.for_each(|broker| partition.losses.rejoined_isr(*broker, is));
        } else if let Some(election) = step.election() {
            let election = match after.leader {
                // A recovery forms the ISR from the best of all logs, which may have lost records.
                Some(leader) if step.ends_recovery && partition.lacks_committed(leader) => {
                    election.max(Election::MostComplete)
                }
                // A synced former ELR member proves that the best log is complete. The controller
                // cannot tell that its disks were rolled back.
                Some(leader)
                    if election == Election::Eligible
                        && partition.losses.is_any_rolled_back(&before.former_elr)
                        && partition.lacks_committed(leader) =>
                {
                    Election::LastKnown
                }
                _ => election,
            };
            if let Some(leader) = running_leader {
                partition.losses.leads(leader);
            }
            partition.losses.elected(after.leader_epoch, election);
            match election {
                Election::InSync => {}
                Election::Eligible => self.coverage.reach(point::ELIGIBLE_ELECTED),
                Election::MostComplete => self.coverage.reach(point::MOST_COMPLETE_ELECTED),
                Election::LastKnown => self.coverage.reach(point::LAST_KNOWN_ELECTED),
                Election::Unclean => self.coverage.reach(point::UNCLEAN_ELECTED),
            }
        }
    }

    /// Applies an event of a replica.
    fn apply_event(
        &mut self,
        partition_id: PartitionId,
        id: BrokerId,
        event: &Event<'_>,
        found: Option<&DiskLog>,
    ) {
        let incarnation = self.machines.get(&id).map_or(0, |machine| machine.incarnation);
        let batch = match event {
            Event::Appended { header, .. } => Some(self.batch_info(partition_id, header)),
            _ => None,
        };

        let coverage = &mut self.coverage;
        let partition = self.partitions.entry(partition_id).or_default();
        let decided_epoch = partition.leader_epoch();
        let replica = partition.replicas.entry(id).or_default();
        match *event {
            Event::Opened { log_start_offset, log_end_offset, high_watermark } => {
                partition.erased.remove(&id);
                partition.batches.mark_deleted(&replica.log, log_start_offset);
                partition.local_start_max = partition.local_start_max.max(log_start_offset);
                let mut log = log_of(replica, found, log_start_offset..log_end_offset);
                log.move_start(log_start_offset);
                let died_in_an_append = register_unseen(partition, &log);
                coverage.reach_if(died_in_an_append, point::DIED_IN_AN_APPEND);
                let replica = partition.replicas.entry(id).or_default();
                let lost = replica.power_lost && log.end() < replica.log.end();
                coverage.reach_if(lost, point::POWER_LOSS_TOOK_RECORDS);
                let before = std::mem::take(&mut replica.log);
                replica.opened(log, high_watermark);
                partition.losses.unseen_replicas.remove(&id);
                partition.forget_acks_by_leader(&before, id, coverage);
            }
            Event::Closed => {
                replica.closed();
                // Outside a controlled shutdown, a replica closes because its disk failed. Any data
                // loss is reported separately by the injected fault.
                let registered = self.quorum.image.brokers().get(id);
                if !registered.is_some_and(|broker| broker.in_controlled_shutdown) {
                    partition.losses.stopped_uncleanly(id, false);
                }
            }
            Event::Assigned(assignment) => {
                self.assigned(partition_id, id, assignment);
            }
            Event::Appended { as_leader, leader_epoch, .. } => {
                let batch = batch.expect("computed above for an Appended event");
                partition.batches.add(batch, replica.log.last());
                replica.append(batch);
                if as_leader {
                    let appender = Appender { broker: id, incarnation };
                    partition.appenders.entry(leader_epoch).or_insert(appender);
                    coverage.reach_if(leader_epoch < decided_epoch, point::ZOMBIE_APPENDS);
                }
            }
            Event::Truncating { from } => {
                // An elected replica gives up its role without an event, and may restart at the tiered offset.
                if partition.tiered_end_max > Offset(0)
                    && replica.awaits_role(id, &partition.elected)
                {
                    replica.role = Role::None;
                }
                replica.begin_truncation(from);
            }
            Event::Truncated { log_end_offset } => {
                let before = replica.log.clone();
                replica.truncate(log_end_offset);
                let mut epochs: Vec<_> =
                    before.beyond(log_end_offset).map(|batch| batch.epoch).collect();
                epochs.dedup();
                coverage.reach_if(!epochs.is_empty(), point::TRUNCATION);
                coverage.reach_if(epochs.len() > 1, point::TRUNCATION_OVER_EPOCHS);
                partition.forget_acks_by_leader(&before, id, coverage);
            }
            Event::LogStartMoved { log_start_offset } => {
                partition.batches.mark_deleted(&replica.log, log_start_offset);
                partition.local_start_max = partition.local_start_max.max(log_start_offset);
                replica.move_start(log_start_offset);
            }
            Event::Compacted { .. } => coverage.reach(point::COMPACTION),
            Event::Synced { synced_end } => {
                replica.synced_end = replica.synced_end.max(synced_end);
            }
            Event::HighWatermark { high_watermark, as_leader, leader_epoch } => {
                replica.move_high_watermark(high_watermark, leader_epoch);
                if as_leader {
                    coverage.reach_if(leader_epoch < decided_epoch, point::ZOMBIE_COMMITS);
                    if partition.is_epoch_valid(leader_epoch) {
                        partition.commit(id, high_watermark);
                    }
                }
            }
            Event::IsrProposed { isr, .. } => {
                coverage.reach(point::ISR_PROPOSED);
                if let Some(leading) = replica.leading_mut() {
                    leading.propose(isr);
                }
            }
            Event::Acknowledged { end, acks, leader_epoch, .. } => match acks {
                Acks::All if partition.is_epoch_valid(leader_epoch) => {
                    partition.acked_end = partition.acked_end.max(end);
                }
                Acks::Leader => {
                    partition.acked_by_leader.insert(end, leader_epoch);
                }
                _ => {}
            },
            Event::Served { .. } | Event::FollowerFetched { .. } => {}
        }
    }

    fn assigned(&mut self, partition_id: PartitionId, id: BrokerId, assignment: &Assignment) {
        let coverage = &mut self.coverage;
        let partition = self.partitions.entry(partition_id).or_default();
        partition.learned_of(id, assignment.leader_epoch);
        let decided_epoch = partition.leader_epoch();
        let replica = partition.replicas.entry(id).or_default();

        let (led, lags) = (replica.leading().is_some(), replica.high_watermark < replica.log.end());
        replica.assign(id, assignment);
        let leads = replica.leading().is_some();
        partition
            .epoch_starts
            .extend(replica.leading().map(|it| (it.leader_epoch, it.epoch_start)));
        coverage.reach_if(led && !leads && lags, point::LEADER_DEPOSED_WITH_UNCOMMITTED);
        coverage.reach_if(!led && leads && lags, point::NEW_LEADER_LAGS_HIGH_WATERMARK);

        if leads && assignment.leader_epoch >= decided_epoch {
            let is_unsafe = partition.losses.is_election_pending();
            let may_adopt = is_unsafe || partition.committed.end() < partition.tiered_end_max;
            let lost = partition.settle(id, assignment.leader_epoch);
            coverage.reach_if(lost > 0, point::COMMITTED_LOST);
            if is_unsafe {
                // A former leader keeps its high watermark, which no event announces again.
                partition.commit(id, partition.replicas[&id].high_watermark);
            }
            if lost > 0
                && let Some(name) = self.transactional_name(partition_id)
            {
                self.transactions.committed_records_lost_in(&name);
            }
            if may_adopt {
                self.adopt_remote_log(partition_id, id);
            }
        }
    }
}

impl Partition {
    /// Counts and removes the acks=1 acknowledgements of batches that a replica has lost.
    fn forget_acks_by_leader(&mut self, before: &Log, broker: BrokerId, coverage: &mut Coverage) {
        let Some(replica) = self.replicas.get(&broker) else { return };
        let gone = before.beyond(replica.log.end());
        for batch in gone.filter(|batch| batch.end > self.committed.end()) {
            if self.acked_by_leader.get(&batch.end) == Some(&batch.epoch) {
                self.acked_by_leader.remove(&batch.end);
                coverage.reach(point::ACKS_ONE_LOST);
            }
        }
    }
}

/// The replicas on a broker, each with its partition's loss state.
fn replicas_on(
    partitions: &mut BTreeMap<PartitionId, Partition>,
    broker: BrokerId,
) -> impl Iterator<Item = (&mut super::losses::Losses, &mut Replica)> {
    partitions.values_mut().filter_map(move |partition| {
        let Partition { replicas, losses, .. } = partition;
        Some((losses, replicas.get_mut(&broker)?))
    })
}

/// The log of an opened replica: from the disk if it was read, otherwise from the model.
fn log_of(replica: &Replica, found: Option<&DiskLog>, offsets: Range<Offset>) -> Log {
    match found.map(|found| found.log.clone()) {
        Some(Ok(log)) => log,
        _ => {
            let mut log = replica.log.clone();
            // Damage may have removed every file that recorded the log start offset.
            log.restore_start(offsets.start, &replica.deleted);
            log.truncate(offsets.end);
            log
        }
    }
}

/// Records batches whose append was never reported, and returns whether there were any.
fn register_unseen(partition: &mut Partition, log: &Log) -> bool {
    let (mut unseen, mut previous) = (false, None);
    for batch in log.batches() {
        unseen |= !batch.is_gap() && partition.batches.get(batch).is_none();
        partition.batches.add(*batch, previous);
        previous = Some(batch);
    }
    unseen
}
