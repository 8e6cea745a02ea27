//! The task that owns a connection's stream.

mod renewal;

use std::{
    collections::VecDeque, future::poll_fn, pin::pin, sync::Arc, task::Poll, time::Duration,
};

use bytes::Bytes;
use protocol::{CorrelationId, Reader, Wire, sync::Mutex};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    select,
    sync::mpsc,
    time::{Instant, sleep},
};

use super::{
    CLASSIC, ConnectionState, Disconnect, Outgoing, PendingRequest, Stream, mismatch,
    response_memory, throttle::Throttle,
};
use crate::frame::{FrameError, FrameReader, ReadAhead, write_frame};

/// Drives the connection until it closes, then fails all pending requests.
pub(super) async fn run(
    stream: Stream,
    mut outgoing: mpsc::UnboundedReceiver<Outgoing>,
    state: Arc<ConnectionState>,
    response_bytes_max: usize,
) {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let in_flight = InFlight::new(&state.throttle);
    let reason = select! {
        biased;
        reason = read(&mut reader, &in_flight, &state, response_bytes_max) => Some(reason),
        reason = write(&mut writer, &mut outgoing, &in_flight, &state) => reason,
        reason = wait_for_timeout(&in_flight) => Some(reason),
        () = state.abandoned.notified() => {
            Some(std::io::Error::other("the broker was fenced before it responded").into())
        }
    };
    let Some(reason) = reason else { return };
    tracing::debug!(address = %state.address, %reason, "connection closed");

    // Record the reason first: a caller that finds the semaphore or the queue closed reads it.
    let error = state.disconnected(reason);
    let error = state.ended.get_or_init(|| error);
    state.permits.close();
    outgoing.close();
    let queued = std::iter::from_fn(|| outgoing.try_recv().ok()).map(|outgoing| outgoing.pending);
    for pending in in_flight.take_all().into_iter().chain(queued) {
        pending.complete(Err(error.clone()));
    }
}

/// Matches responses to requests until an error occurs.
async fn read<S>(
    stream: &mut S,
    in_flight: &InFlight<'_>,
    state: &ConnectionState,
    response_bytes_max: usize,
) -> Disconnect
where
    S: AsyncRead + Unpin,
{
    let mut stream = ReadAhead::new(stream);
    let mut frames = FrameReader::reading_ahead(response_bytes_max);
    loop {
        let frame = match read_response(&mut frames, &mut stream, state).await {
            Ok(Some(frame)) => frame,
            Ok(None) => return Disconnect::ByPeer,
            Err(error) => return mismatch::of_frame(error, frames.received_size()),
        };
        let received = match CorrelationId::decode(&mut Reader::new(frame.clone()), CLASSIC) {
            Ok(received) => received,
            Err(error) => return Disconnect::Header(error),
        };
        match in_flight.take_matching(received) {
            Ok(pending) => pending.complete(Ok(frame)),
            Err(expected) => return Disconnect::OutOfOrder { expected, received },
        }
    }
}

/// Reads the next response, once its memory is reserved. `None` if the stream ended between frames.
async fn read_response<S>(
    frames: &mut FrameReader,
    stream: &mut S,
    state: &ConnectionState,
) -> Result<Option<Bytes>, FrameError>
where
    S: AsyncRead + Unpin,
{
    let Some(size) = frames.next_size(stream).await? else { return Ok(None) };
    let Some(reserving) = state.response_memory.get().and_then(|memory| memory.reserve(size))
    else {
        return frames.next(stream).await;
    };

    let reservation = reserving.await;
    let frame = frames.next(stream).await?;
    Ok(frame.map(|frame| response_memory::holding(frame, reservation)))
}

/// Writes queued requests. Returns the reason if a write fails, or `None` once all handles are
/// dropped.
async fn write<S>(
    stream: &mut S,
    outgoing: &mut mpsc::UnboundedReceiver<Outgoing>,
    in_flight: &InFlight<'_>,
    state: &ConnectionState,
) -> Option<Disconnect>
where
    S: AsyncWrite + Send + Unpin,
{
    while let Some(Outgoing { chunks, mut pending }) = outgoing.recv().await {
        in_flight.throttle.wait().await;
        if let Some(session) = state.session.get().filter(|session| session.is_due()) {
            match Box::pin(renewal::renew(stream, in_flight, state, session, pending)).await {
                Ok(delayed) => pending = delayed,
                Err(reason) => return Some(reason),
            }
        }
        let (api, after, deadline) = (pending.api, pending.timeout, pending.deadline);
        // Register the request first: the response may arrive before the write completes.
        if pending.expects_response {
            in_flight.push(pending);
        } else {
            *in_flight.oneway.lock() = Some(pending);
        }
        match in_flight.throttle.limit(deadline, after, write_frame(stream, &chunks)).await {
            Some(Ok(())) => {
                if let Some(oneway) = in_flight.oneway.lock().take() {
                    oneway.complete(Ok(Bytes::new()));
                }
            }
            Some(Err(error)) => return Some(error.into()),
            None => return Some(Disconnect::TimedOut { api, after }),
        }
    }
    None
}

/// Returns when a request in flight is past its deadline.
///
/// The driver polls this after [`write()`], the only source of new deadlines, so it needs no wakeup
/// for them. A task that wakes itself makes tokio wake another worker thread.
async fn wait_for_timeout(in_flight: &InFlight<'_>) -> Disconnect {
    // One timer serves all requests: moving it to a later deadline takes no lock.
    let mut timer = pin!(sleep(Duration::ZERO));
    poll_fn(|cx| {
        let Some((deadline, expired)) = in_flight.earliest() else { return Poll::Pending };
        if timer.deadline() != deadline {
            timer.as_mut().reset(deadline);
        }
        timer.as_mut().poll(cx).map(|()| expired)
    })
    .await
}

/// The requests that wait for a response, in send order.
struct InFlight<'a> {
    throttle: &'a Throttle,
    pending: Mutex<VecDeque<PendingRequest>>,
    /// The request being written, if it expects no response; or the one that waits for a renewal of
    /// the session.
    oneway: Mutex<Option<PendingRequest>>,
}

impl<'a> InFlight<'a> {
    fn new(throttle: &'a Throttle) -> Self {
        Self { throttle, pending: Mutex::default(), oneway: Mutex::default() }
    }

    fn deadline(&self, request: &PendingRequest) -> Instant {
        self.throttle.extend(request.deadline, request.timeout)
    }

    fn push(&self, request: PendingRequest) {
        self.pending.lock().push_back(request);
    }

    /// Removes the oldest request if `received` is its correlation id.
    ///
    /// # Errors
    /// The expected correlation id, or `None` if no request is in flight.
    fn take_matching(
        &self,
        received: CorrelationId,
    ) -> Result<PendingRequest, Option<CorrelationId>> {
        let mut pending = self.pending.lock();
        let expected = pending.front().map(|request| request.correlation_id);
        if expected != Some(received) {
            return Err(expected);
        }
        pending.pop_front().ok_or(None)
    }

    /// The earliest deadline, and the disconnect reason to report when it passes.
    fn earliest(&self) -> Option<(Instant, Disconnect)> {
        let pending = self.pending.lock();
        let request = pending.iter().min_by_key(|request| self.deadline(request))?;
        let reason = Disconnect::TimedOut { api: request.api, after: request.timeout };
        Some((self.deadline(request), reason))
    }

    fn take_all(&self) -> VecDeque<PendingRequest> {
        let mut all = std::mem::take(&mut *self.pending.lock());
        all.extend(self.oneway.lock().take());
        all
    }
}
