//! Faults of the network: partitions, packet loss, delay, and outages of the object store.

use super::{During, Effect, Nemesis};
use crate::jepsen::fault::Peers;
use crate::jepsen::network::{CLIENTS, Network, Rule};
use anyhow::{Context, Result};
use testkit::object_store::{Minio, Outage};

impl Nemesis<'_> {
    pub(super) fn partition(
        &mut self,
        node: u16,
        peers: Peers,
        during: During<'_>,
    ) -> Result<Effect> {
        self.drop_packets("partition", &self.both_ways(node, peers, ""), during)
    }

    /// Without packets in one direction, TCP soon stalls in both. With `only_connections`, the
    /// connections that the other side opens keep working, as behind a firewall.
    pub(super) fn one_way(
        &mut self,
        node: u16,
        is_inbound: bool,
        only_connections: bool,
        during: During<'_>,
    ) -> Result<Effect> {
        let rule = |other| {
            let (from, to) = if is_inbound { (other, node) } else { (node, other) };
            let ports =
                [self.cluster.inter_broker(to), self.cluster.controller(to)].map(|it| it.port());
            let listeners = format!("tcp dport {{ {}, {} }}", ports[0], ports[1]);
            Rule { from, to, condition: if only_connections { listeners } else { String::new() } }
        };
        let rules: Vec<Rule> = self.cluster.others(node).into_iter().map(rule).collect();
        self.drop_packets("one_way", &rules, during)
    }

    pub(super) fn lose_packets(
        &mut self,
        node: u16,
        percent: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        let condition = format!("numgen random mod 100 < {percent}");
        self.drop_packets("loss", &self.both_ways(node, Peers::NodesAndClients, &condition), during)
    }

    /// Keeps the followers from fetching from a node. Clients and the quorum still reach it.
    pub(super) fn without_replication(&mut self, node: u16, during: During<'_>) -> Result<Effect> {
        let condition = format!("tcp dport {}", self.cluster.inter_broker(node).port());
        let rule = |from| Rule { from, to: node, condition: condition.clone() };
        let rules: Vec<Rule> = self.cluster.others(node).into_iter().map(rule).collect();
        self.drop_packets("replication", &rules, during)
    }

    pub(super) fn delay(&mut self, node: u16, ms: u64, during: During<'_>) -> Result<Effect> {
        let delay = self.network()?.delay(node, ms)?;
        during(self)?;
        Ok(Effect::counted(delay.end()?, "packets delayed"))
    }

    pub(super) fn interrupt_store(&mut self, outage: Outage, during: During<'_>) -> Result<Effect> {
        let (requests, records) =
            (self.store()?.disrupted_requests(), self.verify()?.acknowledged());
        self.store()?.set_outage(Some(outage))?;
        during(self)?;
        let records = self.verify()?.acknowledged() - records;
        self.store()?.set_outage(None)?;
        let things = format!("requests disrupted, while {records} records were acknowledged");
        Ok(Effect::counted(self.store()?.disrupted_requests() - requests, &things))
    }

    fn store(&self) -> Result<&Minio> {
        self.cluster.store.as_ref().context("the run has no object store")
    }

    fn drop_packets(&mut self, name: &str, rules: &[Rule], during: During<'_>) -> Result<Effect> {
        self.network()?.start_dropping(name, rules)?;
        during(self)?;
        Ok(Effect::counted(self.network()?.stop_dropping(name, rules)?, "packets dropped"))
    }

    fn network(&self) -> Result<&Network> {
        self.cluster.network.as_ref().context("the run has no network namespaces")
    }

    fn both_ways(&self, node: u16, peers: Peers, condition: &str) -> Vec<Rule> {
        let hosts = match peers {
            Peers::Node(other) => vec![other],
            Peers::Nodes => self.cluster.others(node),
            Peers::NodesAndClients => [self.cluster.others(node), vec![CLIENTS]].concat(),
        };
        let links = hosts.into_iter().flat_map(|host| [(node, host), (host, node)]);
        links.map(|(from, to)| Rule { from, to, condition: condition.to_owned() }).collect()
    }
}
