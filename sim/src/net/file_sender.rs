//! `sendfile` on a simulated connection. The bytes of a file are taken from its pages when they are
//! delivered, and not when they are sent, so a change to the file in between reaches the client.

use std::{
    any::Any,
    collections::VecDeque,
    fmt, io,
    ops::Range,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use client::net::{FileSender, Stream};
use protocol::sync::Mutex;
use simdisk::SentPages;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::connection::WINDOW_BYTES;

/// The parts of a server's output that are still in the pages of files.
#[derive(Debug, Default)]
pub(super) struct SendQueue(Mutex<Queued>);

#[derive(Debug, Default)]
struct Queued {
    written: usize,
    delivered: usize,
    /// The pages, and the positions in the stream that their first bytes have.
    files: VecDeque<(Range<usize>, SentPages)>,
}

impl SendQueue {
    /// Updates the next segment of the stream with the current content of its pages.
    pub(super) fn deliver(&self, segment: &mut [u8]) {
        let mut queued = self.0.lock();
        let (start, end) = (queued.delivered, queued.delivered + segment.len());
        for (sent, pages) in queued.files.iter().take_while(|(sent, _)| sent.start < end) {
            let (from, to) = (sent.start.max(start), sent.end.min(end));
            segment[from - start..to - start]
                .copy_from_slice(&pages.bytes()[from - sent.start..to - sent.start]);
        }
        queued.files.retain(|(sent, _)| sent.end > end);
        queued.delivered = end;
    }
}

/// The server's end of a connection, as its stream and as its file sender.
#[derive(Clone)]
pub(super) struct ServerEnd {
    stream: Arc<Mutex<Stream>>,
    queue: Arc<SendQueue>,
}

impl ServerEnd {
    pub(super) fn new(stream: Stream, queue: &Arc<SendQueue>) -> Self {
        Self { stream: Arc::new(Mutex::new(stream)), queue: Arc::clone(queue) }
    }

    /// Writes a prefix of the bytes, and returns its positions in the stream.
    fn poll_queue(&self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<Range<usize>>> {
        let written = ready!(Pin::new(&mut *self.stream.lock()).poll_write(cx, bytes))?;
        let mut queued = self.queue.0.lock();
        queued.written += written;
        Poll::Ready(Ok(queued.written - written..queued.written))
    }
}

impl FileSender for ServerEnd {
    fn poll_write_before_file(
        &self,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let first = slices.iter().find(|slice| !slice.is_empty());
        self.poll_queue(cx, first.map_or(&[][..], |slice| slice)).map_ok(|sent| sent.len())
    }

    fn poll_send_file(
        &self,
        cx: &mut Context<'_>,
        file: &dyn Any,
        positions: Range<u64>,
    ) -> Poll<io::Result<usize>> {
        let positions = positions.start..positions.end.min(positions.start + WINDOW_BYTES as u64);
        let pages = SentPages::of(file, &positions).inspect_err(|error| {
            let blocks = error.kind() == io::ErrorKind::WouldBlock;
            assert!(!blocks, "sendfile of a page that is not cached blocks an async worker");
        })?;
        let sent = ready!(self.poll_queue(cx, &pages.bytes()))?;
        let len = sent.len();
        self.queue.0.lock().files.push_back((sent, pages));
        Poll::Ready(Ok(len))
    }
}

impl AsyncRead for ServerEnd {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.lock()).poll_read(cx, buffer)
    }
}

impl AsyncWrite for ServerEnd {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_queue(cx, bytes).map_ok(|sent| sent.len())
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.lock()).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.lock()).poll_shutdown(cx)
    }
}

impl fmt::Debug for ServerEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerEnd")
    }
}
