//! The proxy in front of each Kafka listener of a running node.
//!
//! The listeners between nodes are relayed as bytes. The client listener is relayed as frames, so
//! that a request can get a fault, and with TLS the proxy therefore holds the node's key.

use std::{
    net::{self, SocketAddr},
    sync::{Arc, mpsc as blocking},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use bytes::Bytes;
use client::{
    frame::{FrameReader, write_frame},
    net::Stream,
};
use protocol::{ApiKey, ErrorCode, Reader, RequestHeader, api::produce::ProduceRequest};
use socket2::SockRef;
use system_tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, split},
    net::{TcpListener, TcpStream},
    runtime::Handle,
    select,
    sync::mpsc,
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
    try_join,
};

use super::{
    error_responses,
    error_responses::Failure,
    network::{Link, Network, Peer},
    produce_order::{ProduceOrder, Withheld},
    request_faults::{Effect, Hit},
};
use crate::{Listener, Node};

/// The limits on a listener's open connections, and on those that wait to be accepted.
const CONNECTIONS_MAX: usize = 16_384;
const BACKLOG: i32 = 4096;

/// The pause after a failed accept, as when the descriptors are used up.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// How long a connection waits for a starting node to listen, and for the TLS handshakes.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(30);
const CONNECT_BACKOFF: Duration = Duration::from_millis(2);

/// Above the default of `socket.request.max.bytes`, and below a TLS handshake's first four bytes.
const REQUEST_BYTES_MAX: usize = 256 << 20;
const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// The limit on a connection's requests without a response. Further ones stay unread.
const IN_FLIGHT_MAX: usize = 1024;

const RELAY_BUFFER_BYTES: usize = 64 << 10;

/// The listener and its connections close when this is dropped, which blocks until the port is free.
pub(super) struct Proxy {
    task: AbortHandle,
    /// Disconnects when the task has dropped its listener.
    ended: blocking::Receiver<()>,
}

impl Proxy {
    /// Opens the proxies of all of a node's proxied listeners.
    pub(super) fn open_all(
        runtime: &Handle,
        network: &Arc<Network>,
        node: &Node,
    ) -> Result<Vec<Self>> {
        let open = |(listener, backend): (Listener, SocketAddr)| {
            let (address, target, network) =
                (node.bind_address(listener), node.id, Arc::clone(network));
            let socket = net::TcpListener::bind(address);
            let socket = socket.with_context(|| format!("can't listen on {address}"))?;
            let (running, ended) = blocking::channel();
            let task = accept_all(runtime, socket, move |stream| {
                let _running: &blocking::Sender<()> = &running;
                let link = Link::new(Arc::clone(&network), target, &stream);
                async move {
                    // Either end may close or fail at any time. Both are then closed.
                    let _closed = async { relay(&link?, listener, stream, backend).await }.await;
                }
            })?;
            Ok(Self { task, ended })
        };
        let proxied =
            Listener::ALL.map(|listener| Some((listener, node.proxied_address(listener)?)));
        proxied.into_iter().flatten().map(open).collect()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
        let _disconnected = self.ended.recv();
    }
}

/// Serves each connection in a task, until the returned handle aborts them all. `serve` is dropped
/// after the listener.
pub(super) fn accept_all<F: Future<Output = ()> + Send + 'static>(
    runtime: &Handle,
    listener: net::TcpListener,
    serve: impl Fn(TcpStream) -> F + Send + 'static,
) -> Result<AbortHandle> {
    SockRef::from(&listener).listen(BACKLOG)?;
    listener.set_nonblocking(true)?;
    let _entered = runtime.enter();
    // The fields of a tuple are dropped in order, also if the task never runs.
    let parts = (TcpListener::from_std(listener)?, serve);
    let accepting = async move {
        let (parts, mut connections) = (parts, JoinSet::new());
        loop {
            select! {
                biased;
                Some(_) = connections.join_next() => {}
                accepted = parts.0.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                    Ok((stream, _)) => drop(connections.spawn(parts.1(stream))),
                    Err(_) => sleep(ACCEPT_BACKOFF).await,
                },
            }
        }
    };
    Ok(runtime.spawn(accepting).abort_handle())
}

async fn relay(
    link: &Link,
    listener: Listener,
    client: TcpStream,
    backend: SocketAddr,
) -> Result<()> {
    let tls = link.network.tls.as_ref().filter(|_| listener == Listener::Client);
    let connecting = Box::pin(connect(client, backend, tls));
    let (client, node) = timeout(CONNECT_TIME_MAX, connecting).await??;
    let ((from_client, to_client), (from_node, to_node)) = (split(client), split(node));
    if listener != Listener::Client {
        try_join!(
            relay_bytes(link, from_client, to_node),
            relay_bytes(link, from_node, to_client)
        )?;
        return Ok(());
    }
    let (expected, expectations) = mpsc::channel(IN_FLIGHT_MAX);
    let requests = async {
        relay_requests(link, from_client, to_node, expected).await?;
        // A client may close its side before it has read its responses.
        std::future::pending().await
    };
    select! {
        biased;
        result = requests => result,
        result = relay_responses(link, from_node, to_client, expectations) => result,
    }
}

async fn connect(
    client: TcpStream,
    backend: SocketAddr,
    tls: Option<&(tls::Acceptor, tls::Connector)>,
) -> Result<(Stream, Stream)> {
    let node = loop {
        match TcpStream::connect(backend).await {
            Ok(node) => break node,
            Err(_) => sleep(CONNECT_BACKOFF).await,
        }
    };
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let Some((acceptor, connector)) = tls else { return Ok((Box::new(client), Box::new(node))) };
    let client = acceptor.accept(client).await?.stream;
    let node = connector.connect(&backend.ip().to_string(), node).await?;
    Ok((Box::new(client), Box::new(node)))
}

async fn relay_bytes(
    link: &Link,
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
) -> Result<()> {
    let mut buffer = vec![0; RELAY_BUFFER_BYTES];
    loop {
        let read = from.read(&mut buffer).await;
        link.wait_until_connected().await;
        match read? {
            0 => return Ok(to.shutdown().await?),
            count => to.write_all(&buffer[..count]).await?,
        }
    }
}

/// The response that a request is due. A connection's responses keep the order of its requests.
enum Expected {
    /// The node's next response, after this delay.
    Relayed(Duration),
    Lost,
    /// A response of the proxy, to a request that the node has not seen.
    Own(Bytes, Option<Hit>),
    /// The node's Metadata response of this version, with an error for each topic.
    FailedTopics(i16, ErrorCode, Hit),
    /// The node's Produce response of this version, with an error for each batch that it has not
    /// seen, after this delay.
    FailedBatches(i16, Withheld, Duration),
}

impl Expected {
    const UNCHANGED: Self = Self::Relayed(Duration::ZERO);
}

async fn relay_requests(
    link: &Link,
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    expected: mpsc::Sender<Expected>,
) -> Result<()> {
    let mut frames = FrameReader::new(REQUEST_BYTES_MAX);
    let (mut order, opened_at) = (ProduceOrder::default(), Instant::now());
    loop {
        let frame = frames.next(&mut from).await;
        link.wait_until_connected().await;
        let Some(mut frame) = frame? else { return Ok(to.shutdown().await?) };
        let response = expectation(link, &mut frame, &mut order, opened_at.elapsed()).await;
        let is_relayed = !matches!(response, Some(Expected::Own(..)));
        if let Some(response) = response {
            expected.send(response).await.ok().context("the responses have ended")?;
        }
        if is_relayed {
            write_frame(&mut to, &[frame]).await?;
        }
    }
}

/// Applies a fault, or the consequences of an earlier one, to a request. `None` if the request has
/// no response.
async fn expectation(
    link: &Link,
    frame: &mut Bytes,
    order: &mut ProduceOrder,
    now: Duration,
) -> Option<Expected> {
    // The tokens after SaslHandshake v0 have no header. A malformed request is left to the node.
    let mut rest = Reader::new(frame.clone());
    let Ok(header) = RequestHeader::read(&mut rest) else { return Some(Expected::UNCHANGED) };

    let produce = (header.api_key == ApiKey::Produce as i16)
        .then(|| error_responses::decode::<ProduceRequest>(&header, rest.clone()));
    let Some(Ok(mut produce)) = produce else {
        return Some(apply_fault(link, &header, &rest, frame).await);
    };
    if produce.acks == 0 {
        return None;
    }

    let expected = apply_fault(link, &header, &rest, frame).await;
    if let Expected::Own(_, Some(Hit { effect: Effect::Fail(error), .. })) = &expected {
        order.refuse(&produce, *error, now);
        return Some(expected);
    }

    let Some(withheld) = order.withhold(&mut produce, now) else { return Some(expected) };
    *frame = error_responses::encode(&header, &produce);
    Some(match expected {
        Expected::Relayed(delay) => Expected::FailedBatches(header.api_version, withheld, delay),
        lost => lost,
    })
}

/// Applies a fault to the request, if one waits for it.
async fn apply_fault(
    link: &Link,
    header: &RequestHeader,
    rest: &Reader,
    frame: &mut Bytes,
) -> Expected {
    let faults = &link.network.requests;
    let is_hit = faults.has_match(header) && link.peer().await == Peer::Client;
    let Some(hit) = is_hit.then(|| faults.take(header)).flatten() else {
        return Expected::UNCHANGED;
    };

    let Effect::Fail(error) = hit.effect else {
        return match hit.complete() {
            Effect::Delay(delay) => Expected::Relayed(delay),
            _ => Expected::Lost,
        };
    };
    match error_responses::failure(header, rest, error) {
        None => Expected::UNCHANGED,
        Some(Failure::Response(response)) => Expected::Own(response, Some(hit)),
        Some(Failure::NewSession(response)) => Expected::Own(response, None),
        Some(Failure::Metadata(request)) => {
            *frame = request;
            Expected::FailedTopics(header.api_version, error, hit)
        }
    }
}

async fn relay_responses(
    link: &Link,
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut expectations: mpsc::Receiver<Expected>,
) -> Result<()> {
    let mut frames = FrameReader::new(RESPONSE_BYTES_MAX);
    loop {
        let mut hit = None;
        let (frame, delay) = select! {
            biased;
            Some(expected) = expectations.recv() => match expected {
                Expected::Relayed(delay) => (frames.next(&mut from).await, delay),
                Expected::Lost => (frames.next(&mut from).await.map(|_| None), Duration::ZERO),
                Expected::Own(frame, own) => {
                    hit = own;
                    (Ok(Some(frame)), Duration::ZERO)
                }
                Expected::FailedTopics(version, error, own) => {
                    let frame = frames.next(&mut from).await?;
                    let failed = frame.as_ref().and_then(|it| error_responses::fail_topics(it, version, error));
                    hit = failed.is_some().then_some(own);
                    (Ok(failed.or(frame)), Duration::ZERO)
                }
                Expected::FailedBatches(version, withheld, delay) => {
                    let frame = frames.next(&mut from).await?;
                    (Ok(frame.and_then(|frame| withheld.add_to(&frame, version))), delay)
                }
            },
            // With no response due, this is the node closing the connection.
            frame = frames.next(&mut from) => (frame, Duration::ZERO),
        };

        if !delay.is_zero() {
            sleep(delay).await;
        }
        link.wait_until_connected().await;

        let Some(frame) = frame? else { return Ok(to.shutdown().await?) };
        write_frame(&mut to, &[frame]).await?;
        hit.map(Hit::complete);
    }
}
