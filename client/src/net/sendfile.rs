//! The [`FileSender`] of a TCP connection, on Linux's `sendfile`.

use std::{
    any::Any,
    fs::File,
    io::{self, ErrorKind, IoSlice},
    num::NonZeroUsize,
    ops::Range,
    os::fd::{AsRawFd, RawFd},
    pin::Pin,
    sync::{
        Arc, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
};

use protocol::sync::Mutex;
use socket2::SockRef;
use system_tokio::{
    io::{AsyncRead, AsyncWrite, Interest, ReadBuf},
    net::TcpStream,
};

use super::{FileSender, SocketBuffers, Stream, socket_options::SocketOptions};

/// Makes a stream, a file sender and a handle of the buffers of one socket.
pub(super) fn share(stream: TcpStream) -> (Stream, Box<dyn FileSender>, Box<dyn SocketBuffers>) {
    let socket = Arc::new(Socket {
        descriptor: stream.as_raw_fd(),
        stream: Mutex::new(stream),
        is_active: AtomicBool::new(false),
    });
    let buffers = Box::new(SocketOptions::new(&socket));
    (Box::new(SharedSocket(Arc::clone(&socket))), Box::new(SharedSocket(socket)), buffers)
}

#[derive(Debug)]
pub(super) struct Socket {
    stream: Mutex<TcpStream>,
    /// The descriptor of `stream`, for options that are set without its lock.
    descriptor: RawFd,
    /// Set at each read and write.
    pub(super) is_active: AtomicBool,
}

impl AsRawFd for Socket {
    fn as_raw_fd(&self) -> RawFd {
        self.descriptor
    }
}

/// One task uses both handles, so the lock is never contended. It gives the stream exclusive access,
/// with which tokio needs no second read to learn that the socket is empty.
#[derive(Debug)]
struct SharedSocket(Arc<Socket>);

impl SharedSocket {
    fn stream(&self) -> MutexGuard<'_, TcpStream> {
        self.0.is_active.store(true, Ordering::Relaxed);
        self.0.stream.lock()
    }

    fn poll_send(
        &self,
        cx: &mut Context<'_>,
        send: impl Fn(SockRef<'_>) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        let stream = self.stream();
        loop {
            ready!(stream.poll_write_ready(cx))?;
            match stream.try_io(Interest::WRITABLE, || send(SockRef::from(&*stream))) {
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

impl FileSender for SharedSocket {
    fn poll_write_before_file(
        &self,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let flags = libc::MSG_MORE | libc::MSG_NOSIGNAL;
        self.poll_send(cx, |socket| socket.send_vectored_with_flags(slices, flags))
    }

    fn poll_send_file(
        &self,
        cx: &mut Context<'_>,
        file: &dyn Any,
        positions: Range<u64>,
    ) -> Poll<io::Result<usize>> {
        let start = usize::try_from(positions.start).ok();
        let len = usize::try_from(positions.end - positions.start).ok().and_then(NonZeroUsize::new);
        let (Some(file), Some(start), Some(len)) = (file.downcast_ref::<File>(), start, len) else {
            return Poll::Ready(Err(ErrorKind::Unsupported.into()));
        };
        self.poll_send(cx, |socket| match socket.sendfile(file, start, Some(len)) {
            // The file system has no `sendfile`, or a sandbox forbids it.
            Err(error) if matches!(error.raw_os_error(), Some(libc::EINVAL | libc::EPERM)) => {
                Err(ErrorKind::Unsupported.into())
            }
            result => result,
        })
    }
}

impl AsyncRead for SharedSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream()).poll_read(cx, buffer)
    }
}

impl AsyncWrite for SharedSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream()).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream()).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream()).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream()).poll_shutdown(cx)
    }
}
