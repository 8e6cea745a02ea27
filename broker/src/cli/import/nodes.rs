//! The nodes of the new cluster, from one configuration each.

use std::{collections::BTreeMap, io, path::PathBuf};

use base::{
    config::{BrokerConfig, ClusterId, Loaded},
    runtime::Env,
    security::initial_credential,
};
use clap::Args;
use controller::{Format, VoterEndpoint, VoterKey, format::format_with_records};
use import::{Cluster, Layout, Node};
use metadata::replication::FULL_REPLICATION_FACTOR;
use protocol::BrokerId;
use tracing::warn;

use crate::{
    cli::{Error, Process, configuration::Configuration},
    node::identity::store_path,
};

/// The flags that describe the new cluster.
#[derive(Debug, Args)]
pub(super) struct Nodes {
    /// The server.properties of a new node. Repeat it for every node, also for those on other
    /// machines. Without it, the cluster is a single node with its data in ./data.
    #[arg(long, short, value_name = "FILE")]
    pub(super) config: Vec<PathBuf>,
    /// Set a key on all nodes, overriding the files and the environment. May be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = crate::cli::configuration::without_units)]
    sets: Vec<String>,
    /// Write only this node's directories. May be repeated. Run the same command for the other
    /// nodes on their machines.
    #[arg(long = "node", value_name = "ID")]
    local: Vec<i32>,
    /// The new cluster's id. By default it is derived from the data and the nodes.
    #[arg(long, short = 't', value_name = "ID")]
    cluster_id: Option<String>,
    /// The replication factor of all imported topics. By default each keeps its own, up to the
    /// number of brokers.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
}

/// The configuration of each node.
pub(super) type Configs = BTreeMap<BrokerId, BrokerConfig>;

impl Nodes {
    pub(super) fn load(&self, process: &Process) -> Result<(Cluster, Configs), Error> {
        let mut configs = Vec::new();
        let files = self.config.iter().cloned().map(Some);
        for config in files.chain(self.config.is_empty().then_some(None)) {
            let configuration = Configuration { config, sets: self.sets.clone(), strict: false };
            let Loaded { config, warnings } =
                configuration.load_with(process, base::config::Logins::Optional)?;
            warnings.iter().for_each(|warning| warn!("{warning}"));
            configs.push(config);
        }
        configs.sort_by_key(|config| config.node_id);
        check_quorum(&configs).map_err(Error::Usage)?;
        if let Some(id) = self.local.iter().find(|id| configs.iter().all(|it| it.node_id.0 != **id))
        {
            return Err(Error::Usage(format!("--node {id}: no --config has that node.id")));
        }
        let from_environment = configs[0].cluster_id.as_ref().map(|given| given.id.clone());
        let id = self.cluster_id.clone().or(from_environment);
        id.as_deref().map_or(Ok(()), ClusterId::check).map_err(Error::Usage)?;
        let offsets =
            configs.iter().find(|it| it.roles.broker).unwrap_or(&configs[0]).offsets_topic;
        let offsets_configs = [
            ("cleanup.policy", "compact".to_owned()),
            ("compression.type", "producer".to_owned()),
            ("segment.bytes", offsets.segment_bytes.to_string()),
        ];
        let offsets_factors = configs.iter().filter_map(|config| {
            config
                .static_overrides
                .get("offsets.topic.replication.factor")?
                .trim()
                .parse::<usize>()
                .ok()
        });
        let cluster = Cluster {
            nodes: configs.iter().map(|config| self.node(config)).collect(),
            id,
            replication_factor: self.replication_factor.map(usize::from),
            offsets_partitions: offsets.partitions,
            offsets_replication_factor: offsets_factors.max().unwrap_or(FULL_REPLICATION_FACTOR),
            offsets_configs: offsets_configs.map(|(key, value)| (key.to_owned(), value)).into(),
        };
        Ok((cluster, configs.into_iter().map(|config| (config.node_id, config)).collect()))
    }

    fn node(&self, config: &BrokerConfig) -> Node {
        // Unlike the node's own listener, the voter list does not depend on this machine's name.
        let listed = config.listed_voters().iter().find(|voter| voter.id == config.node_id);
        let listed = listed.map(|voter| (voter.address.host.clone(), voter.address.port));
        let address = listed.or_else(|| config.own_controller_address());
        Node {
            id: config.node_id,
            is_broker: config.roles.broker,
            controller_address: address.filter(|_| config.roles.controller),
            rack: config.rack.clone(),
            log_dirs: config.log_dirs.clone(),
            metadata_log_dir: config.metadata_log_dir.clone(),
            static_config: config.public_overrides(),
            is_local: self.local.is_empty() || self.local.contains(&config.node_id.0),
        }
    }
}

/// Checks that the controllers among the nodes are the quorum that each node expects.
fn check_quorum(configs: &[BrokerConfig]) -> Result<(), String> {
    let controllers = configs.iter().filter(|config| config.roles.controller);
    let given: Vec<_> = controllers.map(|config| config.node_id.0).collect();
    for config in configs {
        let mut listed: Vec<_> = config.listed_voters().iter().map(|voter| voter.id.0).collect();
        listed.sort_unstable();
        let (node, servers) = (config.node_id, config.quorum.bootstrap_servers.len());
        let expected = if !listed.is_empty() && listed != given {
            format!("the controllers {listed:?}")
        } else if config.is_quorum_of_one && given.len() > 1 {
            "itself as the only controller".to_owned()
        } else if listed.is_empty() && servers > given.len() {
            format!("{servers} controllers")
        } else {
            continue;
        };
        return Err(format!(
            "node {node} is configured with {expected}, but the configurations of the controllers \
             {given:?} were given: pass --config once for every node of one cluster, and select \
             those of this machine with --node"
        ));
    }
    Ok(())
}

/// Formats a controller's store with the imported metadata. All voters are named with their
/// directory ids, so that a controller without this metadata cannot be one of them.
pub(super) fn format_controller(
    layout: &Layout,
    node: &Node,
    configs: &Configs,
    env: &Env,
) -> io::Result<()> {
    let key = |node: &Node| VoterKey { node_id: node.id, directory_id: layout.voter_id(node) };
    let voters = layout.nodes.iter().filter_map(|node| {
        let (host, port) = node.controller_address.clone()?;
        Some((key(node), VoterEndpoint { host, port }))
    });
    let cluster_id = layout.cluster_id.clone();
    let format = Format { cluster_id, key: key(node), voters: voters.collect() };
    let (path, mut records) = (store_path(&configs[&node.id]), layout.metadata_records());
    for user in &configs[&node.id].initial_users {
        records.push(initial_credential(user, &*env.entropy).map_err(io::Error::other)?.into());
    }
    format_with_records(&*env.stores, &path, &format, &records).map_err(io::Error::other)
}
