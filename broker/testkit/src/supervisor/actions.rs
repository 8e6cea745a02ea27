//! The faults and repairs that the control port and the chaos schedule request. Each returns once
//! it has taken effect.

use std::{error::Error, fmt, net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};

use super::{NODES_MAX, State, Supervisor};
use crate::{Role, Signal, wait};

/// The limit of each wait: for a start, a stop, a leader, or the recovery of the cluster.
const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeAction {
    Kill,
    Stop,
    Start,
    Pause,
    Resume,
    Isolate,
    Reconnect,
    Wipe,
}

impl NodeAction {
    pub(super) const NAMES: [(&str, Self); 8] = [
        ("kill", Self::Kill),
        ("stop", Self::Stop),
        ("start", Self::Start),
        ("pause", Self::Pause),
        ("resume", Self::Resume),
        ("isolate", Self::Isolate),
        ("reconnect", Self::Reconnect),
        ("wipe", Self::Wipe),
    ];
}

impl fmt::Display for NodeAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = Self::NAMES.iter().find(|(_, action)| action == self);
        f.write_str(named.expect("every action has a name").0)
    }
}

/// The error of a request that has changed nothing.
#[derive(Debug)]
pub(super) enum Refusal {
    Invalid(String),
    NotFound(String),
    /// The state of the cluster rules it out.
    Conflict(String),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Invalid(text) | Self::NotFound(text) | Self::Conflict(text)) = self;
        f.write_str(text)
    }
}

impl Error for Refusal {}

impl Supervisor {
    pub(super) fn apply(&self, action: NodeAction, id: u16) -> Result<()> {
        let mut state = self.state();
        let ids = state.ids();
        ensure!(ids.contains(&id), Refusal::NotFound(format!("no node {id}: the ids are {ids:?}")));
        self.ensure_not_stopping()?;
        match action {
            NodeAction::Kill => self.kill_node(&mut state, id),
            NodeAction::Stop => {
                state.restarts_at.remove(&id);
                state.request_stop(id)?;
                let pid = state.cluster.node(id).pid();
                drop(state);
                let has_exited = || Ok(pid.is_none() || self.state().cluster.node(id).pid() != pid);
                wait::until(format_args!("node {id} has stopped"), WAIT_MAX, has_exited)
            }
            NodeAction::Start => {
                self.spawn(&mut state, id)?;
                drop(state);
                self.wait_until_serving(id)
            }
            NodeAction::Pause => state.set_paused(id, true),
            NodeAction::Resume => state.set_paused(id, false),
            NodeAction::Isolate | NodeAction::Reconnect => {
                self.faults().network.set_isolated(id, action == NodeAction::Isolate);
                Ok(())
            }
            NodeAction::Wipe => {
                let sole = format!("node {id} is the only controller: wiping it ends the cluster");
                ensure!(state.cluster.layout().voters() != [id], Refusal::Conflict(sole));
                self.kill_node(&mut state, id)?;
                state.cluster.replace_disk(id)
            }
        }
    }

    fn kill_node(&self, state: &mut State, id: u16) -> Result<()> {
        state.restarts_at.remove(&id);
        state.cluster.node_mut(id).kill()?;
        self.forget_process(state, id);
        Ok(())
    }

    /// Adds and starts a broker. Returns its id.
    pub(super) fn add_node(&self) -> Result<u16> {
        let mut state = self.state();
        self.ensure_not_stopping()?;
        let id = state.ids().last().map_or(1, |last| last + 1);
        let full = format!("a cluster has at most {NODES_MAX} nodes");
        ensure!(id <= NODES_MAX, Refusal::Conflict(full));
        (self.options.prepare_node)(state.cluster.add(id, Role::Broker)?);
        state.cluster.format_node(id)?;
        self.spawn(&mut state, id)?;
        drop(state);
        self.wait_until_serving(id).map(|()| id)
    }

    /// Ends every fault, starts every node, and waits until all replicas are in their ISRs.
    pub(super) fn heal(&self) -> Result<()> {
        self.faults().network.heal();
        let mut state = self.state();
        for id in state.ids() {
            self.spawn(&mut state, id)?;
            self.ensure_not_stopping()?;
            state.set_paused(id, false)?;
        }
        drop(state);
        self.wait_until_healthy()
    }

    pub(super) fn wait_until_healthy(&self) -> Result<()> {
        wait::retry_while("the cluster has recovered", WAIT_MAX, || {
            self.ensure_not_stopping()?;
            let brokers = Vec::from_iter(self.state().cluster.nodes().map(|node| node.bootstrap()));
            Ok(self.faults().observer.check_health(&brokers))
        })
    }

    /// The leader of a partition, once it is a node without a fault.
    pub(super) fn leader(&self, topic: &str, partition: i32) -> Result<u16> {
        let condition = format!("a healthy node leads {topic}-{partition}");
        wait::retry_while(condition, WAIT_MAX, || {
            self.ensure_not_stopping()?;
            let (ids, brokers): (Vec<_>, Vec<_>) = self.healthy_nodes().into_iter().unzip();
            Ok(match self.faults().observer.leader(&brokers, topic, partition) {
                Err(error) if error.is::<Refusal>() => return Err(error),
                leader => leader.and_then(|leader| {
                    leader.filter(|leader| ids.contains(leader)).context("no leader is elected")
                }),
            })
        })
    }

    /// The nodes that run, and are neither paused nor isolated.
    fn healthy_nodes(&self) -> Vec<(u16, SocketAddr)> {
        let (state, network) = (self.state(), &self.faults().network);
        let healthy = state.running.iter().filter(|(id, running)| {
            !running.is_paused && !running.is_stopping && !network.is_isolated(**id)
        });
        healthy.map(|(id, _)| (*id, state.cluster.node(*id).bootstrap())).collect()
    }

    /// Returns at once if the node cannot reach a quorum: it then serves only after further requests.
    fn wait_until_serving(&self, id: u16) -> Result<()> {
        wait::until(format_args!("node {id} serves"), WAIT_MAX, || {
            let healthy = Vec::from_iter(self.healthy_nodes().into_iter().map(|(id, _)| id));
            let state = self.state();
            if !state.running.contains_key(&id) {
                bail!("node {id} has exited: see its log");
            }
            let voters = state.cluster.layout().voters();
            let available = voters.iter().filter(|voter| healthy.contains(voter)).count();
            let can_serve = healthy.contains(&id) && 2 * available > voters.len();
            Ok(!can_serve || state.cluster.node(id).is_serving())
        })
    }

    fn ensure_not_stopping(&self) -> Result<()> {
        ensure!(!self.is_stopping(), Refusal::Conflict("the cluster is stopping".to_owned()));
        Ok(())
    }
}

impl State {
    fn set_paused(&mut self, id: u16, is_paused: bool) -> Result<()> {
        let running = self.running.get_mut(&id);
        let running = running.ok_or_else(|| Refusal::Conflict(format!("node {id} is down")))?;
        running.is_paused = is_paused;
        self.cluster.node_mut(id).signal(if is_paused { Signal::STOP } else { Signal::CONT })
    }
}
