//! The [`Net`] implementation on the operating system's TCP sockets.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use socket2::SockRef;
use system_tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::time::timeout;

use super::{Listener, Net, Resolver, Stream};
use crate::env::{Entropy as _, SystemEntropy};

/// The production network.
///
/// Both ends of every connection have TCP keepalive, and send without delay: Nagle's algorithm and delayed
/// acknowledgements together cost 40 to 90 ms per small write. A listener binds with
/// `SO_REUSEADDR`: a restarted node need not wait for old connections to time out. As in Kafka, a
/// wildcard host (empty, `0.0.0.0` or `::`) accepts IPv4 and, where the system has it, IPv6.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp;

impl Net for Tcp {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        let host = host.to_owned();
        async move {
            let listener = if host.is_empty() {
                listen_dual_stack(port)?
            } else {
                listen_at_any(lookup_host((host.as_str(), port)).await?)?
            };
            let local_addr = listener.local_addr()?;
            Ok(Box::new(TcpAcceptor { listener, local_addr }) as Box<dyn Listener>)
        }
        .boxed()
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let host = host.to_owned();
        async move { Ok(Box::new(connect(&host, port).await?) as Stream) }.boxed()
    }
}

/// Like [`Tcp`], but it remembers the addresses of host names, for [`Net::connect_with_fallback`].
#[derive(Clone, Debug)]
pub struct TcpWithFallback {
    resolver: Resolver,
}

impl Default for TcpWithFallback {
    fn default() -> Self {
        Self { resolver: Resolver::new(Arc::new(look_up)) }
    }
}

impl Net for TcpWithFallback {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Tcp.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let (resolver, host) = (self.resolver.clone(), host.to_owned());
        async move {
            let addresses = resolver.resolve(&host, port).await?;
            Ok(Box::new(open(addresses).await?) as Stream)
        }
        .boxed()
    }

    fn connect_with_fallback(
        &self,
        host: &str,
        port: u16,
    ) -> BoxFuture<'static, io::Result<Stream>> {
        let (resolver, host) = (self.resolver.clone(), host.to_owned());
        async move { resolver.connect(&host, port, open_with_address).await }.boxed()
    }

    fn resolver(&self) -> Option<&Resolver> {
        Some(&self.resolver)
    }
}

fn look_up(host: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
    async move { Ok(lookup_host((host.as_str(), 0)).await?.collect()) }.boxed()
}

async fn open_with_address(addresses: Vec<SocketAddr>) -> io::Result<(Stream, SocketAddr)> {
    let stream = open(addresses).await?;
    // Only a connection that was reset has no peer address.
    let address = stream.peer_addr().map_err(|_| io::ErrorKind::ConnectionReset)?;
    Ok((Box::new(stream) as Stream, address))
}

async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses = lookup_host((host, port)).await?.collect();
    open(addresses).await
}

async fn open(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let stream = connect_to_any(rotated(addresses, SystemEntropy.number())).await?;
    configure(&stream)?;
    Ok(stream)
}

/// Keepalive has the system's intervals, which operators lower for a NAT or a load balancer.
fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_keepalive(true)
}

/// How long a connection attempt runs before the next address is tried in parallel (RFC 8305).
const CONNECTION_ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Starts at a random address of the preferred family. A name may list several nodes, and the first to
/// accept may be the wrong one, so that repeated connections must reach them all.
fn rotated(mut addresses: Vec<SocketAddr>, random: u64) -> impl Iterator<Item = SocketAddr> {
    let is_ipv4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
    let preferred = addresses.iter().take_while(|address| address.is_ipv4() == is_ipv4).count();
    let start = usize::try_from(random >> 32).unwrap_or_default().checked_rem(preferred);
    addresses[..preferred].rotate_left(start.unwrap_or_default());
    addresses.into_iter()
}

/// Connects to the first address that accepts. Attempts overlap, because an unresponsive address
/// takes minutes to time out.
async fn connect_to_any(addresses: impl Iterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    let (mut addresses, mut pending) = (addresses.fuse(), FuturesUnordered::new());
    let mut failure = no_address();
    loop {
        let next = addresses.next();
        let delay = next.map_or(Duration::MAX, |_| CONNECTION_ATTEMPT_DELAY);
        pending.extend(next.map(TcpStream::connect));
        match timeout(delay, pending.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) => return Err(failure),
            Err(_elapsed) => {}
        }
    }
}

fn no_address() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the host name resolves to no address")
}

/// The listen backlog, which the system may cap. A connection beyond it is silently dropped and
/// retried a second later. Bursts are common: all members of a group, or all clients of a restarted
/// broker, connect at once.
const BACKLOG: u32 = 4096;

fn listen_at(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if address.is_ipv6() {
        // The default depends on the system (`net.ipv6.bindv6only`).
        SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Listens on the first address that can be bound.
fn listen_at_any(addresses: impl Iterator<Item = SocketAddr>) -> io::Result<TcpListener> {
    let mut failure = no_address();
    for address in addresses {
        let bound = match address.ip().is_unspecified() {
            true => listen_dual_stack(address.port()),
            false => listen_at(address),
        };
        match bound {
            Ok(listener) => return Ok(listener),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Listens on all IPv4 and IPv6 addresses with one socket, or on IPv4 only where IPv6 is missing.
fn listen_dual_stack(port: u16) -> io::Result<TcpListener> {
    match listen_at((Ipv6Addr::UNSPECIFIED, port).into()) {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            listen_at((Ipv4Addr::UNSPECIFIED, port).into())
        }
        bound => bound,
    }
}

#[derive(Debug)]
struct TcpAcceptor {
    listener: TcpListener,
    local_addr: SocketAddr,
}

impl TcpAcceptor {
    async fn accept_socket(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, from) = self.listener.accept().await?;
        configure(&stream)?;
        // A dual-stack socket reports IPv4 peers as `::ffff:a.b.c.d`.
        Ok((stream, SocketAddr::new(from.ip().to_canonical(), from.port())))
    }
}

impl Listener for TcpAcceptor {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        async move {
            let (stream, from) = self.accept_socket().await?;
            Ok((Box::new(stream) as Stream, from))
        }
        .boxed()
    }

    #[cfg(target_os = "linux")]
    fn accept_with_file_sender(&mut self) -> BoxFuture<'_, io::Result<super::Accepted>> {
        self.accept_with_buffers().map(|result| result.map(|(accepted, _)| accepted)).boxed()
    }

    #[cfg(target_os = "linux")]
    fn accept_with_buffers(&mut self) -> BoxFuture<'_, io::Result<super::AcceptedWithBuffers>> {
        async move {
            let (stream, from) = self.accept_socket().await?;
            let (stream, sender, buffers) = super::sendfile::share(stream);
            Ok(((stream, from, Some(sender)), Some(buffers)))
        }
        .boxed()
    }

    #[cfg(target_os = "linux")]
    fn set_initial_receive_buffer(&mut self, bytes: u64) -> io::Result<()> {
        super::socket_options::set_initial_receive_buffer(&self.listener, bytes)
    }

    fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn wildcard_listeners_are_dual_stack_and_report_ipv4_peers_as_ipv4() {
        let has_ipv6 = Tcp.listen("::1", 0).await.is_ok();
        for wildcard in ["", "0.0.0.0", "::"] {
            let mut listener = Tcp.listen(wildcard, 0).await.unwrap();
            let port = listener.local_addr().port();
            for host in ["127.0.0.1"].into_iter().chain(has_ipv6.then_some("::1")) {
                let _client = Tcp.connect(host, port).await.unwrap();
                let (_, peer) = listener.accept().await.unwrap();
                assert_eq!(peer.ip().to_string(), host, "listening on {wildcard:?}");
            }
        }
    }

    #[test]
    fn every_address_of_the_preferred_family_is_sometimes_the_first() {
        let addresses = ["10.0.0.1:1", "10.0.0.2:1", "[::1]:1"].map(|it| it.parse().unwrap());
        let order = |random: u64| Vec::from_iter(rotated(addresses.to_vec(), random << 32));
        assert_eq!([order(0), order(2)], [addresses; 2]);
        assert_eq!(order(1), [addresses[1], addresses[0], addresses[2]]);
        assert_eq!(rotated(Vec::new(), 7).count(), 0);
    }

    #[tokio::test]
    async fn both_ends_have_keepalive() {
        let listener = listen_at("127.0.0.1:0".parse().unwrap()).unwrap();
        let acceptor = TcpAcceptor { local_addr: listener.local_addr().unwrap(), listener };
        let opened = connect("127.0.0.1", acceptor.local_addr.port()).await.unwrap();
        let (accepted, _) = acceptor.accept_socket().await.unwrap();
        assert!([opened, accepted].iter().all(|it| SockRef::from(it).keepalive().unwrap()));
    }

    #[tokio::test]
    async fn bytes_travel_both_ways() {
        let mut listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let port = listener.local_addr().port();
        let mut client = Tcp.connect("127.0.0.1", port).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();

        let mut buffer = [0; 4];
        client.write_all(b"ping").await.unwrap();
        server.read_exact(&mut buffer).await.unwrap();
        assert_eq!(&buffer, b"ping");
        server.write_all(b"pong").await.unwrap();
        client.read_exact(&mut buffer).await.unwrap();
        assert_eq!(&buffer, b"pong");
    }

    #[tokio::test]
    async fn unresponsive_address_does_not_block_the_next() {
        let full = TcpSocket::new_v4().unwrap();
        full.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let full = full.listen(1).unwrap();
        let unresponsive = full.local_addr().unwrap();
        let mut waiting = Vec::new();
        while let Ok(connected) =
            timeout(CONNECTION_ATTEMPT_DELAY, TcpStream::connect(unresponsive)).await
        {
            waiting.push(connected.unwrap());
        }
        let mut listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let addresses = [unresponsive, listener.local_addr()];
        let connected =
            timeout(CONNECTION_ATTEMPT_DELAY * 10, connect_to_any(addresses.into_iter())).await;
        connected.expect("connects before the timeout").unwrap();
        listener.accept().await.unwrap();
        assert!(connect_to_any(std::iter::empty()).await.is_err());
    }

    /// Other systems cap the backlog at 128.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn backlog_holds_hundreds_of_connections() {
        let listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let mut waiting = Vec::new();
        for _ in 0..200 {
            let connecting = TcpStream::connect(listener.local_addr());
            waiting.push(
                timeout(CONNECTION_ATTEMPT_DELAY * 40, connecting)
                    .await
                    .expect("the backlog is not full")
                    .unwrap(),
            );
        }
    }

    #[tokio::test]
    async fn network_with_fallback_connects_by_name_and_reports_a_refusal() {
        let net = TcpWithFallback::default();
        let listener = net.listen("127.0.0.1", 0).await.unwrap();
        let port = listener.local_addr().port();
        net.connect("localhost", port).await.unwrap();
        net.connect_with_fallback("localhost", port).await.unwrap();

        drop(listener);
        let error = net.connect_with_fallback("127.0.0.1", port).await.map(|_| ()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[tokio::test]
    async fn port_in_use_is_an_error() {
        let listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let error = Tcp.listen("127.0.0.1", listener.local_addr().port()).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn refused_connection_is_an_error() {
        let port = Tcp.listen("127.0.0.1", 0).await.unwrap().local_addr().port();
        let error = Tcp.connect("127.0.0.1", port).await.map(|_| ()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }
}
