//! A simulated connection: its two ends, and the task that moves bytes between them.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use client::net::{FileSender, Stream};
use futures_util::future::try_join;
use protocol::{ApiKey, sync::Mutex};
use tokio::{
    io::{
        AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf, ReadHalf,
        WriteHalf,
    },
    select,
    sync::Notify,
    time::sleep,
};

use super::{
    Link, Network, Request,
    end_txn::DeliveryIndex,
    file_sender::{SendQueue, ServerEnd},
    requests::Framing,
};
use crate::{
    hold::{self, Subject},
    trace::now,
};

/// The size of the send buffer and of the receive buffer.
pub(super) const WINDOW_BYTES: usize = 64 << 10;

/// The largest segment of one delivery.
const SEGMENT_BYTES_MAX: usize = 16 << 10;

/// The connection state that the two ends, the delivery task and the network share.
#[derive(Debug)]
pub(super) struct Connection {
    ends: [Machine; 2],
    /// The server's address.
    to: SocketAddr,
    is_reset: AtomicBool,
    reset: Notify,
    /// All data is dropped, and neither end is notified.
    is_silent: AtomicBool,
    is_closed_by_client: AtomicBool,
    /// It has carried a request that a held task must not handle after the client's retry.
    must_not_be_overtaken: AtomicBool,
    next_response: Mutex<NextResponse>,
    responses: Arc<SendQueue>,
}

/// The treatment of the next bytes from the server.
#[derive(Debug, Default)]
struct NextResponse {
    /// The connection is reset in their place.
    is_lost: bool,
    /// They wait while the responses of this API are stalled.
    stalled_api: Option<i16>,
    /// The EndTxn requests that they answer.
    end_txns: Vec<DeliveryIndex>,
}

#[derive(Debug)]
struct Machine {
    address: IpAddr,
    /// The machine has lost power since the connection was opened.
    has_forgotten: AtomicBool,
}

/// A new connection whose delivery task has not started.
pub(super) struct Opened {
    pub(super) shared: Arc<Connection>,
    near: DuplexStream,
    far: DuplexStream,
}

/// The error that ends delivery in one direction: the connection was reset.
struct Reset;

impl Connection {
    /// Creates a connection, and returns it with its client end and its server end.
    pub(super) fn open(
        from: IpAddr,
        to: SocketAddr,
    ) -> (Opened, Stream, (Stream, Box<dyn FileSender>)) {
        let machine = |address| Machine { address, has_forgotten: AtomicBool::new(false) };
        let shared = Arc::new(Self {
            ends: [machine(from), machine(to.ip())],
            to,
            is_reset: AtomicBool::new(false),
            reset: Notify::new(),
            is_silent: AtomicBool::new(false),
            is_closed_by_client: AtomicBool::new(false),
            must_not_be_overtaken: AtomicBool::new(false),
            next_response: Mutex::default(),
            responses: Arc::default(),
        });
        let (near_end, near) = tokio::io::duplex(WINDOW_BYTES);
        let (far_end, far) = tokio::io::duplex(WINDOW_BYTES);
        let end = |stream, is_client| {
            Box::new(End { stream, connection: Arc::clone(&shared), is_client }) as Stream
        };
        let client = end(near_end, true);
        let server = ServerEnd::new(end(far_end, false), &shared.responses);
        (Opened { shared, near, far }, client, (Box::new(server.clone()), Box::new(server)))
    }

    pub(super) fn is_between(&self, one: IpAddr, other: IpAddr) -> bool {
        let [near, far] = [self.ends[0].address, self.ends[1].address];
        (near, far) == (one, other) || (near, far) == (other, one)
    }

    /// Resets the connection. Both ends get an error.
    pub(super) fn reset(&self) {
        self.is_reset.store(true, Ordering::SeqCst);
        self.reset.notify_one();
    }

    /// Drops all further data, without notifying either end.
    pub(super) fn silence(&self) {
        self.is_silent.store(true, Ordering::SeqCst);
    }

    /// Discards the connection state of a machine that lost power.
    pub(super) fn forget(&self, address: IpAddr) {
        for end in self.ends.iter().filter(|end| end.address == address) {
            end.has_forgotten.store(true, Ordering::SeqCst);
        }
    }

    /// Never returns if the connection is silent or the sender lost power. That keeps the other end
    /// open, so it sees no EOF.
    async fn hang_if_silent(&self, sender: IpAddr) {
        if self.is_silent.load(Ordering::SeqCst) || self.is_forgotten_by(sender) {
            std::future::pending::<()>().await;
        }
    }

    /// Waits while a hold keeps a segment that completes these requests. Returns whether one did.
    ///
    /// A held request arrives after its retry, so only those that may be duplicated are held.
    async fn wait_while_held(&self, (sender, receiver): Link, requests: &[Request]) -> bool {
        let port = self.to.port();
        let subjects =
            [Subject::Sent { by: sender, port }, Subject::Received { by: receiver, port }];
        requests.iter().all(Request::may_be_duplicated) && hold::pass(&subjects).await
    }

    /// Notes a request that the client has sent.
    fn on_sent(&self, request: &Request) {
        // The evidence of a late EndTxn is its delivery, and misses a delay within the server.
        if !request.may_be_duplicated() || request.version_of(ApiKey::EndTxn).is_some() {
            self.must_not_be_overtaken.store(true, Ordering::SeqCst);
        }
    }

    fn on_closed_by_client(&self) {
        self.is_closed_by_client.store(true, Ordering::SeqCst);
        if self.must_not_be_overtaken.load(Ordering::SeqCst) {
            hold::release_tasks_of(self.to.ip());
        }
    }

    /// Applies the faults of a request's API, as the request reaches the server.
    fn on_request(&self, network: &Network, request: Request, is_duplicate: bool) {
        let mut next = self.next_response.lock();
        next.is_lost |= network.loses_response(&request);
        let stalled_api = request.api_key().filter(|key| network.stalls_responses(*key));
        next.stalled_api = stalled_api.or(next.stalled_api);
        next.end_txns.extend(network.record_end_txn(&request));
        if !is_duplicate {
            network.maybe_duplicate(&request);
        }
        network.record_request(request);
    }

    /// Records that the server has responded or closed its end, and waits if that is stalled.
    async fn on_response(&self, network: &Network) {
        let stalled_api = {
            let mut next = self.next_response.lock();
            next.end_txns.drain(..).for_each(|index| network.record_end_txn_response(index));
            next.stalled_api.take()
        };
        if let Some(api_key) = stalled_api {
            network.wait_while_stalled(api_key).await;
        }
    }

    fn is_forgotten_by(&self, address: IpAddr) -> bool {
        let mut ends = self.ends.iter();
        ends.any(|end| end.address == address && end.has_forgotten.load(Ordering::SeqCst))
    }
}

impl Opened {
    /// Delivers bytes in both directions until both ends are closed or the connection is reset.
    /// `first_sent_at` is set if the connection carries a duplicate.
    pub(super) async fn carry(self, network: Network, first_sent_at: Option<Duration>) {
        let Self { shared, near, far } = self;
        let forward = (shared.ends[0].address, shared.ends[1].address);
        let back = (forward.1, forward.0);
        let (near_read, near_write) = tokio::io::split(near);
        let (far_read, far_write) = tokio::io::split(far);
        let requests = Some((Framing::new(forward.0, shared.to), first_sent_at));
        let both = try_join(
            carry_one_way(&shared, &network, forward, near_read, far_write, requests),
            carry_one_way(&shared, &network, back, far_read, near_write, None),
        );
        select! {
            biased;
            () = shared.reset.notified() => {}
            result = both => {
                if result.is_err() {
                    shared.is_reset.store(true, Ordering::SeqCst);
                }
            }
        }
    }
}

async fn carry_one_way(
    connection: &Connection,
    network: &Network,
    link: Link,
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    mut requests: Option<(Framing, Option<Duration>)>,
) -> Result<(), Reset> {
    let mut buffer = vec![0; SEGMENT_BYTES_MAX];
    let service = (connection.ends[0].address, connection.to);
    let mut is_rest_lost = false;
    loop {
        let (sender, receiver) = link;
        let read = if is_rest_lost { 0 } else { from.read(&mut buffer).await.unwrap_or(0) };

        let mut completed = Vec::new();
        if let Some((framing, first_sent_at)) = &mut requests {
            framing.feed(&buffer[..read], first_sent_at.unwrap_or_else(now), |request| {
                connection.on_sent(&request);
                completed.push(request);
            });
        } else {
            connection.on_response(network).await;
        }

        connection.hang_if_silent(sender).await;
        sleep(network.delay(link)).await;
        if let Some(delay) = network.delay_of_requests(&completed) {
            sleep(delay).await;
            connection.hang_if_silent(sender).await;
        }
        if read > 0 && connection.wait_while_held(link, &completed).await {
            connection.hang_if_silent(sender).await;
            // The client may have retried the requests behind this one, whatever their APIs.
            is_rest_lost = connection.is_closed_by_client.load(Ordering::SeqCst);
        }
        if network.is_blocked(link, service) {
            network.wait_until_unblocked(link, service).await;
            // A retransmission needs the sender to be still alive.
            connection.hang_if_silent(sender).await;
        }
        if connection.is_forgotten_by(receiver) {
            return Err(Reset);
        }
        if read == 0 {
            let _already_closed = to.shutdown().await;
            return Ok(());
        }

        match &requests {
            Some((_, first_sent_at)) => {
                for request in completed {
                    connection.on_request(network, request, first_sent_at.is_some());
                }
            }
            None if connection.next_response.lock().is_lost => return Err(Reset),
            None => connection.responses.deliver(&mut buffer[..read]),
        }
        network.count_bytes(service, read);
        to.write_all(&buffer[..read]).await.map_err(|_| Reset)?;
    }
}

/// One end of a connection, as a process holds it. Dropping it closes it.
#[derive(Debug)]
struct End {
    stream: DuplexStream,
    connection: Arc<Connection>,
    is_client: bool,
}

impl Drop for End {
    fn drop(&mut self) {
        if self.is_client {
            self.connection.on_closed_by_client();
        }
    }
}

impl End {
    fn check_reset(&self) -> io::Result<()> {
        if self.connection.is_reset.load(Ordering::SeqCst) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        let is_end = buffer.filled().len() == before && buffer.remaining() > 0;
        Poll::Ready(if is_end { self.check_reset() } else { Ok(()) })
    }
}

impl AsyncWrite for End {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_reset()?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
