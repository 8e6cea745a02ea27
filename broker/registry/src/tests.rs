//! The rules, through the API.

mod avro;
mod avro_promise;
mod choices;
mod contracts;
mod identity;
mod json_schema;
mod json_schema_promise;
mod languages;
mod protobuf_changes;
mod protobuf_forms;
mod protobuf_oracle;
mod protobuf_promise;
mod takeovers;
mod work;

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::{Value, json};

use crate::{RawRecord, Registry, Request, Right, SchemaId, Strategy, record::Key};

#[derive(Default)]
struct Topic {
    registry: Registry,
    log: Vec<RawRecord>,
}

impl Topic {
    fn append(&mut self, record: RawRecord) {
        assert!(self.registry.replay(self.log.len().try_into().unwrap(), &record));
        self.log.push(record);
    }

    /// Appends a version without any check, as an older release or another registry has stored it.
    fn store(&mut self, subject: &str, number: i32, id: i32, mut fields: Value) {
        (fields["version"], fields["id"]) = (number.into(), id.into());
        self.append(Key::Schema(subject.to_owned(), number).record(fields));
    }

    /// `line` is the method and the target. An error is its body.
    fn call(&mut self, line: &str, body: &Value) -> Value {
        let (method, target) = line.split_once(' ').unwrap();
        let text = match self
            .registry
            .decide(&Request::new(method, target, body.to_string().into()), &|_, _| true)
        {
            Ok(decision) => {
                decision.records.into_iter().for_each(|it| self.append(it));
                decision.response
            }
            Err(error) => error.to_json(),
        };
        serde_json::from_str(&text).unwrap()
    }

    fn run(&mut self, line: &str) -> Value {
        self.call(line, &json!({}))
    }

    fn register(&mut self, subject: &str, kind: &str, text: &str) -> Value {
        self.call(
            &format!("POST /subjects/{subject}/versions"),
            &json!({ "schemaType": kind, "schema": text }),
        )
    }

    fn compacted(&self) -> Registry {
        let (last, mut registry) = (
            BTreeMap::from_iter(self.log.iter().zip(0..).map(|(it, at)| (&it.0, at))),
            Registry::default(),
        );
        for (record, offset) in
            self.log.iter().zip(0..).filter(|(it, at)| it.1.is_some() && last[&it.0] == *at)
        {
            registry.replay(offset, record);
        }
        registry
    }
}

fn fixed(size: u8) -> String {
    json!({ "type": "fixed", "name": "n.F", "size": size }).to_string()
}

proptest! {
    #[test]
    fn id_keeps_its_schema_and_compaction_changes_nothing(
        steps in prop::collection::vec((0..8, "(:[.]c:)?[ab]", 1..5_u8), 0..60),
    ) {
        let (mut topic, mut ids) = (Topic::default(), BTreeMap::new());
        for (step, subject, number) in steps {
            let permanent = step % 2 == 0;
            let response = match step {
                0 | 1 => topic.run(&format!("DELETE /subjects/{subject}?permanent={permanent}")),
                2 | 3 => topic.run(&format!("DELETE /subjects/{subject}/versions/{number}?permanent={permanent}")),
                4 => topic.call(&format!("PUT /config/{subject}"), &json!({ "compatibility": "NONE" })),
                _ => topic.register(&subject, "AVRO", &fixed(number)),
            };
            if let Some(id) = response["id"].as_i64() {
                prop_assert_eq!(*ids.entry((subject.len(), id)).or_insert(number), number);
            }
        }
        let mut restored = Topic::default();
        topic.registry.snapshot().into_iter().for_each(|it| restored.append(it));
        for copy in [topic.compacted(), restored.registry] {
            prop_assert_eq!(copy.snapshot(), topic.registry.snapshot());
        }
    }
}

#[test]
fn other_dialects_keep_their_ids_and_stay_deleted() {
    let mut topic = Topic::default();
    // An old key, then Redpanda's winner and loser, and a type that only Confluent knows.
    for (key, id, text) in [
        (r#"{"subject":"a","version":1,"magic":0,"keytype":"SCHEMA"}"#, 7, r#"{ "type": "int" }"#),
        (
            r#"{"keytype":"SCHEMA","subject":"a","version":2,"magic":1,"seq":1,"node":0}"#,
            8,
            r#""long""#,
        ),
        (
            r#"{"keytype":"SCHEMA","subject":"a","version":2,"magic":1,"seq":1,"node":1}"#,
            8,
            r#""float""#,
        ),
        (r#"{"keytype":"ASSOC"}"#, 99, ""),
    ] {
        topic.append((key.into(), Some(json!({ "id": id, "schema": text }).to_string().into())));
    }
    assert_eq!(topic.run("GET /schemas/ids/8/schema"), "long");
    assert_eq!(topic.register("a", "AVRO", r#""int""#)["id"], 7);
    topic.run("DELETE /subjects/a");
    assert_eq!(topic.run("DELETE /subjects/a?permanent=true"), json!([1, 2]));
    topic.registry = topic.compacted();
    assert_eq!(topic.registry.version_count(), 0);
    assert_eq!(topic.register("a", "AVRO", r#""int""#)["id"], 9);
}

#[test]
fn reference_protects_its_target_and_needs_the_right_to_read_it() {
    let mut topic = Topic::default();
    topic.register("parts-value", "AVRO", &fixed(1));
    let body = json!({ "schema": r#"["null","n.F"]"#, "references": [{ "name": "n.F", "subject": "parts-value", "version": -1 }] });
    let as_producer = |topic: &Topic, method, target| {
        let access = |right, name: Option<&str>| {
            matches!(right, Right::Write | Right::Describe) && name == Some("orders")
        };
        topic
            .registry
            .decide(&Request::new(method, target, body.to_string().into()), &access)
            .map(|it| it.response)
            .map_err(|it| it.status())
    };
    assert_eq!(as_producer(&topic, "POST", "/subjects/orders-value/versions"), Err(403));
    assert_eq!(
        topic.call("POST /subjects/orders-value/versions", &body)["references"][0]["version"],
        1
    );
    assert_eq!(
        topic.register("orders-value", "AVRO", &format!(r#"["null",{}]"#, fixed(1)))["id"],
        2
    );
    assert_eq!(topic.run("DELETE /subjects/parts-value")["error_code"], 42206);
    assert_eq!(as_producer(&topic, "GET", "/subjects").unwrap(), r#"["orders-value"]"#);
    assert!(as_producer(&topic, "GET", "/schemas/ids/2").is_ok());
    for (method, target) in
        [("GET", "/schemas/ids/1"), ("DELETE", "/subjects/orders-value"), ("PUT", "/config")]
    {
        assert_eq!(as_producer(&topic, method, target), Err(403));
    }
}

#[test]
fn import_gives_an_id_no_second_schema() {
    let mut topic = Topic::default();
    let import = |topic: &mut Topic, size| {
        topic.call("POST /subjects/a/versions", &json!({ "schema": fixed(size), "id": 50 }))
    };
    assert_eq!(import(&mut topic, 1)["error_code"], 42205);
    topic.call("PUT /mode/a", &json!({ "mode": "IMPORT" }));
    assert_eq!(import(&mut topic, 1)["schema"], fixed(1));
    assert_eq!(import(&mut topic, 2)["error_code"], 42205);
    assert_eq!(topic.register("b", "AVRO", &fixed(2))["id"], 51);
}

#[test]
fn each_level_checks_its_directions_and_versions() {
    // The last type reads the second but not the first, and the second does not read it.
    for (level, expected) in [
        ("NONE", true),
        ("BACKWARD", true),
        ("BACKWARD_TRANSITIVE", false),
        ("FORWARD", false),
        ("FULL", false),
    ] {
        let mut topic = Topic::default();
        topic.call("PUT /config", &json!({ "compatibility": "FORWARD" }));
        for text in [r#""double""#, r#""int""#] {
            topic.register("a", "AVRO", text);
        }
        topic.call("PUT /config/a", &json!({ "compatibility": level }));
        assert_eq!(topic.register("a", "AVRO", r#""long""#)["version"] == 3, expected, "{level}");
    }
}

#[test]
fn validation_follows_the_strategy_into_any_context() {
    let strategies = [
        ("t-value", Strategy::TopicName),
        ("n.F", Strategy::RecordName),
        (":.c:t-n.F", Strategy::TopicRecordName),
    ];
    for (subject, own) in strategies {
        let mut topic = Topic::default();
        topic.register(subject, "AVRO", &fixed(1));
        for ((_, strategy), id) in strategies.into_iter().flat_map(|it| [(it, 1), (it, 2)]) {
            assert_eq!(
                topic.registry.has_for_topic(SchemaId::Number(id), "t", "value", strategy, true),
                strategy == own && id == 1
            );
        }
    }
}

#[test]
fn no_other_spelling_or_alias_replaces_a_version() {
    let mut topic = Topic::default();
    topic.register("money", "AVRO", "\"int\"");
    assert_eq!(topic.register(":.::.:money", "AVRO", "\"long\"")["error_code"], 42208);
    assert_eq!(topic.call("PUT /config/money", &json!({ "alias": "other" }))["error_code"], 42205);
    assert_eq!(topic.run("GET /subjects/money/versions/1")["id"], 1);
}

#[test]
fn interrupted_restore_is_read_only_and_is_completed_beside_equal_schemas() {
    let mut old = Topic::default();
    for (subject, text) in [("a", "\"int\""), ("b", "\"int\""), (":.eu:c", "\"long\"")] {
        old.register(subject, "AVRO", text);
    }
    for written in 1..5 {
        let mut new = Topic::default();
        new.register("a", "AVRO", "\"int\"");
        old.registry
            .records_missing_from(&new.registry)
            .into_iter()
            .take(written)
            .for_each(|it| new.append(it));
        assert_eq!(new.register("d", "AVRO", "\"null\"")["error_code"], 42205);
        old.registry.records_missing_from(&new.registry).into_iter().for_each(|it| new.append(it));
        assert_eq!(
            (new.registry.snapshot(), old.registry.conflict_with(&new.registry)),
            (old.registry.snapshot(), None)
        );
        assert_eq!(new.register("d", "AVRO", "\"null\"")["id"], 2);
    }
}
