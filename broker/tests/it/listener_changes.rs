//! A running cluster moves from plaintext to secured listeners between its nodes.

use broker::{InitialController, InitialControllers, config::Address};
use protocol::{
    BrokerId, Uuid,
    api::describe_cluster::{DescribeClusterRequest, ENDPOINT_CONTROLLERS},
};
use tls::generate::Authority;

use crate::{
    client::Client,
    cluster::{self, CLUSTER_ID, create_on, produce_to_current_leader, wait_for, wait_for_isr},
    node::{Host, free_port},
    security_fixture::plain_jaas,
};

/// The ports of a node's new inter-broker and controller listeners.
type NewPorts = (u16, u16);

/// Sets a host's listeners. `names` is `controller.listener.names`.
fn listen(host: &mut Host, (internal, secure): NewPorts, names: &str, servers: &[u16]) {
    let mut listeners = format!(
        "listeners=PLAINTEXT://127.0.0.1:{},INTERNAL://127.0.0.1:{internal}",
        host.broker_port()
    );
    for (name, port) in [("OLD", host.controller_port()), ("NEW", secure)] {
        if names.contains(name) {
            listeners.push_str(&format!(",{name}://127.0.0.1:{port}"));
        }
    }
    host.set(&listeners);
    host.set(&format!("controller.listener.names={names}"));
    let servers: Vec<_> = servers.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    host.set(&format!("controller.quorum.bootstrap.servers={}", servers.join(",")));
}

/// Without `controller.quorum.voters`, only the metadata log has the voters' addresses.
#[tokio::test]
async fn dynamic_quorum_and_replication_move_to_secured_listeners_by_rolling_restarts() {
    let authority = Authority::new("test").unwrap();
    let issued = authority.issue("CN=node", &["127.0.0.1"]).unwrap();
    let settings = [
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INTERNAL:SSL,OLD:PLAINTEXT,NEW:SASL_SSL",
        "ssl.keystore.type=PEM",
        &format!("ssl.keystore.key={}", issued.key_pem.expose()),
        &format!("ssl.keystore.certificate.chain={}", issued.certificate_pem),
        "ssl.truststore.type=PEM",
        &format!("ssl.truststore.certificates={}", authority.certificate_pem()),
        "ssl.client.auth=required",
        "sasl.enabled.mechanisms=PLAIN",
        "sasl.mechanism.controller.protocol=PLAIN",
        &format!("listener.name.new.plain.sasl.jaas.config={}", plain_jaas()),
        "broker.heartbeat.interval.ms=100",
    ];
    let mut hosts: Vec<_> = (0..3).map(|_| Host::new(&settings)).collect();
    let ports: Vec<NewPorts> = hosts.iter().map(|_| (free_port(), free_port())).collect();
    let old: Vec<_> = hosts.iter().map(Host::controller_port).collect();
    let new: Vec<_> = ports.iter().map(|(_, secure)| *secure).collect();
    let voters = (1..).zip(&old).map(|(id, port): (u8, _)| InitialController {
        id: BrokerId(id.into()),
        address: Address::new("127.0.0.1", *port),
        directory_id: Uuid([id; 16]),
    });
    let voters = InitialControllers::Known(voters.collect());
    for (index, host) in hosts.iter_mut().enumerate() {
        host.set(&format!("node.id={}", index + 1));
        listen(host, ports[index], "OLD,NEW", &old);
        host.format(CLUSTER_ID, &voters).unwrap();
    }
    let mut nodes = cluster::start(hosts).await;
    let topic = create_on(&nodes[0], "t", &[&[1, 2, 3]], &[("min.insync.replicas", "2")]).await;

    for names in ["NEW,OLD", "NEW"] {
        for (index, own) in ports.iter().enumerate() {
            let mut host = nodes.remove(index).stop().await;
            // One address is too few to reach the other voters by the configuration.
            listen(&mut host, *own, names, &[new[(index + 1) % 3]]);
            host.set("inter.broker.listener.name=INTERNAL");
            nodes.insert(index, host.start().await);
            produce_to_current_leader(&nodes, &nodes[index], &topic, 0, "value").await;
        }
        if names.contains("OLD") {
            for port in &old {
                wait_for("the log has the new ports", async || {
                    (voter_ports(*port).await == new).then_some(())
                })
                .await;
            }
        }
    }
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2, 3]).await;
    create_on(&nodes[2], "after", &[&[3, 2, 1]], &[]).await;
}

/// The voters' ports, by node id, as the controller at `port` has them.
async fn voter_ports(port: u16) -> Vec<u16> {
    let request =
        DescribeClusterRequest { endpoint_type: ENDPOINT_CONTROLLERS, ..Default::default() };
    let mut voters = Client::connect(port).await.call(1, &request).await.brokers;
    voters.sort_by_key(|voter| voter.broker_id);
    voters.iter().map(|voter| voter.port.try_into().unwrap()).collect()
}
