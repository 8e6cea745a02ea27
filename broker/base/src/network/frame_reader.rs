//! Splits a byte stream into frames: a four-byte length, then that many bytes.
//!
//! The length is untrusted, so a frame is charged to the memory budget as its bytes arrive, not for
//! its declared length. A frame may arrive slowly, but times out if it stalls. The declared length
//! decides its [`SizeClass`], so that large, slow frames hold only a part of the budget.

use std::{io, pin::pin, time::Duration};

use bytes::{Bytes, BytesMut};
use client::frame::ReadAhead;
use futures_util::future::{BoxFuture, poll_immediate};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    sync::OwnedSemaphorePermit,
    time::{Instant, timeout},
};

use super::{
    MemoryBudget, MemoryPermit, SizeClass, arrival::Arrival, socket_memory::ReceiveOverflow,
};

/// The size of the length prefix.
const LENGTH_BYTES: usize = 4;

/// A frame's first memory grant. Each later grant doubles its total, up to [`STEP_BYTES_MAX`] at a
/// time.
const STEP_BYTES_MIN: usize = 64 << 10;

/// The largest single memory grant.
const STEP_BYTES_MAX: usize = 1 << 20;

/// Requests up to this size never wait for the budget. A connection holds only a few of them.
const SMALL_BYTES_MAX: usize = 4 << 10;

/// The same before a login. It covers a large JWT, so that a flood of large frames delays no login.
const SMALL_LOGIN_BYTES_MAX: usize = 16 << 10;

/// How long a partial frame may go without a new byte. A stalled sender holds broker memory; a slow
/// one still completes.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest interval between two retransmissions of a TCP sender, Linux's `TCP_RTO_MAX`.
const RETRANSMISSION_INTERVAL_MAX: Duration = Duration::from_secs(120);

/// After a pause this long, a frame returns a grant that is mostly unused.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The first bytes of a Produce request.
const PRODUCE_KEY: [u8; 2] = (protocol::ApiKey::Produce as i16).to_be_bytes();

/// The same for AppendRestored. It waits for followers, so it must not take the memory of their requests either.
const APPEND_RESTORED_KEY: [u8; 2] = (protocol::ApiKey::AppendRestored as i16).to_be_bytes();

/// A request's bytes, and the memory permit that covers them.
#[derive(Debug)]
pub struct Frame {
    pub bytes: Bytes,
    pub permit: MemoryPermit,
}

/// Why no further frame can be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("request of {length} bytes exceeds the limit of {max} (socket.request.max.bytes)")]
    Oversized { length: i32, max: usize },
    #[error(
        "request of {length} bytes before authentication exceeds the limit of {max} \
         (sasl.server.max.receive.size)"
    )]
    OversizedLogin { length: i32, max: usize },
    #[error("the client sent {0}, but this listener serves the Kafka protocol in plaintext")]
    OtherProtocol(&'static str),
    #[error("invalid request: negative length {0}")]
    Negative(i32),
    #[error("the connection closed in the middle of a request")]
    Truncated,
    #[error("the client sent nothing for {} s in the middle of a request", STALL_TIMEOUT.as_secs())]
    Stalled,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Reads frames from a stream. [`FrameReader::next`] is cancellation safe: it loses neither bytes
/// nor its position in the memory queue, so a connection can `select!` on it.
pub(crate) struct FrameReader<R> {
    stream: ReadAhead<R>,
    bytes_max: usize,
    budget: MemoryBudget,
    /// For all requests but Produce while `budget` is low, so that producers delay no consumer or operator.
    reserve: Option<MemoryBudget>,
    /// Until a login: the size limit and the budget that apply after it.
    after_login: Option<(usize, MemoryBudget)>,
    prefix: LengthPrefix,
    /// The body bytes read so far.
    buffer: BytesMut,
    body: Option<Body>,
    /// Since when a read has waited for the next byte of a partial frame.
    waiting_since: Option<Instant>,
    overflow: Option<ReceiveOverflow>,
    /// The pending memory acquisition, kept so that it holds its queue position.
    pending_permit: Option<BoxFuture<'static, MemoryPermit>>,
    /// Whether large frames stay unread, because the connection cannot start a request now.
    large_frames_paused: bool,
    arrival: Arrival,
}

/// The part of the length prefix read so far. Usually all of it arrives with the end of the
/// previous frame, so a busy client costs one read per frame.
#[derive(Default)]
struct LengthPrefix {
    bytes: [u8; LENGTH_BYTES],
    filled: usize,
}

struct Body {
    length: usize,
    /// The bytes of the body for which memory has been granted.
    granted: usize,
    /// The size of the grant that is pending, or else of the last one.
    step: usize,
    uses_reserve: bool,
    permit: MemoryPermit,
    /// Covers the buffer's capacity beyond `granted`.
    spare: Option<OwnedSemaphorePermit>,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(stream: R, bytes_max: usize, budget: MemoryBudget) -> Self {
        Self {
            stream: ReadAhead::new(stream),
            bytes_max,
            budget,
            reserve: None,
            after_login: None,
            prefix: LengthPrefix::default(),
            buffer: BytesMut::new(),
            body: None,
            waiting_since: None,
            overflow: None,
            pending_permit: None,
            large_frames_paused: false,
            arrival: Arrival::new(),
        }
    }

    pub(crate) fn with_reserve(self, reserve: Option<MemoryBudget>) -> Self {
        Self { reserve, ..self }
    }

    pub(super) fn with_overflow(self, overflow: Option<ReceiveOverflow>) -> Self {
        Self { overflow, ..self }
    }

    /// Lowers the size limit, and takes memory from another budget, until [`Self::end_login`].
    pub(crate) fn begin_login(&mut self, bytes_max: usize, budget: MemoryBudget) {
        self.after_login = Some((self.bytes_max, std::mem::replace(&mut self.budget, budget)));
        self.bytes_max = self.bytes_max.min(bytes_max);
    }

    /// Restores the size limit and the budget.
    ///
    /// # Panics
    /// Inside a frame, whose memory must come from one budget.
    pub(crate) fn end_login(&mut self) {
        assert!(self.body.is_none(), "no frame is read during a login request");
        if let Some(limits) = self.after_login.take() {
            (self.bytes_max, self.budget) = limits;
        }
    }

    /// Takes the memory of all further frames from `budget` alone.
    ///
    /// # Panics
    /// Inside a frame, whose memory must come from one budget.
    pub(crate) fn change_budget(&mut self, budget: MemoryBudget) {
        assert!(self.body.is_none(), "the budget changes only between frames");
        (self.budget, self.reserve) = (budget, None);
    }

    /// Pauses or resumes reading new large frames, which would only hold memory behind a slow
    /// request.
    pub(crate) fn pause_large_frames(&mut self, large_frames_paused: bool) {
        self.large_frames_paused = large_frames_paused;
    }

    /// Whether no byte of the next frame has arrived.
    pub(crate) fn is_between_frames(&self) -> bool {
        self.body.is_none() && self.prefix.filled == 0
    }

    /// When the first frame arrived since the stream was last found empty. The frame that was just
    /// returned may have waited unread since then.
    pub(crate) fn backlog_since(&self) -> Instant {
        self.arrival.backlog_since()
    }

    /// The next frame; `None` when the stream ends between two frames.
    pub(crate) async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        if self.body.is_none() {
            let Some(length) = self.length().await? else { return Ok(None) };
            self.prefix = LengthPrefix::default();
            if length <= SMALL_BYTES_MAX
                && let Some(bytes) = self.stream.take_if_exactly(length)
            {
                return Ok(Some(Frame { bytes, permit: self.budget.acquire_up_to(length) }));
            }
            self.body = Some(Body {
                length,
                granted: 0,
                step: 0,
                uses_reserve: false,
                spare: None,
                permit: MemoryPermit::default(),
            });
        }
        self.fill().await?;
        let Body { length, permit, .. } = self.body.take().expect("set above, and filled");
        self.prefix.put(&self.buffer[length..]);
        self.buffer.truncate(length);
        // Hand over the whole buffer: Produce makes it mutable again, which requires sole
        // ownership.
        Ok(Some(Frame { bytes: std::mem::take(&mut self.buffer).freeze(), permit }))
    }

    async fn length(&mut self) -> Result<Option<usize>, FrameError> {
        while self.prefix.filled < LENGTH_BYTES {
            let filled = self.prefix.filled;
            let reading = self.stream.read(&mut self.prefix.bytes[filled..]);
            let read = match filled {
                0 => self.arrival.watch(reading).await?,
                _ => {
                    until_stalled(&mut self.waiting_since, self.overflow.as_ref(), reading).await?
                }
            };
            if read == 0 {
                return if self.prefix.filled == 0 { Ok(None) } else { Err(FrameError::Truncated) };
            }
            self.prefix.filled += read;
        }

        let declared = i32::from_be_bytes(self.prefix.bytes);
        match usize::try_from(declared) {
            Err(_) => Err(FrameError::Negative(declared)),
            Ok(length) if length > self.bytes_max => Err(match other_protocol(self.prefix.bytes) {
                Some(protocol) => FrameError::OtherProtocol(protocol),
                None if self.after_login.is_some() => {
                    FrameError::OversizedLogin { length: declared, max: self.bytes_max }
                }
                None => FrameError::Oversized { length: declared, max: self.bytes_max },
            }),
            Ok(length) => Ok(Some(length)),
        }
    }

    async fn fill(&mut self) -> Result<(), FrameError> {
        loop {
            let Body { length, granted, .. } = *self.body.as_ref().expect("a body is being read");
            let filled = self.buffer.len();
            if filled >= length {
                return Ok(());
            } else if filled == granted {
                self.grow(length, granted).await;
            } else {
                // With the end of the body, also read the next frame's length prefix.
                let end = if granted == length { length + LENGTH_BYTES } else { granted };
                let may_shrink = granted - filled > filled.max(SMALL_BYTES_MAX);
                let mut limited = (&mut self.stream).take((end - filled) as u64);
                let reading = limited.read_buf(&mut self.buffer);
                let read = if may_shrink {
                    within(&mut self.waiting_since, PAUSE_MAX, reading).await
                } else {
                    until_stalled(&mut self.waiting_since, self.overflow.as_ref(), reading).await
                };

                match read {
                    Ok(0) => return Err(FrameError::Truncated),
                    Err(FrameError::Stalled) if may_shrink => self.shrink(),
                    read => drop(read?),
                }
            }
        }
    }

    /// Acquires memory for the next part of the body. The wait does not count towards the sender's
    /// stall timeout.
    async fn grow(&mut self, length: usize, granted: usize) {
        let small =
            if self.after_login.is_some() { SMALL_LOGIN_BYTES_MAX } else { SMALL_BYTES_MAX };
        let Self { budget, reserve, buffer, pending_permit, .. } = self;
        let body = self.body.as_mut().expect("a body is being read");
        if self.large_frames_paused && length > small && granted == 0 {
            return std::future::pending().await;
        }

        if pending_permit.is_none()
            && body.permit.is_empty()
            && length > small
            && reserve.is_some()
            && self.after_login.is_none()
        {
            if granted == 0 && budget.is_low() {
                body.granted = PRODUCE_KEY.len();
                return;
            }
            let has_records =
                buffer.starts_with(&PRODUCE_KEY) || buffer.starts_with(&APPEND_RESTORED_KEY);
            body.uses_reserve = granted > 0 && !has_records;
        }

        let budget = reserve.as_ref().filter(|_| body.uses_reserve).unwrap_or(budget);
        if pending_permit.is_none() {
            // Small steps would spread a scarce budget over many frames, of which none could complete.
            // Most frames need only one step, and so avoid the budget's lock here.
            let (step, missing) = (granted.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX), length - granted);
            let is_enlarged = step < missing.min(STEP_BYTES_MAX) && budget.is_low();
            body.step = missing.min(if is_enlarged { STEP_BYTES_MAX } else { step });
        }

        let (step, class) = (body.step, SizeClass::of(length));
        let immediate = match pending_permit {
            // Small requests such as heartbeats never wait behind large, slow ones.
            None if length <= small => Some(budget.acquire_up_to(step)),
            None if body.permit.is_overdraft() => Some(MemoryPermit::default()),
            None => budget.try_acquire(class, step),
            Some(_) => None,
        };
        let is_first_grant = body.permit.is_empty();
        let queue = || match is_first_grant {
            true => budget.acquire(class, step),
            false => budget.acquire_more(class, step),
        };
        let more = match immediate {
            Some(more) => more,
            None => pending_permit.get_or_insert_with(queue).await,
        };

        *pending_permit = None;
        body.permit.merge(more);
        body.granted += step;
        if buffer.capacity() < body.granted + LENGTH_BYTES {
            // Capacity beyond the grant avoids copies. It counts, because the allocator reuses resident pages.
            let ahead = (length - granted).min(STEP_BYTES_MAX) - step;
            body.spare = (ahead > 0).then(|| budget.try_acquire_spare(ahead)).flatten();
            buffer.reserve(step + body.spare.as_ref().map_or(0, |_| ahead) + LENGTH_BYTES);
        }
    }

    /// Keeps memory only for the bytes that have arrived. The next byte leads to a new grant.
    fn shrink(&mut self) {
        let body = self.body.as_mut().expect("a body is being read");
        (body.granted, body.spare) = (self.buffer.len() + 1, None);
        body.permit.shrink_to(body.granted);
        let arrived = std::mem::replace(&mut self.buffer, BytesMut::with_capacity(body.granted));
        self.buffer.extend_from_slice(&arrived);
    }
}

/// Recognises the first bytes of a misdirected client. As a length, each is over 350 MiB.
fn other_protocol(start: [u8; LENGTH_BYTES]) -> Option<&'static str> {
    match &start {
        [0x16, 0x03, 0x00..=0x04, _] => Some("a TLS handshake"),
        b"GET " | b"HEAD" | b"POST" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" | b"CONN" | b"PRI " => {
            Some("an HTTP request")
        }
        _ => None,
    }
}

impl LengthPrefix {
    fn put(&mut self, bytes: &[u8]) {
        self.bytes[..bytes.len()].copy_from_slice(bytes);
        self.filled = bytes.len();
    }
}

/// Awaits a read inside a frame, until the sender counts as stalled. A sender whose packets the kernel
/// has dropped also gets the time to retransmit them.
async fn until_stalled(
    since: &mut Option<Instant>,
    overflow: Option<&ReceiveOverflow>,
    reading: impl Future<Output = io::Result<usize>>,
) -> Result<usize, FrameError> {
    let mut reading = pin!(reading);
    match within(since, STALL_TIMEOUT, &mut reading).await {
        Err(FrameError::Stalled) if overflow.is_some_and(ReceiveOverflow::is_set) => {
            within(since, STALL_TIMEOUT + RETRANSMISSION_INTERVAL_MAX, reading).await
        }
        read => read,
    }
}

/// Awaits a read inside a frame. `since` carries over to the next call if this one is cancelled. A
/// read that is ready at once costs no clock read.
async fn within(
    since: &mut Option<Instant>,
    time_max: Duration,
    reading: impl Future<Output = io::Result<usize>>,
) -> Result<usize, FrameError> {
    let mut reading = pin!(reading);
    let read = match poll_immediate(&mut reading).await {
        Some(read) => read,
        None => {
            let now = Instant::now();
            let left = (*since.get_or_insert(now) + time_max).saturating_duration_since(now);
            timeout(left, reading).await.map_err(|_| FrameError::Stalled)?
        }
    };
    *since = None;
    Ok(read?)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::{
        io::{AsyncWriteExt, DuplexStream, duplex},
        time::sleep,
    };

    use super::*;

    const MIB: usize = 1 << 20;

    fn reader(budget: &MemoryBudget) -> (DuplexStream, FrameReader<DuplexStream>) {
        let (client, server) = duplex(8 * MIB);
        (client, FrameReader::new(server, 8 * MIB, budget.clone()))
    }

    fn length_prefix(length: usize) -> [u8; 4] {
        i32::try_from(length).unwrap().to_be_bytes()
    }

    #[tokio::test(start_paused = true)]
    async fn slow_frame_completes() {
        let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
        tokio::spawn(async move {
            for byte in [length_prefix(10).to_vec(), vec![7; 10]].concat() {
                client.write_all(&[byte]).await.unwrap();
                sleep(STALL_TIMEOUT - Duration::from_secs(1)).await;
            }
            client
        });
        let frame = frames.next().await.unwrap().unwrap();
        assert_eq!(frame.bytes[..], [7; 10]);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_frame_times_out_in_prefix_or_body() {
        for partial in [&length_prefix(10)[..2], &[&length_prefix(10)[..], b"abc"].concat()] {
            let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
            client.write_all(partial).await.unwrap();
            let started = Instant::now();
            assert!(matches!(frames.next().await, Err(FrameError::Stalled)));
            assert_eq!(started.elapsed(), STALL_TIMEOUT);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_sender_whose_packets_were_dropped_gets_the_time_to_retransmit() {
        for (has_overflowed, extension) in
            [(false, Duration::ZERO), (true, RETRANSMISSION_INTERVAL_MAX)]
        {
            let (mut client, frames) = reader(&MemoryBudget::new(MIB));
            let overflow = ReceiveOverflow::default();
            overflow.set(has_overflowed);
            client.write_all(&[&length_prefix(MIB)[..], b"abc"].concat()).await.unwrap();

            let started = Instant::now();
            let frame = frames.with_overflow(Some(overflow)).next().await;

            assert!(matches!(frame, Err(FrameError::Stalled)));
            assert_eq!(started.elapsed(), STALL_TIMEOUT + extension);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_stall_timeout_between_frames() {
        let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
        client.write_all(&length_prefix(0)).await.unwrap();
        assert!(frames.next().await.unwrap().unwrap().bytes.is_empty());
        assert!(timeout(100 * STALL_TIMEOUT, frames.next()).await.is_err());
        assert!(frames.is_between_frames());
    }

    #[tokio::test(start_paused = true)]
    async fn backlog_dates_from_its_arrival_however_late_it_is_read() {
        const DELAY: Duration = Duration::from_secs(1);

        let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
        let frame = [&length_prefix(3)[..], b"abc"].concat();
        for _ in 0..2 {
            assert!(frames.next().now_or_never().is_none());
            sleep(DELAY).await;
            let arrived_at = Instant::now();
            client.write_all(&frame.repeat(3)).await.unwrap();

            for _ in 0..3 {
                sleep(DELAY).await;
                frames.next().await.unwrap().unwrap();
                assert_eq!(frames.backlog_since(), arrived_at);
            }
        }
    }

    #[tokio::test]
    async fn declared_length_reserves_only_the_first_grant() {
        let budget = MemoryBudget::new(16 * MIB);
        let (mut client, mut frames) = reader(&budget);
        client.write_all(&length_prefix(8 * MIB)).await.unwrap();
        assert!(frames.next().now_or_never().is_none());
        assert_eq!(16 * MIB - budget.free_bytes(), STEP_BYTES_MIN);
    }

    #[tokio::test]
    async fn crowd_of_frames_gets_whole_grants_and_little_spare_capacity() {
        let budget = MemoryBudget::new(8 * MIB);
        let mut readers: Vec<_> = (0..200).map(|_| reader(&budget)).collect();
        for (client, frames) in &mut readers {
            client.write_all(&length_prefix(MIB)).await.unwrap();
            assert!(tokio::task::unconstrained(frames.next()).now_or_never().is_none());
        }
        let can_complete =
            readers.iter().filter(|(_, it)| it.body.as_ref().unwrap().granted == MIB);
        assert_eq!(can_complete.count(), 2);
        assert!(readers.iter().map(|(_, it)| it.buffer.capacity()).sum::<usize>() <= 10 * MIB);
    }

    #[tokio::test(start_paused = true)]
    async fn large_frames_that_exhaust_the_budget_do_not_deadlock() {
        let budget = MemoryBudget::new(4 * MIB);
        let (mut client, mut frames): (Vec<_>, Vec<_>) = (0..8).map(|_| reader(&budget)).unzip();
        for client in &mut client {
            client.write_all(&length_prefix(2 * MIB)).await.unwrap();
            client.write_all(&vec![1; MIB]).await.unwrap();
        }
        for frames in &mut frames {
            assert!(frames.next().now_or_never().is_none());
        }
        sleep(10 * STALL_TIMEOUT).await;
        for client in &mut client {
            client.write_all(&vec![1; MIB]).await.unwrap();
        }
        let mut left = frames;
        while !left.is_empty() {
            let before = left.len();
            left.retain_mut(|frames| match frames.next().now_or_never() {
                None => true,
                Some(frame) => {
                    assert_eq!(frame.unwrap().unwrap().bytes.len(), 2 * MIB);
                    false
                }
            });
            assert!(left.len() < before, "at least one frame completes in each round");
        }
        assert_eq!(budget.free_bytes(), 4 * MIB);
    }

    #[tokio::test(start_paused = true)]
    async fn memory_wait_keeps_its_queue_position_and_does_not_time_out() {
        let budget = MemoryBudget::new(MIB);
        let all = budget.try_acquire(SizeClass::Small, MIB).unwrap();
        let (mut client, mut frames) = reader(&budget);
        let content = [7; SMALL_BYTES_MAX + 1];
        client.write_all(&[&length_prefix(content.len())[..], &content].concat()).await.unwrap();
        assert!(timeout(10 * STALL_TIMEOUT, frames.next()).await.is_err());
        let mut later = budget.acquire(SizeClass::Small, MIB);
        assert!((&mut later).now_or_never().is_none());
        drop(all);
        assert!((&mut later).now_or_never().is_none(), "the frame is ahead in the queue");
        assert_eq!(frames.next().await.unwrap().unwrap().bytes[..], content);
    }

    #[tokio::test(start_paused = true)]
    async fn paused_frame_returns_its_unused_grant_and_resumes() {
        let budget = MemoryBudget::new(MIB);
        let (mut client, mut frames) = reader(&budget);
        client.write_all(&[&length_prefix(MIB)[..], &[7; 2048]].concat()).await.unwrap();
        assert!(timeout(2 * PAUSE_MAX, frames.next()).await.is_err());
        assert_eq!(budget.used_bytes(), 2048);
        assert!(frames.buffer.capacity() <= 4096);
        client.write_all(&vec![7; MIB - 2048]).await.unwrap();
        assert!(frames.next().await.unwrap().unwrap().bytes == vec![7; MIB]);
    }

    #[tokio::test]
    async fn only_produce_waits_behind_producers() {
        let budget = MemoryBudget::new(MIB);
        let _all = budget.try_acquire(SizeClass::Small, MIB).unwrap();
        for key in [0, 1] {
            let (mut client, frames) = reader(&budget);
            let content = [0, key].repeat(50_000);
            client
                .write_all(&[&length_prefix(content.len())[..], &content].concat())
                .await
                .unwrap();
            let frame = frames.with_reserve(Some(MemoryBudget::new(MIB))).next().now_or_never();
            assert!(
                frame.map(|it| it.unwrap().unwrap().bytes) == (key == 1).then(|| content.into())
            );
        }
    }

    #[tokio::test]
    async fn changed_budget_replaces_the_budget_and_the_reserve() {
        let (full, own) = (MemoryBudget::new(MIB), MemoryBudget::new(MIB));
        let _all = full.charge(MIB);
        let _low = own.charge(600 << 10);
        let (mut client, frames) = reader(&full);
        let mut frames = frames.with_reserve(Some(full.clone()));
        frames.change_budget(own.clone());

        client.write_all(&length_prefix(200 << 10)).await.unwrap();
        client.write_all(&vec![1; 200 << 10]).await.unwrap();
        let _frame = frames.next().now_or_never().expect("it does not wait").unwrap().unwrap();

        assert_eq!((full.used_bytes(), own.used_bytes()), (MIB, 800 << 10));
    }

    #[tokio::test(start_paused = true)]
    async fn partial_frames_delay_no_frame_of_a_smaller_class() {
        let budget = MemoryBudget::new(8 * MIB);
        let mut partial = Vec::new();
        for (slow_length, fast_length) in [(4 * MIB, MIB), (MIB, 16_000)] {
            for _ in 0..10 {
                let (mut client, mut frames) = reader(&budget);
                client.write_all(&length_prefix(slow_length)).await.unwrap();
                client.write_all(&vec![1; slow_length - 1]).await.unwrap();
                assert!(timeout(PAUSE_MAX / 100, frames.next()).await.is_err());
                partial.push((client, frames));
            }

            let (mut client, mut frames) = reader(&budget);
            client.write_all(&length_prefix(fast_length)).await.unwrap();
            client.write_all(&vec![2; fast_length]).await.unwrap();
            let frame = timeout(PAUSE_MAX / 100, frames.next()).await.expect("it does not wait");
            assert_eq!(frame.unwrap().unwrap().bytes.len(), fast_length);
        }
    }

    #[tokio::test]
    async fn small_frame_bypasses_a_full_budget() {
        let budget = MemoryBudget::new(MIB);
        let _all = budget.try_acquire(SizeClass::Small, MIB).unwrap();
        let (mut client, mut frames) = reader(&budget);
        client.write_all(&[&length_prefix(3)[..], b"abc"].concat()).await.unwrap();
        assert_eq!(frames.next().await.unwrap().unwrap().bytes[..], *b"abc");
    }

    #[tokio::test]
    async fn end_of_stream_is_an_error_only_inside_a_frame() {
        let whole = [&length_prefix(7)[..], b"content"].concat();
        for end in 1..whole.len() {
            let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
            client.write_all(&whole[..end]).await.unwrap();
            drop(client);
            assert!(
                matches!(frames.next().await, Err(FrameError::Truncated)),
                "truncated at {end}"
            );
        }
        let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
        client.write_all(&whole).await.unwrap();
        drop(client);
        assert!(frames.next().await.unwrap().is_some());
        assert!(frames.next().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn invalid_length_is_rejected_before_the_body() {
        for length in [-1, i32::MIN, length_above(8 * MIB), i32::MAX] {
            let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
            client.write_all(&length.to_be_bytes()).await.unwrap();
            let error = frames.next().await.map(|_| ()).unwrap_err();
            assert_eq!(matches!(error, FrameError::Negative(_)), length < 0, "{error}");
            assert_eq!(matches!(error, FrameError::Oversized { .. }), length > 0, "{error}");
        }
    }

    /// CVE-2022-34917: a client that has not logged in takes no memory from those that have.
    #[tokio::test]
    async fn frames_before_a_login_have_their_own_limit_and_budget() {
        let (budget, login_budget) = (MemoryBudget::new(MIB), MemoryBudget::new(MIB));
        let (mut client, mut frames) = reader(&budget);
        frames.begin_login(100 << 10, login_budget.clone());
        for length in [100 << 10, (100 << 10) + 1] {
            client
                .write_all(&[&length_prefix(length)[..], &vec![7; length]].concat())
                .await
                .unwrap();
        }
        let _first = frames.next().await.unwrap().unwrap();
        assert_eq!((budget.free_bytes(), login_budget.free_bytes()), (MIB, MIB - (100 << 10)));
        assert!(matches!(frames.next().await, Err(FrameError::OversizedLogin { .. })));
        frames.end_login();
        let _second = frames.next().await.unwrap().unwrap();
        assert_eq!(budget.free_bytes(), MIB - (101 << 10));
    }

    fn length_above(max: usize) -> i32 {
        i32::try_from(max + 1).unwrap()
    }

    #[tokio::test]
    async fn frame_buffer_is_uniquely_owned() {
        let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
        client
            .write_all(&[&length_prefix(3)[..], b"one", &length_prefix(3), b"two"].concat())
            .await
            .unwrap();
        let first = frames.next().await.unwrap().unwrap();
        let _second = frames.next().await.unwrap().unwrap();
        assert!(
            first.bytes.try_into_mut().is_ok(),
            "Produce must be able to patch batches in place"
        );
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig::with_cases(64))]

        /// For any split of the bytes, and any cancellation point.
        #[test]
        fn no_byte_is_lost_between_interrupted_reads(
            contents in proptest::collection::vec(
                proptest::collection::vec(proptest::prelude::any::<u8>(), 0..200),
                1..5,
            ),
            piece in 1_usize..50,
        ) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(async {
                let (mut client, mut frames) = reader(&MemoryBudget::new(MIB));
                let framed = contents.iter().flat_map(|c| [&length_prefix(c.len())[..], c].concat());
                let mut read = Vec::new();
                for piece in framed.collect::<Vec<_>>().chunks(piece) {
                    client.write_all(piece).await.unwrap();
                    // Resets tokio's cooperative budget, which would otherwise make ready reads
                    // return `Pending`.
                    tokio::task::yield_now().await;
                    // `now_or_never` cancels the read wherever the bytes run out.
                    while let Some(next) = frames.next().now_or_never() {
                        read.push(next.unwrap().unwrap().bytes.to_vec());
                    }
                }
                assert_eq!(read, contents);
            });
        }
    }
}
