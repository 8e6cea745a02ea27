//! The injected network interface: listeners, connections and byte streams.
//!
//! Only the `tcp` module uses sockets. The simulator supplies its own streams, with resets, stalls
//! and delays.

mod secure;
mod tcp;

use std::{fmt, io, net::SocketAddr};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

pub use secure::Login;
pub(crate) use secure::{CredentialError, NoTls, SecureNet};
pub use tcp::Tcp;

/// A network on which to listen and connect.
pub trait Net: Send + Sync + fmt::Debug + 'static {
    /// Starts listening. Port 0 lets the system choose a port; an empty host means all local
    /// addresses.
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>>;

    /// Opens a connection. There is no timeout: the caller must add one.
    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>>;

    /// The SASL login of a [`Connection`](crate::Connection) to this address, which is asked for
    /// after [`Net::connect`]. [`Env::with_security`](crate::Env::with_security) supplies one, and a
    /// network that wraps another must pass it on.
    fn login(&self, _host: &str, _port: u16) -> Option<Login> {
        None
    }
}

/// Accepts connections until it is dropped.
pub trait Listener: Send + fmt::Debug {
    /// The next connection and its peer address. Cancel-safe.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>>;

    /// The bound address, including a port that the system chose.
    fn local_addr(&self) -> SocketAddr;
}

/// An ordered, bidirectional byte stream.
///
/// Writes may be buffered until they are flushed.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A boxed connection of any transport.
pub type Stream = Box<dyn Duplex>;
