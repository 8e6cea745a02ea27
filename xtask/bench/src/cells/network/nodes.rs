//! One controller on the bridge, and brokers that each have a namespace with a limited link.

use crate::namespaces::{BRIDGE_ADDRESS, Namespace};
use anyhow::Result;
use client::Endpoint;
use std::path::Path;
use testkit::{Cluster, Layout, Role};

const CONTROLLER_ID: u16 = 100;

#[derive(Debug)]
pub(super) struct Nodes {
    cluster: Cluster,
    link_bytes_per_second: u64,
    /// By broker id, from 1.
    namespaces: Vec<Namespace>,
}

impl Nodes {
    /// Starts the controller, with its data in a new subdirectory of `directory`.
    pub(super) fn start(
        program: &Path,
        directory: &Path,
        link_bytes_per_second: u64,
        settings: Vec<String>,
    ) -> Result<Self> {
        let mut layout = Layout::new(program, directory, 0).with(settings);
        layout.first_port = Some(9092);
        layout.roles.insert(CONTROLLER_ID, Role::Controller);
        layout.hosts.insert(CONTROLLER_ID, BRIDGE_ADDRESS.into());
        Ok(Self {
            cluster: Cluster::launch(layout)?,
            link_bytes_per_second,
            namespaces: Vec::new(),
        })
    }

    /// Starts brokers until there are `count`, without waiting for them.
    pub(super) fn grow_to(&mut self, count: u8) -> Result<()> {
        for id in u8::try_from(self.namespaces.len())? + 1..=count {
            let namespace = Namespace::create(id, self.link_bytes_per_second)?;
            self.cluster.set_host(id.into(), namespace.address.into());
            self.cluster.add(id.into(), Role::Broker)?;
            self.cluster.format_node(id.into())?;
            let node = self.cluster.node_mut(id.into());
            node.wrapper = namespace.wrapper();
            node.spawn()?;
            self.namespaces.push(namespace);
        }
        Ok(())
    }

    pub(super) fn endpoints(&self) -> Vec<Endpoint> {
        let brokers = self.cluster.nodes().filter(|node| node.role.is_broker());
        let addresses = brokers.map(testkit::Node::bootstrap);
        addresses.map(|at| Endpoint { host: at.ip().to_string(), port: at.port() }).collect()
    }
}
