//! The interface through which a server measures and limits the kernel's buffers of a connection.

use std::{fmt, io, time::Duration};

/// The kernel's buffers of one connection. The handle does not keep the connection open, and each
/// call fails once it is closed.
pub trait SocketBuffers: Send + fmt::Debug {
    /// Whether the connection was read, written or closed since the last call. It makes no system
    /// call.
    fn take_activity(&mut self) -> bool;

    /// Measures the buffers and the path.
    fn usage(&self) -> io::Result<BufferUsage>;

    /// Makes writes wait while this many bytes are unsent. The bytes in flight do not count.
    fn limit_unsent(&mut self, bytes: u64) -> io::Result<()>;

    /// Limits the send rate, and with it the bytes in flight. `None` removes the limit.
    fn limit_send_rate(&mut self, bytes_per_second: Option<u64>) -> io::Result<()>;

    /// Limits the receive buffer, of which at least half is the window. The kernel may go on tuning
    /// a buffer whose limit is large: repeat the call if [`BufferUsage::receive_buffer`] exceeds it.
    fn limit_receive_buffer(&mut self, bytes: u64) -> io::Result<()>;
}

/// A connection's buffers at one time. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BufferUsage {
    /// Written, but not yet sent.
    pub unsent: u64,
    /// Sent, but not yet acknowledged.
    pub in_flight: u64,
    /// Received, but not yet read.
    pub unread: u64,
    /// The most that `unread` can grow to.
    pub receive_buffer: u64,
    /// The largest segment that the peer may send.
    pub segment: u64,
    /// All bytes that the peer has acknowledged.
    pub acknowledged_total: u64,
    /// All bytes that have arrived.
    pub received_total: u64,
    /// The smoothed round-trip time.
    pub round_trip: Duration,
    /// The round-trip time without queues and delayed acknowledgements.
    pub round_trip_min: Duration,
}
