//! Tests of the resolver, with a scripted name service and no sockets.

use std::future::ready;

use tokio::time::sleep;

use super::*;

const HOST: &str = "broker.test";
const OLD: &str = "127.0.0.2:9092";
const NEW: &str = "127.0.0.3:9092";

#[derive(Default)]
struct Dns {
    /// `None` makes lookups fail.
    address: Option<&'static str>,
    delay: Duration,
    lookups: usize,
}

fn resolver(address: Option<&'static str>) -> (Resolver, Arc<Mutex<Dns>>) {
    let dns = Arc::new(Mutex::new(Dns { address, ..Dns::default() }));
    let served = Arc::clone(&dns);
    let service = move |_host: String| {
        let mut dns = served.lock();
        dns.lookups += 1;
        let (address, delay) = (dns.address, dns.delay);
        async move {
            sleep(delay).await;
            let address = address.ok_or_else(|| io::Error::other("no such name"))?;
            io::Result::Ok(with_port(vec![address.parse().unwrap()], 0))
        }
        .boxed()
    };
    (Resolver::new(Arc::new(service)), dns)
}

/// Connects to a host while only `listening` accepts.
async fn connect(resolver: &Resolver, host: &str, listening: &str) -> io::Result<()> {
    let listening: SocketAddr = listening.parse().unwrap();
    let accept = |addresses: Vec<SocketAddr>| {
        let accepted = addresses.contains(&listening).then_some(((), listening));
        ready(accepted.ok_or_else(|| io::Error::from(io::ErrorKind::ConnectionRefused)))
    };
    resolver.connect(host, listening.port(), accept).await
}

#[tokio::test(start_paused = true)]
async fn failed_lookup_falls_back_and_is_reported_until_one_succeeds() {
    let (resolver, dns) = resolver(Some(OLD));
    connect(&resolver, HOST, OLD).await.unwrap();

    dns.lock().address = None;
    connect(&resolver, HOST, OLD).await.unwrap();
    assert_eq!(resolver.failure(HOST).as_deref(), Some("no such name"));

    dns.lock().address = Some(NEW);
    connect(&resolver, HOST, NEW).await.unwrap();
    assert_eq!(resolver.failure(HOST), None);
}

#[tokio::test(start_paused = true)]
async fn refusal_at_an_old_address_is_reported_as_the_lookups_failure() {
    let (resolver, dns) = resolver(Some(OLD));
    connect(&resolver, HOST, OLD).await.unwrap();

    dns.lock().address = None;
    let error = connect(&resolver, HOST, NEW).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::Other);
    assert_eq!(error.to_string(), "no such name");
}

#[tokio::test(start_paused = true)]
async fn old_address_is_used_only_while_lookups_fail() {
    let (resolver, dns) = resolver(Some(OLD));
    connect(&resolver, HOST, OLD).await.unwrap();

    dns.lock().address = Some(NEW);
    let error = connect(&resolver, HOST, OLD).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);

    dns.lock().address = None;
    connect(&resolver, HOST, OLD).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn connections_overtake_one_shared_lookup_that_hangs() {
    let (resolver, dns) = resolver(Some(OLD));
    connect(&resolver, HOST, OLD).await.unwrap();

    dns.lock().delay = Duration::from_secs(3600);
    for _ in 0..10 {
        connect(&resolver, HOST, OLD).await.unwrap();
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(dns.lock().lookups, 2);
    assert_eq!(resolver.failure(HOST).as_deref(), Some("no response from DNS within 5 s"));
}

#[tokio::test(start_paused = true)]
async fn slow_lookup_still_finds_a_peer_that_has_moved() {
    let (resolver, dns) = resolver(Some(OLD));
    connect(&resolver, HOST, OLD).await.unwrap();

    *dns.lock() = Dns { address: Some(NEW), delay: 2 * LOOKUP_TIME_MAX, lookups: 0 };
    connect(&resolver, HOST, NEW).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn refresh_prepares_the_first_connection() {
    let (resolver, dns) = resolver(Some(OLD));
    for _ in 0..3 {
        resolver.refresh(HOST);
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(dns.lock().lookups, 1);

    dns.lock().address = None;
    connect(&resolver, HOST, OLD).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn ip_address_needs_no_lookup() {
    let (resolver, dns) = resolver(None);
    resolver.refresh("127.0.0.2");
    connect(&resolver, "127.0.0.2", OLD).await.unwrap();
    assert!(resolver.names.lock().is_empty());
    assert_eq!(dns.lock().lookups, 0);
}

#[tokio::test(start_paused = true)]
async fn names_are_limited() {
    let (resolver, _dns) = resolver(Some(OLD));
    for number in 0..=NAMES_MAX {
        resolver.refresh(&format!("broker-{number}.test"));
    }
    assert_eq!(resolver.names.lock().len(), NAMES_MAX);
}

#[tokio::test(start_paused = true)]
async fn plain_lookup_returns_no_earlier_address() {
    let (resolver, dns) = resolver(Some(OLD));
    let old: SocketAddr = OLD.parse().unwrap();
    assert_eq!(resolver.resolve(HOST, old.port()).await.unwrap(), [old]);

    dns.lock().address = None;
    assert_eq!(resolver.resolve(HOST, old.port()).await.unwrap_err().to_string(), "no such name");
}
