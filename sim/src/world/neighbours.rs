//! More clusters in one run, such as the source of a mirror.

use std::fs;

use anyhow::Result;
use madsim::runtime::Handle;
use protocol::BrokerId;

use super::{World, static_config_and_voters};
use crate::{
    cluster_spec::{BROKER_PORT, ClusterSpec},
    format::{CLUSTER_ID, NEIGHBOUR_CLUSTER_IDS},
    net::Network,
};

/// The difference between the node ids of consecutive clusters. A node's address follows from its id.
const ID_STEP: i32 = 20;

impl World {
    /// Creates the first (0) or second (1) other cluster, with no node running. It shares this one's network,
    /// clients, history and schedule. It has an observer of its own, whose violations fail the run too.
    pub(crate) fn neighbour(&self, number: u8, mut spec: ClusterSpec) -> Result<Self> {
        for node in &mut spec.nodes {
            node.id = BrokerId(node.id.0 + ID_STEP * i32::from(number + 1));
        }
        let cluster_id = NEIGHBOUR_CLUSTER_IDS[usize::from(number)];
        let (static_config, voters) = static_config_and_voters(&spec)?;
        let observer = self.observer.of_neighbour(cluster_id, static_config, voters);
        let world = Self::on(&self.network, &self.directory, spec, &self.trace, observer)?;
        let (history, scheduler) = (self.history.clone(), self.scheduler.clone());
        Ok(Self { history, scheduler, is_blind: self.is_blind, ..world })
    }

    /// Creates a newly formatted cluster with the id of the run's first, on a network of its own, and with no node
    /// running. It shares the schedule, and its observer's violations fail the run. Its client history is not checked.
    ///
    /// A node's entropy follows from its id, so two lives that share a bucket need different `id_step`s.
    pub(crate) fn new_life(&self, name: &str, id_step: i32, mut spec: ClusterSpec) -> Result<Self> {
        for node in &mut spec.nodes {
            node.id = BrokerId(node.id.0 + id_step);
        }
        let directory = self.directory.join(name);
        fs::create_dir(&directory)?;

        let (static_config, voters) = static_config_and_voters(&spec)?;
        let observer = self.observer.of_neighbour(CLUSTER_ID, static_config, voters);
        let network = Network::new(Handle::current().create_node().name("network").build());
        let world = Self::on(&network, &directory, spec, &self.trace, observer)?;
        Ok(Self { scheduler: self.scheduler.clone(), ..world })
    }

    /// The value of `bootstrap.servers` for this cluster.
    pub(crate) fn bootstrap_servers(&self) -> String {
        let servers = self.brokers().map(|broker| format!("{}:{BROKER_PORT}", broker.address()));
        servers.collect::<Vec<_>>().join(",")
    }
}
