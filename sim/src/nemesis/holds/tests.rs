//! Tests that a hold stops exactly one thing, and only until it is dropped.

use std::{
    net::IpAddr,
    sync::atomic::{AtomicBool, Ordering},
};

use client::net::{Listener, Stream};
use controller::blocking;
use madsim::runtime::{Handle, NodeHandle, Runtime};
use protocol::ApiKey;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::sleep,
};

use super::*;
use crate::{entity, latency::Latency, net::Network};

const LONG: Duration = Duration::from_secs(30);
const SERVER: &str = "10.0.0.1";
const CLIENT: &str = "10.0.0.2";
const MARKER: &str = "a test's task takes a step";

fn simulate(test: impl AsyncFnOnce(NodeHandle)) {
    Runtime::with_seed_and_config(1, madsim::Config::default())
        .block_on(async { test(Handle::current().create_node().build()).await });
}

fn address(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn armed(subject: Subject) -> Hold {
    let hold = Hold::create();
    hold.id().arm(subject);
    hold
}

/// Runs a future on a node, as a task that the gate sees. The flag is set at its end.
fn start(node: &NodeHandle, work: impl Future<Output = ()> + Send + 'static) -> Arc<AtomicBool> {
    let has_ended = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_ended);

    node.spawn(async move {
        tokio::spawn(async move {
            work.await;
            flag.store(true, Ordering::SeqCst);
        });
    });
    has_ended
}

/// The flags after a long time.
async fn settled<const N: usize>(flags: [&Arc<AtomicBool>; N]) -> [bool; N] {
    sleep(LONG).await;
    flags.map(|flag| flag.load(Ordering::SeqCst))
}

/// A server and its clients.
struct Service {
    network: Network,
    listener: Box<dyn Listener>,
}

impl Service {
    async fn listen() -> Self {
        let network = Network::new(Handle::current().create_node().build());
        let listening = network.for_machine(address(SERVER)).listen(SERVER, BROKER_PORT);
        Self { listener: listening.await.unwrap(), network }
    }

    /// Sends a request on a new connection, and returns the client end and the server end.
    async fn send(&mut self, api: ApiKey) -> (Stream, Stream) {
        let connecting = self.network.for_machine(address(CLIENT)).connect(SERVER, BROKER_PORT);
        let mut client = connecting.await.unwrap();
        client.write_all(&frame(api)).await.unwrap();
        (client, self.listener.accept().await.unwrap().0)
    }
}

fn frame(api: ApiKey) -> Vec<u8> {
    [&[0, 0, 0, 4][..], &(api as i16).to_be_bytes()[..], &[0, 0][..]].concat()
}

async fn has_request(server: &mut Stream) -> bool {
    timeout(LONG, server.read_u64()).await.is_ok_and(|read| read.is_ok())
}

#[test]
fn task_that_reaches_the_marker_is_held_at_its_next_await() {
    simulate(async |node| {
        markers::begin_run();
        let (hold, address) = (Hold::create(), address(SERVER));
        let id = hold.id();
        let arming = markers::next_where(MARKER, move |node| {
            id.arm(Subject::Task { node, address, number: gate::current_task() });
            true
        });

        let other = start(&node, sleep(LONG / 2));
        let marked = start(&node, async {
            sleep(POLL_INTERVAL).await;
            protocol::coverage::reach(MARKER);
            sleep(POLL_INTERVAL).await;
        });
        assert_eq!(arming.await, Some((node.id(), MARKER)));
        assert_eq!(settled([&marked, &other]).await, [false, true]);

        drop(hold);
        assert_eq!(settled([&marked]).await, [true]);
    });
}

#[test]
fn disk_call_is_held_before_or_after_its_effect() {
    for is_before in [true, false] {
        simulate(async |node| {
            Latency::of(node.id(), entity::Stream::new(1));
            let subject = if is_before { Subject::JobStart } else { Subject::JobResult };
            let hold = armed(subject(node.id()));

            let effect = Arc::new(AtomicBool::new(false));
            let flag = Arc::clone(&effect);
            let held = start(&node, blocking::run(move || flag.store(true, Ordering::SeqCst)));
            assert_eq!(settled([&effect, &held]).await, [!is_before, false]);

            let later = start(&node, blocking::run(|| ()));
            assert_eq!(settled([&later, &held]).await, [true, false]);

            drop(hold);
            assert_eq!(settled([&effect, &held]).await, [true, true]);
        });
    }
}

#[test]
fn retry_overtakes_a_held_request() {
    simulate(async |_| {
        let mut service = Service::listen().await;
        let hold = armed(Subject::Received { by: address(SERVER), port: BROKER_PORT });

        let (mut client, mut server) = service.send(ApiKey::Produce).await;
        assert!(!has_request(&mut server).await);
        client.write_all(&frame(ApiKey::OffsetCommit)).await.unwrap();
        drop(client);

        let (_client, mut retried) = service.send(ApiKey::Produce).await;
        assert!(has_request(&mut retried).await);

        drop(hold);
        assert!(has_request(&mut server).await);
        assert!(!has_request(&mut server).await, "the request behind the held one is lost");
    });
}

#[test]
fn retry_never_overtakes_a_request_that_is_not_idempotent() {
    simulate(async |node| {
        let mut service = Service::listen().await;
        let message = armed(Subject::Sent { by: address(CLIENT), port: BROKER_PORT });
        let task = armed(Subject::Task { node: node.id(), address: address(SERVER), number: None });
        let handler = start(&node, async {});

        let (client, mut server) = service.send(ApiKey::OffsetCommit).await;
        assert!(has_request(&mut server).await);
        assert_eq!((message.has_caught(), task.has_caught()), (false, true));

        drop(client);
        assert_eq!(settled([&handler]).await, [true]);
    });
}

#[test]
fn hold_outlasts_an_election_or_a_session() {
    simulate(async |_| {
        let spec = ClusterSpec::combined(3)
            .with("controller.quorum.election.timeout.ms=1000")
            .with("broker.session.timeout.ms=5000");
        let seconds = (0..100).map(|_| draw_duration(&spec).as_secs());
        assert_eq!(seconds.collect::<std::collections::BTreeSet<_>>(), [3, 5].into());
    });
}
