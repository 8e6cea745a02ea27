//! Keeps the kernel's buffers of the broker listeners' connections within a share of the node's
//! memory. A cgroup of version 2 charges them to the node.
//!
//! A fixed size would either cap a distant client or let a crowd exhaust the memory. So a periodic
//! task measures the connections that are not idle, and divides the share by what their throughput
//! needs. Unsent bytes, bytes in flight and receive buffers each have a pool, so that slow consumers
//! take nothing from distant consumers or from producers.

mod overflow;
mod pool;
mod socket;
#[cfg(test)]
mod tests;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use client::net::SocketBuffers;
use protocol::sync::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

pub(super) use self::{overflow::ReceiveOverflow, socket::RECEIVE_BYTES_MIN};
use self::{
    pool::{Demand, Division},
    socket::{Kinds, Socket},
};
use crate::{
    config::{BrokerConfig, Share},
    metrics::count,
    runtime::blocking,
};

/// How often the share is divided, while there are connections.
const DIVISION_INTERVAL: Duration = Duration::from_millis(200);

/// The share of memory for socket buffers.
#[derive(Debug)]
pub struct SocketMemory {
    pools: Kinds<Pool>,
    /// Only the periodic task takes this lock, and it makes system calls under it.
    sockets: Mutex<Vec<Socket>>,
    admission: Mutex<Admission>,
    arrived: Notify,
    used_bytes: AtomicU64,
}

#[derive(Clone, Copy, Debug)]
struct Pool {
    bytes: u64,
    /// The most that a buffer gets without a need.
    even_max: u64,
}

/// The last division, and the connections that were accepted after it.
#[derive(Debug)]
struct Admission {
    divisions: Kinds<Division>,
    arrivals: Vec<Socket>,
}

impl SocketMemory {
    pub(super) fn new(config: &BrokerConfig) -> Self {
        let share = count(config.memory.bytes(Share::Sockets));
        let send_max = config.socket_send_buffer_bytes.unwrap_or(u64::MAX);
        // As for Kafka, the kernel's buffer is twice the key's value.
        let receive_max = config.socket_receive_buffer_bytes.map_or(u64::MAX, |bytes| 2 * bytes);
        let pools = Kinds {
            unsent: Pool { bytes: share / 4, even_max: send_max },
            in_flight: Pool { bytes: share / 4, even_max: 0 },
            receive: Pool { bytes: share / 2, even_max: receive_max },
        };

        let admission = Admission { divisions: divide(&pools, &[]), arrivals: Vec::new() };
        Self {
            pools,
            sockets: Mutex::new(Vec::new()),
            admission: Mutex::new(admission),
            arrived: Notify::new(),
            used_bytes: AtomicU64::new(0),
        }
    }

    /// The bytes in all buffers, at the last division.
    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Limits a new connection's buffers, until it closes. A kernel that cannot measure them, as in
    /// some sandboxes, goes on sizing them itself.
    pub(super) fn admit(&self, buffers: Box<dyn SocketBuffers>) -> Option<ReceiveOverflow> {
        let mut socket = Socket::new(buffers).ok()?;

        let demands = socket.demands();
        let (unsent, receive) = {
            let divisions = &mut self.admission.lock().divisions;
            let unsent = divisions.unsent.admit(demands.unsent.min);
            (unsent, divisions.receive.admit(demands.receive.min))
        };

        socket.set_limits(unsent, receive).ok()?;
        let overflow = socket.overflow.clone();
        self.admission.lock().arrivals.push(socket);
        self.arrived.notify_one();
        Some(overflow)
    }

    /// Divides the share periodically. It never returns.
    pub async fn run(self: Arc<Self>) {
        loop {
            self.arrived.notified().await;

            let mut measured_at = Instant::now();
            let mut has_sockets = true;
            while has_sockets {
                sleep(DIVISION_INTERVAL).await;
                let now = Instant::now();
                let elapsed = now - std::mem::replace(&mut measured_at, now);

                // The work grows with the number of connections.
                let memory = Arc::clone(&self);
                let job = blocking::spawn(move || memory.redivide(elapsed));
                has_sockets = job.await.unwrap_or(true);
            }
        }
    }

    /// Measures the connections, and sets their limits. Returns whether any is open.
    fn redivide(&self, elapsed: Duration) -> bool {
        let mut sockets = self.sockets.lock();
        sockets.append(&mut self.admission.lock().arrivals);

        let mut has_changed = false;
        sockets.retain_mut(|socket| {
            let measured = socket.measure(elapsed);
            has_changed |= !matches!(measured, Ok(false));
            measured.is_ok()
        });

        if has_changed {
            let divisions = divide(&self.pools, &sockets);
            self.admission.lock().divisions = divisions;
            self.used_bytes.store(sockets.iter().map(Socket::used_bytes).sum(), Ordering::Relaxed);
            for socket in sockets.iter_mut() {
                // The next measurement removes a connection that has closed.
                let _closed = socket.follow(&divisions);
            }
        }
        !sockets.is_empty()
    }
}

fn divide(pools: &Kinds<Pool>, sockets: &[Socket]) -> Kinds<Division> {
    let divide_pool = |pool: Pool, of_kind: fn(Kinds<Demand>) -> Demand| {
        let demands: Vec<_> = sockets.iter().map(|socket| of_kind(socket.demands())).collect();
        Division::new(pool.bytes, pool.even_max, &demands)
    };
    Kinds {
        unsent: divide_pool(pools.unsent, |demands| demands.unsent),
        in_flight: divide_pool(pools.in_flight, |demands| demands.in_flight),
        receive: divide_pool(pools.receive, |demands| demands.receive),
    }
}
