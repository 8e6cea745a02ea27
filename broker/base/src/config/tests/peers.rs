//! The security of the connections between nodes.

use super::*;

const JAAS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                    username=node password=hunter2 user_node=hunter2;";

/// A combined node among three, whose listeners are all SASL_PLAINTEXT, with further settings.
fn secured(sets: &[&str]) -> Result<Loaded, ConfigError> {
    let base = [
        "process.roles=broker,controller",
        "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093",
        "listeners=IN://:9092,CONTROLLER://:9093",
        "listener.security.protocol.map=IN:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,OLD:PLAINTEXT",
        "inter.broker.listener.name=IN",
        "sasl.enabled.mechanisms=PLAIN",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "sasl.mechanism.controller.protocol=PLAIN",
        &format!("listener.name.in.plain.sasl.jaas.config={JAAS}"),
        &format!("listener.name.controller.plain.sasl.jaas.config={JAAS}"),
    ];
    from_sets(&[&base[..], sets].concat())
}

#[test]
fn node_has_a_login_for_each_listener_that_it_connects_to() {
    let peers = secured(&[]).unwrap().config.peers;
    assert!(!format!("{peers:?}").contains("hunter2"));
    for listener in [&peers.inter_broker.unwrap(), &peers.controllers[0]] {
        let expected = NodeLogin::Password(::sasl::Login::plain("node", "hunter2"));
        assert_eq!(listener.login, Some(expected));
    }
}

#[test]
fn login_that_cannot_work_stops_the_start() {
    let scram = "listener.name.controller.scram-sha-512.sasl.jaas.config=\
                 org.apache.kafka.common.security.scram.ScramLoginModule required username=a password=b;";
    let broker_only = ["process.roles=broker", "node.id=4", "listeners=IN://:9092"];
    let table: [(&[&str], &str); 6] = [
        (&["sasl.mechanism.inter.broker.protocol=GSSAPI"], "does not accept GSSAPI"),
        (&["sasl.mechanism.controller.protocol=SCRAM-SHA-256"], "does not accept SCRAM-SHA-256"),
        (
            &[
                "listener.name.controller.sasl.enabled.mechanisms=SCRAM-SHA-512",
                "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
                scram,
            ],
            "controllers cannot use SCRAM among themselves",
        ),
        (
            &[&broker_only[..], &["listener.security.protocol.map=IN:SASL_PLAINTEXT"]].concat(),
            "has no protocol for CONTROLLER",
        ),
        (
            &[&broker_only[..], &["listener.name.controller.plain.sasl.jaas.config="]].concat(),
            "listener.name.controller.plain.sasl.jaas.config",
        ),
        (&["security.providers=com.example.Provider"], "security.providers="),
    ];
    for (sets, expected) in table {
        let message = secured(sets).unwrap_err().to_string();
        assert!(message.contains(expected), "{sets:?}: {message}");
    }
}

#[test]
fn controller_starts_without_credentials_for_the_brokers() {
    let sets = [
        "process.roles=controller",
        "listeners=CONTROLLER://:9093",
        "listener.name.in.plain.sasl.jaas.config=",
    ];
    assert!(secured(&sets).unwrap().config.peers.inter_broker.is_err());
}

#[test]
fn first_controller_listener_name_gives_the_own_address() {
    let listeners = "listeners=IN://:9092,OLD://:9095,CONTROLLER://:9093";
    let config = secured(&[listeners, "controller.listener.names=CONTROLLER,OLD"]).unwrap().config;
    assert_eq!(config.own_controller_address(), Some(("here".to_owned(), 9093)));
}

#[test]
fn traffic_between_nodes_is_not_left_in_plaintext_by_a_default() {
    let ssl = ["listeners=SSL://:9092,CONTROLLER://:9093", "security.inter.broker.protocol=SSL"];
    let message = load_error(&[&ssl[..], &["controller.quorum.voters=1@a:9093"]].concat());
    assert!(message.contains("CONTROLLER needs an explicit protocol"), "{message}");
    let map = "listener.security.protocol.map=SSL:PLAINTEXT,CONTROLLER:PLAINTEXT";
    let message = load_error(&[&ssl[..], &[map]].concat());
    assert!(message.contains("gives the listener SSL the protocol PLAINTEXT"), "{message}");
}
