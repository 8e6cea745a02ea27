//! One client's connection: reads requests ahead within a bound, answers them in order.
//!
//! A request has two halves. Its *start* runs while no other request of the connection is starting,
//! so what a client sends first happens first: pipelined produce requests are appended in the order
//! they arrived. Its *answer* may come later (acks=all waits for replicas) and holds up no start of
//! the next one, but answers leave in the order of their requests. A client that doesn't take its
//! answers is not read from any more, and in the end given up.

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

/// Requests read ahead of the one that is starting.
const REQUESTS_AHEAD_MAX: usize = 8;

/// Requests that have started and wait for their answers. A client keeps five in flight at most if
/// it's idempotent; others may go further before they are made to wait.
const ANSWERS_WAITING_MAX: usize = 64;

/// An answer may be held while the next requests are there already, so that one write takes the
/// answers of several: at most while this many bytes of requests were taken since the last write.
const HELD_BYTES_MAX: usize = 64 << 10;

/// What the smallest request counts for among them, since it takes time however small it is.
const HELD_BYTES_PER_REQUEST_MIN: usize = 8 << 10;

/// After the client closed its side, what it sent before may take this long to be done.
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
    /// The size of the requests taken since everything was written.
    held_bytes: usize,
    /// Off when no further request is taken: what was read is still done.
    reads: bool,
    /// A request that has no answer ends the connection, once those before it have theirs.
    end: Option<End>,
    /// Since when nothing was asked.
    idle_since: Instant,
    /// When the connection ends, done or not, since nobody may be there any more.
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

    /// Serves the connection to its end. After a shutdown was requested that's when all requests
    /// are answered that were read before.
    pub(super) async fn run(mut self, shutdown: Shutdown) {
        let peer = self.peer;
        match self.serve(&shutdown).await {
            Ok(()) => debug!(%peer, "connection closed"),
            // Clients go away at any moment, also in the middle of a request.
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
                    // The client may have waited for that for longer than it may be idle.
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

    /// Whether a request that is there already goes before the answers that could be written.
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
            // Nobody may be there any more.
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

    /// Whether the next request could start.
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

/// Polls a future that stays where it is when this one is dropped.
async fn poll_in_place<T>(slot: &mut Option<BoxFuture<'static, T>>) -> T {
    poll_fn(|cx| match slot {
        Some(future) => future.as_mut().poll(cx),
        None => Poll::Pending,
    })
    .await
}
