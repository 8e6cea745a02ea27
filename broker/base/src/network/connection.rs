//! One client connection: reads a bounded number of requests ahead, and responds in request order.
//!
//! Requests *start* one at a time, so pipelined Produce requests are appended in the order of
//! arrival. A *response* may be deferred (acks=all waits for the ISR) without delaying the start of
//! the next request, but responses are sent in request order. If a client stops reading responses,
//! the connection stops reading requests, and eventually times out.
//!
//! Until a connection has logged in, it has a deadline, and reads a request only after the previous
//! response is sent. A request that is pipelined behind a successful login is therefore read with
//! the limits of an authenticated connection.
//!
//! A client may send its last commit or leave its group, and disconnect while the request is queued at
//! the coordinator. Such requests are served after the socket has closed, in their order.
//!
//! The connection holds the [`RequestTrace`] of each request, so that a request is also measured if
//! its client gives up. It reuses the clock reads of its timeouts where it can.

use std::{
    collections::VecDeque, future::poll_fn, net::SocketAddr, pin::pin, task::Poll, time::Duration,
};

use client::net::{FileSender, Stream};
use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::{ApiKey, limit, variation::Limit};
use tokio::{
    io::{ReadHalf, WriteHalf},
    time::{Instant, sleep},
};

use super::{
    ConnectionContext, EncodedResponse, Handled, Handler, ListenerKind, MemoryBudget, Outcome,
    SocketServer, StartedRequest,
    frame_reader::{Frame, FrameError, FrameReader},
    response_writer::ResponseWriter,
    socket_memory::ReceiveOverflow,
};
use crate::{
    metrics::{OpenConnection, RequestTrace},
    runtime::{
        Shutdown, Timer,
        log::{debug, info, warn},
        watchdog::WatchedRequest,
    },
};

/// The limit on requests that are read but not yet started.
const REQUESTS_AHEAD_MAX: Limit = limit!(8, 1..=4);

/// The limit on started requests with a pending response. An idempotent producer has at most five
/// in flight; other clients may pipeline more.
const PENDING_RESPONSES_MAX: Limit = limit!(64, 2..=8);

/// While further requests are already readable, responses are held back so that one write sends
/// several. Coalescing ends after this many request bytes since the last write.
const COALESCE_BYTES_MAX: usize = 64 << 10;

/// The minimum that a request counts towards [`COALESCE_BYTES_MAX`], since even a tiny request
/// takes time.
const COALESCE_BYTES_PER_REQUEST_MIN: usize = 8 << 10;

/// The time allowed to finish pending requests after the client has closed its side.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(1);

/// The time allowed for the requests that outlive their connection. It is Kafka's `request.timeout.ms`.
const OUTLIVE_TIME_MAX: Duration = Duration::from_secs(30);

pub(super) struct Connection<H> {
    handler: H,
    peer: SocketAddr,
    /// `connections.max.idle.ms`.
    idle_max: Duration,
    frames: FrameReader<ReadHalf<Stream>>,
    /// The budget that `frames` changes to, once the handler recognises a connection for replication.
    replication_memory: Option<MemoryBudget>,
    writer: ResponseWriter<WriteHalf<Stream>, RequestTrace>,
    /// The requests that are read but not yet started.
    read_ahead: VecDeque<ReceivedFrame>,
    /// The one request whose handler is running.
    starting: Option<InFlight<Handled>>,
    /// Whether that request is still served after the connection has closed.
    starting_outlives: bool,
    /// The responses that are deferred, or queued behind a deferred one, in request order.
    pending_responses: VecDeque<InFlight<EncodedResponse>>,
    /// Present while a quota keeps requests from starting. The connection is then not idle.
    mute: Option<BoxFuture<'static, ()>>,
    /// When the last long poll ended. A request that the client sent behind it is timed from then.
    long_poll_ended: Option<Instant>,
    /// The request bytes read since the writer was last empty.
    coalesced_bytes: usize,
    /// Whether new requests are read. Requests already read are served either way.
    is_reading: bool,
    /// The error that closes the connection, once the earlier requests have their responses.
    close_reason: Option<CloseReason>,
    /// When the last request arrived, or the last response was sent.
    idle_since: Instant,
    /// The deadline for pending requests, set when the client closes its side.
    closes_at: Option<Instant>,
    /// Present until the connection has logged in.
    login_deadline: Option<Instant>,
}

struct ReceivedFrame {
    frame: Frame,
    /// When the frame's last byte was read.
    received: Instant,
    /// The earliest time at which it may have arrived in the socket.
    backlog_since: Instant,
}

/// A started request: the future of its current stage, and its trace.
struct InFlight<T> {
    future: BoxFuture<'static, T>,
    trace: RequestTrace,
}

impl<H: Handler> Connection<H> {
    pub(super) fn new(
        server: &SocketServer,
        context: ConnectionContext,
        new_handler: impl FnOnce(ConnectionContext) -> H,
        stream: Stream,
        file_sender: Option<Box<dyn FileSender>>,
        overflow: Option<ReceiveOverflow>,
    ) -> Self {
        let (read, write) = tokio::io::split(stream);
        let ConnectionContext { peer, kind, .. } = context;
        let idle_max = server.config.connections_max_idle;

        // A broker listener has a reserve of memory for requests that must not wait behind producers.
        let request_memory = server.request_memory(kind).clone();
        let reserve =
            if kind == ListenerKind::Broker { Some(server.request_reserve.clone()) } else { None };
        let mut frames = FrameReader::new(read, server.request_bytes_max(kind), request_memory)
            .with_reserve(reserve)
            .with_overflow(overflow);

        // Until it has logged in, a client has its own size limit and a separate memory budget.
        let handler = new_handler(context);
        let login = handler.login_limits();
        if let Some(login) = login {
            frames.begin_login(login.request_bytes_max, server.login_memory(kind).clone());
        }

        Self {
            handler,
            peer,
            idle_max,
            frames,
            replication_memory: Some(server.replication_request_memory.clone()),
            writer: ResponseWriter::new(write, idle_max, server.response_memory.clone())
                .with_file_sender(file_sender),
            read_ahead: VecDeque::new(),
            starting: None,
            starting_outlives: false,
            pending_responses: VecDeque::new(),
            mute: None,
            long_poll_ended: None,
            coalesced_bytes: 0,
            is_reading: true,
            close_reason: None,
            idle_since: Instant::now(),
            closes_at: None,
            login_deadline: login.map(|login| login.deadline),
        }
    }

    /// Serves the connection until it closes. At shutdown, it first responds to all requests
    /// already read.
    pub(super) async fn run(mut self, shutdown: Shutdown, open: OpenConnection) {
        let peer = self.peer;
        match self.serve_until_revoked(&shutdown).await {
            Ok(()) => debug!(%peer, "connection closed"),
            // Clients may disconnect at any time, even in the middle of a request.
            Err(CloseReason::Frame(error @ (FrameError::Io(_) | FrameError::Truncated))) => {
                debug!(%peer, %error, "connection lost");
            }
            // Anyone can cause these, so they go to the rate-limited audit log.
            Err(CloseReason::Frame(error)) if self.login_deadline.is_some() => {
                open.record_failure();
                self.handler.login_aborted(&error);
            }
            Err(CloseReason::Refused(reason)) if self.login_deadline.is_some() => {
                open.record_failure();
                self.handler.login_aborted(&reason);
            }
            Err(CloseReason::LoginTimeout) => {
                self.handler.login_aborted(&"no login within ottla.sasl.login.timeout.ms");
            }
            Err(CloseReason::Frame(error)) => {
                open.record_failure();
                warn!(%peer, %error, "closing connection");
            }
            Err(CloseReason::Refused(reason)) => {
                open.record_failure();
                warn!(%peer, reason, "closing connection");
            }
            Err(CloseReason::Revoked) => {
                info!(%peer, "closing connection: its credential was deleted");
            }
            Err(CloseReason::Io(error)) => debug!(%peer, %error, "connection lost"),
        }

        let closed = self.close();
        drop(open);
        Box::pin(closed.finish(&shutdown)).await;
    }

    /// Serves the connection. If its credential is deleted, no request gets its response, except the
    /// one by which a user may be deleting itself.
    async fn serve_until_revoked(&mut self, shutdown: &Shutdown) -> Result<(), CloseReason> {
        let revoked = self.handler.revoked();
        tokio::select! {
            biased;
            () = revoked => {}
            served = self.serve(shutdown) => return served,
        }

        self.is_reading = false;
        self.read_ahead.clear();
        let running = self.starting.as_ref().map(|request| request.trace.request.kind.key());
        if running == Some(ApiKey::AlterUserScramCredentials) {
            self.serve(shutdown).await?;
        }
        Err(CloseReason::Revoked)
    }

    /// Closes the socket, and reports the started requests that end with it.
    fn close(mut self) -> Closed<H> {
        let outliving = if self.starting_outlives { self.starting.take() } else { None };

        let now = Instant::now();
        let pending = self.pending_responses.drain(..).map(|request| request.trace);
        let starting = self.starting.take().map(|request| request.trace);
        let traces = self.writer.take_unsent_tags().chain(pending).chain(starting);
        for request in traces.filter_map(|trace| trace.abandon(now)) {
            self.handler.completed(&request);
        }

        let Self { handler, peer, read_ahead, .. } = self;
        Closed { handler, peer, starting: outliving, read_ahead }
    }

    /// The connection's event loop. Returns `Ok` if the client closes it, it is idle for too long, or
    /// the node shuts down.
    async fn serve(&mut self, shutdown: &Shutdown) -> Result<(), CloseReason> {
        // Both are created once, since renewing either takes a lock that all connections share.
        let mut shutdown_requested = pin!(shutdown.requested());
        let mut timer = Timer::default();

        loop {
            self.start_next();
            // A large frame would only hold memory while its request cannot start.
            self.frames.pause_large_frames(!self.may_start());

            // Serve a request that is already readable first, so that one write sends both responses.
            if self.should_coalesce()
                && let Some(frame) = self.frames.next().now_or_never()
            {
                self.on_frame(frame)?;
                continue;
            }

            // Once reading has ended, the connection closes after its last response.
            if !self.is_reading && !self.is_busy() {
                return self.close_reason.take().map_or(Ok(()), Err);
            }

            let ends_at = self.deadline();
            let may_read = self.may_read();
            let handler = &self.handler;
            let on_sent = |trace: RequestTrace, now| handler.completed(&trace.complete(now));

            // The branches are in order of priority: started requests progress before more are read.
            tokio::select! {
                biased;
                () = &mut shutdown_requested, if self.is_reading => self.is_reading = false,
                handled = poll_in_place(&mut self.starting, self.peer), if self.starting.is_some() => {
                    let trace = self.starting.take().expect("it was just polled").trace;
                    self.on_started(handled, trace);
                }
                response = await_front(&mut self.pending_responses),
                    if !self.pending_responses.is_empty() && self.writer.has_capacity() =>
                {
                    let trace = self.pending_responses.pop_front().expect("it was just polled").trace;
                    self.send(response, trace, Instant::now());
                }
                written = self.writer.write(on_sent), if self.writer.is_busy() => self.on_written(written)?,
                () = await_unmute(&mut self.mute, shutdown), if self.mute.is_some() => self.on_unmuted(),
                frame = self.frames.next(), if may_read => self.on_frame(frame)?,
                () = timer.sleep_until(ends_at.unwrap_or(self.idle_since)), if ends_at.is_some() => {
                    let is_login_late = ends_at == self.login_deadline;
                    return if is_login_late { Err(CloseReason::LoginTimeout) } else { Ok(()) };
                }
            }
        }
    }

    /// Whether any request that was read lacks its complete response.
    fn is_busy(&self) -> bool {
        self.starting.is_some()
            || !self.read_ahead.is_empty()
            || !self.pending_responses.is_empty()
            || self.writer.is_busy()
    }

    fn may_read(&self) -> bool {
        self.is_reading
            && self.read_ahead.len() < REQUESTS_AHEAD_MAX.get()
            && (self.login_deadline.is_none() || !self.is_busy())
    }

    /// When the connection is closed: for lack of a login, after the client's close, or as idle.
    fn deadline(&self) -> Option<Instant> {
        let is_idle = !self.is_busy() && self.frames.is_between_frames();
        let closes_at = match self.closes_at {
            None if is_idle => Some(self.idle_since + self.idle_max),
            closes_at => closes_at,
        };

        // A mute suspends those two timeouts, but not that of the login.
        let closes_at = closes_at.filter(|_| self.mute.is_none());
        [closes_at, self.login_deadline].into_iter().flatten().min()
    }

    fn on_written(&mut self, written: std::io::Result<()>) -> Result<(), CloseReason> {
        written.map_err(CloseReason::Io)?;
        self.coalesced_bytes = 0;
        // The idle time starts now: the request may have taken longer than the idle timeout.
        self.idle_since = Instant::now();
        Ok(())
    }

    /// Whether to read an already available request before writing the queued responses.
    fn should_coalesce(&self) -> bool {
        self.is_reading
            && self.writer.is_busy()
            && self.login_deadline.is_none()
            && self.mute.is_none()
            && self.starting.is_none()
            && self.read_ahead.is_empty()
            && self.coalesced_bytes < COALESCE_BYTES_MAX
    }

    fn on_frame(&mut self, frame: Result<Option<Frame>, FrameError>) -> Result<(), CloseReason> {
        self.idle_since = Instant::now();

        match frame {
            // The frame is refused, but the earlier requests still get their responses.
            Err(
                error @ (FrameError::Oversized { .. }
                | FrameError::OversizedLogin { .. }
                | FrameError::Negative(_)
                | FrameError::OtherProtocol(_)),
            ) => {
                self.is_reading = false;
                self.close_reason = Some(CloseReason::Frame(error));
            }
            // The client may be gone, so pending responses are dropped.
            Err(error) => return Err(CloseReason::Frame(error)),
            Ok(Some(frame)) => {
                self.coalesced_bytes += frame.bytes.len().max(COALESCE_BYTES_PER_REQUEST_MIN);
                let (received, backlog_since) = (self.idle_since, self.frames.backlog_since());
                self.read_ahead.push_back(ReceivedFrame { frame, received, backlog_since });
            }
            // The client has closed its side, and may still read the responses.
            Ok(None) => {
                self.is_reading = false;
                self.closes_at = Some(self.idle_since + DRAIN_TIME_MAX);
            }
        }
        Ok(())
    }

    fn may_start(&self) -> bool {
        self.starting.is_none()
            && self.mute.is_none()
            && self.pending_responses.len() < PENDING_RESPONSES_MAX.get()
            && self.writer.has_capacity()
    }

    /// Starts the oldest request that was read, if the connection can take another.
    fn start_next(&mut self) {
        if !self.may_start() {
            return;
        }
        let Some(ReceivedFrame { frame, received, backlog_since }) = self.read_ahead.pop_front()
        else {
            return;
        };

        // The wait behind the client's own long poll does not count as queue time.
        let queued = self.long_poll_ended.map_or(received, |ended| ended.max(received));
        let now = Instant::now();
        match self.handler.start(frame, received, backlog_since) {
            Ok(StartedRequest { summary, handling, outlives_connection }) => {
                let trace = RequestTrace::start(summary, queued, now);
                self.starting_outlives = outlives_connection;
                self.starting = Some(InFlight { future: handling, trace });
            }
            Err(reason) => self.refuse(reason),
        }
    }

    /// Acts on the outcome of a handler that has returned.
    fn on_started(&mut self, handled: Handled, mut trace: RequestTrace) {
        let Handled { outcome, waits } = handled;
        let now = Instant::now();
        trace.handled(waits, now);
        self.mute = self.handler.take_mute();
        if !waits.requested.is_zero() {
            self.long_poll_ended = Some(now);
        }

        let has_just_logged_in =
            self.login_deadline.is_some() && self.handler.login_limits().is_none();
        if has_just_logged_in {
            self.login_deadline = None;
            self.frames.end_login();
        }

        // A node awaits the response to its ApiVersions or its login, so no later request is being read.
        if self.login_deadline.is_none()
            && self.frames.is_between_frames()
            && let Some(memory) =
                self.replication_memory.take_if(|_| self.handler.recognise_replication())
        {
            self.frames.change_budget(memory);
        }

        if matches!(outcome, Outcome::Last(_)) {
            self.is_reading = false;
            self.read_ahead.clear();
        }

        match outcome {
            Outcome::Response(response) | Outcome::Last(Some(response))
                if self.pending_responses.is_empty() =>
            {
                self.send(response, trace, now);
            }
            // A ready response must not overtake a deferred one.
            Outcome::Response(response) | Outcome::Last(Some(response)) => {
                trace.responded(now);
                let future: BoxFuture<'static, _> = Box::pin(std::future::ready(response));
                self.pending_responses.push_back(InFlight { future, trace });
            }
            Outcome::Later(future) => self.pending_responses.push_back(InFlight { future, trace }),
            Outcome::Nothing | Outcome::Last(None) => self.handler.completed(&trace.complete(now)),
            Outcome::Close(reason) => {
                self.handler.completed(&trace.complete(now));
                self.refuse(reason);
            }
        }
    }

    /// The time for which the connection was muted counts towards no timeout and no request.
    fn on_unmuted(&mut self) {
        let now = Instant::now();
        self.mute = None;
        self.idle_since = now;
        self.long_poll_ended = Some(now);
        if self.closes_at.is_some() {
            self.closes_at = Some(now + DRAIN_TIME_MAX);
        }
    }

    fn send(&mut self, response: EncodedResponse, mut trace: RequestTrace, now: Instant) {
        trace.responded(now);
        if !response.errors.is_empty() {
            self.handler.count_errors(&trace.request, &response.errors);
        }
        self.writer.push(response, trace, now);
    }

    /// Closes the connection once the earlier requests have their responses.
    fn refuse(&mut self, reason: String) {
        self.is_reading = false;
        self.read_ahead.clear();
        self.close_reason = Some(CloseReason::Refused(reason));
    }
}

/// A connection without its socket. It counts towards the limits on connections until it has finished.
struct Closed<H> {
    handler: H,
    peer: SocketAddr,
    /// The running request, if it outlives the connection.
    starting: Option<InFlight<Handled>>,
    read_ahead: VecDeque<ReceivedFrame>,
}

impl<H: Handler> Closed<H> {
    /// Serves the requests that outlive the connection, up to the first that does not.
    async fn finish(mut self, shutdown: &Shutdown) {
        let deadline = Instant::now() + OUTLIVE_TIME_MAX;

        while self.starting.is_some() {
            let time_left = deadline.saturating_duration_since(Instant::now());
            let handled = tokio::select! {
                biased;
                handled = poll_in_place(&mut self.starting, self.peer) => Some(handled),
                () = shutdown.requested() => None,
                () = sleep(time_left) => None,
            };
            let trace = self.starting.take().expect("it was just polled").trace;
            if let Some(request) = trace.abandon(Instant::now()) {
                self.handler.completed(&request);
            }

            // After a failure the client may be retrying elsewhere, and its older commits must not follow.
            let has_succeeded = handled.is_some_and(|handled| {
                matches!(handled.outcome, Outcome::Response(response) if response.errors.is_empty())
            });
            if has_succeeded && self.handler.take_mute().is_none() {
                self.starting = self.start_next();
            }
        }

        self.handler.closed();
    }

    fn start_next(&mut self) -> Option<InFlight<Handled>> {
        let ReceivedFrame { frame, received, backlog_since } = self.read_ahead.pop_front()?;
        let started = self.handler.start(frame, received, backlog_since).ok()?;

        let trace = RequestTrace::start(started.summary, received, Instant::now());
        started.outlives_connection.then_some(InFlight { future: started.handling, trace })
    }
}

enum CloseReason {
    Frame(FrameError),
    Refused(String),
    LoginTimeout,
    Revoked,
    Io(std::io::Error),
}

/// A shutdown ends the mute, so that the requests already read get their responses.
async fn await_unmute(mute: &mut Option<BoxFuture<'static, ()>>, shutdown: &Shutdown) {
    tokio::select! {
        biased;
        () = shutdown.requested() => {}
        () = mute.as_mut().expect("the branch is off without a mute") => {}
    }
}

/// Awaits the oldest future in `queue`, which stays there if this call is cancelled.
async fn await_front<T>(queue: &mut VecDeque<InFlight<T>>) -> T {
    let front = queue.front_mut().expect("the branch is off while the queue is empty");
    front.future.as_mut().await
}

/// Polls the future in `slot`, which stays there if this call is cancelled.
async fn poll_in_place<T>(slot: &mut Option<InFlight<T>>, peer: SocketAddr) -> T {
    poll_fn(|cx| match slot {
        Some(InFlight { future, trace }) => {
            let request = WatchedRequest {
                api: trace.request.kind.key(),
                correlation_id: trace.request.correlation_id,
                client_id: trace.request.client_id.as_deref(),
                peer,
            };
            request.poll(|| future.as_mut().poll(cx))
        }
        None => Poll::Pending,
    })
    .await
}
