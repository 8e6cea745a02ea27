//! Avro's validity and compatibility, by example.

use serde_json::{Value, json};

use super::{
    Topic,
    choices::{assert_verdict, refusal},
};

fn record(name: &str, fields: &[Value]) -> Value {
    json!({ "type": "record", "name": name, "fields": fields })
}

fn field(name: &str, of: &Value) -> Value {
    json!({ "name": name, "type": of })
}

fn with_default(of: &Value, default: &Value) -> Value {
    record("R", &[json!({ "name": "a", "type": of, "default": default })])
}

fn logical(base: &str, name: &str) -> Value {
    json!({ "type": base, "logicalType": name })
}

fn decimal(precision: u8, scale: u8) -> Value {
    json!({ "type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale })
}

#[track_caller]
fn assert_change(old: &Value, new: &Value, reason: &str) {
    assert_verdict("AVRO", &old.to_string(), &new.to_string(), reason);
}

/// A topic whose subject `s` has this text as version 1 and id 7, as an earlier release stored it.
fn stored(text: &str) -> Topic {
    let mut topic = Topic::default();
    topic.store("s", 1, 7, json!({ "schema": text }));
    topic
}

#[test]
fn value_must_keep_its_meaning() {
    let millis = || logical("long", "timestamp-millis");
    for (old, new, reason) in [
        (decimal(4, 2), decimal(5, 2), ""),
        (decimal(4, 2), decimal(5, 3), "not every decimal(4, 2) keeps its value"),
        (decimal(5, 2), decimal(4, 2), "read as decimal(4, 2)"),
        (decimal(4, 2), json!("bytes"), ""),
        (json!("bytes"), decimal(4, 2), "not every bytes"),
        (millis(), logical("long", "timestamp-micros"), "read as timestamp-micros"),
        (logical("int", "date"), millis(), "not every date"),
        (json!("int"), millis(), ""),
        (millis(), json!("long"), ""),
        (json!("string"), logical("string", "uuid"), "read as uuid"),
        (json!("string"), logical("string", "unheard-of"), ""),
        (json!("string"), json!("bytes"), ""),
        (json!("int"), json!("double"), ""),
        (json!("float"), json!("double"), ""),
        (json!("long"), json!(["double", "long"]), ""),
    ] {
        assert_change(&old, &new, reason);
    }
}

#[test]
fn promotion_that_loses_data_needs_the_lenient_policy() {
    for (old, new, reason) in [
        (json!("int"), json!("float"), "large numbers are rounded"),
        (json!("int"), json!(["float", "long"]), "large numbers are rounded"),
        (json!("long"), json!("float"), "large numbers are rounded"),
        (json!("long"), json!("double"), "compatibilityPolicy=LENIENT"),
        (json!("bytes"), json!(["null", "string"]), "may not be UTF-8"),
    ] {
        assert_change(&old, &new, reason);

        let mut topic = stored(&old.to_string());
        topic.call("PUT /config/s", &json!({ "compatibilityPolicy": "LENIENT" }));
        assert_eq!(topic.register("s", "AVRO", &new.to_string())["version"], 2, "{new}");
    }
}

#[test]
fn history_that_blocks_a_transitive_subject_is_named_with_its_remedy() {
    let mut topic = stored(r#""long""#);
    topic.store("s", 2, 8, json!({ "schema": r#""double""# }));
    topic.call("PUT /config/s", &json!({ "compatibility": "BACKWARD_TRANSITIVE" }));
    let nullable = r#"["null","double"]"#;

    let message = refusal(&topic.register("s", "AVRO", nullable)).unwrap();
    assert!(message.contains("set the level BACKWARD, or soft-delete version 1"), "{message}");

    topic.run("DELETE /subjects/s/versions/1");
    assert_eq!(topic.register("s", "AVRO", nullable)["version"], 3);
}

#[test]
fn sound_history_is_not_blamed() {
    let mut topic = stored(&record("R", &[]).to_string());
    let optional = with_default(&json!("int"), &json!(0));
    topic.store("s", 2, 8, json!({ "schema": optional.to_string() }));
    topic.call("PUT /config/s", &json!({ "compatibility": "BACKWARD_TRANSITIVE" }));

    let required = record("R", &[field("a", &json!("int"))]);
    let message = refusal(&topic.register("s", "AVRO", &required.to_string())).unwrap();
    assert!(message.contains("version 1") && !message.contains("soft-delete"), "{message}");
}

#[test]
fn union_branch_is_chosen_by_name() {
    let named = |name: &str, of: &str| record(name, &[field("x", &json!(of))]);
    let both = json!([named("b.R", "int"), named("a.R", "string")]);

    assert_change(&named("a.R", "string"), &both, "");
    assert_change(&named("a.R", "int"), &both, "at x, int cannot be read as string");
    assert_change(&named("c.R", "int"), &both, "at x, int cannot be read as string");
    assert_change(&named("Q", "int"), &both, "no branch for Q");
}

#[test]
fn aliases_must_not_compete_with_names() {
    let [a, b] = ["a", "b"].map(|name| json!({ "name": name, "type": "int", "default": 0 }));
    let renamed = json!({ "name": "b", "type": "int", "aliases": ["b", "a"] });
    let only_a = record("R", std::slice::from_ref(&a));
    let only_renamed = record("R", std::slice::from_ref(&renamed));

    assert_change(&only_a, &only_renamed, "");
    assert_change(&record("R", &[a.clone(), b]), &only_renamed, "match several fields");
    assert_change(&only_a, &record("R", &[a, renamed]), "also matches another field");
}

#[test]
fn long_ring_of_records_is_compared_to_its_end() {
    // The union defines the records side by side. Each refers to the one before it.
    let ring = |of: &str| {
        let first =
            record("R0", &[field("value", &json!(of)), field("top", &json!(["null", "T"]))]);
        let link = |index: usize| {
            let before = json!(["null", format!("R{}", index - 1)]);
            record(&format!("R{index}"), &[field("next", &before)])
        };
        let all: Value = std::iter::once(first).chain((1..300).map(link)).collect();
        record("T", &[field("any", &all)])
    };

    assert_change(&ring("int"), &ring("long"), "");
    assert_change(&ring("long"), &ring("int"), "at any.value, long cannot be read as int");
}

#[test]
fn flawed_schema_is_refused_unless_it_is_stored() {
    let letters = json!({ "type": "enum", "name": "E", "symbols": ["A"] });
    let pair = json!({ "type": "fixed", "name": "F", "size": 2 });
    let inner = record("I", &[field("e", &letters)]);

    for (schema, reason) in [
        (with_default(&letters, &json!("B")), "the default of a does not fit"),
        (with_default(&inner, &json!({ "e": "B" })), "the default of a does not fit"),
        (with_default(&pair, &json!("abc")), "the default of a does not fit"),
        (with_default(&json!("bytes"), &json!("€")), "the default of a does not fit"),
        (record("int", &[]), "the name of a primitive type"),
    ] {
        let text = schema.to_string();
        let refused = Topic::default().register("s", "AVRO", &text);
        assert_eq!(refused["error_code"], 42201, "{text}");
        assert!(refused.to_string().contains(reason), "{refused}");

        let mut topic = stored(&text);
        assert_eq!(topic.call("POST /subjects/s", &json!({ "schema": text }))["id"], 7, "{text}");
        assert_eq!(topic.register("s", "AVRO", &text)["id"], 7, "{text}");
    }

    for schema in [with_default(&letters, &json!("A")), with_default(&pair, &json!("ÿ\0"))] {
        assert_eq!(Topic::default().register("s", "AVRO", &schema.to_string())["id"], 1);
    }
}

#[test]
fn unusable_default_of_a_stored_reader_does_not_count() {
    let letters = |symbols: &[&str], default: &str| json!({ "type": "enum", "name": "E", "symbols": symbols, "default": default });
    for (old, new, reason) in [
        (with_default(&json!("string"), &Value::Null), record("R", &[]), "default does not fit"),
        (letters(&["A"], "X"), letters(&["A", "B"], "A"), "nor a valid default"),
    ] {
        let mut topic = stored(&old.to_string());
        topic.call("PUT /config/s", &json!({ "compatibility": "FORWARD" }));
        let message = refusal(&topic.register("s", "AVRO", &new.to_string())).unwrap();
        assert!(message.contains(reason), "{message}");
    }
}

#[test]
fn references_must_agree_on_a_type_that_they_both_define() {
    let zone = |of: &str| record("Zone", &[field("code", &json!(of))]);
    let parcel = record("Parcel", &[field("from", &json!("Sender")), field("to", &json!("Zone"))]);
    let references =
        ["Sender", "Zone"].map(|name| json!({ "name": name, "subject": name, "version": 1 }));

    for (of, error_code) in [("string", Value::Null), ("long", json!(42201))] {
        let mut topic = Topic::default();
        let sender = record("Sender", &[field("zone", &zone("string"))]);
        topic.register("Sender", "AVRO", &sender.to_string());
        topic.register("Zone", "AVRO", &zone(of).to_string());

        let body = json!({ "schema": parcel.to_string(), "references": references });
        let response = topic.call("POST /subjects/s/versions", &body);
        assert_eq!(response["error_code"], error_code, "{response}");
    }
}

#[test]
fn comments_are_dropped_outside_strings() {
    let register = |text: &str| Topic::default().register("s", "AVRO", text);
    let text = r#"// A licence, with a ".
        { "type": /* é */ "fixed", "name": "F", "doc": "\" /* a */ // b \\", /**/ "size": 1 } //"#;

    assert_eq!(
        register(text)["schema"],
        r#"{"type":"fixed","name":"F","doc":"\" /* a */ // b \\","size":1}"#
    );
    for invalid in [r#""int" /*/"#, r#""int" /"#, r#"/**/ "int"#, "// nothing"] {
        assert_eq!(register(invalid)["error_code"], 42201, "{invalid}");
    }
}
