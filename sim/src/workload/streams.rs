//! A Streams group (KIP-1071) of raw members. Each process has several threads, and each thread is a
//! member. Until the faults end, members also leave, and take long to revoke their tasks.

use std::{
    collections::BTreeMap,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use anyhow::{Result, bail};
use client::Cluster;
use futures_util::future::try_join_all;
use protocol::{
    ErrorCode, MemberEpoch, PartitionIndex, TopicName, TopicPartition,
    api::streams_group_heartbeat::{
        StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, Subtopology, TaskIds,
        TopicInfo, Topology,
    },
    sync::Mutex,
};
use tokio::time::sleep;

use super::{
    coordinator_link::CoordinatorLink,
    members::ConsumerId,
    transactions::application::{Application, Instance},
};
use crate::{
    entity::{Rng, task_rng},
    trace::now,
    world::World,
};

pub(crate) const GROUP: &str = "counters";

/// The subtopology that reads the source topic, and writes the repartition topic.
pub(crate) const STATELESS: &str = "0";

/// The subtopology that reads the repartition topic, and has a changelog.
pub(crate) const STATEFUL: &str = "1";

/// The session timeout, and the members' rebalance timeout.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);

/// How long after sending a successful heartbeat a member is certainly not removed. A deposed
/// coordinator responds for up to its lease of 1 s, while its successor's timers already run.
const LEASE: Duration = Duration::from_millis(2_500);

/// A task, with its subtopology in place of a topic.
pub(crate) type Task = TopicPartition;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Active,
    Standby,
}

pub(crate) type Tasks = BTreeMap<Task, Role>;

/// A member's view of its tasks, which lasts until its next claim.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) at: Duration,
    pub(crate) member: ConsumerId,
    /// The instance number of a static member.
    pub(crate) instance: Option<u32>,
    pub(crate) process: String,
    pub(crate) epoch: MemberEpoch,
    /// The tasks that it runs, including those that it has yet to revoke.
    pub(crate) held: Tasks,
    /// The tasks of the last assignment.
    pub(crate) assigned: Tasks,
    /// The time from which the coordinator may have removed it.
    pub(crate) until: Duration,
}

/// The application. Clones share the claims.
#[derive(Clone, Debug)]
pub(crate) struct StreamsApp {
    source: TopicName,
    /// For each process: the number of its threads, and whether they are static members.
    processes: Vec<(u32, bool)>,
    members_started: Arc<Mutex<u32>>,
    claims: Arc<Mutex<Vec<Claim>>>,
}

impl StreamsApp {
    /// An application of two to four processes, chosen by the seed.
    pub(crate) fn random(source: &TopicName) -> Self {
        let mut rng = task_rng();
        let processes =
            (0..rng.gen_range(2..=4)).map(|_| (rng.gen_range(1..=3), rng.gen_bool(0.3)));
        let (members_started, claims) = (Arc::default(), Arc::default());
        Self { source: source.clone(), processes: processes.collect(), members_started, claims }
    }

    pub(crate) fn start(&self, world: &World) -> Application {
        let count = self.processes.len().try_into().expect("there are few processes");
        let app = self.clone();
        Application::start(world, count, move |instance| Box::pin(app.clone().run(instance)))
    }

    pub(crate) fn process_count(&self) -> usize {
        self.processes.len()
    }

    pub(crate) fn thread_count(&self) -> usize {
        self.processes.iter().map(|(threads, _)| *threads as usize).sum()
    }

    /// The claims of all members, in the order of their times.
    pub(crate) fn claims(&self) -> MutexGuard<'_, Vec<Claim>> {
        self.claims.lock()
    }

    async fn run(self, instance: Instance) -> Result<()> {
        let (cluster, mut threads) = (instance.world.client().await?, Vec::new());
        for thread in 0..self.processes[instance.slot as usize].0 {
            threads.push(self.run_thread(&cluster, &instance, thread));
        }
        try_join_all(threads).await.map(drop)
    }

    /// Runs one member after another.
    async fn run_thread(&self, cluster: &Cluster, instance: &Instance, thread: u32) -> Result<()> {
        let Instance { slot, restarts, .. } = *instance;
        let is_static = self.processes[slot as usize].1;
        while !instance.stop.is_stopped() {
            let claim = Claim {
                at: now(),
                member: self.next_member(),
                instance: is_static.then_some(slot * 10 + thread),
                // A static member's state directory survives a restart, and with it the process id.
                process: format!("process-{slot}.{}", if is_static { 0 } else { restarts }),
                epoch: MemberEpoch(0),
                held: Tasks::new(),
                assigned: Tasks::new(),
                until: Duration::ZERO,
            };
            let link = CoordinatorLink::new(cluster, GROUP);
            let member = Member { app: self, instance, link, claim, revoke_at: None };
            Box::pin(member.run()).await?;
            sleep(task_rng().gen_range(Duration::ZERO..TIMEOUT / 2)).await;
        }
        Ok(())
    }

    fn next_member(&self) -> ConsumerId {
        let mut started = self.members_started.lock();
        *started += 1;
        ConsumerId(*started)
    }

    fn topology(&self) -> Topology {
        let topic = |name: &str| TopicInfo { name: name.into(), ..Default::default() };
        let repartition = topic("counters-repartition");
        let stateless = Subtopology {
            subtopology_id: STATELESS.to_owned(),
            source_topics: vec![self.source.clone()],
            repartition_sink_topics: vec![repartition.name.clone()],
            ..Default::default()
        };
        let stateful = Subtopology {
            subtopology_id: STATEFUL.to_owned(),
            repartition_source_topics: vec![repartition],
            state_changelog_topics: vec![topic("counters-changelog")],
            ..Default::default()
        };
        Topology { epoch: 0, subtopologies: vec![stateless, stateful] }
    }
}

struct Member<'a> {
    app: &'a StreamsApp,
    instance: &'a Instance,
    link: CoordinatorLink,
    claim: Claim,
    /// When it gives up the tasks that it is no longer assigned.
    revoke_at: Option<Duration>,
}

impl Member<'_> {
    async fn run(mut self) -> Result<()> {
        // The tasks are sent again after a failure, a new assignment or a revocation.
        let mut reported = None;
        while !self.instance.stop.is_stopped() && !self.misbehaves(0.02) {
            if self.revoke_at.take_if(|at| *at <= now()).is_some() {
                self.claim.held = self.claim.assigned.clone();
                self.record();
            }
            let is_changed = reported.take().as_ref() != Some(&self.claim.held);
            let (request, sent_at) = (self.request(is_changed), now());
            let Some(response) = self.link.call(&request, |it| it.error_code).await else {
                continue;
            };
            tracing::debug!(target: "sim::streams", ?sent_at, "{request:?} gets {response:?}");
            match response.error_code {
                ErrorCode::None => {
                    let before = self.claim.clone();
                    self.apply(&response, sent_at);
                    reported = (before.assigned == self.claim.assigned).then_some(before.held);
                }
                ErrorCode::UnknownMemberId
                | ErrorCode::FencedMemberEpoch
                | ErrorCode::GroupMaxSizeReached
                | ErrorCode::UnreleasedInstanceId => self.drop_tasks(MemberEpoch(0)),
                ErrorCode::FencedInstanceId => {
                    self.drop_tasks(MemberEpoch(0));
                    return Ok(());
                }
                error => bail!("StreamsGroupHeartbeat: {error}: {:?}", response.error_message),
            }
            sleep(Duration::from_millis(response.heartbeat_interval_ms.max(100).try_into()?)).await;
        }
        self.drop_tasks(MemberEpoch(if self.claim.instance.is_some() { -2 } else { -1 }));
        let request = self.request(false);
        self.link.call(&request, |it| it.error_code).await;
        Ok(())
    }

    fn request(&self, sends_tasks: bool) -> StreamsGroupHeartbeatRequest {
        let Claim { member, instance, process, epoch, held, .. } = &self.claim;
        let is_join = *epoch == MemberEpoch(0);
        let is_full = is_join || sends_tasks;
        let timeout_ms = TIMEOUT.as_millis().try_into().expect("the timeout is short");
        StreamsGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: format!("member-{}", member.0).as_str().into(),
            member_epoch: *epoch,
            instance_id: instance.map(|number| format!("thread-{number}").as_str().into()),
            rebalance_timeout_ms: if is_join { timeout_ms } else { -1 },
            topology: is_join.then(|| self.app.topology()),
            process_id: is_join.then(|| process.clone()),
            client_tags: is_join.then(Vec::new),
            active_tasks: is_full.then(|| to_task_ids(held, Role::Active)),
            standby_tasks: is_full.then(|| to_task_ids(held, Role::Standby)),
            warmup_tasks: is_full.then(Vec::new),
            ..Default::default()
        }
    }

    /// Takes new tasks at once, and schedules the revocation of the others.
    fn apply(&mut self, response: &StreamsGroupHeartbeatResponse, sent_at: Duration) {
        let revocation_max = if self.misbehaves(0.05) { TIMEOUT * 2 } else { TIMEOUT / 4 };
        let claim = &mut self.claim;
        claim.epoch = response.member_epoch;
        if let Some(active) = &response.active_tasks {
            let standby = response.standby_tasks.as_deref().unwrap_or_default();
            claim.assigned = from_task_ids(standby, Role::Standby);
            claim.assigned.extend(from_task_ids(active, Role::Active));
        }
        for (task, role) in &claim.assigned {
            if *role == Role::Active || !claim.held.contains_key(task) {
                claim.held.insert(task.clone(), *role);
            }
        }
        if claim.held == claim.assigned {
            (claim.until, self.revoke_at) = (sent_at + LEASE, None);
        } else if self.revoke_at.is_none() {
            // The rebalance timer runs, so further heartbeats don't extend the claim.
            self.revoke_at = Some(now() + task_rng().gen_range(Duration::ZERO..revocation_max));
        }
        self.record();
    }

    fn drop_tasks(&mut self, epoch: MemberEpoch) {
        let claim = &mut self.claim;
        (claim.held, claim.assigned) = (Tasks::new(), Tasks::new());
        (claim.epoch, claim.until, self.revoke_at) = (epoch, Duration::ZERO, None);
        self.record();
    }

    fn record(&mut self) {
        self.claim.at = now();
        tracing::debug!(target: "sim::streams", "{:?}", self.claim);
        self.app.claims().push(self.claim.clone());
    }

    /// True with this probability, until the faults end.
    fn misbehaves(&self, probability: f64) -> bool {
        !self.instance.healed.is_stopped() && task_rng().gen_bool(probability)
    }
}

fn to_task_ids(tasks: &Tasks, role: Role) -> Vec<TaskIds> {
    let mut grouped = BTreeMap::<String, Vec<PartitionIndex>>::new();
    for (task, _) in tasks.iter().filter(|(_, held_as)| **held_as == role) {
        grouped.entry(task.topic.to_string()).or_default().push(task.partition);
    }
    let ids = |(subtopology_id, partitions)| TaskIds { subtopology_id, partitions };
    grouped.into_iter().map(ids).collect()
}

fn from_task_ids(ids: &[TaskIds], role: Role) -> Tasks {
    let tasks = ids.iter().flat_map(|ids| {
        let topic = TopicName::from(ids.subtopology_id.as_str());
        ids.partitions
            .iter()
            .map(move |&partition| (Task { topic: topic.clone(), partition }, role))
    });
    tasks.collect()
}
