//! ProbeBroker on real sockets, and the early fencing of a broker that nobody can reach.

use client::{Connection, ConnectionOptions, net::Tcp};
use controller::failure_detection::probe_broker::ProbeBrokerRequest;
use protocol::{BrokerId, ErrorCode, api::metadata::MetadataRequest};

use crate::{
    cluster::{self, active_controller, create_on, produce_until_acknowledged, wait_for},
    links::Links,
    node::{Host, TestNode},
};

/// The session outlasts the test, so only the probes can fence a broker.
const SETTINGS: [&str; 1] = ["broker.session.timeout.ms=600000"];

async fn start_with_links() -> (Vec<TestNode>, Links) {
    let links = Links::default();
    let mut hosts = cluster::formatted_hosts(&SETTINGS);
    for (id, host) in (1..).zip(&mut hosts) {
        let net = links.net_for(id);
        host.override_env(move |env| env.net = net.clone());
    }
    let nodes = cluster::start(hosts).await;
    cluster::wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    (nodes, links)
}

#[tokio::test]
async fn black_holed_leader_is_replaced_before_its_session_expires() {
    let (nodes, links) = start_with_links().await;
    let controller = active_controller(&nodes[0]).await;
    let (victim, successor) = (controller % 3 + 1, (controller + 1) % 3 + 1);
    let node = |id: i32| &nodes[usize::try_from(id - 1).unwrap()];
    let topic = create_on(node(controller), "t", &[&[victim, successor, controller]], &[]).await;
    produce_until_acknowledged(node(victim), &topic, 0, "before").await;

    for other in [controller, successor] {
        for (from, to) in [(victim, other), (other, victim)] {
            links.block(from, node(to).host().broker_port());
            links.block(from, node(to).host().controller_port());
        }
    }
    assert_eq!(cluster::wait_for_new_leader(node(successor), &topic, 0, victim).await, successor);
    produce_until_acknowledged(node(successor), &topic, 0, "after").await;
    assert_eq!(cluster::read(node(successor), &topic, 0).await[0], "before");

    links.restore_all();
    cluster::wait_for_isr(node(successor), &topic, 0, &[1, 2, 3]).await;
}

#[tokio::test]
async fn probe_reports_the_receivers_own_view_and_refuses_bad_requests() {
    let (mut nodes, links) = start_with_links().await;
    let port = nodes[0].host().broker_port();
    let options = ConnectionOptions::default();
    let connection = Connection::open(&Tcp, "127.0.0.1", port, &options).await.unwrap();
    let cluster_id = connection.call(&MetadataRequest::default()).await.unwrap().cluster_id;
    let valid = ProbeBrokerRequest {
        cluster_id: cluster_id.unwrap(),
        receiver_id: BrokerId(1),
        target_id: BrokerId(2),
        timeout_ms: 10_000,
    };
    let probe = async |request: ProbeBrokerRequest| {
        let response = connection.call(&request).await.unwrap();
        (response.error_code, response.has_responded)
    };
    assert_eq!(probe(valid.clone()).await, (ErrorCode::None, true));

    for (request, error) in [
        (ProbeBrokerRequest { timeout_ms: -1, ..valid.clone() }, ErrorCode::InvalidRequest),
        (ProbeBrokerRequest { timeout_ms: 10_001, ..valid.clone() }, ErrorCode::InvalidRequest),
        (
            ProbeBrokerRequest { receiver_id: BrokerId(3), ..valid.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ProbeBrokerRequest { target_id: BrokerId(9), ..valid.clone() },
            ErrorCode::BrokerIdNotRegistered,
        ),
        (
            ProbeBrokerRequest { cluster_id: "other".into(), ..valid.clone() },
            ErrorCode::InconsistentClusterId,
        ),
    ] {
        assert_eq!(probe(request).await, (error, false));
    }

    links.block(1, nodes[1].host().broker_port());
    // A starved receiver makes no statement, so the probe may have to be repeated.
    let has_responded = async |target, timeout_ms| {
        let request =
            ProbeBrokerRequest { target_id: BrokerId(target), timeout_ms, ..valid.clone() };
        let attempt = async || {
            let (error, has_responded) = probe(request.clone()).await;
            error.is_none().then_some(has_responded)
        };
        wait_for("the probe has a result", attempt).await
    };
    assert!(!has_responded(2, 50).await);
    links.restore_all();

    // A node that has taken over the address of a dead broker does not respond in its name.
    let (dead, mut stranger) = (nodes.pop().unwrap().kill().await, Host::new(&[]));
    stranger.set(&format!(
        "listeners=PLAINTEXT://127.0.0.1:{},CONTROLLER://127.0.0.1:{}",
        dead.broker_port(),
        stranger.controller_port()
    ));
    let _stranger = stranger.start().await;
    assert!(!has_responded(3, 1000).await);
}
