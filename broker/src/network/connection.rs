//! One client connection: reads a bounded number of requests ahead, and responds in request order.
//!
//! Requests *start* one at a time, so pipelined Produce requests are appended in the order of
//! arrival. A *response* may be deferred (acks=all waits for the ISR) without delaying the start of
//! the next request, but responses are sent in request order. If a client stops reading responses,
//! the connection stops reading requests, and eventually times out.

use std::{collections::VecDeque, future::poll_fn, net::SocketAddr, task::Poll, time::Duration};

use client::net::Stream;
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::{
    io::{ReadHalf, WriteHalf},
    time::{Instant, sleep_until},
};
use tracing::{debug, warn};

use super::{
    Answer, ConnectionContext, Handler, Outcome, SocketServer,
    answer_writer::AnswerWriter,
    frame_reader::{Frame, FrameError, FrameReader},
};
use crate::runtime::Shutdown;

/// The limit on requests that are read but not yet started.
const REQUESTS_AHEAD_MAX: usize = 8;

/// The limit on started requests with a pending response. An idempotent producer has at most five
/// in flight; other clients may pipeline more.
const ANSWERS_WAITING_MAX: usize = 64;

/// While further requests are already readable, responses are held back so that one write sends
/// several. Coalescing ends after this many request bytes since the last write.
const HELD_BYTES_MAX: usize = 64 << 10;

/// The minimum that a request counts towards [`COALESCE_BYTES_MAX`], since even a tiny request
/// takes time.
const HELD_BYTES_PER_REQUEST_MIN: usize = 8 << 10;

/// The time allowed to finish pending requests after the client has closed its side.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(1);

pub(super) struct Connection<H> {
    handler: H,
    peer: SocketAddr,
    /// `connections.max.idle.ms`.
    idle_max: Duration,
    frames: FrameReader<ReadHalf<Stream>>,
    writer: AnswerWriter<WriteHalf<Stream>>,
    ahead: VecDeque<Frame>,
    starting: Option<BoxFuture<'static, Outcome>>,
    answers: VecDeque<BoxFuture<'static, Answer>>,
    /// The request bytes read since the writer was last empty.
    held_bytes: usize,
    /// Whether new requests are read. Requests already read are served either way.
    reads: bool,
    /// The error that closes the connection, once the earlier requests have their responses.
    end: Option<End>,
    /// When the last request arrived, or the last response was sent.
    idle_since: Instant,
    /// The deadline for pending requests, set when the client closes its side.
    closes_at: Option<Instant>,
}

impl<H: Handler> Connection<H> {
    pub(super) fn new(
        server: &SocketServer,
        context: ConnectionContext,
        new_handler: impl FnOnce(ConnectionContext) -> H,
        stream: Stream,
    ) -> Self {
        let (read, write) = tokio::io::split(stream);
        let ConnectionContext { peer, kind, .. } = context;
        let idle_max = server.config.connections_max_idle;
        let request_memory = server.request_memory(kind).clone();
        Self {
            handler: new_handler(context),
            peer,
            idle_max,
            frames: FrameReader::new(read, server.request_bytes_max(kind), request_memory),
            writer: AnswerWriter::new(write, idle_max, server.response_memory.clone()),
            ahead: VecDeque::new(),
            starting: None,
            answers: VecDeque::new(),
            held_bytes: 0,
            reads: true,
            end: None,
            idle_since: Instant::now(),
            closes_at: None,
        }
    }

    /// Serves the connection until it closes. At shutdown, it first responds to all requests
    /// already read.
    pub(super) async fn run(mut self, shutdown: Shutdown) {
        let peer = self.peer;
        match self.serve(&shutdown).await {
            Ok(()) => debug!(%peer, "connection closed"),
            // Clients may disconnect at any time, even in the middle of a request.
            Err(End::Frame(error @ (FrameError::Io(_) | FrameError::Truncated))) => {
                debug!(%peer, %error, "connection lost");
            }
            Err(End::Frame(error)) => warn!(%peer, %error, "closing connection"),
            Err(End::Refused(reason)) => warn!(%peer, reason, "closing connection"),
            Err(End::Io(error)) => debug!(%peer, %error, "connection lost"),
        }
        self.handler.closed();
    }

    async fn serve(&mut self, shutdown: &Shutdown) -> Result<(), End> {
        loop {
            self.start_next();
            self.frames.hold_large(!self.may_start());
            if self.may_hold_answers()
                && let Some(frame) = self.frames.next().now_or_never()
            {
                self.take(frame)?;
                continue;
            }
            let busy = self.starting.is_some() || !self.answers.is_empty() || self.writer.is_busy();
            if !self.reads && !busy {
                return self.end.take().map_or(Ok(()), Err);
            }
            let idle = !busy && self.frames.is_between_frames();
            let ends_at = self.closes_at.or_else(|| idle.then(|| self.idle_until()));
            tokio::select! {
                biased;
                () = shutdown.requested(), if self.reads => self.reads = false,
                outcome = poll_in_place(&mut self.starting), if self.starting.is_some() => {
                    self.starting = None;
                    self.started(outcome);
                }
                answer = first(&mut self.answers),
                    if !self.answers.is_empty() && self.writer.has_room() =>
                {
                    self.answers.pop_front();
                    self.writer.push(answer);
                }
                written = self.writer.write(), if self.writer.is_busy() => {
                    written.map_err(End::Io)?;
                    self.held_bytes = 0;
                    // The idle time starts now: the request may have taken longer than the idle
                    // timeout.
                    self.idle_since = Instant::now();
                }
                frame = self.frames.next(),
                    if self.reads && self.ahead.len() < REQUESTS_AHEAD_MAX =>
                {
                    self.take(frame)?;
                }
                () = sleep_until(ends_at.unwrap_or(self.idle_since)), if ends_at.is_some() => {
                    return Ok(());
                }
            }
        }
    }

    fn idle_until(&self) -> Instant {
        self.idle_since + self.idle_max
    }

    /// Whether to read an already available request before writing the queued responses.
    fn may_hold_answers(&self) -> bool {
        self.reads
            && self.writer.is_busy()
            && self.starting.is_none()
            && self.ahead.is_empty()
            && self.held_bytes < HELD_BYTES_MAX
    }

    fn take(&mut self, frame: Result<Option<Frame>, FrameError>) -> Result<(), End> {
        self.idle_since = Instant::now();
        match frame {
            Err(
                error @ (FrameError::Oversized { .. }
                | FrameError::Negative(_)
                | FrameError::OtherProtocol(_)),
            ) => {
                self.reads = false;
                self.end = Some(End::Frame(error));
            }
            // The client may be gone, so pending responses are dropped.
            Err(error) => return Err(End::Frame(error)),
            Ok(Some(frame)) => {
                self.held_bytes += frame.bytes.len().max(HELD_BYTES_PER_REQUEST_MIN);
                self.ahead.push_back(frame);
            }
            Ok(None) => {
                self.reads = false;
                self.closes_at = Some(self.idle_since + DRAIN_TIME_MAX);
            }
        }
        Ok(())
    }

    fn may_start(&self) -> bool {
        self.starting.is_none()
            && self.answers.len() < ANSWERS_WAITING_MAX
            && self.writer.has_room()
    }

    fn start_next(&mut self) {
        if self.may_start()
            && let Some(frame) = self.ahead.pop_front()
        {
            self.starting = Some(self.handler.start(frame));
        }
    }

    fn started(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Answer(answer) if self.answers.is_empty() => self.writer.push(answer),
            Outcome::Answer(answer) => {
                self.answers.push_back(Box::pin(std::future::ready(answer)));
            }
            Outcome::Later(answer) => self.answers.push_back(answer),
            Outcome::Nothing => {}
            Outcome::Close(reason) => {
                self.reads = false;
                self.ahead.clear();
                self.end = Some(End::Refused(reason));
            }
        }
    }
}

enum End {
    Frame(FrameError),
    Refused(String),
    Io(std::io::Error),
}

async fn first<T>(queue: &mut VecDeque<BoxFuture<'static, T>>) -> T {
    queue.front_mut().expect("the branch is off while the queue is empty").await
}

/// Polls the future in `slot`, which stays there if this call is cancelled.
async fn poll_in_place<T>(slot: &mut Option<BoxFuture<'static, T>>) -> T {
    poll_fn(|cx| match slot {
        Some(future) => future.as_mut().poll(cx),
        None => Poll::Pending,
    })
    .await
}
