//! The limits on the work of a request.

use serde_json::{Value, json};

use super::Topic;
use crate::{Code, Request, Work, limits::SCHEMA_BYTES_MAX};

fn table(columns: i32) -> Value {
    let column = |at| json!({ "name": format!("c{at}"), "type": ["null", "int"], "default": null });
    let fields: Vec<_> = (0..columns).map(column).collect();
    json!({ "type": "record", "name": "Row", "fields": fields })
}

/// A transitive subject whose versions each have one more column, in a text that the registry would not print.
fn tables(columns: std::ops::Range<i32>) -> Topic {
    let mut topic = Topic::default();
    for (number, columns) in (1..).zip(columns) {
        topic.store("s", number, number, json!({ "schema": format!("{:#}", table(columns)) }));
    }
    topic.call("PUT /config", &json!({ "compatibility": "FULL_TRANSITIVE" }));
    topic
}

fn decide(topic: &Topic, target: &str, columns: i32, work: &Work) -> Result<Value, Code> {
    let body = json!({ "schema": table(columns).to_string() }).to_string();
    let request = Request::new("POST", target, body.into());
    match topic.registry.decide_within(&request, &|_, _| true, work) {
        Ok(decision) => Ok(decision.response.parse().unwrap()),
        Err(error) => Err(error.code),
    }
}

#[test]
fn long_history_of_a_wide_table_evolves_and_is_compared_once() {
    let topic = tables(1000..1045);
    let register = |work: &Work| {
        decide(&topic, "/subjects/s/versions", 1045, work).map(|mut it| it["version"].take())
    };

    let brief = Work::brief();
    assert_eq!(register(&brief), Err(Code::TooLarge));
    assert!(brief.is_exhausted());

    assert_eq!(register(&Work::default()), Ok(json!(46)));
    assert_eq!(register(&Work::brief()), Ok(json!(46)));
}

#[test]
fn passed_check_does_not_count_for_another_level() {
    let mut topic = Topic::default();
    topic.register("s", "AVRO", r#""int""#);
    for (level, expected) in [("BACKWARD", true), ("FULL", false), ("BACKWARD", true)] {
        topic.call("PUT /config", &json!({ "compatibility": level }));
        let body = json!({ "schema": r#""long""# });
        let response = topic.call("POST /compatibility/subjects/s/versions", &body);
        assert_eq!(response["is_compatible"], expected, "{level}");
    }
}

#[test]
fn cancelled_or_exhausted_search_is_an_error_and_not_an_answer() {
    let topic = tables(1..260);
    let cancelled = Work::default();
    cancelled.cancel();

    assert_eq!(decide(&topic, "/subjects/s", 1, &cancelled), Err(Code::Timeout));
    assert_eq!(decide(&topic, "/subjects/s", 1, &Work::brief()), Err(Code::TooLarge));
    assert_eq!(decide(&topic, "/subjects/s", 1, &Work::default()).unwrap()["version"], 1);
    assert_eq!(decide(&topic, "/subjects/s", 260, &Work::brief()), Err(Code::SchemaNotFound));
}

#[test]
fn refusal_names_the_printed_text_if_only_that_is_too_large() {
    // Printing escapes each apostrophe.
    let text = format!("option go_package = \"{}\";", "'".repeat(SCHEMA_BYTES_MAX / 2));
    let refused = Topic::default().register("s", "PROTOBUF", &text);
    let message = refused["message"].as_str().unwrap();

    assert_eq!(refused["error_code"], 42209);
    assert!(message.contains("prints and stores it"), "{message}");
    assert!(message.ends_with(&format!("limit of {SCHEMA_BYTES_MAX}")), "{message}");
}

#[test]
fn version_too_large_to_compare_fails_lookups_but_not_registrations() {
    let mut topic = Topic::default();
    topic.store("s", 1, 1, json!({ "schema": " ".repeat(SCHEMA_BYTES_MAX) + r#""int""# }));
    topic.call("PUT /config", &json!({ "compatibility": "NONE" }));

    assert_eq!(
        topic.call("POST /subjects/s", &json!({ "schema": r#""int""# }))["error_code"],
        42209
    );
    assert_eq!(topic.register("s", "AVRO", r#""long""#)["version"], 2);
}
