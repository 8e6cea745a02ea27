//! The cluster's schema registry on single nodes: its commands, its topic, validation, rights, mirrors and restores.

use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use serde_json::{Value, json};
use testkit::{Cli, Listener, http};

use crate::{
    node::{Node, binary},
    restore::{column, wait_until},
};

const REGISTRY: &str = "ottla.registry.listener=127.0.0.1:0";
const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"count","type":"int"}]}"#;
const EVENTS: &str =
    r#"syntax = "proto3"; message In { int32 n = 1; } message Out { int32 n = 1; }"#;
const REGISTER: &str = "schema register orders-value -";
const WAIT_MAX: Duration = Duration::from_secs(60);

fn start(settings: &[&str]) -> (Node, Cli) {
    let node = Node::start_with(settings);
    let cli = Cli::new(binary(), node.address());
    (node, cli)
}

fn port_of(node: &Node) -> SocketAddr {
    let line = node.wait_for_log(&["the schema registry is on"]);
    line.split("http://").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap()
}

#[track_caller]
fn assert_says(cli: &Cli, line: &str, input: &str, succeeds: bool, text: &str) {
    let output = cli.output(line, input).unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() == succeeds && said.contains(text), "{line}: {said}");
}

#[test]
fn client_that_sends_all_of_an_oversized_body_gets_the_error() {
    let (node, _) = start(&[REGISTRY]);
    let body = vec![b' '; 16 << 20];
    let head =
        format!("POST /subjects/a/versions HTTP/1.1\r\nContent-Length: {}\r\n\r\n", body.len());

    let mut stream = TcpStream::connect(port_of(&node)).unwrap();
    stream.write_all(head.as_bytes()).unwrap();
    stream.write_all(&body).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.contains("42209"), "{response}");
}

#[test]
fn schemas_are_registered_checked_and_deleted_with_or_without_a_url() {
    let (node, cli) = start(&[REGISTRY]);
    for (subject, url) in
        [("a", String::new()), ("b/c", format!("--schema-registry http://{}", port_of(&node)))]
    {
        let says = |line: &str, input, succeeds, text| {
            assert_says(
                &cli,
                &format!("schema {} {url}", line.replace('S', subject)),
                input,
                succeeds,
                text,
            )
        };
        let renamed = ORDER.replace("count", "total");
        says("check S -", ORDER, true, "no version to compare");
        says("register S -", ORDER, true, "has the id 1");
        says("check S -", &renamed, false, "total");
        says("compatibility S --set none", "", true, "NONE");
        says("register S -", &renamed, true, "version 2 of");
        says("list", "", true, subject);
        says("show S --version 1", "", true, r#""name": "count""#);
        says("delete S --permanent", "", false, "without --permanent first");
        says("delete S", "", true, "1, 2");
        says("show --id 2", "", true, "total");
    }
}

#[test]
fn topic_validates_its_records_and_the_registry_keeps_its_own() {
    let (_node, cli) = start(&[REGISTRY]);
    cli.run_with_input(REGISTER, ORDER).unwrap();
    cli.run_with_input("schema register other -", EVENTS).unwrap();
    cli.run("topic create orders --config confluent.value.schema.validation=true").unwrap();
    cli.run_with_input("produce orders --value-schema -z lz4", "{\"count\": 2.0}\n\n").unwrap();
    cli.run_with_input("produce orders -Z", "\n").unwrap();
    // This record spans the chunks of the decompressor.
    cli.run_with_input("produce orders -z gzip", &format!("\0\0\0\0\x01{}", "x".repeat(500_000)))
        .unwrap();
    assert_says(&cli, "produce orders", "{}", false, "names no schema");
    assert_says(&cli, "produce orders", "", true, "have the subject orders-value");
    assert_says(
        &cli,
        "produce orders --value-schema=other",
        "{}",
        false,
        "schema 2, which is not registered",
    );
    assert_says(&cli, "consume orders --from-beginning -n 1 --decode", "", true, r#"{"count":2}"#);

    assert_says(&cli, "produce _schemas -k k", "v", false, "Only the built-in registry");
    assert_says(&cli, "topic delete _schemas", "", false, "holds the schemas");
    assert_says(
        &cli,
        "topic alter _schemas --config cleanup.policy=delete",
        "",
        false,
        "needs all records",
    );
}

#[test]
fn decoded_records_are_replayed_byte_for_byte() {
    let (_node, cli) = start(&[REGISTRY]);
    cli.run_with_input("schema register unrelated -", ORDER).unwrap();
    cli.run_with_input("schema register :.eu:events-value -", EVENTS).unwrap();
    let produce = "produce events -K | --key-format int64 -H a=b --value-schema --value-message Out --transactional-id t --transaction-records 1";
    cli.run_with_input(produce, "1|{}\n16777216|{\"n\":1}\n-1|{\"n\":2}\n").unwrap();
    let decoded = cli.run("consume events --offset -2 --exit --decode -o json").unwrap();
    assert_eq!(
        (decoded.matches(r#""value_message":"Out""#).count(), decoded.contains("error")),
        (2, false),
        "{decoded}"
    );
    cli.run_with_input("produce copy --replay --keep timestamp", &decoded).unwrap();
    let stored = |topic| {
        cli.output(&format!("consume {topic} --offset -2 --exit -f %k%s%h%T"), "").unwrap().stdout
    };
    assert!(stored("copy").len() > 40 && stored("copy") == stored("events"));
    assert_says(&cli, "produce copy --replay", "{\"n\":1}", false, "it has no value");
}

#[test]
fn registry_has_the_logins_and_acls_of_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = testkit::Node::single(binary(), &directory.path().join("data"), [
        "sasl.enabled.mechanisms=PLAIN",
        r#"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="secret";"#,
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",]).unwrap();
    let (port, cli) = (node.address(Listener::Registry), Cli::new(binary(), node.bootstrap()));
    let listeners = format!(
        "{},SASL_PLAINTEXT://{}",
        node.properties.get("listeners").unwrap(),
        node.address(Listener::Internal)
    );
    node.properties.set("listeners", listeners);
    node.properties.set("ottla.registry.listener", port);
    node.start().unwrap();
    cli.run_with_input(REGISTER, ORDER).unwrap();
    let get = |path, login| http::get(port, path, login).unwrap().parse::<Value>().unwrap();
    let ann = "Authorization: Basic YW5uOnNlY3JldA==\r\n";
    assert_eq!(get("/schemas/ids/1", "")["error_code"], 401);
    assert_eq!(get("/schemas/ids/1", ann)["error_code"], 40301);
    assert_eq!(get("/subjects", ann), json!([]));
    cli.run("acl add --allow ann --operation read --topic orders").unwrap();
    wait_until("ann reads the schema", || get("/schemas/ids/1", ann)["schema"] == ORDER);
    assert_says(
        &cli,
        &format!("{REGISTER} --schema-registry http://ann:secret@{port}"),
        ORDER,
        false,
        "Write on the topic orders",
    );
}

#[test]
fn mirror_of_another_registrys_topic_is_read_only_until_its_promotion() {
    let ((source, old), (_target, new)) = (start(&[]), start(&[REGISTRY]));
    assert_says(
        &old,
        "topic create t --config confluent.key.schema.validation=true",
        "",
        false,
        "ottla.registry.listener",
    );
    let key = json!({"keytype": "SCHEMA", "subject": "old", "version": 1, "magic": 1, "seq": 0, "node": 3});
    old.run_with_input(
        "produce _schemas -K |",
        &format!("{key}|{}", json!({"id": 41, "schema": "\"long\""})),
    )
    .unwrap();
    new.run(&format!(
        "mirror create m --source {} --config mirror.promote.quiet.ms=100",
        source.address()
    ))
    .unwrap();
    assert_eq!(new.retry("schema show --id 41", WAIT_MAX).unwrap(), "\"long\"\n");
    assert_says(&new, REGISTER, ORDER, false, "read-only mirror");
    new.run("mirror failover m").unwrap();
    assert!(register(&new, "Order") > 100_041, "the source may have given out later ids");
}

/// Registers the Avro enum `name` under a subject of that name. Returns its id.
fn register(cli: &Cli, name: &str) -> i64 {
    let schema = json!({"type": "enum", "name": name, "symbols": ["A"]}).to_string();
    let output = cli.output(&format!("schema register {name} -"), &schema).unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let (_, rest) = said.split_once("has the id ").unwrap_or_else(|| panic!("{said}"));
    rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap()
}

#[test]
fn schema_ids_stay_unique_through_failovers_and_ways_back() {
    let (mut from, mut to) = (start(&[REGISTRY]), start(&[REGISTRY]));
    let mut copied = vec![(register(&from.1, "First"), "First".to_owned())];
    let mut given_out = vec![copied[0].0];

    for round in 0..4 {
        let ((source_node, source), (_, target)) = (&from, &to);
        target
            .run(&format!(
                "mirror create m --source {} --exclude _schemas \
                 --config mirror.metadata.refresh.interval.ms=100",
                source_node.address()
            ))
            .unwrap();
        wait_until("the exclusion does not hide the missing ids", || {
            let status = target.output("mirror status m", "").unwrap();
            String::from_utf8_lossy(&status.stdout).contains("this cluster's registry lacks")
        });
        assert_says(target, "mirror replace-schemas m", "", false, "leaves out _schemas");

        target.run("mirror alter m --delete-config mirror.topics.exclude").unwrap();
        // From the second round on, the target has been a source.
        let outcome = if round == 0 { "now copies _schemas" } else { "own _schemas until 2" };
        assert_says(target, "mirror replace-schemas m", "", true, outcome);
        for (id, name) in copied.iter().rev() {
            let schema = target.retry(&format!("schema show --id {id}"), WAIT_MAX).unwrap();
            assert!(schema.contains(name), "the id {id} was {name}, and is {schema}");
        }

        // The source registers one more schema, which the copy lacks.
        target.run("mirror failover m").unwrap();
        target.run("mirror delete m").unwrap();
        let name = format!("Kept{round}");
        let ids = [register(source, &format!("Lost{round}")), register(target, &name)];
        assert!(ids[1] >= ids[0] + 100_000, "{ids:?}");
        assert!(ids.iter().all(|id| !given_out.contains(id)), "{ids:?} after {given_out:?}");

        given_out.extend(ids);
        copied.push((ids[1], name));
        std::mem::swap(&mut from, &mut to);
    }
}

#[test]
fn schemas_are_not_replaced_from_a_source_without_any() {
    let ((source, _), (_target, cli)) = (start(&[]), start(&[REGISTRY]));
    let id = register(&cli, "Order");
    cli.run(&format!("mirror create m --source {}", source.address())).unwrap();

    assert_says(&cli, "mirror replace-schemas m", "", false, "the source has no such topic");

    assert!(cli.run(&format!("schema show --id {id}")).unwrap().contains("Order"));
}

#[test]
fn schemas_return_from_the_bucket_unless_their_ids_are_taken() {
    let bucket = tempfile::tempdir().unwrap();
    let settings = [
        REGISTRY,
        "remote.log.storage.system.enable=true",
        &format!("ottla.remote.storage.url=file://{}", bucket.path().display()),
    ];
    let restore = format!("restore --set {} --set {}", settings[1], settings[2]);
    let (old, cli) = start(&settings);
    cli.run_with_input("schema register events-value -", EVENTS).unwrap();
    let dry_run = || cli.json(&format!("{restore} --dry-run")).unwrap_or_default();
    wait_until("the snapshot is uploaded", || dry_run()["schemas"]["versions"] == 1);
    let restore = format!("{restore} --from {}", dry_run()["from"].as_str().unwrap());
    drop(old);

    let (_new, cli) = start(&settings);
    cli.run("schema compatibility --set FULL").unwrap();
    assert_says(&cli, &restore, "", true, "schema registry restored from its snapshot");
    cli.run_with_input(REGISTER, ORDER).unwrap();
    assert_says(&cli, &restore, "", true, "was already restored");
    let ids = column(&cli.json("schema list").unwrap(), "/id");
    assert!(ids[0] == 1 && ids[1].as_i64() > Some(100_000), "{ids}");

    let (_used, cli) = start(&settings);
    cli.run_with_input(REGISTER, ORDER).unwrap();
    assert_says(&cli, &restore, "", false, "the id 1 names another schema");
}
