//! The HTTP/1.1 proxy in front of the object store. It parses only the heads of requests, and relays
//! bodies and responses as bytes. It uses threads, so that xtask needs no async runtime.

use std::{
    collections::BTreeMap,
    io::{self, BufRead, BufReader, Read as _, Write as _},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};

use crate::Port;

/// Further connections are closed at once. Each has two threads.
const CONNECTIONS_MAX: usize = 1024;

const HEAD_BYTES_MAX: u64 = 64 << 10;
const RELAY_BUFFER_BYTES: usize = 256 << 10;

/// The pause after a failed accept, as when the descriptors are used up.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The ways in which the store can be down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// The port refuses connections, and an open connection is closed at its next request.
    Refuse,
    /// Requests get no response. They reach the server when the outage ends, also those that their
    /// clients have given up.
    Hang,
}

#[derive(Debug, Default)]
struct State {
    delay: Duration,
    outage: Option<Outage>,
    requests: BTreeMap<String, u64>,
    disrupted_requests: u64,
    connections: usize,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    outage_changed: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a request, and waits until it may go to the server. Returns false if it must fail.
    fn admit(&self, method: &str) -> bool {
        let mut state = self.lock();
        *state.requests.entry(method.to_owned()).or_default() += 1;
        state.disrupted_requests += u64::from(state.outage.is_some());
        let state = self.outage_changed.wait_while(state, |it| it.outage == Some(Outage::Hang));
        let state = state.unwrap_or_else(PoisonError::into_inner);
        let delay = state.outage.is_none().then_some(state.delay);
        drop(state);
        delay.map(thread::sleep).is_some()
    }
}

/// The port closes when this is dropped.
#[derive(Debug)]
pub(super) struct Proxy {
    port: Port,
    server: SocketAddr,
    shared: Arc<Shared>,
    /// The thread that owns the listener. `None` during an [`Outage::Refuse`].
    acceptor: Mutex<Option<JoinHandle<()>>>,
}

impl Proxy {
    pub(super) fn open(port: Port, server: SocketAddr) -> Result<Self> {
        let proxy = Self { port, server, shared: Arc::default(), acceptor: Mutex::default() };
        proxy.set_outage(None)?;
        Ok(proxy)
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.port.address()
    }

    pub(super) fn set_delay(&self, delay: Duration) {
        self.shared.lock().delay = delay;
    }

    pub(super) fn set_outage(&self, outage: Option<Outage>) -> Result<()> {
        let mut acceptor = self.acceptor.lock().unwrap_or_else(PoisonError::into_inner);
        self.shared.lock().outage = outage;
        self.shared.outage_changed.notify_all();
        let address = self.address();
        if outage == Some(Outage::Refuse) {
            if let Some(thread) = acceptor.take() {
                // The thread ends at its next connection, which may be another client's.
                let _wakes_it = TcpStream::connect(address);
                thread.join().ok().context("the proxy has panicked")?;
            }
        } else if acceptor.is_none() {
            let listener = TcpListener::bind(address);
            let listener = listener.with_context(|| format!("can't listen on {address}"))?;
            let (server, shared) = (self.server, Arc::clone(&self.shared));
            *acceptor = Some(thread::spawn(move || accept_all(&listener, server, &shared)));
        }
        Ok(())
    }

    pub(super) fn requests(&self) -> BTreeMap<String, u64> {
        self.shared.lock().requests.clone()
    }

    pub(super) fn disrupted_requests(&self) -> u64 {
        self.shared.lock().disrupted_requests
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _best_effort = self.set_outage(Some(Outage::Refuse));
    }
}

/// Returns at the first connection during an [`Outage::Refuse`].
fn accept_all(listener: &TcpListener, server: SocketAddr, shared: &Arc<Shared>) {
    for client in listener.incoming() {
        let mut state = shared.lock();
        match client {
            _ if state.outage == Some(Outage::Refuse) => return,
            Ok(_) if state.connections == CONNECTIONS_MAX => {}
            Ok(client) => {
                state.connections += 1;
                let shared = Arc::clone(shared);
                thread::spawn(move || {
                    let _server_is_down = relay(&client, server, &shared);
                    shared.lock().connections -= 1;
                });
            }
            Err(_) => {
                drop(state);
                thread::sleep(ACCEPT_BACKOFF);
            }
        }
    }
}

/// Either end may close or fail at any time. Both are then closed.
fn relay(client: &TcpStream, server: SocketAddr, shared: &Shared) -> io::Result<()> {
    let server = &TcpStream::connect(server)?;
    [client, server].into_iter().try_for_each(|stream| stream.set_nodelay(true))?;
    let buffered = |stream| BufReader::with_capacity(RELAY_BUFFER_BYTES, stream);
    thread::scope(|scope| {
        scope.spawn(|| {
            let _ended = forward(&mut buffered(server), client);
            let _closed = client.shutdown(Shutdown::Both);
        });
        let _ended = forward_requests(&mut buffered(client), server, shared);
        let _closed = server.shutdown(Shutdown::Both);
    });
    Ok(())
}

fn forward_requests(
    client: &mut impl BufRead,
    mut server: &TcpStream,
    shared: &Shared,
) -> Result<()> {
    loop {
        let head = Head::read(client)?;
        ensure!(shared.admit(&head.method), "the store is down");
        server.write_all(head.text.as_bytes())?;
        forward(&mut client.by_ref().take(head.body_bytes), server)?;
    }
}

/// Unlike `io::copy`, this always uses the reader's large buffer.
fn forward(from: &mut impl BufRead, mut to: &TcpStream) -> io::Result<()> {
    loop {
        let bytes = match from.fill_buf() {
            Ok([]) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read?,
        };
        to.write_all(bytes)?;
        let length = bytes.len();
        from.consume(length);
    }
}

/// A request up to its body.
#[derive(Debug)]
struct Head {
    text: String,
    /// `LIST` for a listing.
    method: String,
    body_bytes: u64,
}

impl Head {
    fn read(client: &mut impl BufRead) -> Result<Self> {
        let (mut client, mut text) = (client.take(HEAD_BYTES_MAX), String::new());
        while !text.ends_with("\r\n\r\n") {
            ensure!(client.read_line(&mut text)? > 0, "the request's head is incomplete");
        }
        let (method, rest) = text.split_once(' ').context("the request has no method")?;
        let is_listing = rest.split(' ').next().is_some_and(|target| target.contains("list-type="));
        let (method, mut body_bytes) = (if is_listing { "LIST" } else { method }.to_owned(), 0);
        for (name, value) in text.lines().skip(1).filter_map(|line| line.split_once(':')) {
            match name.to_ascii_lowercase().as_str() {
                "content-length" => body_bytes = value.trim().parse()?,
                "transfer-encoding" => bail!("a request to S3 needs a Content-Length"),
                _ => {}
            }
        }
        Ok(Self { text, method, body_bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait;

    const LONG: Duration = Duration::from_secs(600);
    const GET: &str = "GET /bucket/key HTTP/1.1\r\n\r\n";

    /// A proxy in front of a server that echoes one connection.
    fn connect() -> (Proxy, TcpStream) {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Proxy::open(Port::reserve().unwrap(), server.local_addr().unwrap()).unwrap();
        thread::spawn(move || {
            let (stream, _) = server.accept()?;
            forward(&mut BufReader::new(&stream), &stream)
        });
        let client = TcpStream::connect(proxy.address()).unwrap();
        client.set_read_timeout(Some(LONG)).unwrap();
        (proxy, client)
    }

    fn expect_echo(mut client: &TcpStream, sent: &str) {
        let mut echo = vec![0; sent.len()];
        client.read_exact(&mut echo).unwrap();
        assert!(echo == sent.as_bytes());
    }

    #[test]
    fn requests_are_relayed_and_counted_once_whatever_their_bodies_hold() {
        let (proxy, client) = connect();
        let body = GET.repeat(50_000);
        let put = format!("PUT /bucket/key HTTP/1.1\r\ncontent-length: {}\r\n\r\n", body.len());
        let sent = [&put, &body, GET, "GET /bucket?list-type=2 HTTP/1.1\r\n\r\n", GET].concat();
        thread::scope(|scope| {
            scope.spawn(|| (&client).write_all(sent.as_bytes()).unwrap());
            expect_echo(&client, &sent);
        });
        let expected = [("GET", 2), ("LIST", 1), ("PUT", 1)].map(|(it, n)| (it.to_owned(), n));
        assert_eq!(proxy.requests(), expected.into());
    }

    #[test]
    fn hanging_request_completes_after_the_outage() {
        let (proxy, mut client) = connect();
        proxy.set_outage(Some(Outage::Hang)).unwrap();
        client.write_all(GET.as_bytes()).unwrap();
        wait::until("the request hangs", LONG, || Ok(proxy.disrupted_requests() == 1)).unwrap();
        client.set_nonblocking(true).unwrap();
        assert_eq!(client.peek(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        client.set_nonblocking(false).unwrap();
        proxy.set_outage(None).unwrap();
        expect_echo(&client, GET);
    }

    #[test]
    fn refusal_closes_the_port_and_open_connections_until_it_ends() {
        let (proxy, mut client) = connect();
        client.write_all(GET.as_bytes()).unwrap();
        expect_echo(&client, GET);
        proxy.set_outage(Some(Outage::Refuse)).unwrap();
        // A process that another test is starting may hold a copy of the listener for a moment.
        let is_refused = || Ok(TcpStream::connect(proxy.address()).is_err());
        wait::until("the port is closed", LONG, is_refused).unwrap();
        client.write_all(GET.as_bytes()).unwrap();
        assert_eq!((client.read(&mut [0]).unwrap(), proxy.disrupted_requests()), (0, 1));
        proxy.set_outage(None).unwrap();
        TcpStream::connect(proxy.address()).unwrap();
    }

    #[test]
    fn request_without_a_known_length_is_refused() {
        for headers in ["Transfer-Encoding: chunked\r\n\r\n", "Content-Length: x\r\n\r\n", "Host"] {
            let request = format!("PUT /bucket/key HTTP/1.1\r\n{headers}");
            assert!(Head::read(&mut request.as_bytes()).is_err(), "{request}");
        }
    }
}
