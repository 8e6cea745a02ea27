//! The injected network interface: listeners, connections and byte streams.
//!
//! Only [`Tcp`] and [`TcpWithFallback`] use sockets. The simulator supplies its own streams, with
//! resets, stalls and delays.

mod buffers;
mod resolver;
mod resolving;
mod secure;
#[cfg(target_os = "linux")]
mod sendfile;
#[cfg(target_os = "linux")]
mod socket_options;
mod tcp;

use std::{
    any::Any,
    fmt, io,
    net::SocketAddr,
    ops::Range,
    task::{Context, Poll},
};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

pub use buffers::{BufferUsage, SocketBuffers};
pub use resolver::Resolver;
#[doc(hidden)]
pub use resolving::ResolvingNet;
pub use secure::Login;
pub(crate) use secure::{CredentialError, NoTls, SecureNet, connect_for};
pub use tcp::{Tcp, TcpWithFallback};

/// A network on which to listen and connect.
pub trait Net: Send + Sync + fmt::Debug + 'static {
    /// Starts listening. Port 0 lets the system choose a port; an empty host means all local
    /// addresses.
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>>;

    /// Opens a connection. There is no timeout: the caller must add one.
    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>>;

    /// Like [`Net::connect`], but if the lookup fails or hangs, a network that remembers addresses tries
    /// the host's earlier ones. Another machine may have them by now, so send it no secret before it has
    /// proved its identity.
    fn connect_with_fallback(
        &self,
        host: &str,
        port: u16,
    ) -> BoxFuture<'static, io::Result<Stream>> {
        self.connect(host, port)
    }

    /// The SASL login of a [`Connection`](crate::Connection) to this address, which is asked for
    /// after [`Net::connect`]. [`Env::with_security`](crate::Env::with_security) supplies one, and a
    /// network that wraps another must pass it on.
    fn login(&self, _host: &str, _port: u16) -> Option<Login> {
        None
    }

    /// The resolver of a network that remembers the addresses of host names.
    fn resolver(&self) -> Option<&Resolver> {
        None
    }
}

/// Accepts connections until it is dropped.
pub trait Listener: Send + fmt::Debug {
    /// The next connection and its peer address. Cancel-safe.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>>;

    /// Like [`Listener::accept`], with the connection's [`FileSender`] if the network has those.
    fn accept_with_file_sender(&mut self) -> BoxFuture<'_, io::Result<Accepted>> {
        let accepting = self.accept();
        Box::pin(async move { accepting.await.map(|(stream, peer)| (stream, peer, None)) })
    }

    /// Like [`Listener::accept_with_file_sender`], with the connection's [`SocketBuffers`] if the
    /// network has those.
    fn accept_with_buffers(&mut self) -> BoxFuture<'_, io::Result<AcceptedWithBuffers>> {
        let accepting = self.accept_with_file_sender();
        Box::pin(async move { accepting.await.map(|accepted| (accepted, None)) })
    }

    /// Sets the receive buffer with which later connections start, and so the window that their
    /// handshake offers. The buffer can still grow. A network without [`SocketBuffers`] ignores it.
    fn set_initial_receive_buffer(&mut self, _bytes: u64) -> io::Result<()> {
        Ok(())
    }

    /// The bound address, including a port that the system chose.
    fn local_addr(&self) -> SocketAddr;
}

/// A new connection, its peer address, and its file sender. It stays open until both its stream and
/// its sender are dropped.
pub type Accepted = (Stream, SocketAddr, Option<Box<dyn FileSender>>);

/// A new connection, and the handle of its buffers.
pub type AcceptedWithBuffers = (Accepted, Option<Box<dyn SocketBuffers>>);

/// Writes parts of files to a connection without copying them, in order with the writes to its
/// [`Stream`]. Only the task that writes to the stream may use it.
pub trait FileSender: Send + Sync + fmt::Debug {
    /// Like a vectored write to the stream. The bytes may wait to share a packet with the file part
    /// that follows.
    fn poll_write_before_file(
        &self,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>>;

    /// Queues a prefix of the bytes at `positions`, and returns its length. The peer gets the bytes
    /// that those pages hold when it reads them. A page that is not cached blocks the thread.
    ///
    /// The disk is injected separately, so `file` has that disk's type: [`std::fs::File`] for
    /// [`Tcp`]. The error is `Unsupported` for a file that cannot be sent.
    fn poll_send_file(
        &self,
        cx: &mut Context<'_>,
        file: &dyn Any,
        positions: Range<u64>,
    ) -> Poll<io::Result<usize>>;
}

/// An ordered, bidirectional byte stream.
///
/// Writes may be buffered until they are flushed.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A boxed connection of any transport.
pub type Stream = Box<dyn Duplex>;
