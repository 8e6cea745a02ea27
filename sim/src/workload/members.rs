//! A consumer group workload. Each member runs in its own process and joins, leaves, crashes or is
//! paused beyond its session timeout. A paused static member may be replaced before it resumes.

use std::{
    collections::BTreeMap,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Cluster, ConsumerOptions, ConsumerRecord, GroupConsumer, GroupOptions, GroupProtocol,
    ListenerFuture, OffsetReset, Offsets, Rebalance, RebalanceListener,
    assignor::{Assignor, CooperativeSticky, Range, RoundRobin, Sticky},
};
use futures_util::future::ready;
use madsim::runtime::{Handle, NodeHandle};
use protocol::{ErrorCode, GenerationId, GroupId, Offset, TopicName, TopicPartition, sync::Mutex};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use super::{StopSignal, commit_first, poll_recorder::PollRecorder};
use crate::{
    entity::{self, Entity, Rng, seq::SliceRandom, task_rng},
    trace::now,
    world::World,
};

/// The members' session timeout.
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// The members' `max.poll.interval.ms`.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(4);

const POLL_TIME_MAX: Duration = Duration::from_millis(200);

/// The time limit for a clean leave, after which the process is killed.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(12);

/// The time limit for the groups to expire dead members, rebalance and consume everything once
/// faults have ended.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(60);

/// The configuration of a group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    /// The group id.
    pub(crate) name: &'static str,
    /// The rebalance protocol of its members.
    pub(crate) protocol: RebalanceProtocol,
    /// The number of member slots.
    pub(crate) size: u32,
}

/// A group's rebalance protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RebalanceProtocol {
    /// The classic protocol with eager rebalancing: members revoke all partitions first.
    Eager,
    /// The classic protocol with cooperative rebalancing (KIP-429).
    Cooperative,
    /// The consumer protocol, in which the coordinator assigns partitions (KIP-848).
    Assigned,
    /// Each process picks `Cooperative` or `Assigned`, so the group keeps migrating between
    /// protocols.
    Changing,
}

impl RebalanceProtocol {
    /// Configures a new member for this protocol.
    #[must_use]
    pub(crate) fn options(self, base: GroupOptions) -> GroupOptions {
        match self {
            Self::Eager => {
                // The coordinator picks the assignor by vote, so it changes with the membership.
                let mut assignors: Vec<Arc<dyn Assignor>> =
                    vec![Arc::new(Range), Arc::new(RoundRobin), Arc::new(Sticky)];
                assignors.shuffle(&mut task_rng());
                GroupOptions { assignors, ..base }
            }
            Self::Cooperative => {
                GroupOptions { assignors: vec![Arc::new(CooperativeSticky)], ..base }
            }
            Self::Assigned => {
                GroupOptions { protocol: GroupProtocol::Consumer { assignor: None }, ..base }
            }
            Self::Changing if task_rng().gen_bool(0.5) => Self::Assigned.options(base),
            Self::Changing => Self::Cooperative.options(base),
        }
    }
}

/// Identifies a consumer within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConsumerId(pub(crate) u32);

/// An event that a member observed.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    /// The simulated time.
    pub(crate) at: Duration,
    /// The member.
    pub(crate) consumer: ConsumerId,
    /// The kind of event and its data.
    pub(crate) kind: EventKind,
}

/// The kinds of events that a member observes.
#[derive(Clone, Debug)]
pub(crate) enum EventKind {
    /// The consumer started.
    Began {
        /// The instance number of a static member.
        instance: Option<u32>,
        /// Whether it commits manually instead of automatically.
        commits_by_hand: bool,
    },
    /// Partitions were assigned to the member.
    Assigned {
        /// The generation of the assignment, or a later one.
        generation: GenerationId,
        /// The newly assigned partitions.
        partitions: Vec<TopicPartition>,
    },
    /// A record was delivered.
    Delivered {
        /// The record's partition.
        partition: TopicPartition,
        /// The record's offset.
        offset: Offset,
    },
    /// The member started a commit.
    Commits {
        /// The offset of the next record to consume in each partition.
        offsets: BTreeMap<TopicPartition, Offset>,
    },
    /// A commit succeeded.
    Committed {
        /// The time at which the commit started.
        began: Duration,
        /// The offset of the next record to consume in each partition.
        offsets: BTreeMap<TopicPartition, Offset>,
    },
}

/// The events of a group's members, in order.
pub(crate) type EventLog = Vec<Event>;

/// The results of one group.
#[derive(Debug)]
pub(crate) struct GroupResult {
    /// The group's configuration.
    pub(crate) group: Group,
    /// The events of its members.
    pub(crate) events: EventLog,
    /// The group's committed offsets at the end of the run.
    pub(crate) committed: BTreeMap<TopicPartition, Offset>,
}

/// The running groups.
#[derive(Debug)]
pub(crate) struct Members {
    /// Stops members from joining, leaving and crashing.
    stop_churn: StopSignal,
    /// Stops members from consuming.
    stop_consuming: StopSignal,
    groups: Vec<(Group, SharedEventLog, Vec<JoinHandle<()>>)>,
}

#[derive(Clone, Debug, Default)]
struct SharedEventLog(Arc<Mutex<EventLog>>);

impl SharedEventLog {
    fn record(&self, consumer: ConsumerId, kind: EventKind) {
        let at = now();
        tracing::debug!(?at, ?consumer, ?kind, "member event");
        self.lock().push(Event { at, consumer, kind });
    }

    fn lock(&self) -> MutexGuard<'_, EventLog> {
        self.0.lock()
    }

    /// The offset after the last record that a consumer has received since it was assigned a partition.
    fn position(&self, consumer: ConsumerId, at: &TopicPartition) -> Option<Offset> {
        let events = self.lock();
        for event in events.iter().rev().filter(|event| event.consumer == consumer) {
            match &event.kind {
                EventKind::Delivered { partition, offset } if partition == at => {
                    return Some(offset.plus(1));
                }
                EventKind::Assigned { partitions, .. } if partitions.contains(at) => return None,
                _ => {}
            }
        }
        None
    }
}

impl Members {
    /// Starts groups that consume one topic.
    ///
    /// # Errors
    /// The initial offsets could not be committed.
    pub(crate) async fn start(
        world: &World,
        cluster: &Cluster,
        partitions: &[TopicPartition],
        groups: &[Group],
    ) -> Result<Self> {
        let (stop_churn, stop_consuming) = (StopSignal::default(), StopSignal::default());
        let consumers = Arc::new(Mutex::new(0));
        let mut started = Vec::new();
        for group in groups {
            // A group without offsets is deleted with its last member, and its generation restarts.
            let beginning = partitions.iter().map(|at| (at.clone(), Offset(0).into()));
            let beginning: Offsets = beginning.collect();
            commit_first(cluster, &group.name.into(), &beginning).await?;
            let events = SharedEventLog::default();
            let slots = (0..group.size).map(|number| {
                let slot = Slot {
                    world: world.clone(),
                    group: *group,
                    instance: task_rng().gen_bool(0.3).then_some(number),
                    commits_by_hand: task_rng().gen_bool(0.5),
                    topic: partitions[0].topic.clone(),
                    events: events.clone(),
                    consumers: Arc::clone(&consumers),
                    stop_churn: stop_churn.clone(),
                    stop_consuming: stop_consuming.clone(),
                };
                entity::spawn_as(&format!("{} member {number}", group.name), slot.run())
            });
            let slots = slots.collect();
            started.push((*group, events, slots));
        }
        Ok(Self { stop_churn, stop_consuming, groups: started })
    }

    /// Stops the membership churn.
    pub(crate) fn settle(&self) {
        self.stop_churn.stop();
    }

    /// Waits until every group has consumed up to `ends`.
    ///
    /// # Errors
    /// A group does not get there in time.
    pub(crate) async fn wait_for_consumption(
        &self,
        ends: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<()> {
        let deadline = Instant::now() + CATCH_UP_TIME_MAX;
        for (Group { name, .. }, events, _) in &self.groups {
            loop {
                let missing = find_unconsumed(&events.lock(), ends);
                let Some((partition, next)) = missing else { break };
                ensure!(
                    Instant::now() < deadline,
                    "group {name} has consumed {partition} up to {next}, but it ends at {}",
                    ends[&partition]
                );
                sleep(POLL_TIME_MAX).await;
            }
        }
        Ok(())
    }

    /// Makes all members leave, and fetches each group's committed offsets.
    ///
    /// # Errors
    /// A member does not leave in time, or OffsetFetch fails.
    pub(crate) async fn finish(self, cluster: &Cluster) -> Result<Vec<GroupResult>> {
        self.stop_consuming.stop();
        let mut records = Vec::new();
        for (group, events, slots) in self.groups {
            for slot in slots {
                let left = timeout(LEAVE_TIME_MAX * 2, slot).await;
                left.context("timed out waiting for a member to leave")?.context("cancelled")?;
            }
            let admin = Admin::new(cluster.clone());
            let offsets = admin.list_consumer_group_offsets(&GroupId::from(group.name)).await?;
            let committed = offsets.into_iter().map(|(at, committed)| (at, committed.offset));
            let events = std::mem::take(&mut *events.lock());
            records.push(GroupResult { group, events, committed: committed.collect() });
        }
        Ok(records)
    }
}

/// Finds a partition that the group has not consumed to its end, and the offset that it reached.
fn find_unconsumed(
    events: &EventLog,
    ends: &BTreeMap<TopicPartition, Offset>,
) -> Option<(TopicPartition, Offset)> {
    let mut next: BTreeMap<&TopicPartition, Offset> = BTreeMap::new();
    for event in events {
        if let EventKind::Delivered { partition, offset } = &event.kind {
            let next = next.entry(partition).or_default();
            *next = offset.plus(1).max(*next);
        }
    }
    let next = |at: &TopicPartition| next.get(at).copied().unwrap_or_default();
    ends.iter().find(|(at, end)| next(at) < **end).map(|(at, _)| (at.clone(), next(at)))
}

/// A slot in a group, filled by one process after another.
#[derive(Clone)]
struct Slot {
    world: World,
    group: Group,
    /// The instance number, if the slot is a static member (KIP-345).
    instance: Option<u32>,
    commits_by_hand: bool,
    topic: TopicName,
    events: SharedEventLog,
    consumers: Arc<Mutex<u32>>,
    stop_churn: StopSignal,
    stop_consuming: StopSignal,
}

/// The next thing that happens to a member's process.
#[derive(Clone, Copy, Debug)]
enum Disruption {
    Leaves,
    Crashes,
    /// The process is paused, possibly beyond its session timeout, and resumes.
    Pauses,
    /// The process is paused, and a new process starts in its slot.
    IsReplaced,
}

impl Slot {
    async fn run(self) {
        loop {
            let process = self.start();
            loop {
                self.sleep_randomly().await;
                if self.stop_churn.is_stopped() {
                    while !self.stop_consuming.is_stopped() {
                        sleep(POLL_TIME_MAX).await;
                    }
                    return process.leave().await;
                }
                let disruption = match task_rng().gen_range(0..4) {
                    0 => Disruption::Leaves,
                    1 => Disruption::Crashes,
                    2 => Disruption::Pauses,
                    _ => Disruption::IsReplaced,
                };
                let World { trace, .. } = &self.world;
                trace.note(format_args!(
                    "{}: {:?} {disruption:?}",
                    self.group.name, process.consumer
                ));
                match disruption {
                    Disruption::Leaves => process.leave().await,
                    Disruption::Crashes => process.kill(),
                    Disruption::Pauses => {
                        process.pause().await;
                        continue;
                    }
                    Disruption::IsReplaced => {
                        entity::spawn(async move {
                            process.pause().await;
                            // Let it run as a zombie until it is fenced.
                            sleep(SESSION_TIMEOUT).await;
                            process.leave().await;
                        });
                    }
                }
                break;
            }
            sleep(Duration::from_millis(task_rng().gen_range(0..2_000))).await;
        }
    }

    /// Sleeps for a random time, or until the churn stops.
    async fn sleep_randomly(&self) {
        let end = Instant::now() + Duration::from_millis(task_rng().gen_range(500..15_000));
        while Instant::now() < end && !self.stop_churn.is_stopped() {
            sleep(POLL_TIME_MAX).await;
        }
    }

    fn start(&self) -> Process {
        let consumer = {
            let mut consumers = self.consumers.lock();
            *consumers += 1;
            ConsumerId(*consumers)
        };
        let node = Handle::current().create_node().name(format!("consumer {}", consumer.0)).build();
        let stop = StopSignal::default();
        let reading = node.spawn(Entity::child().run(self.clone().consume(consumer, stop.clone())));
        Process { consumer, node, stop, reading: Mutex::new(Some(reading)) }
    }

    /// The main loop of a member's process.
    async fn consume(self, consumer: ConsumerId, stop: StopSignal) {
        let Ok(cluster) = self.world.client().await else { return };
        let Self { instance, commits_by_hand, .. } = self;
        self.events.record(consumer, EventKind::Began { instance, commits_by_hand });
        let recorder = PollRecorder::new(&self.world.history);
        let mut member = GroupConsumer::new(cluster, self.options(consumer, &recorder));
        member.subscribe([self.topic.clone()]);
        while !stop.is_stopped() {
            match recorder.record(member.poll(POLL_TIME_MAX)).await {
                Ok(records) => self.process_records(consumer, &mut member, &records).await,
                Err(error) => {
                    self.world.trace.note(format_args!("{consumer:?}: {error}"));
                    if error.code() == Some(ErrorCode::FencedInstanceId) {
                        // Another process has taken over the instance id.
                        return;
                    }
                }
            }
            if !self.stop_churn.is_stopped() && task_rng().gen_bool(0.002) {
                // Simulate processing that exceeds `max.poll.interval.ms`.
                sleep(POLL_INTERVAL_MAX * 2).await;
            }
        }
        if let Err(error) = member.close().await {
            self.world.trace.note(format_args!("{consumer:?} failed to leave: {error}"));
        }
    }

    async fn process_records(
        &self,
        consumer: ConsumerId,
        member: &mut GroupConsumer,
        records: &[ConsumerRecord],
    ) {
        let mut offsets = BTreeMap::new();
        for ConsumerRecord { partition, offset, .. } in records {
            offsets.insert(partition.clone(), offset.plus(1));
            let kind = EventKind::Delivered { partition: partition.clone(), offset: *offset };
            self.events.record(consumer, kind);
        }
        if !self.commits_by_hand || offsets.is_empty() || task_rng().gen_bool(0.3) {
            return;
        }
        let started_at = now();
        self.events.record(consumer, EventKind::Commits { offsets: offsets.clone() });
        let to_commit = offsets.iter().map(|(at, offset)| (at.clone(), (*offset).into()));
        match member.commit_offsets(&to_commit.collect()).await {
            Ok(()) => {
                self.events.record(consumer, EventKind::Committed { began: started_at, offsets })
            }
            Err(error) => {
                self.world.trace.note(format_args!("{consumer:?} failed to commit: {error}"))
            }
        }
    }

    fn options(&self, consumer: ConsumerId, recorder: &PollRecorder) -> GroupOptions {
        let auto_commit = (!self.commits_by_hand).then_some(Duration::from_millis(500));
        let instance_id = self.instance.map(|instance| format!("seat-{instance}").as_str().into());
        self.group.protocol.options(GroupOptions {
            instance_id,
            session_timeout: SESSION_TIMEOUT,
            heartbeat_interval: SESSION_TIMEOUT / 6,
            max_poll_interval: POLL_INTERVAL_MAX,
            auto_commit,
            listener: Some(Arc::new(Listener {
                consumer,
                commits_by_hand: self.commits_by_hand,
                events: self.events.clone(),
                recorder: recorder.clone(),
            })),
            consumer: ConsumerOptions {
                offset_reset: OffsetReset::Earliest,
                ..ConsumerOptions::kafka_defaults()
            },
            ..GroupOptions::new(self.group.name)
        })
    }
}

/// A consumer's process.
struct Process {
    consumer: ConsumerId,
    node: NodeHandle,
    stop: StopSignal,
    reading: Mutex<Option<JoinHandle<()>>>,
}

impl Process {
    /// Pauses the process for a random time, which may exceed its session timeout.
    async fn pause(&self) {
        Handle::current().pause(self.node.id());
        let longest = 2 * u64::try_from(SESSION_TIMEOUT.as_millis())
            .expect("the session timeout fits in a u64");
        sleep(Duration::from_millis(task_rng().gen_range(100..longest))).await;
        Handle::current().resume(self.node.id());
    }

    /// Shuts the consumer down cleanly, and kills the process if that takes too long.
    async fn leave(&self) {
        self.stop.stop();
        let reading = self.reading.lock().take();
        if let Some(reading) = reading
            && timeout(LEAVE_TIME_MAX, reading).await.is_err()
        {
            self.kill();
        }
    }

    fn kill(&self) {
        Handle::current().kill(self.node.id());
    }
}

/// Records the member's assignments, and its automatic commits before a revocation.
#[derive(Debug)]
struct Listener {
    consumer: ConsumerId,
    commits_by_hand: bool,
    events: SharedEventLog,
    recorder: PollRecorder,
}

impl RebalanceListener for Listener {
    fn assigned<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let generation = rebalance.group_metadata().generation_id;
        let partitions = rebalance.partitions().iter().cloned().collect();
        self.events.record(self.consumer, EventKind::Assigned { generation, partitions });
        self.recorder.start_new_process();
        Box::pin(ready(Ok(())))
    }

    /// The client hides the result of an automatic commit, so this repeats it for `commit-fencing`.
    fn revoked<'a>(&'a self, mut rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let (consumer, events) = (self.consumer, &self.events);
        let position = |at: &TopicPartition| Some((at.clone(), events.position(consumer, at)?));
        let offsets: BTreeMap<_, _> = rebalance.partitions().iter().filter_map(position).collect();
        if self.commits_by_hand || offsets.is_empty() {
            return Box::pin(ready(Ok(())));
        }

        Box::pin(async move {
            let began = now();
            events.record(consumer, EventKind::Commits { offsets: offsets.clone() });
            match rebalance.commit().await {
                Ok(()) => events.record(consumer, EventKind::Committed { began, offsets }),
                Err(error) => tracing::debug!(?consumer, %error, "commit at a revocation failed"),
            }
            Ok(())
        })
    }
}
