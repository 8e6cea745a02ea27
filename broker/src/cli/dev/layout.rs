//! The layout of a development cluster: its nodes, ports and settings.
#![allow(clippy::disallowed_methods)] // This code is not simulated.

use std::path::Path;

use testkit::{Layout, Listener, Node, Properties, Role, supervisor::NODES_MAX};

use base::config::{BrokerConfig, ConfigError, Sources, remote_storage::OPTION_PREFIX};

use super::{
    super::Error,
    Dev,
    credentials::{AUTHORITY_FILE, Credentials, KEY_STORE_FILE, NODE_SUBJECT, USER},
    failed, tiered,
};

const NODES_DEFAULT: u16 = 3;

/// The keys whose values hold the user's password.
const PLAIN_USERS_KEY: &str = "listener.name.clients.plain.sasl.jaas.config";
const SCRAM_USERS_KEY: &str = "ottla.scram.initial.users";

/// A test should not wait for further members, for a hundred partitions to be created, or for the disk.
const EPHEMERAL_SETTINGS: [&str; 6] = [
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "ottla.log.dir.free.bytes.min=0",
    "ottla.log.dirs.ephemeral=true",
    "ottla.log.sync.enable=false",
];

/// The layout for these flags and for the cluster that `dir` may hold, and a secure one's credentials.
pub(super) fn of(flags: &Dev, dir: &Path) -> Result<(Layout, Option<Credentials>), Error> {
    if let Some(set) = flags.sets.iter().find(|set| !set.contains('=')) {
        return Err(ConfigError::NoValue(set.clone()).into());
    }
    let program = std::env::current_exe().map_err(Error::Process)?;
    // The properties files must work from any directory.
    let absolute = std::path::absolute(dir).map_err(failed)?;
    let existing = Existing::find(dir);
    let nodes = flags.nodes.max(existing.map(|it| it.nodes)).unwrap_or(NODES_DEFAULT);
    let mut layout = Layout::new(program, &absolute, nodes);
    if let Some(existing) = existing {
        existing.check_node_count(flags.nodes, dir)?;
        for (id, role) in &mut layout.roles {
            *role = if *id <= existing.controllers { Role::Combined } else { Role::Broker };
        }
    }
    layout.first_port = Some(flags.base_port).filter(|port| *port != 0 && !flags.ephemeral);
    layout.has_admin_ports = true;
    layout.has_registry = true;
    layout.has_internal_listener = flags.secure;
    layout.is_proxied = flags.has_faults();
    check_ports(&layout, nodes)?;
    let credentials = credentials(flags.secure, dir, existing.is_some())?;
    layout.settings =
        Properties::of(["ottla.balancer.enable=true", "ottla.console.actions.access=loopback"]);
    layout.settings.extend(EPHEMERAL_SETTINGS.iter().filter(|_| flags.ephemeral));
    layout.settings.extend(credentials.iter().flat_map(security_settings));
    layout.settings.extend(tiered::settings(flags.tiered, &absolute));
    Ok((layout.with(&flags.sets), credentials))
}

/// The configuration that a node's process will load.
pub(super) fn config(node: &Node) -> Result<BrokerConfig, Error> {
    let sources = Sources { sets: node.properties.lines().collect(), ..Sources::default() };
    Ok(BrokerConfig::load(&sources)?.config)
}

/// Whether a `key=value` line holds the user's password, or an option of the object store.
pub(super) fn is_secret(line: &str) -> bool {
    let key = line.split_once('=').map_or(line, |(key, _)| key);
    [PLAIN_USERS_KEY, SCRAM_USERS_KEY].contains(&key) || key.starts_with(OPTION_PREFIX)
}

/// The cluster in a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Existing {
    nodes: u16,
    controllers: u16,
}

impl Existing {
    fn find(dir: &Path) -> Option<Self> {
        // The highest id counts: a node with a lower id may have lost its directory.
        let nodes = (1..=NODES_MAX).rev().find(|id| dir.join(format!("node-{id}")).exists())?;
        // Without the file, which 0.1.0 did not write, no node was added to a running cluster.
        let file = std::fs::read_to_string(dir.join("node-1.properties")).unwrap_or_default();
        let voters = Properties::of(file.lines()).remove("controller.quorum.voters");
        let listed = voters.and_then(|voters| u16::try_from(voters.split(',').count()).ok());
        let controllers = listed.unwrap_or_else(|| controllers_of(nodes));
        Some(Self { nodes: nodes.max(controllers), controllers })
    }

    /// `ottla dev` does not change the quorum's voters, so it refuses a count that has others.
    fn check_node_count(self, wanted: Option<u16>, dir: &Path) -> Result<(), Error> {
        let Self { nodes, controllers } = self;
        let Some(wanted) = wanted.filter(|it| *it != nodes && controllers_of(*it) != controllers)
        else {
            return Ok(());
        };
        let message = format!("{} holds a cluster of {nodes} nodes, not {wanted}", dir.display());
        let tip = format!("start it with -n {nodes}, or start a new cluster with --dir");
        Err(Error::Usage(message).with_tip(tip))
    }
}

fn controllers_of(nodes: u16) -> u16 {
    Layout::new("", Path::new(""), nodes).voters().pop().expect("a cluster has a controller")
}

fn check_ports(layout: &Layout, nodes: u16) -> Result<(), Error> {
    let highest = if layout.has_internal_listener { Listener::Internal } else { Listener::Admin };
    match layout.first_port {
        Some(port) if port.checked_add(highest.port_offset() + nodes - 1).is_none() => {
            Err(Error::Usage(format!(
                "--base-port {port}: the cluster's ports must lie between 1 and 65535"
            )))
        }
        _ => Ok(()),
    }
}

/// Loads or creates the credentials of a secure cluster. An existing cluster keeps its mode: a
/// secure one must not lose its protection to a forgotten flag, and any other has no user.
fn credentials(is_secure: bool, dir: &Path, has_nodes: bool) -> Result<Option<Credentials>, Error> {
    let refuse = |state: &str, remedy: &str| {
        let message = format!("the cluster in {} was created {state}", dir.display());
        let tip = format!("start it {remedy}, or start a new cluster with --dir");
        Err(Error::Usage(message).with_tip(tip))
    };
    match (is_secure, Credentials::exist(dir)) {
        (false, false) => Ok(None),
        (false, true) => refuse("with TLS and ACLs", "with --secure"),
        (true, false) if has_nodes => refuse("without --secure", "without that flag"),
        (true, _) => Credentials::open(dir).map(Some),
    }
}

/// Clients log in with SCRAM or PLAIN, and nodes use mutual TLS.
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
    let password = credentials.password.expose();
    let plain_module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let own = [
        format!("ssl.keystore.location={}", credentials.path(KEY_STORE_FILE).display()),
        format!("ssl.truststore.location={}", credentials.path(AUTHORITY_FILE).display()),
        format!("super.users=User:{NODE_SUBJECT};User:{USER}"),
        format!("{PLAIN_USERS_KEY}={plain_module} required user_{USER}=\"{password}\";"),
        format!("{SCRAM_USERS_KEY}=SCRAM-SHA-512=[name={USER},password={password}]"),
    ];
    fixed.map(str::to_owned).into_iter().chain(own).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use testkit::Cluster;

    use super::*;

    fn layout(dir: &Path, line: &str) -> Result<Layout, Error> {
        #[derive(Parser)]
        struct Flags {
            #[command(flatten)]
            dev: Dev,
        }
        let words = ["dev"].into_iter().chain(line.split_whitespace());
        Ok(of(&Flags::parse_from(words).dev, dir)?.0)
    }

    #[test]
    fn three_nodes_are_voters_and_state_no_replication_factor() {
        let three = Cluster::new(layout(Path::new("/dir"), "").unwrap()).unwrap();
        assert_eq!(three.bootstrap(), "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094");
        for node in three.nodes() {
            let config = config(node).unwrap();
            assert!(config.roles.broker && config.roles.controller);
            assert_eq!(config.quorum.voters.len(), 3);
            assert_eq!(node.properties.get("default.replication.factor"), None);
            assert_eq!(config.admin_listener.unwrap().port, 11_091 + node.id);
            assert_eq!(config.log_dirs, [Path::new(&format!("/dir/node-{}", node.id))]);
        }
    }

    #[test]
    fn out_of_range_ports_are_rejected() {
        let refused = |port| layout(Path::new("/dir"), &format!("--base-port {port}")).is_err();
        assert!(refused(65_000) && refused(63_534));
        assert!(!refused(63_533) && !refused(0));
    }

    #[test]
    fn directory_is_resumed_with_all_its_nodes_and_its_controllers() {
        let dir = tempfile::tempdir().unwrap();
        let size =
            |line| layout(dir.path(), line).map(|it| (it.roles.len(), it.voters().len())).ok();
        std::fs::create_dir(dir.path().join("node-5")).unwrap();
        assert_eq!(
            ["", "-n 3", "-n 6", "-n 1"].map(size),
            [Some((5, 3)), Some((5, 3)), Some((6, 3)), None]
        );

        // A single node, to which four were added on request.
        let voters = "controller.quorum.voters=1@127.0.0.1:10092";
        std::fs::write(dir.path().join("node-1.properties"), voters).unwrap();
        assert_eq!(
            ["", "-n 1", "-n 5", "-n 6"].map(size),
            [Some((5, 1)), Some((5, 1)), Some((5, 1)), None]
        );
    }
}
