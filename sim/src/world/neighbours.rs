//! More clusters on the same network, such as the source of a mirror.

use anyhow::Result;
use protocol::BrokerId;

use super::{World, static_config_and_voters};
use crate::{
    cluster_spec::{BROKER_PORT, ClusterSpec},
    format::NEIGHBOUR_CLUSTER_IDS,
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

    /// The value of `bootstrap.servers` for this cluster.
    pub(crate) fn bootstrap_servers(&self) -> String {
        let servers = self.brokers().map(|broker| format!("{}:{BROKER_PORT}", broker.address()));
        servers.collect::<Vec<_>>().join(",")
    }
}
