//! The machines and links of a user's test cluster.

use std::net::IpAddr;

use anyhow::Result;
use protocol::{BrokerId, TopicPartition};

use crate::{
    machine::Machine,
    net::{Network, NetworkPartition},
    world::World,
};

/// The machines and the network of a [`TestCluster`](super::TestCluster), for faults at chosen times.
#[derive(Debug)]
pub struct TestWorld {
    /// The links between all machines and clients.
    pub network: Network,
    world: World,
}

impl TestWorld {
    pub(super) fn new(world: World) -> Self {
        Self { network: world.network.clone(), world }
    }

    /// All machines, in the order of their ids.
    #[must_use]
    pub fn machines(&self) -> &[Machine] {
        self.world.machines()
    }

    /// The machine with this node id.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn machine(&self, id: BrokerId) -> &Machine {
        self.world.machine(id)
    }

    /// The machines with the broker role.
    pub fn brokers(&self) -> impl Iterator<Item = &Machine> {
        self.world.brokers()
    }

    /// The machines with the controller role.
    pub fn controllers(&self) -> impl Iterator<Item = &Machine> {
        self.world.controllers()
    }

    /// Waits until a partition has a leader, and returns its machine.
    ///
    /// # Errors
    /// The wait timed out.
    pub async fn leader(&self, partition: &TopicPartition) -> Result<Machine> {
        self.world.leader(partition).await
    }

    /// The machine of the active controller.
    ///
    /// # Errors
    /// No controller is active.
    pub fn active_controller(&self) -> Result<&Machine> {
        self.world.active_controller()
    }

    /// The address of the host on which all clients and applications run.
    #[must_use]
    pub fn clients(&self) -> IpAddr {
        self.world.clients()
    }

    /// Isolates a machine from all nodes and clients, until the result is dropped.
    #[must_use]
    pub fn isolate(&self, machine: &Machine) -> NetworkPartition {
        self.world.isolate(machine)
    }

    /// Isolates a machine from all other nodes, but not from clients, until the result is dropped.
    #[must_use]
    pub fn isolate_from_nodes(&self, machine: &Machine) -> NetworkPartition {
        self.world.isolate_from_nodes(machine)
    }
}
