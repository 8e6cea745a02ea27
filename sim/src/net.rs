//! The simulated network: an implementation of [`Net`] with fault injection.
//!
//! A connection is an ordered byte stream with bounded windows. Its segments arrive after a delay,
//! which is longer on a slow link, and are held back while the link is blocked. Failures look as in
//! TCP: a process that dies closes its connections; a machine that loses power goes silent, and
//! resets its old connections when it returns.
//!
//! More faults model client retries: a request may be delivered again, much later and on another
//! connection, and a connection may stall or break between a request and its response. An address may
//! lead to other machines for a while, like a stale DNS record.

mod api_faults;
mod connection;
mod end_txn;
mod file_sender;
mod names;
mod partition;
mod requests;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    fmt, io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, MutexGuard, Weak},
    time::Duration,
};

use client::net::{Accepted, Listener, Net, Stream};
use futures_util::future::BoxFuture;
use madsim::runtime::NodeHandle;
use protocol::{ApiKey, sync::Mutex};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    time::{sleep, timeout},
};

use crate::entity::{self, Rng, seq::SliceRandom};
use api_faults::ApiFaults;
use connection::Connection;
pub(crate) use end_txn::EndTxnDelivery;
pub(crate) use names::LookupFailure;
use names::resolve;
pub use partition::NetworkPartition;
use requests::Recent;
pub(crate) use requests::Request;

/// The size of a listener's accept queue.
const BACKLOG_MAX: usize = 128;

/// The interval at which delivery over a blocked link is retried.
const RETRANSMISSION_INTERVAL: Duration = Duration::from_millis(10);

/// How long a duplicated request waits for its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The first port for the client ends of connections.
const EPHEMERAL_PORT_FIRST: u16 = 32_768;

/// All links of the simulation. Clones share the state.
#[derive(Clone)]
pub struct Network {
    state: Arc<Mutex<State>>,
    /// The node whose tasks deliver the bytes. It is separate from the machines, so it survives
    /// their crashes.
    carrier: Arc<NodeHandle>,
}

#[derive(Default)]
struct State {
    listeners: BTreeMap<SocketAddr, mpsc::Sender<Accepted>>,
    connections: Vec<Weak<Connection>>,
    /// The blocked one-way links, each with its number of active blocks.
    blocked_links: BTreeMap<Link, usize>,
    /// The blocked pairs of source address and destination port, each with its number of active
    /// blocks. They apply to both directions of a connection.
    blocked_ports: BTreeMap<(IpAddr, u16), usize>,
    /// Machines that can open connections, but are unreachable on their own ports.
    unreachable: BTreeSet<IpAddr>,
    /// The machines that new connections reach instead, by the source and the address that it asks for.
    misdirected: BTreeMap<Link, Vec<IpAddr>>,
    /// Machines whose new connections fail.
    without_new_connections: BTreeSet<IpAddr>,
    /// Set while the name server is down.
    lookup_failure: Option<LookupFailure>,
    /// The extra delay of each slow link.
    slowness: BTreeMap<Link, Duration>,
    without_power: BTreeSet<IpAddr>,
    streams: BTreeMap<Link, entity::Stream>,
    last_port: Option<u16>,
    recent: Recent,
    api_faults: ApiFaults,
    responses_lost: u64,
    /// The bytes delivered in both directions, by the client's address and the server's port.
    bytes: BTreeMap<(IpAddr, u16), u64>,
    /// The connections that each address has opened.
    opened: BTreeMap<IpAddr, u64>,
    /// Every EndTxn request of protocol 1, in the order of delivery.
    end_txns: Vec<EndTxnDelivery>,
    /// The number of calls to [`Network::heal`].
    heal_count: u64,
}

/// A one-way link: the source and the destination address.
type Link = (IpAddr, IpAddr);

/// The client address and the server socket of a connection.
type Service = (IpAddr, SocketAddr);

impl Network {
    /// Creates a network whose delivery tasks run on `carrier`.
    #[must_use]
    pub(crate) fn new(carrier: NodeHandle) -> Self {
        Self { state: Arc::default(), carrier: Arc::new(carrier) }
    }

    /// The [`Net`] of the machine with this address.
    #[must_use]
    pub(crate) fn for_machine(&self, address: IpAddr) -> Arc<dyn Net> {
        Arc::new(MachineNet { network: self.clone(), address })
    }

    /// Blocks the links between two machines in both directions.
    pub fn block(&self, one: IpAddr, other: IpAddr) {
        self.block_one_way(one, other);
        self.block_one_way(other, one);
    }

    /// Blocks one direction. Data sent meanwhile arrives after the link is unblocked. Blocks are
    /// counted, so each one needs its own [`Network::unblock_one_way`].
    pub fn block_one_way(&self, from: IpAddr, to: IpAddr) {
        *self.state().blocked_links.entry((from, to)).or_default() += 1;
    }

    /// Removes one block from a direction. Does nothing if there is none.
    pub fn unblock_one_way(&self, from: IpAddr, to: IpAddr) {
        remove_block(&mut self.state().blocked_links, (from, to));
    }

    /// Blocks a machine's connections to one port on all machines.
    pub(crate) fn block_port(&self, from: IpAddr, port: u16) {
        *self.state().blocked_ports.entry((from, port)).or_default() += 1;
    }

    /// Removes one block added by [`Network::block_port`]. Does nothing if there is none.
    pub(crate) fn unblock_port(&self, from: IpAddr, port: u16) {
        remove_block(&mut self.state().blocked_ports, (from, port));
    }

    /// Blocks inbound connections to a machine, like a misconfigured firewall. Its outbound
    /// connections still work.
    pub(crate) fn make_unreachable(&self, address: IpAddr) {
        self.state().unreachable.insert(address);
    }

    /// Leads each new connection from `from` to `address` to one of the machines `to`, like a stale
    /// DNS record or a reused address. Open connections stay. An empty list ends the fault.
    pub(crate) fn misdirect(&self, from: IpAddr, address: IpAddr, to: &[IpAddr]) {
        self.state().misdirected.insert((from, address), to.to_vec());
    }

    /// The machine that a new connection reaches.
    fn route(&self, link @ (_, address): Link) -> IpAddr {
        let mut state = self.state();
        let Some(others) = state.misdirected.get(&link).cloned() else { return address };
        others.choose(state.stream_of(link)).copied().unwrap_or(address)
    }

    /// Adds a delay to each delivery in one direction. Later deliveries queue behind it.
    ///
    /// # Panics
    /// If the delay exceeds 400 ms.
    pub fn slow_down(&self, from: IpAddr, to: IpAddr, slowness: Duration) {
        assert!(slowness <= SLOWNESS_MAX, "the delay exceeds SLOWNESS_MAX");
        self.state().slowness.insert((from, to), slowness);
    }

    /// Removes the extra delay from one direction.
    pub fn speed_up(&self, from: IpAddr, to: IpAddr) {
        self.state().slowness.remove(&(from, to));
    }

    /// Clears all link faults, and cancels pending duplicates.
    pub fn heal(&self) {
        let mut state = self.state();
        state.blocked_links.clear();
        state.blocked_ports.clear();
        state.unreachable.clear();
        state.misdirected.clear();
        state.without_new_connections.clear();
        state.lookup_failure = None;
        state.slowness.clear();
        state.api_faults = ApiFaults::default();
        state.heal_count += 1;
    }

    /// Resends a random recent request after `delay`, unless the network is healed first.
    pub(crate) async fn send_again(&self, delay: Duration) {
        let request = self.state().recent.random();
        if let Some(request) = request {
            self.send_after(delay, request).await;
        }
    }

    async fn send_after(&self, delay: Duration, request: Request) {
        let heal_count = self.state().heal_count;
        sleep(delay).await;
        if self.state().heal_count == heal_count {
            self.send(request).await;
        }
    }

    /// A machine's last request to an API, if it is among the recent requests.
    #[must_use]
    pub(crate) fn last_request(&self, from: IpAddr, api: ApiKey) -> Option<Request> {
        self.state().recent.last(from, api)
    }

    /// Resends a request on a new connection, and discards the response. Does nothing if the
    /// connection cannot be opened.
    pub(crate) async fn send(&self, request: Request) {
        let Request { from, to, frame, sent_at } = request;
        sleep(self.delay((from, to.ip()))).await;
        if self.is_blocked((from, to.ip()), (from, to)) {
            return;
        }
        let Ok(mut stream) = self.connect(from, to, Some(sent_at)) else { return };
        if stream.write_all(&frame).await.is_ok() {
            // Keep the connection open: a server that sees EOF first may not handle the request.
            let _response = timeout(RESPONSE_TIMEOUT, stream.read_u8()).await;
        }
    }

    /// Resets the connections between two machines, like a firewall that lost its connection table.
    pub fn reset(&self, one: IpAddr, other: IpAddr) {
        for connection in self.state().open_connections() {
            if connection.is_between(one, other) {
                connection.reset();
            }
        }
    }

    /// Silently drops all further data on the connections between two machines, like a firewall
    /// that discards packets of unknown connections.
    pub fn silence(&self, one: IpAddr, other: IpAddr) {
        for connection in self.state().open_connections() {
            if connection.is_between(one, other) {
                connection.silence();
            }
        }
    }

    /// Powers a machine off. Its connections go silent.
    pub(crate) fn power_off(&self, address: IpAddr) {
        let mut state = self.state();
        state.without_power.insert(address);
        state.listeners.retain(|listening, _| listening.ip() != address);
        for connection in state.open_connections() {
            connection.forget(address);
        }
    }

    /// Powers a machine on. It remembers none of its connections.
    pub(crate) fn power_on(&self, address: IpAddr) {
        self.state().without_power.remove(&address);
    }

    /// Removes the listeners of a machine whose process has ended. Its connections close when its
    /// tasks are dropped.
    pub(crate) fn process_ended(&self, address: IpAddr) {
        self.state().listeners.retain(|listening, _| listening.ip() != address);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn listen(&self, at: SocketAddr) -> io::Result<SimListener> {
        let mut state = self.state();
        let at = if at.port() == 0 { SocketAddr::new(at.ip(), state.free_port()) } else { at };
        if state.listeners.get(&at).is_some_and(|listener| !listener.is_closed()) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let (sender, arrivals) = mpsc::channel(BACKLOG_MAX);
        state.listeners.insert(at, sender);
        Ok(SimListener { arrivals, address: at })
    }

    /// Completes the handshake, or refuses the connection. `first_sent_at` is set if the connection
    /// carries a duplicate, and is the time at which the original was sent.
    fn connect(
        &self,
        from: IpAddr,
        to: SocketAddr,
        first_sent_at: Option<Duration>,
    ) -> io::Result<Stream> {
        let mut state = self.state();
        let listener = state.listeners.get(&to).cloned().ok_or(io::ErrorKind::ConnectionRefused)?;
        let near = SocketAddr::new(from, state.free_port());
        let (connection, near_end, (far_end, file_sender)) = Connection::open(near.ip(), to);
        listener
            .try_send((far_end, near, Some(file_sender)))
            .map_err(|_| io::ErrorKind::ConnectionRefused)?;
        state.connections.retain(|connection| connection.strong_count() > 0);
        *state.opened.entry(from).or_default() += 1;
        state.connections.push(Arc::downgrade(&connection.shared));
        self.carrier.spawn(connection.carry(self.clone(), first_sent_at));
        Ok(near_end)
    }

    fn is_blocked(&self, link: Link, service: Service) -> bool {
        self.state().is_blocked(link, service)
    }

    /// The bytes of all requests and responses between a client and one port of any machine.
    pub(crate) fn bytes_to(&self, from: IpAddr, port: u16) -> u64 {
        self.state().bytes.get(&(from, port)).copied().unwrap_or_default()
    }

    pub(crate) fn connections_from(&self, from: IpAddr) -> u64 {
        self.state().opened.get(&from).copied().unwrap_or_default()
    }

    fn count_bytes(&self, (from, to): Service, bytes: usize) {
        *self.state().bytes.entry((from, to.port())).or_default() += bytes as u64;
    }

    fn record_request(&self, request: Request) {
        self.state().recent.record(request);
    }

    /// The delay of a segment that is sent now.
    fn delay(&self, link: Link) -> Duration {
        let mut state = self.state();
        latency(state.stream_of(link)) + state.slowness.get(&link).copied().unwrap_or_default()
    }

    /// Waits until the link is not blocked.
    async fn wait_until_unblocked(&self, link: Link, service: Service) {
        while self.is_blocked(link, service) {
            sleep(RETRANSMISSION_INTERVAL).await;
        }
    }
}

impl State {
    fn is_blocked(&self, link: Link, (opener, to): Service) -> bool {
        self.blocked_links.contains_key(&link)
            || self.without_power.contains(&link.1)
            || self.blocked_ports.contains_key(&(opener, to.port()))
            || opener != to.ip() && self.unreachable.contains(&to.ip())
    }

    fn stream_of(&mut self, link @ (from, to): Link) -> &mut entity::Stream {
        self.streams.entry(link).or_insert_with(|| entity::Stream::named(&format!("{from} {to}")))
    }

    fn open_connections(&self) -> impl Iterator<Item = Arc<Connection>> {
        self.connections.iter().filter_map(Weak::upgrade)
    }

    fn free_port(&mut self) -> u16 {
        let next = self.last_port.and_then(|port| port.checked_add(1));
        *self.last_port.insert(next.unwrap_or(EPHEMERAL_PORT_FIRST))
    }
}

fn remove_block<K: Ord>(blocked_links: &mut BTreeMap<K, usize>, key: K) {
    if let Entry::Occupied(mut count) = blocked_links.entry(key) {
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Network")
    }
}

/// The longest delay on a link that is not blocked.
pub(crate) const DELAY_MAX: Duration = LATENCY_MAX.saturating_add(SLOWNESS_MAX);

/// The longest extra delay of a slow link.
pub(crate) const SLOWNESS_MAX: Duration = Duration::from_millis(400);

const LATENCY_MAX: Duration = Duration::from_millis(100);

/// A random latency: 1 to 3 ms, and up to 100 ms in 1% of the cases.
fn latency(rng: &mut entity::Stream) -> Duration {
    let usually = Duration::from_millis(3);
    if rng.gen_bool(0.01) {
        rng.gen_range(usually..LATENCY_MAX)
    } else {
        rng.gen_range(Duration::from_millis(1)..usually)
    }
}

#[derive(Debug)]
struct MachineNet {
    network: Network,
    address: IpAddr,
}

impl Net for MachineNet {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        let listener = resolve(host).and_then(|address| {
            if address != self.address && !address.is_unspecified() {
                return Err(io::ErrorKind::AddrNotAvailable.into());
            }
            let listener = self.network.listen(SocketAddr::new(self.address, port))?;
            Ok(Box::new(listener) as Box<dyn Listener>)
        });
        Box::pin(std::future::ready(listener))
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let (network, from) = (self.network.clone(), self.address);
        let to = resolve(host).map(|address| SocketAddr::new(network.route((from, address)), port));
        Box::pin(async move {
            let to = to?;
            sleep(network.delay((from, to.ip()))).await;
            network.admit_connection(from, to.ip())?;
            let service = (from, to);
            network.wait_until_unblocked((from, to.ip()), service).await;
            network.wait_until_unblocked((to.ip(), from), service).await;
            network.connect(from, to, None)
        })
    }
}

#[derive(Debug)]
struct SimListener {
    arrivals: mpsc::Receiver<Accepted>,
    address: SocketAddr,
}

impl Listener for SimListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        let accepting = self.accept_with_file_sender();
        Box::pin(async { accepting.await.map(|(stream, peer, _)| (stream, peer)) })
    }

    fn accept_with_file_sender(&mut self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async {
            self.arrivals.recv().await.ok_or_else(|| io::ErrorKind::ConnectionAborted.into())
        })
    }

    fn local_addr(&self) -> SocketAddr {
        self.address
    }
}

#[cfg(test)]
mod tests;
