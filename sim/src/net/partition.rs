//! A network partition that lasts until it is dropped.

use std::net::IpAddr;

use super::Network;

/// A set of blocked links and ports. Dropping it unblocks them, so an aborted task leaves none blocked.
#[derive(Debug)]
pub struct NetworkPartition {
    network: Network,
    pub(crate) links: Vec<(IpAddr, IpAddr)>,
    pub(crate) ports: Vec<(IpAddr, u16)>,
}

impl NetworkPartition {
    /// Blocks each link in the direction `(from, to)`.
    #[must_use]
    pub(crate) fn of_links(network: &Network, links: Vec<(IpAddr, IpAddr)>) -> Self {
        for (from, to) in &links {
            network.block_one_way(*from, *to);
        }
        Self { network: network.clone(), links, ports: Vec::new() }
    }

    /// Blocks the traffic from each address to the given port of every machine.
    #[must_use]
    pub(crate) fn of_ports(network: &Network, ports: Vec<(IpAddr, u16)>) -> Self {
        for (from, port) in &ports {
            network.block_port(*from, *port);
        }
        Self { network: network.clone(), links: Vec::new(), ports }
    }
}

impl Drop for NetworkPartition {
    fn drop(&mut self) {
        for (from, to) in &self.links {
            self.network.unblock_one_way(*from, *to);
        }
        for (from, port) in &self.ports {
            self.network.unblock_port(*from, *port);
        }
    }
}
