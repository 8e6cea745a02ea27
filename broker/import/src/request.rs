//! The inputs of an import: the source, its description, and the nodes of the new cluster.

use std::{collections::BTreeSet, path::PathBuf};

use metadata::config::Overrides;
use protocol::{BrokerId, Timestamp};

use crate::{Problem, TopicConfigs, TopicList};

/// The inputs of an import.
#[derive(Debug)]
pub struct Request {
    /// The log directories of all brokers of the source.
    pub sources: Vec<PathBuf>,
    /// The output of `kafka-configs.sh`.
    pub topic_configs: TopicConfigs,
    /// The output of `kafka-topics.sh`.
    pub topic_list: Option<TopicList>,
    /// Topics that are neither read nor imported.
    pub excluded_topics: BTreeSet<String>,
    /// Partition directories that are not read.
    pub ignored_replicas: Vec<PathBuf>,
    /// The new cluster.
    pub cluster: Cluster,
    /// The time of the import.
    pub now: Timestamp,
}

/// The new cluster.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// All nodes, also those of other machines, in ascending order of id.
    pub nodes: Vec<Node>,
    /// The cluster id; `None` derives it from the plan.
    pub id: Option<String>,
    /// The replication factor of all imported topics; `None` keeps that of each.
    pub replication_factor: Option<usize>,
    /// `offsets.topic.num.partitions`.
    pub offsets_partitions: i32,
    /// `offsets.topic.replication.factor`.
    pub offsets_replication_factor: usize,
    /// The configs with which a broker would create `__consumer_offsets`.
    pub offsets_configs: Overrides,
}

/// A node of the new cluster.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// `node.id`.
    pub id: BrokerId,
    /// Whether the node has the broker role.
    pub is_broker: bool,
    /// The host and port of its controller listener, if it has that role.
    pub controller_address: Option<(String, u16)>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `log.dirs`.
    pub log_dirs: Vec<PathBuf>,
    /// `metadata.log.dir`, which may be one of `log_dirs`.
    pub metadata_log_dir: PathBuf,
    /// The keys of its configuration, which supply the defaults of topics.
    pub static_config: Overrides,
    /// Whether this run writes the node's directories.
    pub is_local: bool,
}

impl Node {
    /// `log.dirs`, and then `metadata.log.dir` unless it is among them.
    pub fn directories(&self) -> impl Iterator<Item = &PathBuf> {
        let own = Some(&self.metadata_log_dir).filter(|dir| !self.log_dirs.contains(dir));
        self.log_dirs.iter().chain(own)
    }
}

impl Cluster {
    pub(crate) fn brokers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.is_broker)
    }

    /// Checks that the nodes can form a cluster.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        let refuse = |reason: String| Err(Problem::Cluster(reason));
        if let Some(pair) = self.nodes.windows(2).find(|pair| pair[0].id == pair[1].id) {
            return refuse(format!("two configurations have node.id={}: change one", pair[0].id));
        }
        let addresses = || self.nodes.iter().filter_map(|node| node.controller_address.as_ref());
        let brokers = self.brokers().count();
        if brokers == 0 || addresses().next().is_none() {
            let role = if brokers == 0 { "broker" } else { "controller" };
            return refuse(format!("no node is a {role}: pass --config for every node"));
        }
        let mut seen = BTreeSet::new();
        if let Some((host, port)) = addresses().find(|address| !seen.insert(*address)) {
            return refuse(format!(
                "two controllers have the address {host}:{port}: set controller.quorum.voters, or \
                 name each controller's host in advertised.listeners"
            ));
        }
        match self.replication_factor {
            Some(factor) if factor > brokers => refuse(format!(
                "--replication-factor {factor} needs more than the {brokers} brokers: lower it, or \
                 pass --config for every node"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;

    #[test]
    fn nodes_must_be_able_to_form_a_cluster() {
        assert_eq!(cluster(3).check(), Ok(()));
        let refusal = |change: fn(&mut Cluster)| {
            let mut cluster = cluster(2);
            change(&mut cluster);
            cluster.check().unwrap_err().to_string()
        };
        assert!(refusal(|it| it.nodes[1].id = BrokerId(1)).contains("node.id=1"));
        assert!(refusal(|it| it.replication_factor = Some(3)).contains("the 2 brokers"));
        assert!(refusal(|it| it.nodes.clear()).contains("no node is a broker"));
        let same = |it: &mut Cluster| it.nodes[1].controller_address = Some(("node-1".into(), 1));
        assert!(refusal(same).contains("address node-1:1"));
    }
}
