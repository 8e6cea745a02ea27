//! The network of a node that lists several controller listeners with different security, as it
//! does while a cluster moves from one to another.
//!
//! As in Kafka, a configured address belongs to the first listener. The addresses that a node learns
//! from the quorum have no listener name, and may belong to any. For those, the node tries the listed
//! listeners, the most secure first, and remembers the one that works. It never uses a protocol that
//! its configuration does not list.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    io,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use client::{
    Connection, ConnectionOptions,
    net::{Listener, Login, Net, Stream},
};
use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::sync::Mutex;
use tokio::time::Instant;

use super::active_controller::Address;
use crate::config::SecurityProtocol;

/// How long a result holds. A port may change its protocol in a restart that this node has missed.
const RESULT_LIFETIME: Duration = Duration::from_secs(60);

/// The most addresses that are remembered. A quorum has far fewer.
const ADDRESSES_MAX: usize = 256;

type Candidate = (SecurityProtocol, Arc<dyn Net>);

#[derive(Clone, Debug)]
pub(super) struct ControllerNet(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    first: Arc<dyn Net>,
    configured: Vec<Address>,
    /// The most secure first.
    candidates: Vec<Candidate>,
    found: Mutex<BTreeMap<Address, Found>>,
}

#[derive(Clone, Debug)]
struct Found {
    net: Arc<dyn Net>,
    valid_until: Instant,
}

impl ControllerNet {
    /// `listeners` are in the order of `controller.listener.names`.
    pub(super) fn over(mut listeners: Vec<Candidate>, configured: Vec<Address>) -> Arc<dyn Net> {
        let first = Arc::clone(&listeners.first().expect("a node has a controller listener").1);
        let is_plaintext = |(protocol, _): &Candidate| *protocol == SecurityProtocol::Plaintext;
        if listeners.len() == 1 || listeners.iter().all(is_plaintext) {
            return first;
        }
        // A client without a login gets as far as ApiVersions on a listener that expects one, so it
        // must come later.
        listeners.sort_by_key(|(protocol, _)| Reverse((protocol.uses_tls(), protocol.uses_sasl())));
        let found = Mutex::default();
        Arc::new(Self(Arc::new(Shared { first, configured, candidates: listeners, found })))
    }

    async fn net_for(&self, address: &Address) -> io::Result<Arc<dyn Net>> {
        let known = self.found().get(address).cloned();
        if let Some(known) = known.filter(|known| Instant::now() < known.valid_until) {
            return Ok(known.net);
        }
        let net = self.search(address).await?;
        let mut found = self.found();
        if found.len() >= ADDRESSES_MAX {
            found.pop_first();
        }
        let valid_until = Instant::now() + RESULT_LIFETIME;
        found.insert(address.clone(), Found { net: Arc::clone(&net), valid_until });
        Ok(net)
    }

    async fn search(&self, (host, port): &Address) -> io::Result<Arc<dyn Net>> {
        let (mut failures, mut needs_login) = (Vec::new(), false);
        for (protocol, net) in &self.0.candidates {
            if needs_login && !protocol.uses_sasl() {
                continue;
            }
            let options = ConnectionOptions::default();
            match Box::pin(Connection::open(&**net, host, *port, &options)).await {
                Ok(_) => return Ok(Arc::clone(net)),
                Err(client::Error::Connect { source, .. }) => {
                    return Err(io::Error::new(source.kind(), source.to_string()));
                }
                Err(error) if error.is_security_failure() => {
                    needs_login |= matches!(error, client::Error::Authentication { .. });
                    failures.push(format!("as {protocol}: {error}"));
                }
                Err(error) => return Err(io::Error::other(error)),
            }
        }
        let failures = failures.join("; ");
        Err(io::Error::other(format!("none of controller.listener.names works there: {failures}")))
    }

    fn found(&self) -> MutexGuard<'_, BTreeMap<Address, Found>> {
        self.0.found.lock()
    }
}

impl Net for ControllerNet {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        self.0.first.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let address = (host.to_owned(), port);
        if self.0.configured.contains(&address) {
            return self.0.first.connect(host, port);
        }
        let this = self.clone();
        async move {
            let connected = this.net_for(&address).await?.connect(&address.0, port).await;
            // The controller may be restarting with other listeners.
            if connected.is_err()
                && let Some(found) = this.found().get_mut(&address)
            {
                found.valid_until = Instant::now();
            }
            connected
        }
        .boxed()
    }

    fn login(&self, host: &str, port: u16) -> Option<Login> {
        let found = self.found().get(&(host.to_owned(), port)).cloned();
        found.map_or_else(|| Arc::clone(&self.0.first), |found| found.net).login(host, port)
    }
}
