//! Starts tests on a data set of `tests/fixtures`, at the time at which it was written.
//!
//! On today's clock the records, producers and tokens of a data set would expire, and its segments
//! would roll, so that the test's result would depend on the date.

use std::{cell::Cell, collections::BTreeMap, io, process::Command, sync::Arc};

use client::{
    env::{Clock, SystemClock},
    net::{Listener, Net, Stream, Tcp},
};
use futures_util::future::BoxFuture;
use protocol::Timestamp;

use crate::{cluster, node::Host};

/// Node N of a data set had this port plus N, and its controller ten more.
const STORED_PORTS: u16 = 32_100;

thread_local! {
    /// Each test has its own thread, and so its own clock.
    static TEST_CLOCK: Cell<ShiftedClock> = const { Cell::new(ShiftedClock { offset_ms: 0 }) };
}

/// The time for the records of this test: the system's, unless the test has unpacked a data set.
pub(crate) fn now() -> Timestamp {
    TEST_CLOCK.get().now()
}

/// The directories of three nodes.
pub(crate) struct DataSet {
    pub(crate) archive: &'static str,
    /// The time at which the last node was stopped.
    pub(crate) ended_at: Timestamp,
}

impl DataSet {
    /// Three hosts with the directories. Their clocks, and the test's, resume at `ended_at`.
    pub(crate) fn unpack(&self, settings: &[&str]) -> Vec<Host> {
        let clock = ShiftedClock::at(self.ended_at);
        TEST_CLOCK.set(clock);

        let mut hosts = cluster::three_hosts(settings);
        let net = Arc::new(MovedPorts::to(&hosts));
        for (id, host) in (1..).zip(&mut hosts) {
            let mut tar = Command::new("tar");
            tar.args(["-xzf", self.archive, "--strip-components=1", "-C"]);
            tar.arg(host.log_dir().parent().unwrap()).arg(format!("node-{id}"));
            assert!(tar.status().unwrap().success(), "{tar:?}");

            let net = Arc::clone(&net);
            host.override_env(move |env| {
                env.net = net.clone();
                env.clock = Arc::new(clock);
            });
        }
        hosts
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ShiftedClock {
    offset_ms: i64,
}

impl ShiftedClock {
    /// A clock that starts at `time`.
    pub(crate) fn at(time: Timestamp) -> Self {
        Self { offset_ms: time.0 - SystemClock.now().0 }
    }
}

impl Clock for ShiftedClock {
    fn now(&self) -> Timestamp {
        Timestamp(SystemClock.now().0 + self.offset_ms)
    }
}

/// A network that leads the stored addresses of the nodes to their ports in this test.
#[derive(Debug)]
struct MovedPorts(BTreeMap<u16, u16>);

impl MovedPorts {
    fn to(hosts: &[Host]) -> Self {
        let ports = (STORED_PORTS + 1..).zip(hosts).flat_map(|(stored, host)| {
            [(stored, host.broker_port()), (stored + 10, host.controller_port())]
        });
        Self(ports.collect())
    }
}

impl Net for MovedPorts {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Tcp.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        Tcp.connect(host, self.0.get(&port).copied().unwrap_or(port))
    }
}
