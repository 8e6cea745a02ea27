//! Host names, and the faults in which new connections fail while open ones keep working.
//!
//! Only the nodes of a cluster with host names ask the name server, through the product's resolver. Clients and
//! commands always find an address, and so does a node for its own name, as from `/etc/hosts`.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use client::net::{Net, ResolvingNet};
use futures_util::FutureExt as _;
use tokio::time::sleep;

use super::Network;
use crate::cluster_spec::address_of_name;

/// The time of a lookup that the name server answers.
const LOOKUP_TIME: Duration = Duration::from_millis(1);

/// The time after which the system gives up on a silent name server: glibc's two attempts of 5 s.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// How the name server fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupFailure {
    /// It responds with an error.
    Error,
    /// It does not respond.
    Timeout,
}

/// The address of a host, without the name server.
pub(super) fn resolve(host: &str) -> io::Result<IpAddr> {
    let address = host.parse().ok().or_else(|| address_of_name(host));
    address.ok_or_else(|| io::Error::other(format!("{host} is no address and no node's name")))
}

impl Network {
    /// Adds lookups to the network of a new process at `address`. It remembers no name yet.
    pub(crate) fn with_lookups(&self, address: IpAddr, transport: Arc<dyn Net>) -> Arc<dyn Net> {
        let network = self.clone();
        let look_up = move |host: String| network.clone().look_up(address, host).boxed();
        Arc::new(ResolvingNet::new(transport, look_up))
    }

    /// Fails all lookups, until the network is healed.
    pub(crate) fn fail_lookups(&self, failure: LookupFailure) {
        self.state().lookup_failure = Some(failure);
    }

    /// Fails a machine's new connections to other machines, like a firewall whose connection table is
    /// full, until the network is healed.
    pub(crate) fn fail_new_connections(&self, from: IpAddr) {
        self.state().without_new_connections.insert(from);
    }

    /// The error is no refusal, which would pass for evidence that the peer's process has ended.
    pub(super) fn admit_connection(&self, from: IpAddr, to: IpAddr) -> io::Result<()> {
        let fails = from != to && self.state().without_new_connections.contains(&from);
        if fails { Err(io::ErrorKind::HostUnreachable.into()) } else { Ok(()) }
    }

    async fn look_up(self, from: IpAddr, host: String) -> io::Result<Vec<SocketAddr>> {
        let address = resolve(&host)?;
        let failure = self.state().lookup_failure.filter(|_| address != from);

        let is_silent = failure == Some(LookupFailure::Timeout);
        sleep(if is_silent { LOOKUP_TIMEOUT } else { LOOKUP_TIME }).await;

        match failure {
            None => Ok(vec![SocketAddr::new(address, 0)]),
            Some(_) => Err(io::Error::other("temporary failure in name resolution")),
        }
    }
}
