//! The operations during a lasting fault. They run one at a time. A restart and the creation of a topic must succeed
//! where the fault allows that; any other request may fail.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

use anyhow::{Context, Result};
use client::{
    Admin, Cluster, ConfigResource, NewTopic,
    admin::{ConfigChange, Election, ReassignmentOptions, ReassignmentTargets},
};
use protocol::{BrokerId, TopicName};
use tokio::time::{sleep, timeout};

use super::{
    OLD_TOPIC, TOPIC_PREFIX,
    faults::{Outage, Promise},
    progress::expect_success,
};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::{TEARDOWN_DELAY, restart::stop_or_kill},
    property::PROGRESS_UNDER_FAULT,
    scenario::checks::as_violation,
    workload::{Flush, create, small_topic, tiered_topics::tiered_if_possible},
    world::World,
};

/// How long the operator waits for a request that may fail.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

const REPLICATION_FACTOR: usize = 3;
const MIN_ISR: usize = 2;
const NEW_PARTITIONS: usize = 2;

/// Every third write rolls a segment.
const SEGMENT_BYTES: &str = "1000";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    CreateTopic,
    /// Deletes the latest new topic.
    DeleteTopic,
    /// Changes a setting of the old topic.
    Configure,
    /// Moves or reorders the replicas of the old topic, and elects the preferred leaders.
    Reassign,
    /// Resets a node's connections to all others.
    Reconnect,
    /// Stops or kills a healthy node, and starts it.
    Restart,
}

impl Operation {
    /// An operation that the cluster must withstand.
    pub(super) fn draw(promise: Promise) -> Self {
        let mut operations = vec![Self::CreateTopic, Self::DeleteTopic, Self::Configure];
        match promise {
            Promise::Everything => {
                operations.extend([Self::Reassign, Self::Reconnect, Self::Restart]);
            }
            Promise::RunningNodes => operations.extend([Self::Reassign, Self::Reconnect]),
            Promise::CurrentLeadersAndGroups | Promise::CurrentLeaders => {
                operations.push(Self::Reconnect);
            }
            Promise::OpenConnections => {}
        }
        operations[task_rng().gen_range(0..operations.len())]
    }
}

/// It has a client of its own, because a request that waits for the quorum holds up its connection.
pub(super) struct Operator<'a> {
    world: &'a World,
    cluster: Cluster,
    flush: Flush,
    /// The brokers that were active before the fault.
    brokers: Vec<BrokerId>,
    topics_created: u32,
}

impl<'a> Operator<'a> {
    pub(super) async fn new(world: &'a World, flush: Flush) -> Result<Self> {
        let ids = world.brokers().map(Machine::id);
        let brokers = ids.filter(|id| world.view.active_broker_epoch(*id).is_some()).collect();
        Ok(Self { world, cluster: world.client().await?, flush, brokers, topics_created: 0 })
    }

    pub(super) async fn create_old_topic(&self) -> Result<()> {
        let topic = self.topic(OLD_TOPIC, &self.brokers, self.brokers.len());
        create(&self.cluster, topic).await.map(drop)
    }

    /// Creates two topics with few replicas, so that the loss of any broker stops some partitions.
    pub(super) async fn create_fragile_topics(&self) -> Result<()> {
        let brokers = &self.brokers;
        let sparse_factor: usize = task_rng().gen_range(1..=2);

        for (suffix, factor, min_isr) in [("strict", 2, 2), ("sparse", sparse_factor, 1)] {
            let name = format!("{TOPIC_PREFIX}{suffix}");
            let topic = self.topic_with(&name, brokers, brokers.len(), factor, min_isr);
            create(&self.cluster, topic).await?;
        }
        Ok(())
    }

    /// Connects to a healthy broker, if a node is impaired. Otherwise the client keeps its broker, which has a
    /// connection to the controller.
    pub(super) async fn avoid_impaired_node(&mut self, outage: &Outage) -> Result<()> {
        let healthy = self.brokers.iter().copied().find(|id| outage.spares(*id));
        if let Some(id) = healthy.filter(|_| outage.impaired.is_some()) {
            self.cluster = self.world.client_of(self.world.machine(id)).await?;
        }
        Ok(())
    }

    pub(super) async fn run(&mut self, operation: Operation, outage: &Outage) -> Result<()> {
        self.world.trace.note(format_args!("operator: {operation:?}"));
        match operation {
            Operation::CreateTopic => self.create_topic(outage).await?,
            Operation::DeleteTopic => self.delete_topic().await,
            Operation::Configure => self.configure().await,
            Operation::Reassign => self.reassign().await,
            Operation::Reconnect => self.reconnect(),
            Operation::Restart => self.restart(outage).await?,
        }
        Ok(())
    }

    async fn create_topic(&mut self, outage: &Outage) -> Result<()> {
        self.topics_created += 1;
        let name = self.latest_topic();

        let mut brokers = self.brokers.clone();
        brokers.shuffle(&mut task_rng());
        if task_rng().gen_bool(0.5) && brokers.len() > 1 {
            brokers.retain(|id| outage.spares(*id));
        }
        let topic = self.topic(&name, &brokers, NEW_PARTITIONS);

        let cluster = &self.cluster;
        if outage.promise.covers_new_topics() && brokers.iter().all(|id| outage.spares(*id)) {
            let creation = async || create(cluster, topic.clone()).await.map(drop);
            return expect_success(self.world, &format!("creating {name}"), creation).await;
        }
        attempt(create(cluster, topic)).await;
        Ok(())
    }

    async fn delete_topic(&self) {
        let topics = [TopicName::from(self.latest_topic().as_str())];
        attempt(self.admin().delete_topics(&topics)).await;
    }

    async fn configure(&self) {
        let bytes: u32 = task_rng().gen_range(100..1_000);
        let change = ConfigChange::set("index.interval.bytes", bytes.to_string());
        let changes = BTreeMap::from([(ConfigResource::Topic(OLD_TOPIC.into()), vec![change])]);
        attempt(self.admin().incremental_alter_configs(&changes, false)).await;
    }

    /// A target may have the impaired broker. That move never ends, and the original replicas must go on.
    async fn reassign(&self) {
        let mut targets = ReassignmentTargets::new();
        for (at, _) in self.world.view.partitions() {
            if at.topic.as_str() == OLD_TOPIC && task_rng().gen_bool(0.5) {
                let mut replicas = self.brokers.clone();
                replicas.shuffle(&mut task_rng());
                replicas.truncate(REPLICATION_FACTOR);
                targets.insert(at, Some(replicas));
            }
        }

        let admin = self.admin();
        attempt(admin.alter_partition_reassignments(&targets, ReassignmentOptions::default()))
            .await;
        attempt(admin.elect_leaders(Election::Preferred, None)).await;
    }

    fn reconnect(&self) {
        let nodes = self.world.machines();
        let node = &nodes[task_rng().gen_range(0..nodes.len())];
        for other in nodes.iter().filter(|other| other.id() != node.id()) {
            self.world.network.reset(node.address(), other.address());
        }
    }

    async fn restart(&self, outage: &Outage) -> Result<()> {
        let healthy: Vec<_> =
            self.world.machines().iter().filter(|node| outage.spares(node.id())).collect();
        let node = *healthy.choose(&mut task_rng()).context("no node is healthy")?;

        if task_rng().gen_bool(0.5) {
            stop_or_kill(node).await;
        } else {
            node.kill();
        }

        sleep(TEARDOWN_DELAY).await;
        node.start();
        let started = node.wait_until_serving().await;
        as_violation(PROGRESS_UNDER_FAULT, started.with_context(|| format!("node {}", node.id())))
    }

    /// A topic whose partitions the brokers lead in turn. No write succeeds without a follower, if it has one.
    fn topic(&self, name: &str, brokers: &[BrokerId], partitions: usize) -> NewTopic {
        self.topic_with(name, brokers, partitions, REPLICATION_FACTOR, MIN_ISR)
    }

    fn topic_with(
        &self,
        name: &str,
        brokers: &[BrokerId],
        partitions: usize,
        factor: usize,
        min_isr: usize,
    ) -> NewTopic {
        let count = brokers.len().min(factor);
        let replicas = |index: usize| -> Vec<BrokerId> {
            brokers.iter().copied().cycle().skip(index).take(count).collect()
        };

        let topic = small_topic(name, 1, self.flush)
            .partitions(None)
            .assignments((0..partitions).map(replicas))
            .config("internal.segment.bytes", SEGMENT_BYTES)
            .config("min.insync.replicas", count.min(min_isr).to_string());
        tiered_if_possible(self.world, topic)
    }

    fn latest_topic(&self) -> String {
        format!("{TOPIC_PREFIX}new-{}", self.topics_created)
    }

    fn admin(&self) -> Admin {
        Admin::new(self.cluster.clone())
    }
}

/// Sends a request on whose outcome no check depends.
async fn attempt<T: Debug>(request: impl Future<Output = T>) {
    let outcome = timeout(REQUEST_TIMEOUT, Box::pin(request)).await;
    tracing::debug!(target: "sim", "operator: {outcome:?}");
}
