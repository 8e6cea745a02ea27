//! The state that all proxies share, and its meaning for one connection.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    pin::pin,
    sync::Arc,
};

use anyhow::Result;
use protocol::sync::Mutex;
use system_tokio::{
    net::TcpStream,
    sync::{Notify, OnceCell},
    task::spawn_blocking,
};

use super::{request_faults::RequestFaults, socket_owner};

pub(super) struct Network {
    pub(super) requests: RequestFaults,
    /// The two ends of a client's connection, if the client listeners have TLS.
    pub(super) tls: Option<(tls::Acceptor, tls::Connector)>,
    /// The process id of each running node.
    processes: Mutex<BTreeMap<u16, u32>>,
    isolated: Mutex<BTreeSet<u16>>,
    reconnected: Notify,
}

impl Network {
    pub(super) fn new(tls: Option<&tls::Settings>) -> Result<Self> {
        let ends = |it| anyhow::Ok((tls::Acceptor::new(it)?, tls::Connector::new(it)?));
        Ok(Self {
            requests: RequestFaults::default(),
            tls: tls.map(ends).transpose()?,
            processes: Mutex::default(),
            isolated: Mutex::default(),
            reconnected: Notify::new(),
        })
    }

    pub(super) fn set_process(&self, node: u16, process: Option<u32>) {
        match process {
            Some(process) => self.processes.lock().insert(node, process),
            None => self.processes.lock().remove(&node),
        };
    }

    pub(super) fn is_isolated(&self, node: u16) -> bool {
        self.isolated.lock().contains(&node)
    }

    pub(super) fn set_isolated(&self, node: u16, is_isolated: bool) {
        match is_isolated {
            true => self.isolated.lock().insert(node),
            false => self.isolated.lock().remove(&node),
        };
        self.reconnected.notify_waiters();
    }

    /// Ends every isolation and every request fault.
    pub(super) fn heal(&self) {
        self.requests.clear();
        self.isolated.lock().clear();
        self.reconnected.notify_waiters();
    }
}

/// The process that opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    Node(u16),
    Supervisor,
    Client,
}

/// One connection to a node.
pub(super) struct Link {
    pub(super) network: Arc<Network>,
    target: u16,
    from: SocketAddr,
    to: SocketAddr,
    /// Looked up only once a fault depends on it.
    peer: OnceCell<Peer>,
}

impl Link {
    pub(super) fn new(network: Arc<Network>, target: u16, stream: &TcpStream) -> io::Result<Self> {
        let (from, to) = (stream.peer_addr()?, stream.local_addr()?);
        Ok(Self { network, target, from, to, peer: OnceCell::new() })
    }

    pub(super) async fn peer(&self) -> Peer {
        let look_up = async || {
            let nodes = self.network.processes.lock().clone();
            let nodes = nodes.into_iter().map(|(node, process)| (process, Peer::Node(node)));
            let known = BTreeMap::from_iter(nodes.chain([(std::process::id(), Peer::Supervisor)]));
            let (from, to, ids) = (self.from, self.to, Vec::from_iter(known.keys().copied()));
            let owner = spawn_blocking(move || socket_owner::find(from, to, &ids)).await;
            owner.ok().flatten().map_or(Peer::Client, |process| known[&process])
        };
        *self.peer.get_or_init(look_up).await
    }

    /// Waits while an isolation separates the two ends. As in a real partition, neither end gets an
    /// error, and the waiting bytes arrive afterwards.
    pub(super) async fn wait_until_connected(&self) {
        loop {
            let mut reconnected = pin!(self.network.reconnected.notified());
            reconnected.as_mut().enable();
            if self.network.isolated.lock().is_empty() {
                return;
            }
            let Peer::Node(source) = self.peer().await else { return };
            let ends = [source, self.target];
            if source == self.target || !ends.iter().any(|end| self.network.is_isolated(*end)) {
                return;
            }
            reconnected.await;
        }
    }
}
