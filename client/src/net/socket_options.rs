//! The [`SocketBuffers`] of a TCP connection, on Linux's socket options.
//!
//! `SO_SNDBUF` and `SO_RCVBUF` end the kernel's autotuning, and are capped by `net.core.wmem_max`
//! and `rmem_max`, often at 208 KiB. That would cap a distant peer for good. So the send buffer is
//! never set, and the receive buffer is set only to shrink it.
#![allow(unsafe_code, reason = "socket2 and rustix wrap neither TCP_INFO nor SO_MEMINFO")]

use std::{
    io::{self, ErrorKind},
    os::fd::AsRawFd,
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use libc::{IPPROTO_TCP, SOL_SOCKET, c_int};

use super::{BufferUsage, SocketBuffers, sendfile::Socket};

/// A receive buffer with a limit of this size is left to autotuning, until it exceeds the limit.
const AUTOTUNED_BYTES_MIN: u64 = 4 << 20;

/// The flag of `SO_BUF_LOCK` that stops the autotuning of the receive buffer.
const RECEIVE_BUFFER_LOCK: u64 = 2;

/// Offsets in `struct tcp_info`, which only ever grows. libc's copy differs between targets.
mod tcp_info {
    pub(super) const RTT: usize = 68;
    pub(super) const ADVMSS: usize = 84;
    pub(super) const BYTES_ACKED: usize = 120;
    pub(super) const BYTES_RECEIVED: usize = 128;
    pub(super) const NOTSENT_BYTES: usize = 144;
    pub(super) const MIN_RTT: usize = 148;
    pub(super) const LEN: usize = 152;
}

/// Offsets in the value of `SO_MEMINFO`.
mod meminfo {
    pub(super) const RMEM_ALLOC: usize = 0;
    pub(super) const RCVBUF: usize = 4;
    pub(super) const WMEM_QUEUED: usize = 20;
    pub(super) const LEN: usize = 24;
}

#[derive(Debug)]
pub(super) struct SocketOptions {
    socket: Weak<Socket>,
    /// The receive buffer's limit, once its autotuning has ended.
    fixed_receive_buffer: Option<u64>,
}

impl SocketOptions {
    pub(super) fn new(socket: &Arc<Socket>) -> Self {
        Self { socket: Arc::downgrade(socket), fixed_receive_buffer: None }
    }

    fn socket(&self) -> io::Result<Arc<Socket>> {
        self.socket.upgrade().ok_or_else(|| ErrorKind::NotConnected.into())
    }
}

impl SocketBuffers for SocketOptions {
    fn take_activity(&mut self) -> bool {
        self.socket.upgrade().is_none_or(|socket| socket.is_active.swap(false, Ordering::Relaxed))
    }

    fn usage(&self) -> io::Result<BufferUsage> {
        let socket = self.socket()?;
        let info = get::<{ tcp_info::LEN }>(&socket, IPPROTO_TCP, libc::TCP_INFO)?;
        let memory = get::<{ meminfo::LEN }>(&socket, SOL_SOCKET, libc::SO_MEMINFO)?;

        let unsent = u32_at(&info, tcp_info::NOTSENT_BYTES);
        let receive_buffer = u32_at(&memory, meminfo::RCVBUF);
        let round_trip = Duration::from_micros(u32_at(&info, tcp_info::RTT));
        // The minimum is `u32::MAX` until the first measurement.
        let round_trip_min = Duration::from_micros(u32_at(&info, tcp_info::MIN_RTT));
        Ok(BufferUsage {
            unsent,
            in_flight: u32_at(&memory, meminfo::WMEM_QUEUED).saturating_sub(unsent),
            unread: u32_at(&memory, meminfo::RMEM_ALLOC),
            receive_buffer: self.fixed_receive_buffer.unwrap_or(receive_buffer),
            segment: u32_at(&info, tcp_info::ADVMSS),
            acknowledged_total: u64_at(&info, tcp_info::BYTES_ACKED),
            received_total: u64_at(&info, tcp_info::BYTES_RECEIVED),
            round_trip,
            round_trip_min: round_trip_min.min(round_trip),
        })
    }

    fn limit_unsent(&mut self, bytes: u64) -> io::Result<()> {
        let socket = self.socket()?;
        set(&socket, IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, saturated(bytes))
    }

    fn limit_send_rate(&mut self, bytes_per_second: Option<u64>) -> io::Result<()> {
        let socket = self.socket()?;
        // The kernel reads an unsigned number, whose maximum means no limit.
        let rate = bytes_per_second.and_then(|rate| u32::try_from(rate).ok()).unwrap_or(u32::MAX);
        set(&socket, SOL_SOCKET, libc::SO_MAX_PACING_RATE, rate.cast_signed())
    }

    fn limit_receive_buffer(&mut self, bytes: u64) -> io::Result<()> {
        let socket = self.socket()?;
        let size = || get::<4>(&socket, SOL_SOCKET, libc::SO_RCVBUF).map(|value| u32_at(&value, 0));
        let set_option = |name, value| set(&socket, SOL_SOCKET, name, saturated(value));

        // Before Linux 5.14, a fixed buffer cannot grow beyond `rmem_max`, so it is fixed late.
        let can_unlock = get::<4>(&socket, SOL_SOCKET, libc::SO_BUF_LOCK).is_ok();
        let is_too_large = size()? > bytes;
        let may_autotune = bytes >= AUTOTUNED_BYTES_MIN || !can_unlock;
        if self.fixed_receive_buffer.is_none() && may_autotune && !is_too_large {
            return Ok(());
        }
        self.fixed_receive_buffer = Some(bytes);

        // The kernel doubles the value.
        if is_too_large || !can_unlock {
            set_option(libc::SO_RCVBUF, bytes / 2)?;
        }
        if !can_unlock {
            return Ok(());
        }

        // Autotuning does not regrow a buffer that was shrunk. But the kernel makes the window of an
        // unlocked socket hold its low-water mark, up to half of `net.ipv4.tcp_rmem`'s maximum.
        if size()? < bytes {
            set_option(libc::SO_BUF_LOCK, 0)?;
            set_option(libc::SO_RCVLOWAT, bytes / 2)?;
            set_option(libc::SO_RCVLOWAT, 1)?;
        }
        set_option(libc::SO_BUF_LOCK, RECEIVE_BUFFER_LOCK)
    }
}

/// Sets the receive buffer that a listener's connections inherit. Before Linux 5.14 it does nothing,
/// since their buffers and window scale would stay small for good.
pub(super) fn set_initial_receive_buffer(listener: &impl AsRawFd, bytes: u64) -> io::Result<()> {
    if get::<4>(listener, SOL_SOCKET, libc::SO_BUF_LOCK).is_err() {
        return Ok(());
    }

    // The kernel doubles the value.
    set(listener, SOL_SOCKET, libc::SO_RCVBUF, saturated(bytes / 2))?;
    set(listener, SOL_SOCKET, libc::SO_BUF_LOCK, 0)
}

/// The first `LEN` bytes of an option. The error is `Unsupported` if the kernel has fewer.
fn get<const LEN: usize>(
    socket: &impl AsRawFd,
    level: c_int,
    name: c_int,
) -> io::Result<[u8; LEN]> {
    let mut value = [0_u8; LEN];
    let wanted = libc::socklen_t::try_from(LEN).expect("an option is short");
    let mut len = wanted;

    // SAFETY: `socket` keeps the descriptor open, and the kernel writes at most `len` bytes.
    let result = unsafe {
        libc::getsockopt(socket.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut len)
    };
    match result {
        0 if len == wanted => Ok(value),
        0 => Err(ErrorKind::Unsupported.into()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn set(socket: &impl AsRawFd, level: c_int, name: c_int, value: c_int) -> io::Result<()> {
    let len = libc::socklen_t::try_from(size_of::<c_int>()).expect("an option is short");

    // SAFETY: `socket` keeps the descriptor open, and `value` has `len` bytes.
    let result = unsafe {
        libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), len)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn saturated(value: u64) -> c_int {
    c_int::try_from(value).unwrap_or(c_int::MAX)
}

fn u32_at(value: &[u8], offset: usize) -> u64 {
    u32::from_ne_bytes(*value[offset..].first_chunk().expect("a field of the option")).into()
}

fn u64_at(value: &[u8], offset: usize) -> u64 {
    u64::from_ne_bytes(*value[offset..].first_chunk().expect("a field of the option"))
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        time::timeout,
    };

    use super::*;
    use crate::net::{Net, Stream, Tcp};

    const KIB: u64 = 1 << 10;

    async fn connected() -> (Stream, Stream, Box<dyn SocketBuffers>) {
        let mut listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let client = Tcp.connect("127.0.0.1", listener.local_addr().port()).await.unwrap();
        let ((server, ..), buffers) = listener.accept_with_buffers().await.unwrap();
        (client, server, buffers.unwrap())
    }

    /// Writes to a peer that does not read, until the buffers are full.
    async fn fill(stream: &mut Stream) {
        let bytes = vec![0; 64 << 10];
        while let Ok(written) = timeout(Duration::from_millis(100), stream.write(&bytes)).await {
            assert!(written.unwrap() > 0);
        }
    }

    #[tokio::test]
    async fn stalled_peer_holds_only_the_unsent_limit() {
        let (_client, mut server, mut buffers) = connected().await;
        buffers.limit_unsent(32 * KIB).unwrap();

        fill(&mut server).await;

        let usage = buffers.usage().unwrap();
        assert!(usage.unsent > 0 && usage.acknowledged_total > 0, "{usage:?}");
        assert!(usage.unsent + usage.in_flight < 256 * KIB, "{usage:?}");
    }

    #[tokio::test]
    async fn receive_buffer_grows_again_after_a_shrink() {
        let (mut client, _server, mut buffers) = connected().await;
        buffers.limit_receive_buffer(2048 * KIB).unwrap();
        buffers.limit_receive_buffer(128 * KIB).unwrap();

        fill(&mut client).await;
        let unread = buffers.usage().unwrap().unread;
        assert!((1..256 * KIB).contains(&unread), "{unread}");

        let (mut client, mut server, mut buffers) = connected().await;
        buffers.limit_receive_buffer(128 * KIB).unwrap();
        buffers.limit_receive_buffer(2048 * KIB).unwrap();

        // The reader is woken for less than the low-water mark that made the buffer grow.
        client.write_u8(7).await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), 7);
        assert_eq!(buffers.usage().unwrap().received_total, 1);

        fill(&mut client).await;
        let unread = buffers.usage().unwrap().unread;
        assert!(unread > 256 * KIB, "{unread}");
    }

    #[tokio::test]
    async fn connection_starts_with_the_listeners_receive_buffer_and_can_grow() {
        let mut listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        listener.set_initial_receive_buffer(64 * KIB).unwrap();
        let mut client = Tcp.connect("127.0.0.1", listener.local_addr().port()).await.unwrap();
        let (_server, buffers) = listener.accept_with_buffers().await.unwrap();
        let mut buffers = buffers.unwrap();
        assert_eq!(buffers.usage().unwrap().receive_buffer, 64 * KIB);

        buffers.limit_receive_buffer(2048 * KIB).unwrap();
        fill(&mut client).await;

        let unread = buffers.usage().unwrap().unread;
        assert!(unread > 256 * KIB, "{unread}");
    }

    #[tokio::test]
    async fn handle_sees_activity_and_does_not_keep_the_connection_open() {
        let (mut client, mut server, mut buffers) = connected().await;
        assert!(!buffers.take_activity());

        server.write_all(b"x").await.unwrap();
        assert_eq!([buffers.take_activity(), buffers.take_activity()], [true, false]);

        drop(server);
        assert_eq!(client.read_to_end(&mut Vec::new()).await.unwrap(), 1);
        assert!(buffers.take_activity() && buffers.usage().is_err());
    }
}
