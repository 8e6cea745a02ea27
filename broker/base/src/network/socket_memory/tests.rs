//! Runs the division against a model of the kernel, on a node with 256 MiB.

use std::{io, sync::Arc, time::Duration};

use client::net::{BufferUsage, SocketBuffers};
use protocol::sync::Mutex;

use super::{DIVISION_INTERVAL, SocketMemory};
use crate::config::{BrokerConfig, Sources};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const SHARE: u64 = 24 * MIB;

/// The largest window and send buffer of the model, as with Linux's defaults.
const WINDOW_MAX: u64 = 4 * MIB;

/// Of a distant peer: two in each interval.
const ROUND_TRIP: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
struct State {
    usage: BufferUsage,
    unsent_limit: u64,
    send_rate_limit: Option<u64>,
    is_active: bool,
    is_closed: bool,
    system_calls: usize,
}

#[derive(Clone, Debug)]
struct Connection(Arc<Mutex<State>>);

impl Connection {
    fn accept(memory: &SocketMemory) -> Self {
        let mut state = State::default();
        state.usage.receive_buffer = 128 * KIB;
        (state.usage.round_trip, state.usage.round_trip_min) = (ROUND_TRIP, ROUND_TRIP);

        let connection = Self(Arc::new(Mutex::new(state)));
        memory.admit(Box::new(connection.clone()));
        connection
    }

    fn call<T>(&self, call: impl FnOnce(&mut State) -> T) -> io::Result<T> {
        let mut state = self.0.lock();
        state.system_calls += 1;
        if state.is_closed { Err(io::ErrorKind::NotConnected.into()) } else { Ok(call(&mut state)) }
    }

    fn act<T>(&self, action: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.0.lock();
        state.is_active = true;
        action(&mut state)
    }

    /// Neither end reads, so both buffers fill.
    fn stall(&self) {
        self.act(|state| {
            state.usage.unsent = state.usage.unsent.max(state.unsent_limit);
            state.usage.unread = state.usage.unread.max(state.usage.receive_buffer);
        });
    }

    /// The peer sends a window in each round trip of an interval. Returns the window.
    fn produce(&self) -> u64 {
        self.act(|state| {
            let window = (state.usage.receive_buffer / 2).min(WINDOW_MAX);
            state.usage.received_total += 2 * window;
            window
        })
    }

    /// The peer reads all that it gets in an interval. Returns the bytes in flight.
    fn consume(&self) -> u64 {
        self.act(|state| {
            let paced = state.send_rate_limit.map_or(WINDOW_MAX, |rate| rate / 10);
            state.usage.in_flight = paced.min(WINDOW_MAX);
            state.usage.acknowledged_total += 2 * state.usage.in_flight;
            state.usage.in_flight
        })
    }
}

impl SocketBuffers for Connection {
    fn take_activity(&mut self) -> bool {
        std::mem::take(&mut self.0.lock().is_active)
    }

    fn usage(&self) -> io::Result<BufferUsage> {
        self.call(|state| state.usage)
    }

    fn limit_unsent(&mut self, bytes: u64) -> io::Result<()> {
        self.call(|state| state.unsent_limit = bytes)
    }

    fn limit_send_rate(&mut self, bytes_per_second: Option<u64>) -> io::Result<()> {
        self.call(|state| state.send_rate_limit = bytes_per_second)
    }

    fn limit_receive_buffer(&mut self, bytes: u64) -> io::Result<()> {
        self.call(|state| state.usage.receive_buffer = bytes)
    }
}

fn memory(sets: &[&str]) -> SocketMemory {
    let sets = sets.iter().chain(&["ottla.memory.bytes=268435456"]).map(ToString::to_string);
    let sources = Sources { sets: sets.collect(), ..Sources::default() };
    SocketMemory::new(&BrokerConfig::load(&sources).unwrap().config)
}

fn accept(memory: &SocketMemory, count: usize) -> Vec<Connection> {
    (0..count).map(|_| Connection::accept(memory)).collect()
}

/// Runs `traffic` in each of some intervals, and returns its result after them.
fn settled<T>(memory: &SocketMemory, traffic: impl Fn() -> T) -> T {
    for _ in 0..8 {
        traffic();
        memory.redivide(DIVISION_INTERVAL);
    }
    traffic()
}

#[test]
fn stalled_connections_stay_within_the_share_however_they_arrive() {
    for burst in [1, 10, 200] {
        let (memory, mut connections) = (memory(&[]), Vec::new());
        while connections.len() < 200 {
            connections.extend(accept(&memory, burst));
            connections.iter().for_each(Connection::stall);
            memory.redivide(DIVISION_INTERVAL);
        }

        let minimums = 200 * 80 * KIB;
        let used = memory.used_bytes();
        assert!((minimums..=minimums + SHARE).contains(&used), "{used} in bursts of {burst}");
    }
}

#[test]
fn distant_clients_get_full_windows_beside_a_crowd() {
    let memory = memory(&["socket.send.buffer.bytes=102400", "socket.receive.buffer.bytes=102400"]);
    let _idle = accept(&memory, 2000);
    let (producer, consumer) = (Connection::accept(&memory), Connection::accept(&memory));

    let windows = settled(&memory, || [producer.produce(), consumer.consume()]);

    assert_eq!(windows, [WINDOW_MAX; 2]);
}

#[test]
fn many_distant_consumers_are_paced_until_the_others_leave() {
    let memory = memory(&[]);
    let consumers = accept(&memory, 16);

    let in_flight = settled(&memory, || Vec::from_iter(consumers.iter().map(Connection::consume)));
    assert_eq!(in_flight, [256 * KIB; 16]);

    consumers[1..].iter().for_each(|consumer| consumer.act(|state| state.is_closed = true));
    assert_eq!(settled(&memory, || consumers[0].consume()), WINDOW_MAX);
}

#[test]
fn kafkas_keys_size_the_buffers_of_a_connection_without_a_need() {
    let memory = memory(&["socket.send.buffer.bytes=50000", "socket.receive.buffer.bytes=60000"]);
    let connection = Connection::accept(&memory);

    settled(&memory, || connection.stall());

    assert_eq!(memory.used_bytes(), 50_000 + 2 * 60_000);
}

#[test]
fn overflow_of_a_receive_buffer_lasts_until_new_bytes_arrive() {
    let (memory, connection) = (memory(&[]), Connection(Arc::default()));
    let overflow = memory.admit(Box::new(connection.clone())).unwrap();
    settled(&memory, || connection.stall());
    assert!(!overflow.is_set(), "a full buffer only closes the window");

    connection.act(|state| state.usage.unread += KIB);
    memory.redivide(DIVISION_INTERVAL);
    assert!(overflow.is_set());

    settled(&memory, || connection.act(|state| state.usage.unread = 0));
    assert!(overflow.is_set());

    settled(&memory, || connection.produce());
    assert!(!overflow.is_set());
}

#[test]
fn idle_connections_cost_no_system_calls_and_closed_ones_are_forgotten() {
    let memory = memory(&[]);
    let (idle, busy) = (accept(&memory, 1000), Connection::accept(&memory));
    let calls = || idle.iter().map(|connection| connection.0.lock().system_calls).sum::<usize>();
    settled(&memory, || busy.produce());

    let before = calls();
    settled(&memory, || busy.produce());
    assert_eq!(calls(), before);

    for connection in idle.iter().chain([&busy]) {
        connection.act(|state| state.is_closed = true);
    }
    assert!(!memory.redivide(DIVISION_INTERVAL));
}
