//! The configuration of a development cluster's nodes: ids, ports, directories and defaults.

use std::{
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use protocol::Secret;

use super::{
    super::{Error, start::console_url},
    credentials::{AUTHORITY_FILE, Credentials, KEY_STORE_FILE, NODE_SUBJECT, USER},
};
use crate::config::{BrokerConfig, Sources};

/// The offset of a node's controller port from its broker port.
const CONTROLLER_PORT_OFFSET: u16 = 1000;

/// The offset of a node's admin port from its broker port.
const ADMIN_PORT_OFFSET: u16 = 2000;

/// The offset of a secure cluster's inter-broker port from its broker port.
const INTERNAL_PORT_OFFSET: u16 = 3000;

/// The variable of the key that lists the users of PLAIN.
const PLAIN_USERS_VARIABLE: &str = "OTTLA_LISTENER_NAME_CLIENTS_PLAIN_SASL_JAAS_CONFIG";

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
    /// Present with `--secure`.
    credentials: Option<Credentials>,
}

impl Layout {
    pub(super) fn new(
        nodes: u16,
        dir: PathBuf,
        base_port: u16,
        sets: Vec<String>,
    ) -> Result<Self, Error> {
        let layout = Self { nodes, dir, base_port, sets, credentials: None };
        layout.check_ports(ADMIN_PORT_OFFSET)?;
        Ok(layout)
    }

    fn check_ports(&self, highest_offset: u16) -> Result<(), Error> {
        let Self { nodes, base_port, .. } = *self;
        let last = base_port.checked_add(highest_offset + nodes - 1);
        if base_port == 0 || last.is_none() || nodes > CONTROLLER_PORT_OFFSET {
            let message = format!(
                "--base-port {base_port}: the cluster's ports must lie between 1 and 65535"
            );
            return Err(Error::Usage(message));
        }
        Ok(())
    }

    /// Loads or creates the credentials of a secure cluster. An existing cluster keeps its mode:
    /// a secure one must not lose its protection to a forgotten flag, and any other has no user.
    pub(super) fn set_secure(&mut self, is_secure: bool) -> Result<(), Error> {
        let refuse = |state: &str, remedy: &str| {
            let message = format!("the cluster in {} was created {state}", self.dir.display());
            let tip = format!("start it {remedy}, or start a new cluster with --dir");
            Err(Error::Usage(message).with_tip(tip))
        };
        match (is_secure, Credentials::exist(&self.dir)) {
            (false, false) => Ok(()),
            (false, true) => refuse("with TLS and ACLs", "with --secure"),
            (true, false) if self.existing_count().is_some() => {
                refuse("without --secure", "without that flag")
            }
            (true, _) => {
                self.check_ports(INTERNAL_PORT_OFFSET)?;
                self.credentials = Some(Credentials::open(&self.dir)?);
                Ok(())
            }
        }
    }

    pub(super) fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }

    /// The highest id counts: a node with a lower id may have lost its directory.
    fn existing_count(&self) -> Option<u16> {
        (1..=CONTROLLER_PORT_OFFSET).rev().find(|id| self.dir.join(format!("node-{id}")).exists())
    }

    /// Checks that an existing cluster in the directory has the same controllers, because
    /// `ottla dev` does not change the quorum's voters.
    pub(super) fn check_node_count(&self) -> Result<(), Error> {
        let existing_count = self.existing_count().unwrap_or(self.nodes);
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
        let scheme = if self.credentials.is_some() { "https" } else { "http" };
        self.ids().map(|id| format!("{scheme}://{}/metrics", self.admin_address(id))).collect()
    }

    /// The URL of the first node's console, unless a `--set` turns it off.
    pub(super) fn console(&self) -> Result<Option<String>, Error> {
        let config = self.config(1)?;
        let admin = config.admin_listener.as_ref().filter(|_| config.console.is_enabled);
        Ok(admin.map(|admin| console_url(&config, admin)))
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
        let listeners = match self.credentials {
            Some(_) => {
                let internal_port = port + INTERNAL_PORT_OFFSET;
                format!("CLIENTS://127.0.0.1:{port},INTERNAL://127.0.0.1:{internal_port}")
            }
            None => format!("PLAINTEXT://127.0.0.1:{port}"),
        };
        let (roles, listeners) = if self.controllers().contains(&id) {
            let quorum_port = controller_port(id);
            ("broker,controller", format!("{listeners},CONTROLLER://127.0.0.1:{quorum_port}"))
        } else {
            ("broker", listeners)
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
        settings.extend(self.credentials.iter().flat_map(security_settings));
        settings.extend(self.sets.iter().cloned());
        settings
    }

    /// The settings that hold a secret, as environment variables. Other users of the machine can
    /// read a process's arguments, but not its environment.
    pub(super) fn environment(&self) -> Vec<(&'static str, Secret<String>)> {
        let plain_users = |credentials: &Credentials| {
            let entry = format!(
                "org.apache.kafka.common.security.plain.PlainLoginModule required \
                 user_{USER}=\"{}\";",
                credentials.password.expose()
            );
            (PLAIN_USERS_VARIABLE, Secret::new(entry))
        };
        self.credentials.iter().map(plain_users).collect()
    }

    /// The configuration that a node's process will load, and the user with which a secure cluster
    /// is formatted.
    pub(super) fn config(&self, id: u16) -> Result<BrokerConfig, Error> {
        let user = self.credentials.as_ref().map(|credentials| {
            let password = credentials.password.expose();
            format!("ottla.scram.initial.users=SCRAM-SHA-512=[name={USER},password={password}]")
        });
        let sets = user.into_iter().chain(self.settings(id)).collect();
        let environment = self.environment().into_iter();
        let environment =
            environment.map(|(name, value)| (name.to_owned(), value.expose().clone())).collect();
        let sources = Sources { environment, sets, ..Sources::default() };
        Ok(BrokerConfig::load(&sources)?.config)
    }
}

/// Clients log in with SCRAM or PLAIN, and nodes use mutual TLS. These settings become command-line
/// arguments, so they hold no secret.
fn security_settings(credentials: &Credentials) -> Vec<String> {
    let fixed = [
        "listener.security.protocol.map=CLIENTS:SASL_SSL,INTERNAL:SSL,CONTROLLER:SSL",
        "inter.broker.listener.name=INTERNAL",
        "ottla.admin.security.protocol=SSL",
        "ssl.keystore.type=PEM",
        "ssl.truststore.type=PEM",
        "listener.name.internal.ssl.client.auth=required",
        "listener.name.controller.ssl.client.auth=required",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ];
    let own = [
        format!("ssl.keystore.location={}", credentials.path(KEY_STORE_FILE).display()),
        format!("ssl.truststore.location={}", credentials.path(AUTHORITY_FILE).display()),
        format!("super.users=User:{NODE_SUBJECT};User:{USER}"),
    ];
    fixed.map(str::to_owned).into_iter().chain(own).collect()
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
