//! An established TLS connection.

use std::{
    fmt,
    io::{self, IoSlice},
    pin::{Pin, pin},
    task::{Context, Poll, Waker, ready},
};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;

use crate::handshake_error::explain_late_refusal;

/// The size of a read from the socket. rustls alone would read 4 KB per system call.
const READ_AHEAD_BYTES: usize = 64 << 10;

/// A TLS connection over `IO`.
///
/// Writes are buffered: the last bytes reach the socket only with a flush. A vectored write fills
/// whole records from its slices.
///
/// A peer that closes without `close_notify` ends the stream like any other. Most Kafka clients do
/// so, and the protocol's length prefixes reveal a truncation.
pub struct Stream<IO: AsyncRead + AsyncWrite + Unpin>(Box<TlsStream<ReadAhead<IO>>>);

impl<IO: AsyncRead + AsyncWrite + Unpin> Stream<IO> {
    pub(crate) fn new(stream: impl Into<TlsStream<ReadAhead<IO>>>) -> Self {
        Self(Box::new(stream.into()))
    }

    /// The DER encoding of the peer's own certificate.
    pub(crate) fn peer_certificate(&self) -> Option<&[u8]> {
        let (_, session) = self.0.get_ref();
        session.peer_certificates()?.first().map(|certificate| &certificate[..])
    }
}

/// Sends `close_notify` if the socket takes it at once. OpenSSL reports an error without it.
impl<IO: AsyncRead + AsyncWrite + Unpin> Drop for Stream<IO> {
    fn drop(&mut self) {
        let _sent = Pin::new(&mut *self.0).poll_shutdown(&mut Context::from_waker(Waker::noop()));
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> fmt::Debug for Stream<IO> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (_, session) = self.0.get_ref();
        f.debug_struct("Stream").field("suite", &session.negotiated_cipher_suite()).finish()
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncRead for Stream<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(match ready!(Pin::new(&mut *self.0).poll_read(cx, buffer)) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            read => read.map_err(explain_late_refusal),
        })
    }
}

/// A socket with a read buffer, which exists only while the peer is sending.
pub(crate) struct ReadAhead<IO> {
    io: IO,
    buffer: Vec<u8>,
    consumed: usize,
}

impl<IO: AsyncRead + Unpin> ReadAhead<IO> {
    /// `received` holds the bytes that were already read from `io`.
    pub(crate) fn new(io: IO, received: Vec<u8>) -> Self {
        Self { io, buffer: received, consumed: 0 }
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for ReadAhead<IO> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.consumed == this.buffer.len() {
            this.consumed = 0;
            let mut buffer = std::mem::take(&mut this.buffer);
            buffer.clear();
            buffer.reserve_exact(READ_AHEAD_BYTES);
            let read = pin!(this.io.read_buf(&mut buffer)).poll(cx);
            ready!(read)?;
            this.buffer = buffer;
        }
        let available = &this.buffer[this.consumed..];
        let count = available.len().min(out.remaining());
        out.put_slice(&available[..count]);
        this.consumed += count;
        Poll::Ready(Ok(()))
    }
}

/// Implements `AsyncWrite` by a field.
macro_rules! write_through {
    ($name:ident, $field:tt) => {
        impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncWrite for $name<IO> {
            fn poll_write(
                mut self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                Pin::new(&mut self.$field).poll_write(cx, bytes)
            }

            fn poll_write_vectored(
                mut self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                slices: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                Pin::new(&mut self.$field).poll_write_vectored(cx, slices)
            }

            fn is_write_vectored(&self) -> bool {
                self.$field.is_write_vectored()
            }

            fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                Pin::new(&mut self.$field).poll_flush(cx)
            }

            fn poll_shutdown(
                mut self: Pin<&mut Self>,
                cx: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                Pin::new(&mut self.$field).poll_shutdown(cx)
            }
        }
    };
}

write_through!(Stream, 0);
write_through!(ReadAhead, io);
