//! The operations that scenarios use: find nodes by role, partition the network, and wait for
//! conditions.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result};
use client::{Admin, ConfigResource, admin::ConfigChange};
use protocol::{BrokerId, TopicPartition};
use tokio::time::{sleep, timeout};

use super::World;
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    net::NetworkPartition,
};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The time limit of every wait. It suffices for a mostly healthy cluster.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

impl World {
    /// Waits until a partition has a leader, and returns it.
    ///
    /// # Errors
    /// The wait timed out.
    pub(crate) async fn leader(&self, partition: &TopicPartition) -> Result<Machine> {
        self.wait_for("a leader", || self.view.leader_of(partition).is_some()).await?;
        let leader = self.view.leader_of(partition).context("the partition lost its leader")?;
        Ok(self.machine(leader).clone())
    }

    /// The followers of a partition, ordered by id.
    ///
    /// # Errors
    /// The partition does not exist, or the wait for a leader timed out.
    pub(crate) async fn followers(&self, partition: &TopicPartition) -> Result<Vec<Machine>> {
        let leader = self.leader(partition).await?;
        let image = self.view.image();
        let topic = image.topics().get(partition.topic.as_str()).context("no such topic")?;
        let mut replicas =
            topic.partition(partition.partition).context("no such partition")?.replicas.clone();
        replicas.sort();
        replicas.retain(|replica| *replica != leader.id());
        Ok(replicas.into_iter().map(|replica| self.machine(replica).clone()).collect())
    }

    /// A random broker.
    #[must_use]
    pub(crate) fn any_broker(&self) -> Machine {
        let brokers: Vec<_> = self.brokers().collect();
        brokers[task_rng().gen_range(0..brokers.len())].clone()
    }

    /// The machine of the active controller.
    ///
    /// # Errors
    /// No controller is active.
    pub(crate) fn active_controller(&self) -> Result<&Machine> {
        Ok(self.machine(self.view.active_controller().context("no controller is active")?))
    }

    /// Isolates a machine from all nodes and clients, until the result is dropped.
    #[must_use]
    pub(crate) fn isolate(&self, machine: &Machine) -> NetworkPartition {
        self.block_links(machine, true)
    }

    /// Isolates a machine from all other nodes, but not from clients, until the result is dropped.
    #[must_use]
    pub(crate) fn isolate_from_nodes(&self, machine: &Machine) -> NetworkPartition {
        self.block_links(machine, false)
    }

    /// Blocks the links between a machine and `others`, until the result is dropped.
    #[must_use]
    pub(crate) fn isolate_from<'a>(
        &self,
        machine: &Machine,
        others: impl IntoIterator<Item = &'a Machine>,
    ) -> NetworkPartition {
        let own = machine.address();
        let both_ways = |other: &Machine| [(own, other.address()), (other.address(), own)];
        let others: Vec<_> = others.into_iter().collect();
        let ids: Vec<_> = others.iter().map(|other| other.id()).collect();
        self.trace.note(format_args!("node {} is cut off from {ids:?}", machine.id()));
        NetworkPartition::of_links(&self.network, others.into_iter().flat_map(both_ways).collect())
    }

    /// Holds back all data from a machine to the controllers. It arrives when the result is
    /// dropped.
    #[must_use]
    pub(crate) fn mute_towards_controllers(&self, machine: &Machine) -> NetworkPartition {
        let links = self.controllers().map(|other| (machine.address(), other.address()));
        self.trace.note(format_args!("no controller hears node {}", machine.id()));
        NetworkPartition::of_links(&self.network, links.collect())
    }

    /// Holds back all data from a machine to the clients, until the result is dropped.
    #[must_use]
    pub(crate) fn mute_towards_clients(&self, machine: &Machine) -> NetworkPartition {
        self.trace.note(format_args!("no client hears node {}", machine.id()));
        NetworkPartition::of_links(&self.network, vec![(machine.address(), self.clients())])
    }

    /// Cuts the power of all machines at the same instant.
    pub(crate) fn lose_power(&self) {
        for machine in self.machines() {
            machine.lose_power();
        }
    }

    fn block_links(&self, machine: &Machine, from_clients: bool) -> NetworkPartition {
        let own = machine.address();
        let nodes = self.machines().iter().map(Machine::address).filter(|other| *other != own);
        let others = nodes.chain(from_clients.then(|| self.clients()));
        let links = others.flat_map(|other| [(own, other), (other, own)]).collect();
        self.trace.note(format_args!("node {} is isolated", machine.id()));
        NetworkPartition::of_links(&self.network, links)
    }

    /// Waits until a partition has a leader other than `previous`.
    ///
    /// # Errors
    /// The wait timed out.
    pub(crate) async fn wait_for_new_leader(
        &self,
        partition: &TopicPartition,
        previous: BrokerId,
    ) -> Result<Machine> {
        let by_another = || self.view.leader_of(partition).is_some_and(|leader| leader != previous);
        self.wait_for("another leader", by_another).await?;
        self.leader(partition).await
    }

    /// Waits until a partition's ISR has `count` members.
    ///
    /// # Errors
    /// The wait timed out.
    pub(crate) async fn wait_for_isr_size(
        &self,
        partition: &TopicPartition,
        count: usize,
    ) -> Result<()> {
        self.wait_for("the expected ISR size", || self.view.isr_of(partition).len() == count).await
    }

    /// Waits until a broker's high watermark reaches its log end offset. If it then becomes the
    /// only ISR member, it can serve its whole log, although it cannot advance the high watermark
    /// below `min.insync.replicas`.
    ///
    /// # Errors
    /// The wait timed out.
    pub(crate) async fn wait_until_committed_on(
        &self,
        broker: &Machine,
        partition: &TopicPartition,
    ) -> Result<()> {
        let is_caught_up = || self.view.is_committed_on(partition, broker.id());
        self.wait_for("the high watermark to reach the log end", is_caught_up).await
    }

    /// Waits until `machine` leads a partition.
    ///
    /// # Errors
    /// The wait timed out.
    pub(crate) async fn wait_for_leadership(
        &self,
        partition: &TopicPartition,
        machine: &Machine,
    ) -> Result<()> {
        self.wait_for("the expected leader", || {
            self.view.leader_of(partition) == Some(machine.id())
        })
        .await
    }

    /// Waits until all serving brokers have published the metadata that any controller has applied
    /// so far.
    ///
    /// # Errors
    /// The wait timed out.
    pub(crate) async fn wait_for_metadata_propagation(&self) -> Result<()> {
        let index = self.view.applied();
        let is_caught_up =
            |machine: &Machine| self.view.has_published(machine.id(), index) || !machine.serves();
        self.wait_for("metadata propagation", || self.brokers().all(is_caught_up)).await
    }

    /// Sets one key, and waits until the serving brokers know its value.
    pub(crate) async fn set_config(
        &self,
        admin: &Admin,
        resource: ConfigResource,
        key: &str,
        value: &str,
    ) -> Result<()> {
        let changes = BTreeMap::from([(resource, vec![ConfigChange::set(key, value)])]);
        for result in admin.incremental_alter_configs(&changes, false).await?.into_values() {
            result?;
        }
        self.wait_for_metadata_propagation().await
    }

    /// Waits until `condition` holds. `what` describes it in the error.
    ///
    /// # Errors
    /// The wait timed out.
    pub(crate) async fn wait_for(&self, what: &str, condition: impl Fn() -> bool) -> Result<()> {
        let waiting = async {
            while !condition() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(WAIT_TIMEOUT, waiting)
            .await
            .with_context(|| format!("timed out waiting for {what}"))
    }
}
