//! Writes responses as fast as the client reads them, and times out a client that stops reading.
//!
//! The timeout is short only under memory pressure: an application may legitimately prefetch, and
//! leave the response unread while it processes earlier records.

use std::{
    collections::VecDeque,
    future::poll_fn,
    io::{self, IoSlice},
    pin::{Pin, pin},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Buf, BytesMut};
use client::net::FileSender;
use protocol::{limit, variation::Limit};
use smallvec::SmallVec;
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    task::yield_now,
    time::{Instant, timeout},
};

use super::{
    MemoryBudget, Part, file_transfer::Step, memory_budget::MemoryPermit, response::EncodedResponse,
};

/// How long a write may make no progress while response memory is low.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The bytes of a response that may go uncharged to the memory budget. They include the records that a
/// consumer gets without a turn, which could otherwise keep the consumers that queue from theirs.
const UNCOUNTED_BYTES_MAX: Limit = limit!(64 << 10, 64..=2048);

/// The writer has no capacity for more responses while this many bytes are unsent.
const UNSENT_BYTES_MAX: usize = 1 << 20;

/// The writer also has no capacity while this many responses are unsent, however small they are.
const UNSENT_RESPONSES_MAX: usize = 1024;

/// The most slices per vectored write: Linux's `IOV_MAX`.
const SLICES_PER_WRITE_MAX: Limit = limit!(1024, 1..=8);

/// The most bytes per write, and between two yields. A client that reads fast never fills its socket,
/// and would otherwise keep a worker from all other connections for a whole response.
const BYTES_PER_WRITE_MAX: Limit = limit!(1 << 20, 256..=8192);

/// The queue of unsent responses. [`ResponseWriter::write`] is cancellation safe: the next call
/// resumes where the last one stopped. Each response has a tag `T`, which is handed back once its
/// last byte is written.
pub(crate) struct ResponseWriter<W, T> {
    queue: Queue<W>,
    unsent_bytes: usize,
    /// The buffer of the length prefixes, which is reused once they are sent.
    prefixes: BytesMut,
    /// The tag of each unsent response, and the number of its bytes that remain.
    tags: VecDeque<(T, usize)>,
    /// When writing last made progress; `None` while there is nothing to write.
    last_progress: Option<Instant>,
    /// How long a write may make no progress while memory is not low.
    stall_timeout: Duration,
    memory: MemoryBudget,
}

/// The unsent parts of all responses, and their destination.
struct Queue<W> {
    stream: W,
    file_sender: Option<Box<dyn FileSender>>,
    /// Each part in memory has its own permit, released once it is sent, so that a slow client holds
    /// memory only for unsent parts.
    parts: VecDeque<(Part, MemoryPermit)>,
}

impl<W: AsyncWrite + Unpin, T> ResponseWriter<W, T> {
    pub(crate) fn new(stream: W, stall_timeout: Duration, memory: MemoryBudget) -> Self {
        let queue = Queue { stream, file_sender: None, parts: VecDeque::new() };
        let tags = VecDeque::new();
        Self {
            queue,
            unsent_bytes: 0,
            prefixes: BytesMut::new(),
            tags,
            last_progress: None,
            stall_timeout,
            memory,
        }
    }

    /// Sets the sender of the parts that are in files. Without one they are read into memory.
    pub(crate) fn with_file_sender(mut self, file_sender: Option<Box<dyn FileSender>>) -> Self {
        self.queue.file_sender = file_sender;
        self
    }

    /// Whether any bytes remain to be written or flushed.
    pub(crate) fn is_busy(&self) -> bool {
        self.last_progress.is_some()
    }

    /// Whether another response may be queued.
    pub(crate) fn has_capacity(&self) -> bool {
        self.unsent_bytes < UNSENT_BYTES_MAX && self.tags.len() < UNSENT_RESPONSES_MAX
    }

    /// Queues a response, with its length prefix.
    pub(crate) fn push(&mut self, response: EncodedResponse, tag: T, now: Instant) {
        let EncodedResponse { parts, mut permit, .. } = response;
        let size: usize = parts.iter().map(Part::len).sum();
        let length = i32::try_from(size).expect("a response is smaller than 2 GiB").to_be_bytes();
        let bytes_in_memory: usize = parts.iter().map(Part::bytes_in_memory).sum();
        let uncounted = bytes_in_memory.saturating_sub(permit.bytes());
        if uncounted > UNCOUNTED_BYTES_MAX.get() {
            permit.merge(self.memory.charge(uncounted));
        }
        self.prefixes.extend_from_slice(&length);
        self.queue
            .parts
            .push_back((Part::Bytes(self.prefixes.split().freeze()), MemoryPermit::default()));
        for part in parts {
            let part_permit = permit.split(part.bytes_in_memory());
            self.queue.parts.push_back((part, part_permit));
        }
        // The rest of the permit is released with the last part.
        self.queue.parts.back_mut().expect("pushed above").1.merge(permit);
        self.unsent_bytes += length.len() + size;
        self.tags.push_back((tag, length.len() + size));
        self.last_progress.get_or_insert(now);
    }

    /// Drops the responses that will never be sent, because the connection has ended, and takes their
    /// tags.
    pub(crate) fn take_unsent_tags(&mut self) -> impl Iterator<Item = T> {
        self.queue.parts.drain(..).for_each(|(part, _)| close(part));
        self.tags.drain(..).map(|(tag, _)| tag)
    }

    /// Writes and flushes all queued responses. Fails with `TimedOut` if the client stops reading.
    pub(crate) async fn write(&mut self, mut on_sent: impl FnMut(T, Instant)) -> io::Result<()> {
        let mut bytes_since_yield = 0;
        while !self.queue.parts.is_empty() {
            if bytes_since_yield >= BYTES_PER_WRITE_MAX.get() {
                yield_now().await;
                bytes_since_yield = 0;
            }
            let writing = poll_fn(|cx| self.queue.poll_write(cx, &self.memory));
            let written =
                with_stall_timeout(self.last_progress, self.stall_timeout, &self.memory, writing);
            let written = written.await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            let now = Instant::now();
            self.unsent_bytes -= written;
            bytes_since_yield += written;
            self.release_tags(written, |tag| on_sent(tag, now));
            self.last_progress = Some(now);
        }
        let flushing = self.queue.stream.flush();
        with_stall_timeout(self.last_progress, self.stall_timeout, &self.memory, flushing).await?;
        self.last_progress = None;
        Ok(())
    }

    fn release_tags(&mut self, mut written: usize, mut on_sent: impl FnMut(T)) {
        while let Some((_, left)) = self.tags.front_mut() {
            if written < *left {
                *left -= written;
                return;
            }
            written -= *left;
            on_sent(self.tags.pop_front().expect("it is the front").0);
        }
    }
}

impl<W: AsyncWrite + Unpin> Queue<W> {
    /// Writes from the front, which must exist, and removes the written bytes.
    fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        memory: &MemoryBudget,
    ) -> Poll<io::Result<usize>> {
        let written = match self.parts.front_mut() {
            Some((Part::File(transfer), _)) => {
                let sender = self.file_sender.as_deref();
                match ready!(transfer.poll_step(cx, sender, BYTES_PER_WRITE_MAX.get(), memory))? {
                    Step::Sent(sent) => sent,
                    Step::Read(piece, permit) => {
                        transfer.advance(piece.len());
                        if transfer.remaining() == 0 {
                            close(self.parts.pop_front().expect("it is the front").0);
                        }
                        self.parts.push_front((Part::Bytes(piece), permit));
                        ready!(self.poll_write_bytes(cx))?
                    }
                }
            }
            _ => ready!(self.poll_write_bytes(cx))?,
        };
        self.advance(written);
        Poll::Ready(Ok(written))
    }

    /// Writes the parts before the first one that is in a file.
    fn poll_write_bytes(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let mut slices =
            SmallVec::<[_; 8]>::with_capacity(self.parts.len().min(SLICES_PER_WRITE_MAX.get()));
        let mut bytes_left = BYTES_PER_WRITE_MAX.get();
        for (part, _) in self.parts.iter().take(SLICES_PER_WRITE_MAX.get()) {
            match (part, &self.file_sender) {
                _ if bytes_left == 0 => break,
                (Part::Bytes(bytes), _) => {
                    let slice = &bytes[..bytes.len().min(bytes_left)];
                    bytes_left -= slice.len();
                    slices.push(IoSlice::new(slice));
                }
                (Part::File(_), Some(sender)) => return sender.poll_write_before_file(cx, &slices),
                (Part::File(_), None) => break,
            }
        }
        Pin::new(&mut self.stream).poll_write_vectored(cx, &slices)
    }

    fn advance(&mut self, mut written: usize) {
        while let Some((part, _)) = self.parts.front_mut() {
            if written < part.len() {
                return match part {
                    Part::Bytes(bytes) => bytes.advance(written),
                    Part::File(transfer) => transfer.advance(written),
                };
            }
            written -= part.len();
            close(self.parts.pop_front().expect("it is the front").0);
        }
    }
}

fn close(part: Part) {
    if let Part::File(transfer) = part {
        transfer.close();
    }
}

/// Awaits a write. Every [`STALL_CHECK_INTERVAL`] without progress, it times out if memory is low
/// or `stall_timeout` has passed.
async fn with_stall_timeout<T>(
    since: Option<Instant>,
    stall_timeout: Duration,
    memory: &MemoryBudget,
    writing: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let since = since.expect("set while something is unsent");
    let mut writing = pin!(writing);
    let mut check_at = since + STALL_CHECK_INTERVAL;
    loop {
        let left = check_at.saturating_duration_since(Instant::now());
        if let Ok(written) = timeout(left, &mut writing).await {
            return written;
        }
        check_at = Instant::now() + STALL_CHECK_INTERVAL;
        if since.elapsed() >= stall_timeout || memory.is_low() {
            return Err(io::ErrorKind::TimedOut.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::FutureExt;
    use tokio::{
        io::{AsyncReadExt, duplex},
        time::sleep,
    };

    use super::*;

    const IDLE_MAX: Duration = Duration::from_secs(600);

    fn response(chunks: &[&'static [u8]], permit: MemoryPermit) -> EncodedResponse {
        EncodedResponse {
            parts: chunks.iter().map(|chunk| Part::Bytes(Bytes::from_static(chunk))).collect(),
            permit,
            errors: Default::default(),
        }
    }

    #[tokio::test]
    async fn each_tag_is_returned_with_the_last_byte_of_its_response() {
        let (mut client, server) = duplex(6);
        let mut writer = ResponseWriter::new(server, IDLE_MAX, MemoryBudget::new(1 << 20));
        for tag in ["first", "second", "third"] {
            writer.push(response(&[b"a"], MemoryPermit::default()), tag, Instant::now());
        }
        let mut sent = Vec::new();
        assert!(writer.write(|tag, _| sent.push(tag)).now_or_never().is_none());
        assert_eq!(sent, ["first"]);
        client.read_exact(&mut [0; 6]).await.unwrap();
        assert!(writer.write(|tag, _| sent.push(tag)).now_or_never().is_none());
        assert_eq!(sent, ["first", "second"]);
        assert_eq!(writer.take_unsent_tags().collect::<Vec<_>>(), ["third"]);
    }

    #[tokio::test]
    async fn responses_are_framed_in_order() {
        let budget = MemoryBudget::new(1 << 20);
        let (mut client, server) = duplex(1024);
        let mut writer = ResponseWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(
            response(&[b"a", b"", b"bc", b""], MemoryPermit::default()),
            (),
            Instant::now(),
        );
        writer.push(response(&[], MemoryPermit::default()), (), Instant::now());
        writer.write(|(), _| {}).await.unwrap();
        assert!(!writer.is_busy());
        drop(writer);
        let mut sent = Vec::new();
        client.read_to_end(&mut sent).await.unwrap();
        assert_eq!(sent, [&[0, 0, 0, 3][..], b"abc", &[0, 0, 0, 0]].concat());
    }

    #[tokio::test]
    async fn cancelled_write_resumes_and_releases_memory_with_the_last_byte() {
        let budget = MemoryBudget::new(1 << 20);
        let (mut client, server) = duplex(3);
        let mut writer = ResponseWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(response(&[b"abcdef"], budget.charge(1 << 20)), (), Instant::now());
        let mut sent = Vec::new();
        while writer.is_busy() {
            assert_eq!(budget.free_bytes(), 0);
            if writer.write(|(), _| {}).now_or_never().is_none() {
                let mut bytes = [0; 3];
                let read = client.read(&mut bytes).await.unwrap();
                sent.extend_from_slice(&bytes[..read]);
            }
        }
        assert_eq!(budget.free_bytes(), 1 << 20);
        drop(writer);
        client.read_to_end(&mut sent).await.unwrap();
        assert_eq!(sent, [&[0, 0, 0, 6][..], b"abcdef"].concat());
    }

    #[tokio::test]
    async fn response_without_a_permit_is_charged_in_full() {
        let budget = MemoryBudget::new(1 << 20);
        let records: &[u8] = vec![0; 3 << 20].leak();
        let mut writer = ResponseWriter::new(Vec::new(), IDLE_MAX, budget.clone());
        writer.push(response(&[records], MemoryPermit::default()), (), Instant::now());
        assert_eq!(budget.used_bytes(), 3 << 20);

        writer.write(|(), _| {}).await.unwrap();
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn large_response_yields_although_the_socket_takes_it() {
        let records: &[u8] = vec![0; BYTES_PER_WRITE_MAX.get()].leak();
        let mut writer = ResponseWriter::new(Vec::new(), IDLE_MAX, MemoryBudget::new(1 << 20));
        writer.push(response(&[records; 4], MemoryPermit::default()), (), Instant::now());
        for turn in 1..=4 {
            assert!(writer.write(|(), _| {}).now_or_never().is_none());
            assert_eq!(writer.queue.stream.len(), turn * BYTES_PER_WRITE_MAX.get());
        }
        writer.write(|(), _| {}).await.unwrap();
        assert!(!writer.is_busy());
    }

    #[tokio::test(start_paused = true)]
    async fn slow_reader_is_served_and_stalled_reader_times_out() {
        let budget = MemoryBudget::new(1 << 20);
        let pressure = budget.charge(1 << 20);
        let (mut client, server) = duplex(1);
        let mut writer = ResponseWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(response(&[b"abc"], MemoryPermit::default()), (), Instant::now());
        let reading = tokio::spawn(async move {
            for _ in 0..7 {
                sleep(STALL_CHECK_INTERVAL - Duration::from_secs(1)).await;
                client.read_u8().await.unwrap();
            }
            client
        });
        writer.write(|(), _| {}).await.unwrap();
        let _stays_open = reading.await.unwrap();

        writer.push(response(&[b"abc"], MemoryPermit::default()), (), Instant::now());
        let started = Instant::now();
        assert_eq!(writer.write(|(), _| {}).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(started.elapsed(), STALL_CHECK_INTERVAL);

        drop(pressure);
        let (_client, server) = duplex(1);
        let mut writer = ResponseWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(response(&[b"abc"], MemoryPermit::default()), (), Instant::now());
        let started = Instant::now();
        assert_eq!(writer.write(|(), _| {}).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(
            started.elapsed(),
            IDLE_MAX,
            "without memory pressure, the idle timeout applies"
        );
    }
}
