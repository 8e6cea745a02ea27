//! A closed loop of offset commits.

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::load::{Latencies, in_parallel};
use crate::offsets::{commit, connect, coordinators, groups, send};
use anyhow::{Context, Result};
use protocol::{GroupId, TopicName};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// The number of concurrent clients. Each has one commit in flight.
pub(crate) const COMMITTERS: usize = 32;

#[derive(Debug)]
pub(crate) struct Committers {
    topic: TopicName,
    /// Each group, with the address of its coordinator.
    groups: Vec<(GroupId, SocketAddr)>,
    clients: Vec<Client>,
}

#[derive(Debug)]
struct Client {
    connections: BTreeMap<SocketAddr, Connection>,
    /// Counts the client's commits. It selects the next group, and is the next offset.
    position: usize,
}

impl Committers {
    /// Connects the clients to the coordinators, and creates `count` groups.
    pub(crate) fn connect(cluster: &Cluster, topic: TopicName, count: usize) -> Result<Self> {
        let coordinators = coordinators(cluster, &groups(count))?;
        // Each client starts at a different group, so that they do not all queue on one.
        let client = |number: usize| {
            let position = number * count / COMMITTERS;
            Ok(Client { connections: connect(&coordinators)?, position })
        };
        let clients = (0..COMMITTERS).map(client).collect::<Result<_>>()?;
        let groups = coordinators.into_iter().map(|(group, (_, at))| (group, at)).collect();
        let mut committers = Self { topic, groups, clients };
        let share = u64::try_from(count.div_ceil(COMMITTERS))?;
        committers.commit_while(|done| done < share)?;
        Ok(committers)
    }

    /// Each client commits one offset for each group in rotation.
    pub(crate) fn commit_for(&mut self, duration: Duration) -> Result<Latencies> {
        let deadline = Instant::now() + duration;
        self.commit_while(|_| Instant::now() < deadline)
    }

    /// `keep_going` gets the number of commits that a client has made in this call.
    fn commit_while(&mut self, keep_going: impl Fn(u64) -> bool + Sync) -> Result<Latencies> {
        let Self { topic, groups, clients } = self;
        let latencies = in_parallel(clients, |Client { connections, position }| {
            let mut latencies = Latencies::default();
            while keep_going(latencies.count()) {
                let (group, address) = &groups[*position % groups.len()];
                let connection =
                    connections.get_mut(address).context("no connection to the coordinator")?;
                let started_at = Instant::now();
                send(connection, &commit(group, topic, 0..1, i64::try_from(*position)?))?;
                latencies.record(started_at);
                *position += 1;
            }
            Ok(latencies)
        })?;
        Ok(Latencies::merge(&latencies))
    }
}
