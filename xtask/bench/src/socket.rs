//! A blocking socket, with or without TLS.

use anyhow::{Context, Result};
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The socket timeout. A broker that is silent for this long counts as failed.
const TIMEOUT: Duration = Duration::from_secs(60);

type TlsStream = StreamOwned<ClientConnection, TcpStream>;

#[derive(Debug)]
pub(crate) enum Socket {
    Tcp(TcpStream),
    /// Clones share the session, so one cannot write while another waits in a read.
    Tls(Arc<Mutex<TlsStream>>),
}

impl Socket {
    /// Connects. The TLS handshake happens with the first write.
    pub(crate) fn connect(address: SocketAddr, tls: Option<&Arc<ClientConfig>>) -> Result<Self> {
        let stream = TcpStream::connect(address).context("connecting")?;
        stream.set_nodelay(true).context("setting no-delay")?;
        stream.set_read_timeout(Some(TIMEOUT)).context("setting the read timeout")?;
        stream.set_write_timeout(Some(TIMEOUT)).context("setting the write timeout")?;
        let Some(config) = tls else { return Ok(Self::Tcp(stream)) };
        let session = ClientConnection::new(Arc::clone(config), address.ip().into())?;
        Ok(Self::Tls(Arc::new(Mutex::new(StreamOwned::new(session, stream)))))
    }

    pub(crate) fn try_clone(&self) -> io::Result<Self> {
        match self {
            Self::Tcp(stream) => stream.try_clone().map(Self::Tcp),
            Self::Tls(stream) => Ok(Self::Tls(Arc::clone(stream))),
        }
    }
}

fn lock(stream: &Mutex<TlsStream>) -> MutexGuard<'_, TlsStream> {
    stream.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.read(buffer),
            Self::Tls(stream) => lock(stream).read(buffer),
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.write(bytes),
            Self::Tls(stream) => lock(stream).write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.flush(),
            Self::Tls(stream) => lock(stream).flush(),
        }
    }
}
