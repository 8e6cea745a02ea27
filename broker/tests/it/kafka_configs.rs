//! Compares every topic and broker key with Apache Kafka 4.4: its description while it is unset, set
//! and removed again, and the values that it accepts.
//!
//! To record Kafka's side again, start one Kafka node with id 1 on loopback, and run this test with
//! `RECORD_KAFKA_PORT` set to its port.

use std::{collections::BTreeMap, fs, time::Duration};

use protocol::api::{
    describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC, SOURCE_STATIC_BROKER},
    incremental_alter_configs::{
        AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest, SET,
    },
};
use tokio::time::{sleep, timeout};

use crate::{
    client::Client,
    configs::{alter, describe},
    node::TestNode,
};

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/kafka-4.4-configs.tsv");

/// Each is tried on every key. The first that Kafka accepts is then set.
const VALUES: &str = "1000000|9223372036854775807|1|0|-1|-2|TRUE|0.5|0.5f|1e0| 5 |+5|gzip|LogAppendTime|\
                      compact, delete|delete,|0:1,,1:1|a:1,|*,|";

/// Kafka does not describe these until they are set.
const UNLISTED: [&str; 3] = [
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

/// The keys with another default than Kafka's.
const OTHER_DEFAULTS: &[&str] = &[
    "controller.quorum.election.timeout.ms",
    "delete.retention.ms",
    "follower.fetch.last.tiered.offset.enable",
    "group.consumer.assignment.interval.ms",
    "log.cleaner.delete.retention.ms",
    "log.dir",
    "offsets.retention.minutes",
];

/// Kafka changes these at run time. `docs/reference/differences.md` says why Ottla does not.
fn needs_restart(key: &str) -> bool {
    ["listener", "principal.builder.", "sasl.", "ssl."].iter().any(|prefix| key.starts_with(prefix))
}

/// One key on one server.
#[derive(Debug, PartialEq)]
struct Row {
    /// A `+` or a `-` for each of [`VALUES`].
    accepted: String,
    /// The type, and whether it is sensitive and read-only.
    kind: String,
    /// The value, its source and the synonyms: while unset, set, and removed again.
    states: [String; 3],
}

struct Resource<'a> {
    client: &'a mut Client,
    kind: i8,
    name: &'static str,
}

impl Resource<'_> {
    async fn keys(&mut self) -> Vec<String> {
        let described = describe(self.client, 4, self.kind, self.name, None).await.configs;
        let unlisted = UNLISTED.into_iter().filter(|_| self.kind == RESOURCE_BROKER);
        let keys = described.into_iter().map(|it| it.name).chain(unlisted.map(str::to_owned));
        keys.filter(|key| !key.starts_with("ottla.")).collect()
    }

    /// The key's kind and state. A static value depends on the node, so it is left out.
    async fn describe(&mut self, key: &str) -> (String, String) {
        let described = describe(self.client, 4, self.kind, self.name, Some(&[key])).await.configs;
        let Some(it) = described.first() else { return ("absent".into(), "absent".into()) };
        let kind = format!("{} {} {}", it.config_type, it.is_sensitive, it.read_only);
        if it.synonyms.iter().any(|synonym| synonym.source == SOURCE_STATIC_BROKER) {
            return (kind, "static".into());
        }
        let show = |value: &Option<String>, source| {
            format!("{}@{source}", value.as_deref().unwrap_or("null"))
        };
        let synonyms =
            it.synonyms.iter().map(|it| format!(" {}={}", it.name, show(&it.value, it.source)));
        (kind, show(&it.value, it.config_source) + &synonyms.collect::<String>())
    }

    async fn accepts(&mut self, key: &str, value: &str) -> bool {
        let (name, value) = (key.to_owned(), Some(value.to_owned()));
        let resource = AlterConfigsResource {
            resource_type: self.kind,
            resource_name: self.name.to_owned(),
            configs: vec![AlterableConfig { name, config_operation: SET, value }],
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: true };
        self.client.call(1, &request).await.responses[0].error_code.is_none()
    }

    /// Sets or removes the key, and returns its next state. Kafka describes a change a little later.
    async fn change(&mut self, key: &str, value: Option<&str>, before: &str) -> String {
        let operation = if value.is_some() { SET } else { DELETE };
        alter(self.client, 1, self.kind, self.name, (key, operation, value)).await;
        let changed = async {
            while before != "static" && self.describe(key).await.1 == before {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(20), changed).await.expect(key);
        self.describe(key).await.1
    }

    async fn observe(&mut self, key: &str, kafka: Option<&Row>) -> Row {
        let (kind, unset) = self.describe(key).await;
        let mut accepted = String::new();
        for value in VALUES.split('|') {
            let is_dynamic = !kind.ends_with("true") && !needs_restart(key);
            accepted.push(if is_dynamic && self.accepts(key, value).await { '+' } else { '-' });
        }
        let first = kafka.map_or(&accepted, |kafka| &kafka.accepted).find('+');
        // A change of this key makes Kafka close connections.
        let first = first.filter(|_| key != "num.network.threads");
        let mut states = [unset, String::new(), String::new()];
        if let Some(value) = first.and_then(|first| VALUES.split('|').nth(first)) {
            states[1] = self.change(key, Some(value), &states[0]).await;
            states[2] = self.change(key, None, &states[1]).await;
        }
        Row { accepted, kind, states }
    }
}

/// The rows by resource name and key.
type Rows = BTreeMap<(String, String), Row>;

async fn observe(mut client: Client, kafka: &Rows) -> Rows {
    client.create_topic("topic", 1, &[]).await;
    let mut rows = Rows::new();
    for (kind, name) in [(RESOURCE_TOPIC, "topic"), (RESOURCE_BROKER, "1")] {
        let mut resource = Resource { client: &mut client, kind, name };
        for key in resource.keys().await {
            let id = (name.to_owned(), key);
            let row = resource.observe(&id.1, kafka.get(&id)).await;
            rows.insert(id, row);
        }
    }
    rows
}

fn recorded() -> Rows {
    let row = |line: &str| {
        let columns: Vec<_> = line.split('\t').map(str::to_owned).collect();
        let [name, key, unset, set, removed, kind, accepted] = columns.try_into().unwrap();
        ((name, key), Row { accepted, kind, states: [unset, set, removed] })
    };
    fs::read_to_string(RECORDED).unwrap().lines().map(row).collect()
}

/// Whether two rows differ in no way but the documented ones.
fn agrees(key: &str, is_topic: bool, own: &Row, kafka: &Row) -> bool {
    let without_read_only = |row: &Row| row.kind.rsplit_once(' ').map(|(rest, _)| rest.to_owned());
    let has_kind = own.kind == kafka.kind
        || needs_restart(key) && without_read_only(own) == without_read_only(kafka);
    // Kafka refuses more: for example, it only doubles or halves the size of a thread pool.
    let accepts_all =
        own.accepted.chars().zip(kafka.accepted.chars()).all(|pair| pair != ('-', '+'));
    let has_values = own.accepted == kafka.accepted
        || !is_topic && (accepts_all || key == "log.cleaner.io.max.bytes.per.second");
    let is_static = [own, kafka].iter().any(|row| row.states[0] == "static");
    has_kind
        && has_values
        && (own.states == kafka.states || is_static || OTHER_DEFAULTS.contains(&key))
}

#[tokio::test]
async fn every_key_is_described_and_validated_as_in_kafka() {
    if let Ok(port) = std::env::var("RECORD_KAFKA_PORT") {
        let rows = observe(Client::connect(port.parse().unwrap()).await, &Rows::new()).await;
        let lines = rows.iter().map(|((name, key), Row { accepted, kind, states })| {
            [name, key, &states.join("\t"), kind, accepted].map(String::as_str).join("\t") + "\n"
        });
        fs::write(RECORDED, lines.collect::<String>()).unwrap();
    }
    let (node, kafka) = (TestNode::start(&[]).await, recorded());
    let own = observe(node.connect().await, &kafka).await;
    assert_eq!(Vec::from_iter(own.keys()), Vec::from_iter(kafka.keys()));
    let differences = own.iter().zip(kafka.values());
    let differences =
        differences.filter(|(((name, key), own), kafka)| !agrees(key, name == "topic", own, kafka));
    let lines: Vec<_> = differences.map(|pair| format!("{pair:?}")).collect();
    assert!(lines.is_empty(), "Ottla, then Kafka:\n{}", lines.join("\n"));

    let id =
        describe(&mut node.connect().await, 4, RESOURCE_BROKER, "1", Some(&["broker.id"])).await;
    assert_eq!(id.configs[0].value.as_deref(), Some("1"));
}
