//! One connection's buffers: what its measured throughput needs, and the limits that it has.

use std::{io, time::Duration};

use client::net::{BufferUsage, SocketBuffers};

use super::{
    ReceiveOverflow,
    pool::{Demand, Division},
};

/// The least limit on unsent bytes.
const UNSENT_BYTES_MIN: u64 = 16 << 10;

/// The least limit on bytes in flight.
const IN_FLIGHT_BYTES_MIN: u64 = 64 << 10;

/// The least receive buffer, with which a connection also starts. A shrink cannot take back the
/// window of the handshake, and half this size overflows with the overhead of unmerged packets. In
/// both cases the kernel drops packets, and their sender backs off for as long as they are not read.
pub(in crate::network) const RECEIVE_BYTES_MIN: u64 = 64 << 10;

/// A buffer must also bridge the time until the connection's task runs.
const SCHEDULING_DELAY: Duration = Duration::from_millis(1);

/// A buffer needs this multiple of the bandwidth-delay product. Half of a receive buffer is
/// overhead, so a window that limits its sender grows fourfold at each measurement.
const HEADROOM: u64 = 8;

/// A value for each kind of buffer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Kinds<T> {
    pub(super) unsent: T,
    pub(super) in_flight: T,
    pub(super) receive: T,
}

#[derive(Debug)]
pub(super) struct Socket {
    buffers: Box<dyn SocketBuffers>,
    usage: BufferUsage,
    needed: Kinds<u64>,
    unsent_limit: u64,
    receive_limit: u64,
    send_rate_limit: Option<u64>,
    /// Whether `usage` may be out of date even if the connection has no activity.
    is_stale: bool,
    pub(super) overflow: ReceiveOverflow,
}

impl Socket {
    /// Fails if the kernel cannot measure the connection.
    pub(super) fn new(buffers: Box<dyn SocketBuffers>) -> io::Result<Self> {
        Ok(Self {
            usage: buffers.usage()?,
            buffers,
            needed: Kinds::default(),
            unsent_limit: 0,
            receive_limit: 0,
            send_rate_limit: None,
            is_stale: true,
            overflow: ReceiveOverflow::default(),
        })
    }

    /// The kernel's memory for this connection, at the last measurement.
    pub(super) fn used_bytes(&self) -> u64 {
        self.usage.unsent + self.usage.in_flight + self.usage.unread
    }

    /// Measures the connection, unless it is idle, and returns whether it did. Fails once the
    /// connection is closed. `elapsed` is the time since the last call.
    pub(super) fn measure(&mut self, elapsed: Duration) -> io::Result<bool> {
        if !(self.buffers.take_activity() || self.is_stale) {
            return Ok(false);
        }

        let usage = self.buffers.usage()?;
        let sent = usage.acknowledged_total.saturating_sub(self.usage.acknowledged_total);
        let received = usage.received_total.saturating_sub(self.usage.received_total);
        let delay = usage.round_trip_min + SCHEDULING_DELAY;
        let in_flight = usage.in_flight.max(2 * scaled(sent, usage.round_trip_min, elapsed));

        // Reading the buffer does not end an overflow: only the peer's retransmission does.
        let is_overfull = usage.unread > usage.receive_buffer;
        if is_overfull || received > 0 {
            self.overflow.set(is_overfull);
        }

        // Needs fade slowly, since the bytes of a long round trip arrive in bursts.
        let faded = |needed: u64| needed / 4 * 3;
        let Kinds { unsent, in_flight: earlier_in_flight, receive } = self.needed;
        self.needed = Kinds {
            unsent: faded(unsent).max(HEADROOM * scaled(sent, SCHEDULING_DELAY, elapsed)),
            in_flight: faded(earlier_in_flight).max(in_flight),
            receive: faded(receive).max(HEADROOM * scaled(received, delay, elapsed)),
        };
        self.usage = usage;
        self.is_stale = self.used_bytes() > 0 || self.needed != Kinds::default();
        Ok(true)
    }

    pub(super) fn demands(&self) -> Kinds<Demand> {
        let Self { usage, needed, .. } = self;
        Kinds {
            unsent: Demand {
                min: UNSENT_BYTES_MIN,
                held: usage.unsent,
                needed: needed.unsent.next_power_of_two(),
                size: 0,
            },
            // These bytes leave within a round trip, so none count as held.
            in_flight: Demand {
                min: IN_FLIGHT_BYTES_MIN,
                held: 0,
                needed: needed.in_flight,
                size: 0,
            },
            // If the window is less than a segment, as it could be on loopback, the peer sends only
            // at its probe timer. A shrink has a cost, since it cannot take back a window: the kernel
            // drops what then arrives beyond the buffer.
            receive: Demand {
                min: RECEIVE_BYTES_MIN.max((2 * usage.segment).next_power_of_two()),
                held: usage.unread,
                needed: needed.receive.next_power_of_two(),
                size: usage.receive_buffer,
            },
        }
    }

    /// Sets the limits that follow from a division.
    pub(super) fn follow(&mut self, divisions: &Kinds<Division>) -> io::Result<()> {
        let demands = self.demands();

        let in_flight_limit = divisions.in_flight.limit(&demands.in_flight);
        let send_rate_limit = (demands.in_flight.needed > in_flight_limit)
            .then(|| scaled(in_flight_limit, Duration::from_secs(1), self.usage.round_trip));
        if send_rate_limit != self.send_rate_limit {
            self.buffers.limit_send_rate(send_rate_limit)?;
            self.send_rate_limit = send_rate_limit;
        }

        // An idle connection skips small growth, so that a level that wavers costs it no system calls.
        let is_idle = !self.is_stale;
        let steadied = |present: u64, limit: u64| {
            if is_idle && (present..4 * present).contains(&limit) { present } else { limit }
        };
        let unsent = steadied(self.unsent_limit, divisions.unsent.limit(&demands.unsent));
        let receive = steadied(self.receive_limit, divisions.receive.limit(&demands.receive));
        self.set_limits(unsent, receive)
    }

    pub(super) fn set_limits(&mut self, unsent: u64, receive: u64) -> io::Result<()> {
        if unsent != self.unsent_limit {
            self.buffers.limit_unsent(unsent)?;
            self.unsent_limit = unsent;
        }

        if receive != self.receive_limit || self.usage.receive_buffer > receive {
            self.buffers.limit_receive_buffer(receive)?;
            self.receive_limit = receive;
            // A connection that is not being read may have filled its former buffer.
            self.is_stale = true;
        }
        Ok(())
    }
}

/// The bytes in `period`, at a rate of `bytes` per `elapsed`. The result leaves space for products.
fn scaled(bytes: u64, period: Duration, elapsed: Duration) -> u64 {
    let scaled = u128::from(bytes) * period.as_micros() / elapsed.as_micros().max(1);
    u32::try_from(scaled).unwrap_or(u32::MAX).into()
}
