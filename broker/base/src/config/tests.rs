mod docs;
mod images;
mod peers;
mod providers;
mod remote_storage;
mod restrictions;

use std::{collections::BTreeSet, path::Path};

use metadata::config::{ConfigSource, Effect, Layers, TOPIC_KEYS, TopicConfig};

use super::*;

fn from_file(text: &str) -> Result<Loaded, ConfigError> {
    BrokerConfig::load(&Sources {
        file: Some((PathBuf::from("server.properties"), text.to_owned())),
        hostname: "here".to_owned(),
        ..Sources::default()
    })
}

fn from_sets(sets: &[&str]) -> Result<Loaded, ConfigError> {
    BrokerConfig::load(&Sources {
        sets: sets.iter().map(|set| (*set).to_owned()).collect(),
        hostname: "here".to_owned(),
        ..Sources::default()
    })
}

fn load_error(sets: &[&str]) -> String {
    from_sets(sets).unwrap_err().to_string()
}

fn names(listeners: &[Listener]) -> Vec<String> {
    listeners.iter().map(Listener::to_string).collect()
}

/// The settings of the files that Apache Kafka 4.2 ships in its `config` directory.
const NETWORK: &str = "
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
num.partitions=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";
const PROTOCOLS: &str = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,\
    PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";

#[test]
fn kafkas_server_properties_start_unchanged() {
    let text = format!(
        "process.roles=broker,controller
        node.id=1
        controller.quorum.bootstrap.servers=localhost:9093
        listeners=PLAINTEXT://:9092,CONTROLLER://:9093
        inter.broker.listener.name=PLAINTEXT
        advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
        controller.listener.names=CONTROLLER
        {PROTOCOLS}
        log.dirs=/tmp/kraft-combined-logs
        num.recovery.threads.per.data.dir=2
        {NETWORK}"
    );
    let Loaded { config, warnings } = from_file(&text).unwrap();
    assert_eq!(config.roles, Roles { broker: true, controller: true });
    assert_eq!(config.node_id, BrokerId(1));
    assert!(config.is_quorum_of_one);
    assert_eq!(names(&config.listeners), ["PLAINTEXT://:9092", "CONTROLLER://:9093"]);
    assert_eq!(names(&config.advertised_listeners), ["PLAINTEXT://localhost:9092"]);
    assert_eq!(names(&config.advertised_controller_listeners), ["CONTROLLER://localhost:9093"]);
    assert_eq!(config.log_dirs, [Path::new("/tmp/kraft-combined-logs")]);
    assert_eq!(config.metadata_log_dir, Path::new("/tmp/kraft-combined-logs"));
    // Only an ignored key that differs from its default causes a warning.
    assert!(warnings.iter().all(|line| line.contains("are not supported yet")), "{warnings:#?}");
}

#[test]
fn controller_listener_is_added_to_custom_listeners_without_a_file() {
    let listeners = |sets: &[&str]| {
        let config = from_sets(sets).unwrap().config;
        config.listeners.iter().map(|listener| listener.name.clone()).collect::<Vec<_>>()
    };
    assert_eq!(listeners(&["listeners=PLAINTEXT://myhost:9092"]), ["PLAINTEXT", "CONTROLLER"]);
    let both = "listeners=PLAINTEXT://myhost:9092,CONTROLLER://myhost:9093";
    assert_eq!(listeners(&[both]), ["PLAINTEXT", "CONTROLLER"]);
    assert!(from_sets(&["listeners=PLAINTEXT://myhost:9092", "process.roles=controller"]).is_err());
}

#[test]
fn log_dir_applies_without_a_file() {
    let dirs = |sets: &[&str]| from_sets(sets).unwrap().config.log_dirs;
    assert_eq!(dirs(&["log.dir=/a"]), [Path::new("/a")]);
    assert_eq!(dirs(&["log.dir=/a", "log.dirs=/b,/c"]), [Path::new("/b"), Path::new("/c")]);
}

#[test]
fn kafkas_broker_properties_start_unchanged() {
    let text = format!(
        "process.roles=broker
        node.id=2
        controller.quorum.bootstrap.servers=localhost:9093
        listeners=PLAINTEXT://localhost:9092
        inter.broker.listener.name=PLAINTEXT
        advertised.listeners=PLAINTEXT://localhost:9092
        controller.listener.names=CONTROLLER
        {PROTOCOLS}
        log.dirs=/tmp/kraft-broker-logs
        num.recovery.threads.per.data.dir=2
        {NETWORK}"
    );
    let config = from_file(&text).unwrap().config;
    assert_eq!(config.roles, Roles { broker: true, controller: false });
    assert!(!config.is_quorum_of_one);
    assert_eq!(config.quorum.bootstrap_servers, [Address::new("localhost", 9093)]);
}

#[test]
fn kafkas_controller_properties_start_unchanged() {
    let text = format!(
        "process.roles=controller
        node.id=1
        controller.quorum.bootstrap.servers=localhost:9093
        listeners=CONTROLLER://:9093
        advertised.listeners=CONTROLLER://localhost:9093
        controller.listener.names=CONTROLLER
        log.dirs=/tmp/kraft-controller-logs
        num.recovery.threads.per.data.dir=1
        {NETWORK}"
    );
    let config = from_file(&text).unwrap().config;
    assert_eq!(config.roles, Roles { broker: false, controller: true });
    assert!(config.is_quorum_of_one && !config.formats_itself);
    assert_eq!(config.broker_listeners().count(), 0);
    assert_eq!(config.advertised_listeners, []);
    assert_eq!(names(&config.advertised_controller_listeners), ["CONTROLLER://localhost:9093"]);
    assert_eq!(config.controllers(), [("localhost".to_owned(), 9093)]);
}

#[test]
fn node_without_a_file_is_a_single_node_cluster() {
    let Loaded { config, warnings } = from_sets(&[]).unwrap();
    assert_eq!(config.node_id, BrokerId(1));
    assert!(config.is_quorum_of_one && config.formats_itself);
    assert_eq!(
        names(&config.listeners),
        ["PLAINTEXT://127.0.0.1:9092", "CONTROLLER://127.0.0.1:9093"]
    );
    assert_eq!(names(&config.advertised_listeners), ["PLAINTEXT://127.0.0.1:9092"]);
    assert_eq!(config.log_dirs, [Path::new("data")]);
    assert_eq!(config.default_replication_factor, -1);
    assert!(warnings.is_empty(), "{warnings:#?}");

    let moved = from_sets(&[
        "node.id=7",
        "listeners=PLAINTEXT://127.0.0.1:19092,CONTROLLER://127.0.0.1:19093",
    ]);
    let moved = moved.unwrap().config;
    assert!(moved.is_quorum_of_one);
    let address = Address::new("127.0.0.1", 19093);
    assert_eq!(moved.quorum.voters, [Voter { id: BrokerId(7), address }]);
}

#[test]
fn command_line_overrides_environment_overrides_file() {
    let mut sources = Sources {
        environment: [("KAFKA_NUM_PARTITIONS", "3"), ("KAFKA_HEAP_OPTS", "-Xmx1G"), ("PATH", "/")]
            .map(|(variable, value)| (variable.to_owned(), value.to_owned()))
            .to_vec(),
        sets: vec!["num.partitions=4".to_owned()],
        ..Sources::default()
    };
    let partitions = |sources: &Sources| {
        let loaded = BrokerConfig::load(sources).unwrap();
        assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
        loaded.config.num_partitions
    };
    assert_eq!(partitions(&sources), 4);
    sources.sets.clear();
    assert_eq!(partitions(&sources), 3);
    sources.environment.push(("OTTLA_NUM_PARTITIONS".to_owned(), "5".to_owned()));
    assert_eq!(partitions(&sources), 5);
    sources.environment.clear();
    assert_eq!(partitions(&sources), -1);
}

#[test]
fn transactions_default_to_kafkas_settings_and_reserve_the_last_epoch() {
    let single_node = from_sets(&[]).unwrap().config.transactions;
    assert_eq!(single_node.coordinator, coordinator::transaction::TransactionConfig::default());
    assert_eq!(single_node.topic.min_insync_replicas, None);
    let error = load_error(&["ottla.transaction.producer.epoch.max=32767"]);
    assert!(error.contains("32766"), "{error}");
}

#[test]
fn unknown_keys_fail_if_misspelled_and_warn_otherwise() {
    assert_eq!(
        load_error(&["num.partition=3"]),
        "unknown key num.partition (--set): did you mean num.partitions?"
    );
    let file = from_file("process.roles=broker\n\nlog_dirs=/data").unwrap_err();
    assert_eq!(
        file.to_string(),
        "unknown key log_dirs (server.properties, line 3): did you mean log.dirs?"
    );
    let table = [
        ("my.plugins.key=1", "unknown key my.plugins.key is ignored (--set)"),
        ("rsm.config.bucket=b", "rsm.config.bucket has no effect: plugins can't be loaded (--set)"),
        (
            "zookeeper.connect=localhost:2181",
            "zookeeper.connect has no effect: Kafka 4 removed it; the controller quorum replaces \
             ZooKeeper (--set)",
        ),
        (
            "client.quota.callback.class=org.example.Callback",
            "client.quota.callback.class has no effect: Java classes can't be loaded (--set)",
        ),
        (
            "num.io.threads=16",
            "num.io.threads has no effect: the runtime has one thread per core (--set)",
        ),
        (
            "listener.name.plaintext.ssl.client.auth=required",
            "listener.name.plaintext.ssl.client.auth has no effect: no listener of that name \
             uses TLS",
        ),
        (
            "listener.name.plaintext.sasl.kerberos.kinit.cmd=kinit",
            "listener.name.plaintext.sasl.kerberos.kinit.cmd has no effect: the Kerberos library \
             renews the tickets of a keytab itself (--set)",
        ),
        (
            "listener.name.plaintext.num.network.threads=2",
            "listener.name.plaintext.num.network.threads has no effect: per-listener settings are \
             not supported yet (--set)",
        ),
    ];
    for (set, warning) in table {
        assert_eq!(from_sets(&[set]).unwrap().warnings, [warning]);
    }
    for set in ["my.plugins.key=1", "zookeeper.connect=localhost:2181"] {
        let strict = Sources { sets: vec![set.to_owned()], strict: true, ..Sources::default() };
        let error = BrokerConfig::load(&strict).unwrap_err().to_string();
        assert!(error.ends_with("--strict accepts known keys only"), "{error}");
    }
}

#[test]
fn misspelled_variables_and_repeated_keys_warn() {
    let sources = Sources {
        environment: vec![("KAFKA_NUM_PARTITION".to_owned(), "3".to_owned())],
        ..Sources::default()
    };
    assert_eq!(
        BrokerConfig::load(&sources).unwrap().warnings,
        ["environment variable KAFKA_NUM_PARTITION is ignored: did you mean the key \
             num.partitions?"]
    );
    let file = "process.roles=broker,controller\nnode.id=1\nnode.id=2\n\
        listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n\
        controller.quorum.bootstrap.servers=localhost:9093";
    let Loaded { config, warnings } = from_file(file).unwrap();
    assert_eq!(config.node_id, BrokerId(2));
    assert_eq!(
        warnings,
        [
            "node.id is set on line 2 and again on line 3 of server.properties; the last value is used"
        ]
    );
    // A listener without a host advertises the machine's host name.
    assert_eq!(names(&config.advertised_listeners), ["PLAINTEXT://here:9092"]);
}

#[test]
fn wildcard_controller_listener_needs_no_advertised_address() {
    let file = "process.roles=broker,controller\nnode.id=1\n\
        listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093\n\
        advertised.listeners=PLAINTEXT://kafka:9092\ncontroller.listener.names=CONTROLLER\n\
        controller.quorum.voters=1@kafka:9093\n\
        group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor";
    let config = from_file(file).unwrap().config;
    assert_eq!(names(&config.advertised_listeners), ["PLAINTEXT://kafka:9092"]);
    assert_eq!(names(&config.advertised_controller_listeners), ["CONTROLLER://here:9093"]);
}

#[test]
fn validation_errors_name_the_problem_and_the_fix() {
    let table: &[(&[&str], &str)] = &[
        (&["num.partitions=0"], "Value must be at least 1 (--set)"),
        (&["num.partitions=many"], "Invalid value many for configuration num.partitions: Not a"),
        (&["num.partitions"], "--set num.partitions: write it as --set key=value"),
        (&["process.roles="], "process.roles= (--set): set it to broker, controller or"),
        (&["process.roles=leader"], "String must be one of: broker, controller"),
        (&["node.id=-1"], "Value must be at least 0"),
        (&["node.id=1", "broker.id=2"], "and broker.id=2 (--set) differ"),
        (&["listeners="], "listeners= (--set): list at least one"),
        (&["listeners=localhost:9092"], "isn't of the form NAME://host:port"),
        (&["listeners=PLAINTEXT://:9092,PLAINTEXT://:9094"], "two listeners are named PLAINTEXT"),
        (&["listeners=PLAINTEXT://:9092,CONTROLLER://:9092"], "share port 9092"),
        (&["listeners=INSIDE://:9092,CONTROLLER://:9093"], "add INSIDE:PLAINTEXT to"),
        (&["listener.security.protocol.map=PLAINTEXT:TLS"], "TLS isn't one of PLAINTEXT, SSL"),
        (
            &["listeners=PLAINTEXT://:9092", "process.roles=broker,controller"],
            "a controller must listen on CONTROLLER; add",
        ),
        (
            &["listeners=CONTROLLER://:9093", "process.roles=broker,controller"],
            "a broker needs a listener that isn't one of",
        ),
        (&["listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093"], "wildcard address 0.0.0.0"),
        (&["listeners=PLAINTEXT://[::]:9092,CONTROLLER://:9093"], "wildcard address ::; set"),
        (&["advertised.listeners=OUTSIDE://h:1"], "add OUTSIDE:PLAINTEXT to"),
        (
            &[
                "advertised.listeners=PLAINTEXT://h:1,OUTSIDE://h:2",
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT,\
                 CONTROLLER:PLAINTEXT",
            ],
            "OUTSIDE isn't in listeners",
        ),
        (
            &["inter.broker.listener.name=INSIDE"],
            "set inter.broker.listener.name to one of PLAINTEXT",
        ),
        (&["inter.broker.listener.name=CONTROLLER"], "CONTROLLER isn't advertised"),
        (
            &["inter.broker.listener.name=PLAINTEXT", "security.inter.broker.protocol=PLAINTEXT"],
            "only one of the two may be set",
        ),
        (&["controller.listener.names="], "every node needs this key"),
        (
            &["process.roles=broker", "listeners=PLAINTEXT://:9092,CONTROLLER://:9093"],
            "remove CONTROLLER from listeners or add",
        ),
        (
            &["process.roles=broker", "listeners=PLAINTEXT://h:9092"],
            "neither controller.quorum.bootstrap.servers nor controller.quorum.voters is set",
        ),
        (
            &["process.roles=controller", "listeners=PLAINTEXT://127.0.0.1:1,CONTROLLER://:2"],
            "this node is only a controller; remove PLAINTEXT://127",
        ),
        (
            &["listeners=PLAINTEXT://h:0,CONTROLLER://h:0"],
            "the controller listener can't use port 0",
        ),
        (&["controller.quorum.voters=2@h:9093"], "node.id=1; add 1@host:port"),
        (&["controller.quorum.voters=1@h"], "1@h isn't of the form id@host:port"),
        (&["controller.quorum.voters=1@0.0.0.0:9093,2@h:9093"], "can't be reached"),
        (&["controller.quorum.voters=1@h:1,1@h:2"], "has the id of another voter"),
        (
            &[
                "process.roles=broker",
                "listeners=PLAINTEXT://h:9092",
                "controller.quorum.voters=1@h:9093",
            ],
            "includes this node, node.id=1, which is not a controller",
        ),
        (&["controller.quorum.bootstrap.servers=h"], "h isn't of the form host:port"),
        (&["log.dirs="], "list at least one directory"),
        (
            &["log.retention.ms=0"],
            "for configuration log.retention.ms: Value must be at least 1, or unlimited",
        ),
        (&["log.retention.hours=0"], "log.retention.hours: Value must be at least 1"),
        (&["log.roll.ms=0"], "log.roll.ms: Value must be at least 1"),
        (&["log.roll.jitter.ms=-1"], "Value must be at least 0"),
        (&["queued.max.request.bytes=1000"], "must not be more than queued.max.request.bytes=1000"),
        (&["replica.socket.timeout.ms=100"], "replica.fetch.wait.max.ms=500 (default) must not"),
        (&["replica.lag.time.max.ms=100"], "must not be more than replica.lag.time.max.ms=100"),
        (
            &["broker.session.timeout.ms=100"],
            "broker.heartbeat.interval.ms=2000 (default) must not",
        ),
        (
            &["controller.quorum.election.timeout.ms=5"],
            "the value must be at least 20, or elections",
        ),
        (&["default.replication.factor=0"], "the value must be from 1 to 32767"),
        (&["authorizer.class.name=org.example.Authorizer"], "the only authorizer is"),
        (&["request.timeout.ms=-5"], "request.timeout.ms=-5 (--set): the value can't be negative"),
        (
            &["max.connections.per.ip=0"],
            "no client could connect; also set max.connections.per.ip.over",
        ),
        (&["max.connections.per.ip.overrides=x"], "x isn't of the form host:limit"),
        (
            &["log.cleaner.min.compaction.lag.ms=9", "log.cleaner.max.compaction.lag.ms=5"],
            "the topic defaults contradict each other",
        ),
    ];
    for (sets, expected) in table {
        let error = load_error(sets);
        assert!(error.contains(expected), "{sets:?}\n  {error}");
        assert!(!error.contains('\n'), "the error spans several lines: {error}");
    }
    let bad = from_file("a=1\nlog.dirs=\\u12").unwrap_err().to_string();
    assert_eq!(bad, "server.properties, line 2: a \\u needs four hexadecimal digits");
}

#[test]
fn admin_port_is_off_unless_configured() {
    let admin = |sets: &[&str]| from_sets(sets).unwrap().config.admin_listener;
    assert_eq!(admin(&[]), None);
    let listener = admin(&["ottla.admin.listener=[::1]:9644"]).unwrap();
    assert_eq!((listener.host.as_str(), listener.port), ("::1", 9644));
    assert_eq!(
        load_error(&["ottla.admin.listener=9644"]),
        "ottla.admin.listener=9644 (--set): expected host:port, such as 127.0.0.1:9644"
    );
    assert_eq!(
        load_error(&["ottla.admin.listener=127.0.0.1:9092"]),
        "ottla.admin.listener=127.0.0.1:9092 (--set): listener PLAINTEXT already uses port 9092; \
         choose another port"
    );
}

#[test]
fn ipv4_and_ipv6_listeners_may_share_a_port() {
    let sets = [
        "listeners=V4://127.0.0.1:9092,V6://[::1]:9092,CONTROLLER://:9093",
        "listener.security.protocol.map=V4:PLAINTEXT,V6:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name=v4",
    ];
    let config = from_sets(&sets).unwrap().config;
    assert_eq!(config.inter_broker_listener_name, "V4");
    assert_eq!(config.listeners[1].to_string(), "V6://[::1]:9092");
    // Port 0 never conflicts: each listener gets a different port.
    from_sets(&[
        "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
        "controller.quorum.voters=1@127.0.0.1:9093",
    ])
    .unwrap();
}

#[test]
fn unlimited_values_map_to_finite_limits_or_none() {
    let config = from_sets(&[
        "connections.max.idle.ms=-1",
        "max.connections.per.ip.overrides=127.0.0.1:5,[::1]:6",
        "queued.max.request.bytes=0",
    ]);
    let config = config.unwrap().config;
    assert_eq!(config.connections_max_idle, FOREVER);
    assert_eq!(config.log_flush_scheduler_interval, None);
    assert_eq!(config.request_bytes_queued_max, 512 << 20);
    let limits: Vec<_> = config.connections_per_ip_overrides.into_values().collect();
    assert_eq!(limits, [5, 6]);
}

#[test]
fn broker_settings_supply_topic_defaults() {
    let config = from_sets(&["log.retention.minutes=10", "message.max.bytes=2000"]).unwrap().config;
    let static_broker = &config.static_overrides;
    let topic = TopicConfig::resolve(&Layers { static_broker, ..Layers::default() });
    assert_eq!(topic.retention_ms, Some(600_000));
    assert_eq!(topic.max_message_bytes, 2000);
}

#[test]
fn keys_are_unique_with_valid_defaults_and_docs() {
    let mut seen = BTreeSet::new();
    for def in keys::all() {
        assert!(seen.insert(def.name), "{} is declared twice", def.name);
        let _ = def.default_value();
        assert!(def.doc().ends_with('.'), "{}", def.name);
        assert!(def.synonyms.is_empty(), "{}", def.name);
    }
    // Kafka defines the rates of the replication throttles apart from its other keys.
    seen.retain(|name| !name.ends_with(".replication.throttled.rate"));
    seen.remove("replica.alter.log.dirs.io.max.bytes.per.second");
    // Kafka's authorizer reads these itself.
    assert!(seen.remove("super.users") && seen.remove("allow.everyone.if.no.acl.found"));
    let kafka_key_count = seen.iter().filter(|name| !name.starts_with("ottla.")).count();
    assert_eq!(kafka_key_count, 379 + 2, "the keys of Apache Kafka 4.4.0, and two that it dropped");
}

#[test]
fn topic_keys_agree_with_their_broker_synonyms() {
    for topic in TOPIC_KEYS {
        for synonym in topic.synonyms {
            let broker = keys::key(synonym.0).unwrap_or_else(|| panic!("{}", synonym.0));
            assert_eq!(broker.default, synonym.2, "{} for {}", broker.name, topic.name);
            let honoured = [topic.effect, broker.effect].map(|effect| effect == Effect::Honoured);
            assert_eq!(honoured[0], honoured[1], "{} for {}", broker.name, topic.name);
        }
    }
}

#[test]
fn describe_shows_every_public_key_with_its_source() {
    let config = from_sets(&["log.retention.hours=48", "ssl.key.password=secret"]).unwrap().config;
    let dynamic_cluster = &[("log.retention.ms".to_owned(), "5".to_owned())].into();
    let layers =
        Layers { static_broker: &config.static_overrides, dynamic_cluster, ..Layers::default() };
    let entries = describe_broker(&layers);
    assert!(entries.is_sorted_by(|a, b| a.name < b.name));
    // As in Kafka, five keys are described only while they are set.
    assert_eq!(entries.len() + 5, keys::all().filter(|def| !def.internal).count());
    let entry = |name: &str| entries.iter().find(|entry| entry.name == name).unwrap();

    let hours = entry("log.retention.hours");
    assert_eq!(hours.value.as_deref(), Some("48"));
    assert_eq!((hours.source, hours.is_read_only), (ConfigSource::StaticBroker, true));
    let ms = entry("log.retention.ms");
    assert_eq!(ms.value.as_deref(), Some("5"));
    assert_eq!((ms.source, ms.is_read_only), (ConfigSource::DynamicDefaultBroker, false));
    assert_eq!(
        ms.synonyms.len(),
        3,
        "expected the key itself, and log.retention.hours twice: {:?}",
        ms.synonyms
    );
    let minutes = entry("log.retention.minutes");
    assert_eq!((&minutes.value, minutes.source), (&None, ConfigSource::Default));
    let password = entry("ssl.key.password");
    assert_eq!((&password.value, password.is_sensitive), (&None, true));
    assert_eq!(password.synonyms[0].value, None);
    assert_eq!(entry("num.partitions").value.as_deref(), Some("1"));
    assert_eq!(entry("offsets.topic.num.partitions").value.as_deref(), Some("50"));
    assert_eq!(entry("node.id").value.as_deref(), Some("1"));

    let shown = describe_cluster_default(&layers);
    assert_eq!(shown.len(), 1);
    assert_eq!(shown[0].name, "log.retention.ms");
    assert_eq!(shown[0].source, ConfigSource::DynamicDefaultBroker);
}

#[test]
fn unknown_dynamic_keys_are_described_as_sensitive() {
    let dynamic_cluster = &[("acme.token".to_owned(), "hunter2".to_owned())].into();
    let layers = Layers { dynamic_cluster, ..Layers::default() };
    for entries in [describe_broker(&layers), describe_cluster_default(&layers)] {
        let entry = entries.iter().find(|entry| entry.name == "acme.token").unwrap();
        assert!(entry.is_sensitive && entry.source == ConfigSource::DynamicDefaultBroker);
        assert!(!format!("{entry:?}").contains("hunter2"));
    }
}

#[test]
fn doubtful_settings_that_kafka_accepts_only_warn() {
    let nine: Vec<_> = (1..=9).map(|id| format!("{id}@h:{id}")).collect();
    let nine = format!("controller.quorum.voters={}", nine.join(","));
    let table = [
        ("controller.quorum.voters=1@h:1,2@CONTROLLER://h:2", "no more failures than 1"),
        (nine.as_str(), "more than 7 voters"),
        ("log.dirs=/a,/b,/a", "listed twice"),
    ];
    for (set, expected) in table {
        let warnings = from_sets(&[set]).unwrap().warnings;
        assert!(matches!(&warnings[..], [only] if only.contains(expected)), "{warnings:?}");
    }
    let overridden = from_sets(&["num.partitions=CHANGE_ME", "num.partitions=3"]).unwrap();
    assert_eq!(overridden.config.num_partitions, 3);
}

#[test]
fn a_connection_limit_applies_to_every_address_of_a_host() {
    let sets = vec!["max.connections.per.ip.overrides=app:200, gone:1, ::1:7".to_owned()];
    let mut settings = Settings::merge(&Sources { sets, ..Sources::default() }).unwrap();
    let address = |text: &str| text.parse::<IpAddr>().unwrap();
    let resolve = |host: &str| match host {
        "app" => Ok(vec![address("127.0.0.2"), address("127.0.0.3")]),
        _ => Err(std::io::Error::other("no such host")),
    };
    let limits = rules::connections_per_ip(&mut settings, resolve).unwrap();
    let expected = [("127.0.0.2", 200), ("127.0.0.3", 200), ("::1", 7)];
    assert_eq!(limits, expected.map(|(text, limit)| (address(text), limit)).into());
    assert!(settings.warnings[0].ends_with("entry 2 has no effect: no such host"));
}

#[test]
fn a_cluster_id_is_any_text_that_fits_a_request() {
    assert_eq!(ClusterId::check("my-cluster"), Ok(()));
    assert!(ClusterId::check(" ").unwrap_err().contains("empty"));
    assert!(ClusterId::check(&"x".repeat(32_768)).unwrap_err().contains("32767"));
}
