//! An id, and the name of a reference, have one meaning.

use serde_json::{Value, json};

use super::{Topic, fixed};
use crate::record::Key;

#[test]
fn id_keeps_its_first_schema_through_deletion_and_compaction() {
    let mut topic = Topic::default();
    topic.store("payments", 1, 1, json!({ "schema": r#""int""# }));
    topic.store("audit", 1, 1, json!({ "schema": r#""string""# }));
    topic.store("respelt", 1, 1, json!({ "schema": r#"{"type": "int"}"# }));

    assert_eq!(topic.run("GET /schemas/ids/1/schema"), "int");
    assert_eq!(topic.run("GET /subjects"), json!(["payments", "respelt"]));
    assert_eq!(Vec::from_iter(topic.registry.id_conflicts()), ["id 1 in version 1 of audit"]);

    // These deletions write the first schema's records again, after the conflicting one.
    topic.run("DELETE /subjects/payments/versions/1");
    topic.run("DELETE /subjects/respelt/versions/1");
    topic.registry = topic.compacted();
    assert_eq!(topic.run("GET /schemas/ids/1/schema"), "int");
    assert_eq!(topic.registry.id_conflict_count(), 0);
}

#[test]
fn later_record_of_the_same_version_does_not_change_its_id() {
    let mut topic = Topic::default();
    topic.store("s", 1, 1, json!({ "schema": r#""int""# }));
    topic.store("s", 1, 1, json!({ "schema": r#""string""# }));

    assert_eq!(topic.register("other", "AVRO", r#""string""#)["id"], 2);
    assert_eq!(topic.run("GET /subjects/s/versions/1/schema"), "int");
}

#[test]
fn reader_that_sees_a_deletion_late_ends_like_the_others() {
    let mut topic = Topic::default();
    topic.store("old", 1, 1, json!({ "schema": r#""int""# }));
    topic.store("new", 1, 1, json!({ "schema": r#""string""# }));
    topic.append((Key::Schema("old".to_owned(), 1).to_bytes(), None));

    assert_eq!(topic.run("GET /schemas/ids/1/schema"), "string");
    assert_eq!(topic.registry.snapshot(), topic.compacted().snapshot());
}

#[test]
fn name_with_two_meanings_is_refused_unless_it_is_stored() {
    let mut topic = Topic::default();
    topic.call("PUT /config", &json!({ "compatibility": "NONE" }));
    for (subject, size) in [("f", 1), ("f", 2), ("copy", 1)] {
        topic.register(subject, "AVRO", &fixed(size));
    }
    let refer = |name: &str, subject: &str, version: i32| json!({ "name": name, "subject": subject, "version": version });
    let inner = r#"{"type":"record","name":"In","fields":[{"name":"f","type":"n.F"}]}"#;
    let body = json!({ "schema": inner, "references": [refer("n.F", "f", 1)] });
    topic.call("POST /subjects/in/versions", &body);

    let outer =
        |references: Value| json!({ "schema": r#"["In","n.F"]"#, "references": references });
    let (indirect, raised) = (refer("In", "in", 1), refer("n.F", "f", 2));
    for references in [json!([indirect, raised]), json!([raised, indirect])] {
        let response = topic.call("POST /subjects/out/versions", &outer(references));
        assert!(response["message"].as_str().unwrap().contains("n.F means both"), "{response}");
    }

    let same_text = outer(json!([indirect, refer("n.F", "copy", 1)]));
    assert_eq!(topic.call("POST /subjects/out/versions", &same_text)["version"], 1);

    let ambiguous = outer(json!([indirect, raised]));
    topic.store("old", 1, 50, ambiguous.clone());
    assert_eq!(topic.call("POST /subjects/old/versions", &ambiguous)["id"], 50);
}

#[test]
fn stored_text_that_no_longer_parses_is_found() {
    let mut topic = Topic::default();
    let body = json!({ "schema": r#"{"type": "unknown"}"# });
    topic.store("s", 1, 9, body.clone());

    assert_eq!(topic.call("POST /subjects/s", &body)["id"], 9);
    assert_eq!(topic.call("POST /subjects/s/versions", &body)["id"], 9);
    assert_eq!(topic.call("POST /subjects/other/versions", &body)["error_code"], 42201);
}
