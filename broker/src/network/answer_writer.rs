//! Writes responses as fast as the client reads them, and times out a client that stops reading.
//!
//! The timeout is short only under memory pressure: an application may legitimately prefetch, and
//! leave the response unread while it processes earlier records.

use std::{collections::VecDeque, io, io::IoSlice, pin::pin, time::Duration};

use bytes::{Buf, Bytes};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    time::{Instant, timeout},
};

use super::{MemoryBudget, answer::Answer, memory_budget::Share};

/// How long a write may make no progress while response memory is low.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The bytes of a response that may go uncharged to the memory budget.
const UNCOUNTED_BYTES_MAX: usize = 16 << 10;

/// The writer has no capacity for more responses while this many bytes are unsent.
const UNSENT_BYTES_MAX: usize = 1 << 20;

/// The most slices per vectored write: Linux's `IOV_MAX`.
const SLICES_PER_WRITE_MAX: usize = 1024;

/// The queue of unsent responses. [`ResponseWriter::write`] is cancellation safe: the next call
/// resumes where the last one stopped.
pub(crate) struct AnswerWriter<W> {
    stream: W,
    /// Each chunk has its own permit, released once it is sent, so that a slow client holds memory
    /// only for unsent bytes.
    unsent: VecDeque<(Bytes, Share)>,
    unsent_bytes: usize,
    /// When writing last made progress; `None` while there is nothing to write.
    pausing_since: Option<Instant>,
    /// How long a write may make no progress while memory is not low.
    pause_max: Duration,
    memory: MemoryBudget,
}

impl<W: AsyncWrite + Unpin> AnswerWriter<W> {
    pub(crate) fn new(stream: W, pause_max: Duration, memory: MemoryBudget) -> Self {
        let unsent = VecDeque::new();
        Self { stream, unsent, unsent_bytes: 0, pausing_since: None, pause_max, memory }
    }

    /// Whether any bytes remain to be written or flushed.
    pub(crate) fn is_busy(&self) -> bool {
        self.pausing_since.is_some()
    }

    /// Whether another response may be queued.
    pub(crate) fn has_room(&self) -> bool {
        self.unsent_bytes < UNSENT_BYTES_MAX
    }

    /// Queues a response, with its length prefix.
    pub(crate) fn push(&mut self, answer: Answer) {
        let Answer { chunks, mut share } = answer;
        let size: usize = chunks.iter().map(Bytes::len).sum();
        let length = i32::try_from(size).expect("a response is smaller than 2 GiB").to_be_bytes();
        let uncounted = size.saturating_sub(share.bytes());
        if uncounted > UNCOUNTED_BYTES_MAX {
            share.merge(self.memory.take_rest(uncounted));
        }
        self.unsent.push_back((Bytes::copy_from_slice(&length), Share::default()));
        for chunk in chunks {
            let part = share.split(chunk.len());
            self.unsent.push_back((chunk, part));
        }
        // The rest of the permit is released with the last chunk.
        self.unsent.back_mut().expect("pushed above").1.merge(share);
        self.unsent_bytes += length.len() + size;
        self.pausing_since.get_or_insert_with(Instant::now);
    }

    /// Writes and flushes all queued responses. Fails with `TimedOut` if the client stops reading.
    pub(crate) async fn write(&mut self) -> io::Result<()> {
        while !self.unsent.is_empty() {
            let slices = self.unsent.iter().take(SLICES_PER_WRITE_MAX);
            let slices: Vec<_> = slices.map(|(chunk, _)| IoSlice::new(chunk)).collect();
            let writing = self.stream.write_vectored(&slices);
            let written =
                until_it_pauses(self.pausing_since, self.pause_max, &self.memory, writing);
            let written = written.await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.advance(written);
            self.pausing_since = Some(Instant::now());
        }
        let flushing = self.stream.flush();
        until_it_pauses(self.pausing_since, self.pause_max, &self.memory, flushing).await?;
        self.pausing_since = None;
        Ok(())
    }

    fn advance(&mut self, mut written: usize) {
        self.unsent_bytes -= written;
        while let Some((chunk, _)) = self.unsent.front_mut() {
            if written < chunk.len() {
                chunk.advance(written);
                return;
            }
            written -= chunk.len();
            self.unsent.pop_front();
        }
    }
}

/// Awaits a write. Every [`STALL_CHECK_INTERVAL`] without progress, it times out if memory is low
/// or `stall_timeout` has passed.
async fn until_it_pauses<T>(
    since: Option<Instant>,
    pause_max: Duration,
    memory: &MemoryBudget,
    writing: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let since = since.expect("set while something is unsent");
    let mut writing = pin!(writing);
    let mut looks_at = since + PAUSE_MAX;
    loop {
        let left = looks_at.saturating_duration_since(Instant::now());
        if let Ok(written) = timeout(left, &mut writing).await {
            return written;
        }
        looks_at = Instant::now() + PAUSE_MAX;
        if since.elapsed() >= pause_max || memory.is_short() {
            return Err(io::ErrorKind::TimedOut.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::{
        io::{AsyncReadExt, duplex},
        time::sleep,
    };

    use super::*;

    const IDLE_MAX: Duration = Duration::from_secs(600);

    fn answer(chunks: &[&'static [u8]], share: Share) -> Answer {
        Answer { chunks: chunks.iter().map(|chunk| Bytes::from_static(chunk)).collect(), share }
    }

    #[tokio::test]
    async fn responses_are_framed_in_order() {
        let budget = MemoryBudget::new(1 << 20);
        let (mut client, server) = duplex(1024);
        let mut writer = AnswerWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(answer(&[b"a", b"", b"bc", b""], Share::default()));
        writer.push(answer(&[], Share::default()));
        writer.write().await.unwrap();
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
        let mut writer = AnswerWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(answer(&[b"abcdef"], budget.take_rest(1 << 20)));
        let mut sent = Vec::new();
        while writer.is_busy() {
            assert_eq!(budget.free_bytes(), 0);
            if writer.write().now_or_never().is_none() {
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

    #[tokio::test(start_paused = true)]
    async fn slow_reader_is_served_and_stalled_reader_times_out() {
        let budget = MemoryBudget::new(1 << 20);
        let others = budget.take_rest(1 << 20);
        let (mut client, server) = duplex(1);
        let mut writer = AnswerWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(answer(&[b"abc"], Share::default()));
        let reading = tokio::spawn(async move {
            for _ in 0..7 {
                sleep(PAUSE_MAX - Duration::from_secs(1)).await;
                client.read_u8().await.unwrap();
            }
            client
        });
        writer.write().await.unwrap();
        let _stays_open = reading.await.unwrap();

        writer.push(answer(&[b"abc"], Share::default()));
        let started = Instant::now();
        assert_eq!(writer.write().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(started.elapsed(), PAUSE_MAX);

        drop(others);
        let (_client, server) = duplex(1);
        let mut writer = AnswerWriter::new(server, IDLE_MAX, budget.clone());
        writer.push(answer(&[b"abc"], Share::default()));
        let started = Instant::now();
        assert_eq!(writer.write().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(
            started.elapsed(),
            IDLE_MAX,
            "without memory pressure, the idle timeout applies"
        );
    }
}
