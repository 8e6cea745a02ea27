//! A test fixture that feeds scripted events to the model, without a simulation. It has one
//! partition on brokers 1, 2 and 3, by default with `min.insync.replicas=2`. Broker 1 leads
//! epoch 0.

use std::collections::{BTreeMap, BTreeSet};

use broker::observer::{Event, ReplicaId};
use controller::{HardState, Milestone};
use metadata::{
    ClusterImage, MetadataRecord,
    record::{
        BrokerRegistrationChangeRecord, FeatureLevelRecord, PartitionChangeRecord, PartitionRecord,
        ProducerIdsRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord, TrashTopicRecord,
        UnregisterBrokerRecord,
    },
};
use protocol::{
    BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, ProducerEpoch,
    ProducerId, Sequence, TopicId, TopicName, Uuid, records::BatchHeader,
};
use replica::{Acks, Assignment};

use super::{
    ExitKind,
    disk::DiskLog,
    log::{Log, header},
    model::{CheckResult, Model},
    partition::{Partition, PartitionId},
    quorum::Quorum,
    replica::{Replica, Role},
};

/// A model under test, and the first violation that it reported.
pub(crate) struct Fixture {
    model: Model,
    image: ClusterImage,
    first_image: ClusterImage,
    topic: TopicId,
    index: u64,
    last_broker_epoch: i64,
    headers: BTreeMap<(Offset, LeaderEpoch), BatchHeader>,
    /// The logs on the disks that have lost data.
    disks: BTreeMap<i32, Log>,
    violated: Option<&'static str>,
}

const PARTITION: PartitionIndex = PartitionIndex(0);
const TERM: u64 = 1;
const VOTERS: [i32; 3] = [1, 2, 3];

impl Fixture {
    pub(crate) fn new() -> Self {
        Self::with(&[("min.insync.replicas", "2")])
    }

    /// With a minimum ISR of 1, so that the elected replica commits records alone.
    pub(crate) fn unclean_allowed() -> Self {
        Self::with(&[("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")])
    }

    pub(crate) fn with_sync_per_batch() -> Self {
        Self::with(&[("min.insync.replicas", "2"), ("log.flush.interval.messages", "1")])
    }

    pub(crate) fn compacted() -> Self {
        Self::with(&[("min.insync.replicas", "2"), ("log.cleanup.policy", "compact")])
    }

    pub(crate) fn with(config: &[(&str, &str)]) -> Self {
        let config = config.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let mut fixture = Self {
            model: Model::new(config.collect(), Quorum::new(VOTERS.len())),
            image: ClusterImage::default(),
            first_image: ClusterImage::default(),
            topic: Uuid([1; 16]),
            index: 0,
            last_broker_epoch: 0,
            headers: BTreeMap::new(),
            disks: BTreeMap::new(),
            violated: None,
        };
        let level = metadata::MetadataVersion::CURRENT.level();
        fixture.commit(vec![FeatureLevelRecord::new("metadata.version", level).into()]);
        for broker in 1..=3 {
            fixture.model.process_started(BrokerId(broker));
            fixture.register(broker);
        }
        fixture.create_topic(1);
        fixture.first_image = fixture.image.clone();
        for broker in 1..=3 {
            fixture.opens(broker).assign(broker);
        }
        assert_eq!(fixture.violated, None, "the setup violates no property");
        fixture
    }

    /// The property that was violated first.
    pub(crate) fn violated(&self) -> Option<&'static str> {
        self.violated
    }

    pub(crate) fn reached(&self, index: &str) -> u64 {
        self.model.coverage.reached().get(index).copied().unwrap_or_default()
    }

    fn record(&mut self, result: CheckResult) -> &mut Self {
        if let Err(violation) = result {
            self.violated = self.violated.or(Some(violation.property));
        }
        self
    }

    fn partition_id(&self) -> PartitionId {
        PartitionId { topic: self.topic, partition: PARTITION }
    }

    fn partition(&self) -> &Partition {
        &self.model.partitions[&self.partition_id()]
    }

    fn replica(&self, broker: i32) -> &Replica {
        &self.partition().replicas[&BrokerId(broker)]
    }

    fn epoch(&self, broker: i32) -> LeaderEpoch {
        match &self.replica(broker).role {
            Role::None => LeaderEpoch(-1),
            Role::Follower { leader_epoch, .. } => *leader_epoch,
            Role::Leader(leading) => leading.leader_epoch,
        }
    }

    // Controller events.

    fn commit(&mut self, records: Vec<MetadataRecord>) -> &mut Self {
        records.iter().for_each(|record| self.image.replay(record));
        self.apply(1, TERM, records)
    }

    fn apply(&mut self, node: i32, term: u64, records: Vec<MetadataRecord>) -> &mut Self {
        self.apply_with(&VOTERS, node, term, records)
    }

    /// Applies the next entry on a controller, after `holders` have stored it.
    fn apply_with(
        &mut self,
        holders: &[i32],
        node: i32,
        term: u64,
        records: Vec<MetadataRecord>,
    ) -> &mut Self {
        self.index += 1;
        let quorum = &mut self.model.quorum;
        for voter in holders {
            quorum.update_voter(
                BrokerId(*voter),
                HardState::LogEnd { term: TERM, end: self.index + 1 },
            );
        }
        let progress = quorum.progress.entry(BrokerId(node)).or_default();
        progress.reach(Milestone::Committed, self.index);
        let image = self.image.clone();
        let result = self.model.applied(BrokerId(node), term, self.index, &records, &image);
        self.record(result)
    }

    fn change(&self, isr: &[i32]) -> PartitionChangeRecord {
        PartitionChangeRecord {
            topic_id: self.topic,
            partition: PARTITION,
            isr: Some(brokers(isr)),
            ..PartitionChangeRecord::default()
        }
    }

    /// Commits a new ISR, and optionally a new leader.
    pub(crate) fn commit_isr(&mut self, isr: &[i32], leader: Option<i32>) -> &mut Self {
        let leader = leader.map(BrokerId);
        self.commit(vec![PartitionChangeRecord { leader, ..self.change(isr) }.into()])
    }

    /// One reassignment removes broker 3, and the next begins to add it again.
    pub(crate) fn remove_and_add_last_replica(&mut self) -> &mut Self {
        let with_replicas = |replicas: &[i32]| PartitionChangeRecord {
            replicas: Some(brokers(replicas)),
            directories: Some(vec![Uuid::ZERO; replicas.len()]),
            ..self.change(&[1, 2])
        };
        let removal = PartitionChangeRecord { leader: Some(BrokerId(1)), ..with_replicas(&[1, 2]) };
        let addition = PartitionChangeRecord {
            adding_replicas: Some(brokers(&[3])),
            previous_replicas: Some(brokers(&[1, 2])),
            ..with_replicas(&[1, 2, 3])
        };
        self.commit(vec![removal.into()]).commit(vec![addition.into()])
    }

    /// Commits an empty ISR, with `last` as the last known leader.
    pub(crate) fn commit_last_known(&mut self, last: i32) -> &mut Self {
        self.commit_elr(&[], last)
    }

    /// Commits an empty ISR, with this ELR and `last` as the last known leader.
    pub(crate) fn commit_elr(&mut self, eligible: &[i32], last: i32) -> &mut Self {
        let change = PartitionChangeRecord {
            leader: Some(BrokerId(-1)),
            elr: Some(brokers(eligible)),
            last_known_elr: Some(brokers(&[last])),
            ..self.change(&[])
        };
        self.commit(vec![change.into()])
    }

    /// Commits the election of `leader` by a comparison of logs that may have lost records.
    pub(crate) fn commit_best_available(&mut self, leader: i32) -> &mut Self {
        let change = PartitionChangeRecord {
            leader: Some(BrokerId(leader)),
            comparison: metadata::record::LogComparison::Incomplete,
            ..self.change(&[leader])
        };
        self.commit(vec![change.into()])
    }

    pub(crate) fn apply_change_twice(&mut self, isr: &[i32]) -> &mut Self {
        let record = MetadataRecord::from(self.change(isr));
        self.image.replay(&record);
        self.commit(vec![record])
    }

    pub(crate) fn register(&mut self, broker: i32) -> &mut Self {
        self.last_broker_epoch += 1;
        self.register_with(broker, self.last_broker_epoch)
    }

    pub(crate) fn register_with(&mut self, broker: i32, epoch: i64) -> &mut Self {
        self.commit(vec![registration(broker, epoch)])
    }

    /// Commits a registration and its retry in one entry.
    pub(crate) fn register_twice(&mut self, broker: i32) -> &mut Self {
        self.last_broker_epoch += 1;
        self.commit(vec![registration(broker, self.last_broker_epoch); 2])
    }

    /// Commits an ISR change and a registration in one entry.
    pub(crate) fn commit_isr_and_register(&mut self, isr: &[i32], broker: i32) -> &mut Self {
        self.last_broker_epoch += 1;
        let registration = registration(broker, self.last_broker_epoch);
        self.commit(vec![self.change(isr).into(), registration])
    }

    /// Commits one entry in which a broker joins `isr`, leaves it again and is unregistered.
    pub(crate) fn commit_join_and_unregister(&mut self, isr: &[i32], broker: i32) -> &mut Self {
        let broker_id = BrokerId(broker);
        let broker_epoch = self.image.brokers().get(broker_id).unwrap().epoch;
        self.commit(vec![
            self.change(&[isr, &[broker]].concat()).into(),
            self.change(isr).into(),
            UnregisterBrokerRecord { broker_id, broker_epoch }.into(),
        ])
    }

    /// Commits an empty ISR and ELR, with `last` as the last known leader and this former ELR.
    pub(crate) fn commit_former_elr(&mut self, former: &[i32], last: i32) -> &mut Self {
        let change =
            PartitionChangeRecord { former_elr: Some(brokers(former)), ..self.change(&[]) };
        self.commit_last_known(last).commit(vec![change.into()])
    }

    /// Commits one entry that elects `leader`, and then unregisters another broker.
    pub(crate) fn commit_election_and_unregister(&mut self, leader: i32, broker: i32) -> &mut Self {
        let election =
            PartitionChangeRecord { leader: Some(BrokerId(leader)), ..self.change(&[leader]) };
        let (broker_id, broker_epoch) = (BrokerId(broker), BrokerEpoch(broker.into()));
        let unregistration = UnregisterBrokerRecord { broker_id, broker_epoch };
        self.commit(vec![election.into(), unregistration.into()])
    }

    pub(crate) fn unregister(&mut self, broker: i32) -> &mut Self {
        let (broker_id, broker_epoch) = (BrokerId(broker), BrokerEpoch(broker.into()));
        self.commit(vec![UnregisterBrokerRecord { broker_id, broker_epoch }.into()])
    }

    pub(crate) fn fence(&mut self, broker: i32) -> &mut Self {
        let record = BrokerRegistrationChangeRecord {
            broker_id: BrokerId(broker),
            broker_epoch: BrokerEpoch(broker.into()),
            fenced: Some(true),
            ..BrokerRegistrationChangeRecord::default()
        };
        self.commit(vec![record.into()])
    }

    pub(crate) fn take_producer_ids(&mut self, next: i64) -> &mut Self {
        let next_producer_id = ProducerId(next);
        self.commit(vec![ProducerIdsRecord { next_producer_id, ..Default::default() }.into()])
    }

    pub(crate) fn create_topic(&mut self, id: u8) -> &mut Self {
        let records = self.new_topic_records(id);
        self.commit(records)
    }

    /// Commits one entry that creates a topic, shrinks its ISR to `isr`, and unregisters a broker.
    pub(crate) fn create_topic_and_unregister(
        &mut self,
        id: u8,
        isr: &[i32],
        broker: i32,
    ) -> &mut Self {
        let (broker_id, broker_epoch) = (BrokerId(broker), BrokerEpoch(broker.into()));
        let mut records = self.new_topic_records(id);
        records.push(self.change(isr).into());
        records.push(UnregisterBrokerRecord { broker_id, broker_epoch }.into());
        self.commit(records)
    }

    /// The records that create a topic, which becomes the fixture's.
    fn new_topic_records(&mut self, id: u8) -> Vec<MetadataRecord> {
        self.topic = Uuid([id; 16]);
        let partition = PartitionRecord {
            topic_id: self.topic,
            partition: PARTITION,
            replicas: brokers(&[1, 2, 3]),
            directories: vec![Uuid::ZERO; 3],
            isr: brokers(&[1, 2, 3]),
            leader: BrokerId(1),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            ..PartitionRecord::default()
        };
        let topic = TopicRecord { name: TopicName::from("orders"), topic_id: self.topic };
        vec![topic.into(), partition.into()]
    }

    /// With the id of a topic in the trash, this undeletes it.
    pub(crate) fn create_leaderless_topic(&mut self, id: u8) -> &mut Self {
        self.topic = Uuid([id; 16]);
        let partition = PartitionRecord {
            topic_id: self.topic,
            partition: PARTITION,
            replicas: brokers(&[1, 2, 3]),
            directories: vec![Uuid::ZERO; 3],
            last_known_elr: brokers(&[1]),
            leader: BrokerId::default(),
            leader_epoch: LeaderEpoch(1),
            partition_epoch: PartitionEpoch(1),
            ..PartitionRecord::default()
        };
        let topic = TopicRecord { name: TopicName::from("orders"), topic_id: self.topic };
        self.commit(vec![topic.into(), partition.into()])
    }

    pub(crate) fn delete_topic(&mut self) -> &mut Self {
        self.commit(vec![RemoveTopicRecord { topic_id: self.topic }.into()])
    }

    pub(crate) fn trash_topic(&mut self) -> &mut Self {
        let topic_id = self.topic;
        let trashed = TrashTopicRecord { topic_id, ..TrashTopicRecord::default() };
        self.commit(vec![trashed.into(), RemoveTopicRecord { topic_id }.into()])
    }

    pub(crate) fn request_unclean(&mut self) -> &mut Self {
        self.model.unclean_election_requested(&TopicName::from("orders"));
        self
    }

    pub(crate) fn active(&mut self, node: i32, term: u64) -> &mut Self {
        let result = self.model.active(BrokerId(node), term);
        self.record(result)
    }

    /// A controller acknowledges a change that it decided after entry `after`.
    pub(crate) fn acknowledges_change(&mut self, node: i32, after: u64) -> &mut Self {
        let result = self.model.acknowledged(BrokerId(node), after.cast_signed());
        self.record(result)
    }

    /// The first of `holders` applies an empty entry that only they have stored.
    pub(crate) fn commit_on(&mut self, holders: &[i32]) -> &mut Self {
        self.apply_with(holders, holders[0], TERM, Vec::new())
    }

    pub(crate) fn last_entry(&self) -> u64 {
        self.index
    }

    pub(crate) fn reaches(&mut self, node: i32, milestone: Milestone, index: u64) -> &mut Self {
        let result = self.model.reached(BrokerId(node), milestone, index);
        self.record(result)
    }

    pub(crate) fn persist(&mut self, node: i32, hard_state: HardState) -> &mut Self {
        let result = self.model.on_hard_state(BrokerId(node), hard_state);
        self.record(result)
    }

    /// A controller starts and recovers this state from its store.
    pub(crate) fn recovers(&mut self, node: i32, hard_states: &[HardState]) -> &mut Self {
        let result = self.model.on_recovered(BrokerId(node), hard_states);
        self.record(result)
    }

    pub(crate) fn serves(&mut self, broker: i32) -> &mut Self {
        let result = self.model.serves(BrokerId(broker));
        self.record(result)
    }

    /// Another controller applies the last entry.
    pub(crate) fn follow(&mut self, node: i32) -> &mut Self {
        self.index -= 1;
        self.apply(node, TERM, Vec::new())
    }

    pub(crate) fn follow_in_another_term(&mut self, node: i32) -> &mut Self {
        self.index -= 1;
        self.apply(node, TERM + 1, Vec::new())
    }

    pub(crate) fn follow_with_an_empty_image(&mut self, node: i32) -> &mut Self {
        self.image = ClusterImage::default();
        self.follow(node)
    }

    pub(crate) fn restore(&mut self, node: i32) -> &mut Self {
        let image = self.image.clone();
        let result = self.model.restored(BrokerId(node), self.index, &image);
        self.record(result)
    }

    pub(crate) fn restore_an_empty_image(&mut self, node: i32) -> &mut Self {
        self.image = ClusterImage::default();
        self.restore(node)
    }

    // Images that brokers publish.

    fn publish_at(&mut self, broker: i32, index: u64, image: &ClusterImage) -> &mut Self {
        let index = i64::try_from(index).unwrap();
        let result = self.model.published(BrokerId(broker), index, image);
        self.record(result)
    }

    pub(crate) fn publish(&mut self, broker: i32) -> &mut Self {
        let image = self.image.clone();
        self.publish_at(broker, self.index, &image)
    }

    pub(crate) fn publish_ahead(&mut self, broker: i32) -> &mut Self {
        let image = self.image.clone();
        self.publish_at(broker, self.index + 1, &image)
    }

    pub(crate) fn publish_the_first(&mut self, broker: i32) -> &mut Self {
        let image = self.first_image.clone();
        self.publish_at(broker, 5, &image)
    }

    pub(crate) fn publish_an_empty_image(&mut self, broker: i32) -> &mut Self {
        self.publish_at(broker, self.index, &ClusterImage::default())
    }

    // Machine faults.

    pub(crate) fn kill(&mut self, broker: i32) -> &mut Self {
        self.model.process_ended(BrokerId(broker), ExitKind::Killed);
        self
    }

    /// A power loss that keeps the log up to offset `left`.
    pub(crate) fn lose_power(&mut self, broker: i32, left: i64) -> &mut Self {
        self.model.process_ended(BrokerId(broker), ExitKind::PowerLost);
        self.lose_suffix(broker, left)
    }

    /// The disk silently loses the log from offset `left` on.
    pub(crate) fn lose_suffix(&mut self, broker: i32, left: i64) -> &mut Self {
        let mut log = self.replica(broker).log.clone();
        log.truncate(Offset(left));
        self.disks.insert(broker, log);
        self
    }

    /// The disk silently loses the log before `offset`.
    pub(crate) fn lose_prefix(&mut self, broker: i32, offset: i64) -> &mut Self {
        let mut log = self.on_disk(broker);
        log.move_start(Offset(offset));
        self.disks.insert(broker, log);
        self
    }

    /// Compaction removes the batch with this index.
    pub(crate) fn compact(&mut self, broker: i32, index: usize) -> &mut Self {
        let log = &self.replica(broker).log;
        let mut left = Log::empty_at(log.start());
        let batches = log.batches().enumerate().filter(|(at, _)| *at != index);
        batches.for_each(|(_, batch)| left.append(*batch));
        self.disks.insert(broker, left);
        self
    }

    pub(crate) fn wipe(&mut self, broker: i32) -> &mut Self {
        self.model.process_ended(BrokerId(broker), ExitKind::PowerLost);
        self.model.wiped(BrokerId(broker));
        self.disks.remove(&broker);
        self
    }

    pub(crate) fn damage(&mut self, broker: i32) -> &mut Self {
        self.model.disk_damaged(BrokerId(broker));
        self
    }

    pub(crate) fn start_repair(&mut self, broker: i32) -> &mut Self {
        self.model.set_under_repair(BrokerId(broker), true);
        self
    }

    // Replica events.

    fn emit(&mut self, broker: i32, event: &Event<'_>) -> &mut Self {
        self.emit_with_disk(broker, event, None)
    }

    fn emit_with_disk(
        &mut self,
        broker: i32,
        event: &Event<'_>,
        found: Option<DiskLog>,
    ) -> &mut Self {
        let broker = BrokerId(broker);
        let replica = ReplicaId { topic: self.topic, partition: PARTITION, broker };
        let result = self.model.on_replica_event(replica, event, found);
        self.record(result)
    }

    fn opens_and_finds(&mut self, broker: i32, end: Offset, found: DiskLog) -> &mut Self {
        self.model.process_started(BrokerId(broker));
        let event = Event::Opened {
            log_start_offset: Offset(0),
            log_end_offset: end,
            high_watermark: Offset(0),
        };
        self.emit_with_disk(broker, &event, Some(found))
    }

    fn on_disk(&self, broker: i32) -> Log {
        let known = self.partition().replicas.get(&BrokerId(broker));
        let left = self.disks.get(&broker).cloned();
        left.or_else(|| known.map(|replica| replica.log.clone())).unwrap_or_default()
    }

    /// A process starts and opens the log on its disk.
    pub(crate) fn opens(&mut self, broker: i32) -> &mut Self {
        let log = self.on_disk(broker);
        let end = log.end();
        self.opens_and_finds(broker, end, DiskLog::new(Some(self.topic), Ok(log)))
    }

    /// A process starts and reports `end` as its log end offset, regardless of the disk.
    pub(crate) fn opens_with(&mut self, broker: i32, end: i64) -> &mut Self {
        let log = self.on_disk(broker);
        self.opens_and_finds(broker, Offset(end), DiskLog::new(None, Ok(log)))
    }

    pub(crate) fn opens_torn(&mut self, broker: i32) -> &mut Self {
        let end = self.on_disk(broker).end();
        self.opens_and_finds(broker, end, DiskLog::new(None, Err("torn".into())))
    }

    pub(crate) fn opens_with_wrong_topic_id(&mut self, broker: i32) -> &mut Self {
        let log = self.on_disk(broker);
        let end = log.end();
        self.opens_and_finds(broker, end, DiskLog::new(Some(Uuid([9; 16])), Ok(log)))
    }

    /// A replica receives the latest committed assignment.
    pub(crate) fn assign(&mut self, broker: i32) -> &mut Self {
        let decided = self.partition().decided.clone().unwrap();
        let assignment = Assignment {
            partition_epoch: decided.partition_epoch,
            leader_epoch: decided.leader_epoch,
            leader: decided.leader.unwrap_or_default(),
            replicas: decided.replicas,
            adding_replicas: decided.adding_replicas,
            isr: decided.isr,
            is_recovering: false,
        };
        self.emit(broker, &Event::Assigned(&assignment))
    }

    /// A replica receives an arbitrary assignment, which need not be committed.
    pub(crate) fn assign_as(&mut self, broker: i32, leader: i32, epoch: i32) -> &mut Self {
        let assignment = Assignment {
            partition_epoch: PartitionEpoch(9),
            leader_epoch: LeaderEpoch(epoch),
            leader: BrokerId(leader),
            replicas: brokers(&[1, 2, 3]),
            adding_replicas: Vec::new(),
            isr: brokers(&[1, 2, 3]),
            is_recovering: false,
        };
        self.emit(broker, &Event::Assigned(&assignment))
    }

    fn appends(&mut self, broker: i32, header: &BatchHeader, as_leader: bool) -> &mut Self {
        let key = (header.base_offset, header.partition_leader_epoch);
        self.headers.entry(key).or_insert(*header);
        let leader_epoch =
            if as_leader { header.partition_leader_epoch } else { self.epoch(broker) };
        self.emit(broker, &Event::Appended { header, as_leader, leader_epoch })
    }

    /// A leader appends a batch with this number of records.
    pub(crate) fn append(&mut self, leader: i32, records: i64) -> &mut Self {
        let base = self.replica(leader).log.end().0;
        let header = header(base, base + records, self.epoch(leader).0);
        self.appends(leader, &header, true)
    }

    pub(crate) fn append_of_producer(
        &mut self,
        leader: i32,
        producer: i64,
        producer_epoch: i16,
        sequence: i32,
        records: i64,
    ) -> &mut Self {
        let base = self.replica(leader).log.end().0;
        let header = BatchHeader {
            producer_id: ProducerId(producer),
            producer_epoch: ProducerEpoch(producer_epoch),
            base_sequence: Sequence(sequence),
            ..header(base, base + records, self.epoch(leader).0)
        };
        self.appends(leader, &header, true)
    }

    pub(crate) fn appends_as_leader(
        &mut self,
        broker: i32,
        base: i64,
        end: i64,
        epoch: i32,
    ) -> &mut Self {
        self.appends(broker, &header(base, end, epoch), true)
    }

    pub(crate) fn appends_as_follower(
        &mut self,
        broker: i32,
        base: i64,
        end: i64,
        epoch: i32,
        crc: u32,
    ) -> &mut Self {
        self.appends(broker, &BatchHeader { crc, ..header(base, end, epoch) }, false)
    }

    /// A follower appends the batch with this index in another replica's log.
    pub(crate) fn copies(&mut self, follower: i32, from: i32, index: usize) -> &mut Self {
        let batch = *self.replica(from).log.batches().nth(index).unwrap();
        let header = self.headers[&(batch.base, batch.epoch)];
        self.appends(follower, &header, false)
    }

    /// A follower appends the leader's batches that it lacks.
    pub(crate) fn replicate(&mut self, follower: i32) -> &mut Self {
        let leader = self.partition().decided.as_ref().unwrap().leader.unwrap();
        let end = self.replica(follower).log.end();
        let missing: Vec<_> = self.replica(leader.0).log.beyond(end).copied().collect();
        for batch in missing {
            let header = self.headers[&(batch.base, batch.epoch)];
            self.appends(follower, &header, false);
        }
        self
    }

    /// All followers catch up and fetch, and the leader advances its high watermark.
    pub(crate) fn replicate_to_all(&mut self) -> &mut Self {
        let leader = self.partition().decided.as_ref().unwrap().leader.unwrap().0;
        for follower in (1..=3).filter(|broker| *broker != leader) {
            self.replicate(follower).fetched(leader, follower);
        }
        let end = self.replica(leader).log.end().0;
        self.claim_high_watermark(leader, end)
    }

    /// The leader receives a fetch at the follower's log end offset.
    pub(crate) fn fetched(&mut self, leader: i32, follower: i32) -> &mut Self {
        let fetch_offset = self.replica(follower).log.end();
        let follower = BrokerId(follower);
        let broker_epoch = self.image.brokers().get(follower).unwrap().epoch;
        self.emit(leader, &Event::FollowerFetched { follower, broker_epoch, fetch_offset })
    }

    pub(crate) fn claim_high_watermark(&mut self, leader: i32, offset: i64) -> &mut Self {
        let leader_epoch = self.epoch(leader);
        let high_watermark = Offset(offset);
        let event = Event::HighWatermark { high_watermark, as_leader: true, leader_epoch };
        self.emit(leader, &event)
    }

    pub(crate) fn follower_high_watermark(&mut self, follower: i32, offset: i64) -> &mut Self {
        let leader_epoch = self.epoch(follower);
        let high_watermark = Offset(offset);
        let event = Event::HighWatermark { high_watermark, as_leader: false, leader_epoch };
        self.emit(follower, &event)
    }

    pub(crate) fn propose(&mut self, leader: i32, isr: &[i32]) -> &mut Self {
        let isr = isr.iter().copied().map(BrokerId).collect();
        let leader_epoch = self.epoch(leader);
        self.emit(leader, &Event::IsrProposed { isr: &isr, leader_epoch })
    }

    pub(crate) fn acknowledge(&mut self, leader: i32, end: i64) -> &mut Self {
        let isr: Vec<_> = self.replica(leader).leading().unwrap().isr.iter().map(|b| b.0).collect();
        self.acknowledge_with(leader, end, &isr)
    }

    pub(crate) fn acknowledge_with(&mut self, leader: i32, end: i64, isr: &[i32]) -> &mut Self {
        let isr: BTreeSet<_> = isr.iter().copied().map(BrokerId).collect();
        let event = Event::Acknowledged {
            end: Offset(end),
            acks: Acks::All,
            leader_epoch: self.epoch(leader),
            isr: &isr,
            min_insync_replicas: 2,
        };
        self.emit(leader, &event)
    }

    /// Acknowledges an append of this leader epoch with acks=1.
    pub(crate) fn acknowledge_alone(&mut self, leader: i32, end: i64, epoch: i32) -> &mut Self {
        let event = Event::Acknowledged {
            end: Offset(end),
            acks: Acks::Leader,
            leader_epoch: LeaderEpoch(epoch),
            isr: &BTreeSet::new(),
            min_insync_replicas: 2,
        };
        self.emit(leader, &event)
    }

    pub(crate) fn serve(&mut self, broker: i32, from: i64, up_to: i64) -> &mut Self {
        let leader_epoch = self.epoch(broker);
        let (from, up_to) = (Offset(from), Offset(up_to));
        self.emit(broker, &Event::Served { from, up_to, leader_epoch })
    }

    /// A replica advances its log start offset.
    pub(crate) fn delete_before(&mut self, broker: i32, offset: i64) -> &mut Self {
        self.emit(broker, &Event::LogStartMoved { log_start_offset: Offset(offset) })
    }

    /// A replica compacts its log up to `end`.
    pub(crate) fn compact_log(&mut self, broker: i32, end: i64) -> &mut Self {
        self.emit(broker, &Event::Compacted { end_offset: Offset(end) })
    }

    /// A replica starts a truncation, and may die before it reports the result.
    pub(crate) fn begin_truncation(&mut self, broker: i32, from: i64) -> &mut Self {
        self.emit(broker, &Event::Truncating { from: Offset(from) })
    }

    /// A truncation moves the whole segment at `base_offset` to the trash.
    pub(crate) fn trash_segment_on_full_disk(
        &mut self,
        broker: i32,
        base_offset: i64,
    ) -> &mut Self {
        let id = PartitionId { topic: self.topic, partition: PARTITION };
        self.model.segment_trashed(id, BrokerId(broker), Offset(base_offset));
        self
    }

    pub(crate) fn truncate(&mut self, broker: i32, end: i64) -> &mut Self {
        self.emit(broker, &Event::Truncated { log_end_offset: Offset(end) })
    }

    pub(crate) fn sync(&mut self, broker: i32, end: i64) -> &mut Self {
        self.emit(broker, &Event::Synced { synced_end: Offset(end) })
    }

    /// A replica reports a sync up to `end`, while the durable log ends at `on_device`.
    pub(crate) fn sync_with(&mut self, broker: i32, end: i64, on_device: i64) -> &mut Self {
        let mut log = self.replica(broker).log.clone();
        log.truncate(Offset(on_device));
        let event = Event::Synced { synced_end: Offset(end) };
        self.emit_with_disk(broker, &event, Some(DiskLog::new(Some(self.topic), Ok(log))))
    }

    /// A replica reports a sync, while a segment's index is wrong.
    pub(crate) fn sync_with_bad_index(&mut self, broker: i32, end: i64) -> &mut Self {
        let log = self.replica(broker).log.clone();
        let bad_entry = Some("an index is wrong".to_owned());
        let found = DiskLog { bad_entry, ..DiskLog::new(Some(self.topic), Ok(log)) };
        let event = Event::Synced { synced_end: Offset(end) };
        self.emit_with_disk(broker, &event, Some(found))
    }
}

fn registration(broker: i32, epoch: i64) -> MetadataRecord {
    let (broker_id, broker_epoch) = (BrokerId(broker), BrokerEpoch(epoch));
    RegisterBrokerRecord { broker_id, broker_epoch, ..Default::default() }.into()
}

fn brokers(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}
