use super::*;

const SHIPPED_CLUSTER: &str = include_str!("../../../broker/deploy/cluster.properties");
const SHIPPED_NODE: &str = include_str!("../../../broker/deploy/server.properties");

/// The shipped file of a cluster with further lines, on six brokers.
fn config(lines: &str, racks: u8) -> UserConfig {
    UserConfig::parse(&format!("{SHIPPED_CLUSTER}\n{lines}"), Some(6), Some(racks)).unwrap()
}

fn given_up(config: &UserConfig) -> Vec<String> {
    let guarantees = guarantees::of(&config.cluster).into_iter();
    guarantees.filter(|one| one.given_up_by.is_some()).map(|one| one.promise).collect()
}

#[test]
fn shipped_cluster_gives_up_nothing() {
    let shipped = config("", 3);
    assert_eq!(given_up(&shipped), [""; 0]);
    assert_eq!(Durability::of(&shipped.cluster), Durability::WithinBudget);
    assert_eq!(shipped.cluster.features, ["Balancer", "Journal"]);

    let nodes = shipped.cluster.shape().nodes;
    let racks: String = nodes.iter().filter_map(|node| node.rack).collect();
    assert_eq!(racks, "abcabc");
    assert_eq!(nodes.iter().filter(|node| node.is_controller).count(), 3);
}

#[test]
fn each_weak_setting_gives_up_its_guarantee() {
    let cases = [
        ("min.insync.replicas=1", "records survive the loss of one disk"),
        ("ottla.log.sync.enable=false", "records survive a power loss of all nodes"),
        ("min.insync.replicas=3", "writes continue while one broker is down"),
        ("offsets.topic.replication.factor=1", "committed offsets survive the loss of one disk"),
        ("transaction.state.log.min.isr=1", "transactions survive the loss of one disk"),
        ("controller.quorum.voters=1@a:9093", "leaders are elected while one controller is down"),
        ("ottla.deleted.topic.retention.ms=0", "a deleted topic can be undeleted"),
        (
            "unclean.leader.election.enable=TRUE",
            "a partition waits for a replica that has all committed records",
        ),
    ];
    for (line, promise) in cases {
        assert!(given_up(&config(line, 3)).iter().any(|lost| lost == promise), "{line}");
    }

    assert_eq!(
        given_up(&config("", 2)),
        ["records survive the loss of one rack", "writes continue while one rack is down"]
    );

    let unclean = config("unclean.leader.election.enable=true", 3);
    assert_eq!(given_up(&unclean)[0], "records survive a power loss of all nodes");
}

#[test]
fn durability_follows_the_weakest_topic() {
    for (line, durability) in [
        ("default.replication.factor=5", Durability::WithinBudget),
        ("default.replication.factor=2", Durability::WithIntactDisks),
        ("share.coordinator.state.topic.min.isr=1", Durability::WithIntactDisks),
        ("unclean.leader.election.enable=true", Durability::Unclean),
    ] {
        assert_eq!(Durability::of(&config(line, 3).cluster), durability, "{line}");
    }
}

#[test]
fn file_with_only_ids_and_addresses_gives_up_nothing() {
    for (roles, nodes) in [("broker,controller", 3), ("broker", 6)] {
        let text = format!(
            "node.id=1\nprocess.roles={roles}\nlisteners=PLAINTEXT://a:9092\n\
             controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093"
        );
        let config = UserConfig::parse(&text, None, None).unwrap();
        assert_eq!(given_up(&config), [""; 0]);
        assert_eq!(Durability::of(&config.cluster), Durability::WithinBudget);

        // The simulated nodes leave replication to the product too.
        let spec = config.cluster.shape();
        assert_eq!(spec.nodes.len(), nodes);
        assert_eq!(spec, spec.clone().with_unset_replication());
        assert_eq!(Vec::from_iter(config.cluster.settings.keys()), KEPT_DEFAULTS);
    }
}

#[test]
fn sole_voter_is_a_single_node() {
    let config = UserConfig::parse(SHIPPED_NODE, None, None).unwrap();
    assert!(config.cluster.shape().is_single());
    assert!(config.to_string().contains("one disk: there is one broker\n"), "{config}");
}

#[test]
fn default_number_of_brokers_fits_the_replicas() {
    for (shipped, line, brokers) in [
        (SHIPPED_CLUSTER, "default.replication.factor=2", 3),
        (SHIPPED_CLUSTER, "offsets.topic.replication.factor=5", 5),
        (SHIPPED_NODE, "default.replication.factor=2", 3),
    ] {
        let config = UserConfig::parse(&format!("{shipped}\n{line}"), None, None).unwrap();
        assert_eq!(config.cluster.brokers, brokers, "{line}");
    }
}

#[test]
fn description_names_every_key_and_no_secret() {
    let config = config(
        "replica.lag.time.max.ms=45000\noffsets.topic.num.partitions=50\nnum.sheep=3\n\
         log.retention.hours=168\nssl.keystore.password=hunter2\nlog.dirs=/a,/b\n\
         listener.name.a.plain.sasl.jaas.config=hunter2",
        3,
    );
    let text = config.to_string();
    for line in [
        "replica.lag.time.max.ms=45000 (the swarm tests 1000..10000, ",
        "offsets.topic.num.partitions: a short run needs a value in 1..4",
        "num.sheep: Ottla has no such key",
        "log.retention.hours: each workload draws them",
        "ssl.keystore.password: TLS",
        "log.dirs: one simulated directory, or two",
    ] {
        assert!(text.contains(line), "{line} is not in {text}");
    }

    assert!(!format!("{text}{:?}", config.cluster).contains("hunter2"));
    assert_eq!(config.cluster.features, ["SeveralDisks", "Balancer", "Journal"]);
}

#[test]
fn unusable_input_is_refused_with_its_cause() {
    let cases = [
        ("bootstrap.servers=a:9092", 3, 1, "no key of a broker"),
        ("node.id=\\u12", 3, 1, "line 1"),
        ("process.roles=controller", 3, 1, "lacks broker"),
        ("node.id=1", 2, 1, "--nodes is 2"),
        ("node.id=1", 31, 1, "--nodes is 31"),
        ("process.roles=broker", 1, 1, "--nodes is 1"),
        ("node.id=1", 3, 4, "--racks is 4"),
        ("min.insync.replicas=two", 3, 1, "min.insync.replicas"),
        ("default.replication.factor=4", 3, 1, "pass --nodes 4"),
        ("broker.heartbeat.interval.ms=10000", 3, 1, "must not be more than"),
    ];
    for (text, nodes, racks, cause) in cases {
        let error = UserConfig::parse(text, Some(nodes), Some(racks)).unwrap_err();
        assert!(format!("{error:#}").contains(cause), "{text}: {error:#}");
    }
}
