//! Environments in the style of the apache/kafka, cp-kafka and Bitnami images.

use super::*;

/// Loads an environment given as whitespace-separated `VARIABLE=value` pairs.
fn from_environment(variables: &str) -> Loaded {
    let pairs = variables.split_whitespace().map(|variable| variable.split_once('=').unwrap());
    let environment = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    BrokerConfig::load(&Sources { environment, hostname: "here".to_owned(), ..Sources::default() })
        .unwrap_or_else(|error| panic!("{variables}: {error}"))
}

/// The node's id, roles, listeners, number of voters and cluster id.
fn summary(variables: &str) -> String {
    let config = from_environment(variables).config;
    let roles = [(config.roles.broker, "broker"), (config.roles.controller, "controller")];
    let roles: Vec<_> = roles.iter().filter(|(has, _)| *has).map(|(_, role)| *role).collect();
    format!(
        "{} {} {} voters={} {}",
        config.node_id,
        roles.join(","),
        names(&config.listeners).join(","),
        config.listed_voters().len(),
        config.cluster_id.as_ref().map_or("-", |cluster| &cluster.id)
    )
}

#[test]
fn apache_and_confluent_environments_describe_their_nodes() {
    let quorum = "KAFKA_CONTROLLER_LISTENER_NAMES=QUORUM KAFKA_HEAP_OPTS=-Xmx1G \
        KAFKA_CONTROLLER_QUORUM_VOTERS=1@c1:29093,2@c2:29093,3@c3:29093 \
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=QUORUM:PLAINTEXT,IN:PLAINTEXT,OUT:PLAINTEXT \
        KAFKA_INTER_BROKER_LISTENER_NAME=IN KAFKA_JMX_PORT=9101";
    let advertised = "KAFKA_ADVERTISED_LISTENERS=IN://k:19092,OUT://localhost:29092";
    let table = [
        (
            format!(
                "CLUSTER_ID=prod KAFKA_NODE_ID=2 KAFKA_PROCESS_ROLES=broker,controller {advertised} \
                 KAFKA_LISTENERS=IN://:19092,QUORUM://:29093,OUT://0.0.0.0:9092"
            ),
            "2 broker,controller IN://:19092,QUORUM://:29093,OUT://0.0.0.0:9092 voters=3 prod",
        ),
        (
            "KAFKA_NODE_ID=3 KAFKA_PROCESS_ROLES=controller KAFKA_LISTENERS=QUORUM://:29093".into(),
            "3 controller QUORUM://:29093 voters=3 5L6g3nShT-eMCtK--X86sw",
        ),
        (
            format!("CLUSTER_ID=prod KAFKA_BROKER_ID=4 KAFKA_PROCESS_ROLES=broker {advertised}"),
            "4 broker IN://:19092,OUT://:29092 voters=3 prod",
        ),
    ];
    for (own, expected) in table {
        assert_eq!(summary(&format!("{quorum} {own}")), expected);
    }
}

#[test]
fn bitnami_environments_describe_their_nodes() {
    let voters = "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093,1@b:9093 KAFKA_KRAFT_CLUSTER_ID=abc";
    let combined = "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_PROCESS_ROLES=controller,broker \
        KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 ALLOW_PLAINTEXT_LISTENER=yes";
    assert_eq!(
        summary(&format!("{combined} {voters} KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://:9092")),
        "0 broker,controller PLAINTEXT://:9092,CONTROLLER://:9093 voters=2 abc"
    );
    assert_eq!(
        summary(&format!(
            "KAFKA_CFG_NODE_ID=2 KAFKA_CFG_PROCESS_ROLES=broker {voters} \
             KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092"
        )),
        "2 broker PLAINTEXT://:9092 voters=2 abc"
    );
    for quorum in ["VOTERS=0@kafka:9093", "VOTERS=0@:9093", "BOOTSTRAP_SERVERS=localhost:9093"] {
        let variables = format!("{combined} KAFKA_CFG_CONTROLLER_QUORUM_{quorum}");
        assert!(from_environment(&variables).config.formats_itself, "{quorum}");
    }
    let directory = "u_ucTMKWRwGUGuWNYVmUTA";
    let dynamic = format!(
        "{combined} KAFKA_CLUSTER_ID=abc KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=localhost:9093 \
         KAFKA_INITIAL_CONTROLLERS=0@a:9093:{directory},1@b:9093:{directory},2@c:9093:{directory}"
    );
    assert!(summary(&dynamic).ends_with("voters=3 abc"));
    assert!(!from_environment(&dynamic).config.is_quorum_of_one);
}

#[test]
fn arguments_of_the_storage_tool_name_the_initial_voters() {
    let node = "CLUSTER_ID=abc KAFKA_NODE_ID=1 KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://a:9093 \
        KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:9093,b:9093 STORAGE_FORMAT_ARGS=";
    let directory = "u_ucTMKWRwGUGuWNYVmUTA";
    let list = format!("--initial-controllers=1@a:9093:{directory},2@b:9093:{directory}");
    for (arguments, voters) in [(list.as_str(), 2), ("--standalone", 1), ("-N", 0)] {
        let summary = summary(&format!("{node}{arguments}"));
        assert!(summary.ends_with(&format!("voters={voters} abc")), "{arguments}: {summary}");
    }
}

#[test]
fn misspelled_key_only_warns_beside_the_key_that_it_resembles() {
    let warnings = from_sets(&["log.dir=/data", "logs.dir=/logs"]).unwrap().warnings;
    assert!(matches!(&warnings[..], [only] if only.contains("logs.dir")), "{warnings:?}");
    assert!(load_error(&["logs.dir=/logs"]).contains("log.dir"));
}

#[test]
fn the_more_specific_variable_wins() {
    let variables = "KAFKA_NUM_PARTITIONS=2 KAFKA_CFG_NUM_PARTITIONS=3 KAFKA_CFG_COLOUR=red \
        CLUSTER_ID=a KAFKA_CLUSTER_ID=b OTTLA_CLUSTER_ID=";
    let Loaded { config, warnings } = from_environment(variables);
    assert_eq!((config.num_partitions, config.cluster_id.unwrap().id.as_str()), (3, "b"));
    assert_eq!(
        warnings,
        [
            "environment variable KAFKA_CFG_COLOUR is ignored: there is no key colour",
            "CLUSTER_ID has no effect: KAFKA_CLUSTER_ID sets the cluster id",
        ]
    );
}

#[test]
fn defaults_follow_the_settings() {
    let table = [
        (
            "KAFKA_LISTENERS=IN://h:9092,OUT://h:9093 KAFKA_INTER_BROKER_LISTENER_NAME=IN \
             KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT,OUT:PLAINTEXT",
            "1 broker,controller IN://h:9092,OUT://h:9093,CONTROLLER://127.0.0.1:9094 voters=1 -",
        ),
        (
            "KAFKA_BROKER_ID=7 KAFKA_CONTROLLER_LISTENER_NAMES=raft",
            "7 broker,controller PLAINTEXT://127.0.0.1:9092,RAFT://127.0.0.1:9093 voters=1 -",
        ),
        (
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092",
            "1 broker,controller PLAINTEXT://:29092,CONTROLLER://127.0.0.1:9093 voters=1 -",
        ),
        (
            "KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:29093",
            "1 broker,controller PLAINTEXT://:9092,CONTROLLER://:29093 voters=1 -",
        ),
        (
            "KAFKA_NODE_ID=2 KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:29093",
            "2 broker PLAINTEXT://:9092 voters=1 -",
        ),
        (
            "KAFKA_LISTENERS=PLAINTEXT://h:1 KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=c:9093",
            "1 broker PLAINTEXT://h:1 voters=0 -",
        ),
        ("KAFKA_PROCESS_ROLES=controller", "1 controller CONTROLLER://127.0.0.1:9093 voters=1 -"),
        ("KAFKA_LISTENERS=CONTROLLER://h:1", "1 controller CONTROLLER://h:1 voters=1 -"),
    ];
    for (variables, expected) in table {
        assert_eq!(summary(variables), expected, "{variables}");
    }
}

#[test]
fn container_defaults_yield_to_the_users_listeners() {
    let table = [
        ("", "PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093", "PLAINTEXT://localhost:9092"),
        (
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092",
            "PLAINTEXT://:29092,CONTROLLER://127.0.0.1:9093",
            "PLAINTEXT://kafka:29092",
        ),
        (
            "KAFKA_LISTENERS=PLAINTEXT://:19092",
            "PLAINTEXT://:19092,CONTROLLER://127.0.0.1:9093",
            "PLAINTEXT://here:19092",
        ),
        (
            "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093,3@c:9093",
            "PLAINTEXT://:9092,CONTROLLER://:9093",
            "PLAINTEXT://here:9092",
        ),
    ];
    for (variables, listeners, advertised) in table {
        let Loaded { config, warnings } =
            from_environment(&format!("OTTLA_IN_CONTAINER=true {variables}"));
        assert_eq!(names(&config.listeners).join(","), listeners, "{variables}");
        assert_eq!(names(&config.advertised_listeners).join(","), advertised, "{variables}");
        assert_eq!(config.admin_listener, Some(Address::new("0.0.0.0", 9644)));
        assert!(warnings.is_empty(), "{warnings:?}");
    }
    let without_admin = from_environment("OTTLA_IN_CONTAINER=true OTTLA_ADMIN_LISTENER=");
    assert_eq!(without_admin.config.admin_listener, None);
}

#[test]
fn service_links_are_not_settings() {
    let links = |service: &str| {
        format!(
            "{service}_PORT=tcp://10.0.0.1:9092 {service}_SERVICE_HOST=10.0.0.1 \
             {service}_SERVICE_PORT=9092 {service}_SERVICE_PORT_KAFKA=9092 \
             {service}_PORT_9092_TCP=tcp://10.0.0.1:9092 {service}_PORT_9092_TCP_PORT=9092"
        )
    };
    let variables = ["KAFKA", "KAFKA_CFG", "KAFKA_ADVERTISED", "OTTLA"].map(links).join(" ");
    let Loaded { config, warnings } = from_environment(&variables);
    assert_eq!(config, from_environment("").config);
    assert!(warnings.is_empty(), "{warnings:?}");
}
