//! The configuration of a development cluster's nodes: ids, ports, directories and defaults.

use std::{
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use super::super::{Error, start::console_url};
use crate::config::{BrokerConfig, Sources};

/// The offset of a node's controller port from its broker port.
const CONTROLLER_PORT_OFFSET: u16 = 1000;

/// The offset of a node's admin port from its broker port.
const ADMIN_PORT_OFFSET: u16 = 2000;

/// A larger quorum tolerates more failures, which is of no use on one machine.
const CONTROLLERS_MAX: u16 = 3;

/// The maximum replication factor.
const REPLICAS_MAX: u16 = 3;

/// The nodes' configurations.
#[derive(Debug)]
pub(super) struct Layout {
    nodes: u16,
    dir: PathBuf,
    base_port: u16,
    /// The `--set` settings, which override the defaults.
    sets: Vec<String>,
}

impl Layout {
    pub(super) fn new(
        nodes: u16,
        dir: PathBuf,
        base_port: u16,
        sets: Vec<String>,
    ) -> Result<Self, Error> {
        let last = base_port.checked_add(ADMIN_PORT_OFFSET + nodes - 1);
        if base_port == 0 || last.is_none() || nodes > CONTROLLER_PORT_OFFSET {
            let message = format!(
                "--base-port {base_port}: the cluster's ports must lie between 1 and 65535"
            );
            return Err(Error::Usage(message));
        }
        Ok(Self { nodes, dir, base_port, sets })
    }

    /// Checks that an existing cluster in the directory has the same controllers, because
    /// `ottla dev` does not change the quorum's voters.
    pub(super) fn check_node_count(&self) -> Result<(), Error> {
        let exists = |id: &u16| self.dir.join(format!("node-{id}")).exists();
        // The highest id counts: a node with a lower id may have lost its directory.
        let existing_count = (1..=CONTROLLER_PORT_OFFSET).rev().find(exists).unwrap_or(self.nodes);
        if controller_ids(existing_count) == self.controllers() {
            return Ok(());
        }
        let dir = self.dir.display();
        let message =
            format!("{dir} holds a cluster of {existing_count} nodes, not {}", self.nodes);
        let tip = format!("start it with -n {existing_count}, or start a new cluster with --dir");
        Err(Error::Usage(message).with_tip(tip))
    }

    pub(super) fn ids(&self) -> RangeInclusive<u16> {
        1..=self.nodes
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The bootstrap addresses for clients.
    pub(super) fn bootstrap(&self) -> String {
        let addresses: Vec<_> =
            self.ids().map(|id| format!("127.0.0.1:{}", self.port(id))).collect();
        addresses.join(",")
    }

    /// The nodes' metrics URLs.
    pub(super) fn metrics(&self) -> Vec<String> {
        self.ids().map(|id| format!("http://{}/metrics", self.admin_address(id))).collect()
    }

    /// The URL of the first node's console, unless a `--set` turns it off.
    pub(super) fn console(&self) -> Result<Option<String>, Error> {
        let config = self.config(1)?;
        Ok(config.admin_listener.as_ref().filter(|_| config.console.is_enabled).map(console_url))
    }

    fn admin_address(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.port(id) + ADMIN_PORT_OFFSET)
    }

    fn port(&self, id: u16) -> u16 {
        self.base_port + id - 1
    }

    fn controllers(&self) -> RangeInclusive<u16> {
        controller_ids(self.nodes)
    }

    /// A node's settings, as `--set` arguments.
    pub(super) fn settings(&self, id: u16) -> Vec<String> {
        let replicas = self.nodes.min(REPLICAS_MAX);
        // With three replicas, one may be down, and an acknowledged record is still on two disks.
        let min_isr = if replicas < REPLICAS_MAX { 1 } else { replicas - 1 };
        let port = self.port(id);
        let controller_port = |id| self.port(id) + CONTROLLER_PORT_OFFSET;
        let voters: Vec<_> = self
            .controllers()
            .map(|id| format!("{id}@127.0.0.1:{}", controller_port(id)))
            .collect();
        let (roles, listeners) = if self.controllers().contains(&id) {
            let quorum_port = controller_port(id);
            (
                "broker,controller",
                format!("PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{quorum_port}"),
            )
        } else {
            ("broker", format!("PLAINTEXT://127.0.0.1:{port}"))
        };
        let mut settings = vec![
            format!("node.id={id}"),
            format!("process.roles={roles}"),
            format!("listeners={listeners}"),
            format!("ottla.admin.listener={}", self.admin_address(id)),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.voters={}", voters.join(",")),
            format!("log.dirs={}", self.dir.join(format!("node-{id}")).display()),
            format!("default.replication.factor={replicas}"),
            format!("min.insync.replicas={min_isr}"),
            format!("offsets.topic.replication.factor={replicas}"),
            format!("transaction.state.log.replication.factor={replicas}"),
            format!("transaction.state.log.min.isr={min_isr}"),
            "ottla.balancer.enable=true".to_owned(),
        ];
        settings.extend(self.sets.iter().cloned());
        settings
    }

    /// The configuration that a node's process will load.
    pub(super) fn config(&self, id: u16) -> Result<BrokerConfig, Error> {
        let sources = Sources { sets: self.settings(id), ..Sources::default() };
        Ok(BrokerConfig::load(&sources)?.config)
    }
}

/// The controller ids: the first node, or the first three, so that the quorum's size is odd.
fn controller_ids(nodes: u16) -> RangeInclusive<u16> {
    if nodes < CONTROLLERS_MAX { 1..=1 } else { 1..=CONTROLLERS_MAX }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(nodes: u16) -> Layout {
        Layout::new(nodes, PathBuf::from("dir"), 9092, Vec::new()).unwrap()
    }

    #[test]
    fn three_nodes_default_to_replication_factor_three() {
        let three = layout(3);
        assert_eq!(three.bootstrap(), "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094");
        assert_eq!(three.console().unwrap().unwrap(), "http://127.0.0.1:11092/");
        for id in three.ids() {
            let config = three.config(id).unwrap();
            assert!(config.roles.broker && config.roles.controller);
            assert_eq!(config.quorum.voters.len(), 3);
            assert_eq!(config.default_replication_factor, 3);
            let admin_port = config.admin_listener.unwrap().port;
            assert_eq!(admin_port, 11_091 + id);
            assert_eq!(config.log_dirs, [PathBuf::from(format!("dir/node-{id}"))]);
        }
    }

    #[test]
    fn quorum_size_is_always_odd() {
        for (nodes, controllers) in [(1, 1), (2, 1), (3, 3), (4, 3), (9, 3)] {
            let layout = layout(nodes);
            let configs: Vec<_> = layout.ids().map(|id| layout.config(id).unwrap()).collect();
            let is_controller = |config: &&BrokerConfig| config.roles.controller;
            assert_eq!(configs.iter().filter(is_controller).count(), controllers);
        }
    }

    #[test]
    fn out_of_range_ports_are_rejected() {
        let refused = |port| Layout::new(3, PathBuf::from("dir"), port, Vec::new()).is_err();
        assert!(refused(0) && refused(65_000) && refused(63_534));
        assert!(!refused(63_533));
    }
}
