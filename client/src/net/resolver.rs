//! Host name lookups that survive an outage of DNS.
//!
//! Every connection starts with a fresh lookup. If that fails or is slow, the addresses that the name
//! had before can be tried. They may belong to another machine by now, so the caller chooses whether
//! they are.

use std::{
    collections::BTreeMap,
    fmt, io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Either, Shared},
};
use protocol::{bug, sync::Mutex};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

/// How long a lookup runs before the known addresses are tried in parallel.
const FALLBACK_DELAY: Duration = Duration::from_millis(250);

/// A lookup that takes longer is reported as failing. Its result is still used.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(5);

/// The age at which [`Resolver::refresh`] repeats a successful lookup.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// The most names that are remembered. Beyond it, the one with the oldest lookup is dropped.
const NAMES_MAX: usize = 4096;

/// Finds the addresses of a name. Their ports mean nothing.
type NameService = dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> + Send + Sync;

type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, Arc<io::Error>>>>;

/// Looks host names up, and remembers their addresses and failures. Clones share the state.
#[derive(Clone)]
pub struct Resolver {
    service: Arc<NameService>,
    names: Arc<Mutex<BTreeMap<String, Name>>>,
}

struct Name {
    /// A name has one lookup at a time, because each one that hangs occupies a thread.
    running: Option<Lookup>,
    /// The start of the latest lookup.
    started_at: Instant,
    /// The result of the last successful lookup.
    resolved: Vec<SocketAddr>,
    /// The address that accepted the last connection.
    connected: Option<SocketAddr>,
    /// Why the lookups fail, until one succeeds in time.
    failure: Option<String>,
}

impl Resolver {
    pub(super) fn new(service: Arc<NameService>) -> Self {
        Self { service, names: Arc::default() }
    }

    /// Starts a lookup in the background, unless the name has a recent result. A later connection
    /// then has an address to fall back on.
    pub fn refresh(&self, host: &str) {
        let is_fresh = self.names.lock().get(host).is_some_and(|name| {
            name.failure.is_none() && name.started_at.elapsed() < REFRESH_INTERVAL
        });
        if !is_fresh && host.parse::<IpAddr>().is_err() {
            drop(self.look_up(host));
        }
    }

    /// Why the latest lookup of a name has failed, if it has.
    #[must_use]
    pub fn failure(&self, host: &str) -> Option<String> {
        self.names.lock().get(host)?.failure.clone()
    }

    /// The current addresses of a host, and never earlier ones.
    pub(super) async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }

        let (lookup, _) = self.look_up(host);
        let addresses = lookup.await.map_err(|failure| copy_of(&failure))?;
        Ok(with_port(addresses, port))
    }

    /// Connects to a host, at an earlier address if necessary. `connect_to_any` returns a connection to
    /// one of the given addresses, with that address.
    ///
    /// If the fallback fails too, the error is the lookup's. A refusal at an old address must not
    /// pass for evidence that the peer's process has ended.
    pub(super) async fn connect<T, F>(
        &self,
        host: &str,
        port: u16,
        connect_to_any: impl Fn(Vec<SocketAddr>) -> F,
    ) -> io::Result<T>
    where
        F: Future<Output = io::Result<(T, SocketAddr)>>,
    {
        if let Ok(ip) = host.parse::<IpAddr>() {
            let (connection, _) = connect_to_any(vec![SocketAddr::new(ip, port)]).await?;
            return Ok(connection);
        }

        let (lookup, started_at) = self.look_up(host);
        let fall_back = || connect_to_any(with_port(self.known_addresses(host), port));
        let overtake = async {
            sleep_until(started_at + FALLBACK_DELAY).await;
            fall_back().await
        };
        let first = tokio::select! {
            biased;
            resolved = lookup => Either::Left(resolved),
            Ok(connected) = overtake => Either::Right(connected),
        };

        let (connection, address) = match first {
            Either::Left(Ok(addresses)) => connect_to_any(with_port(addresses, port)).await?,
            Either::Left(Err(failure)) => fall_back().await.map_err(|_| copy_of(&failure))?,
            Either::Right(connected) => connected,
        };
        if let Some(name) = self.names.lock().get_mut(host) {
            name.connected = Some(address);
        }
        Ok(connection)
    }

    /// The address that worked last, and those of the last successful lookup.
    fn known_addresses(&self, host: &str) -> Vec<SocketAddr> {
        if bug!(FetcherReconnectsByFreshLookup) {
            return Vec::new();
        }

        let names = self.names.lock();
        let Some(Name { resolved, connected, .. }) = names.get(host) else { return Vec::new() };

        let is_other = |address: &SocketAddr| connected.is_none_or(|own| own.ip() != address.ip());
        connected.iter().copied().chain(resolved.iter().copied().filter(is_other)).collect()
    }

    /// The running lookup of a name or else a new one, and the time of its start.
    fn look_up(&self, host: &str) -> (Lookup, Instant) {
        let mut names = self.names.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(host) {
            let oldest = names.iter().min_by_key(|(_, name)| name.started_at);
            if let Some(oldest) = oldest.map(|(host, _)| host.clone()) {
                names.remove(&oldest);
            }
        }

        let now = Instant::now();
        let name = names.entry(host.to_owned()).or_insert_with(|| Name {
            running: None,
            started_at: now,
            resolved: Vec::new(),
            connected: None,
            failure: None,
        });
        // A lookup that has a result here was cancelled with its runtime.
        if let Some(running) = name.running.as_ref().filter(|lookup| lookup.peek().is_none()) {
            return (running.clone(), name.started_at);
        }

        // On its own task, so that a slow lookup is recorded even if no connection waits for it.
        let task = tokio::spawn(self.clone().run_lookup(host.to_owned()));
        let cancelled = || Arc::new(io::Error::other("the lookup of the host name was cancelled"));
        let lookup: Lookup =
            task.map(move |joined| joined.unwrap_or_else(|_| Err(cancelled()))).boxed().shared();
        name.running = Some(lookup.clone());
        name.started_at = now;
        (lookup, now)
    }

    async fn run_lookup(self, host: String) -> Result<Vec<SocketAddr>, Arc<io::Error>> {
        let mut lookup = (self.service)(host.clone());
        let in_time = timeout(LOOKUP_TIME_MAX, &mut lookup).await;
        let result = if let Ok(result) = in_time {
            self.set_failure(&host, result.as_ref().err().map(ToString::to_string));
            result
        } else {
            let cause = format!("no response from DNS within {} s", LOOKUP_TIME_MAX.as_secs());
            self.set_failure(&host, Some(cause));
            lookup.await
        };

        if let Some(name) = self.names.lock().get_mut(&host) {
            name.running = None;
            if let Ok(addresses) = &result {
                name.resolved.clone_from(addresses);
            }
        }
        result.map_err(Arc::new)
    }

    /// Logs once when a name's lookups start to fail, and once when they work again.
    fn set_failure(&self, host: &str, failure: Option<String>) {
        let known = self.known_addresses(host);
        let was_failing = {
            let mut names = self.names.lock();
            let Some(name) = names.get_mut(host) else { return };
            std::mem::replace(&mut name.failure, failure.clone()).is_some()
        };

        match (was_failing, failure, known.first()) {
            (false, Some(cause), Some(known)) => {
                warn!(host, cause, last_address = %known.ip(), "cannot resolve a host name");
            }
            (false, Some(cause), None) => {
                warn!(host, cause, "cannot resolve a host name, and no earlier address is known");
            }
            (true, None, _) => info!(host, "host name resolves again"),
            _ => {}
        }
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

fn copy_of(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

fn with_port(mut addresses: Vec<SocketAddr>, port: u16) -> Vec<SocketAddr> {
    for address in &mut addresses {
        address.set_port(port);
    }
    addresses
}

#[cfg(test)]
mod tests;
