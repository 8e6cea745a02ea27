//! Each language's stored text, compatibility and limits.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use proptest::prelude::*;
use serde_json::json;

use super::Topic;

const PROTO: &str = r#"syntax = "proto3"; package shop; import "confluent/meta.proto";
    extend google.protobuf.MessageOptions { repeated sint32 levels = 5000; }
    message Order { option (shop.levels) = -3; reserved 9 to max, "old";
        map<string, Line> by_name = 2; optional double total = 1 [json_name = "sum"];
        oneof payer { string card = 3 [(confluent.field_meta) = { params: [{ key: "a", value: "\n\"" }] }]; }
        message Line { State state = 1; } enum State { NEW = 0; GONE = -1; } }
    service Orders { rpc Watch (Order) returns (stream Order) { option deprecated = true; } }"#;

#[test]
fn incompatibility_names_the_field_and_the_reason() {
    let avro = |fields: &str| {
        format!(
            r#"{{"type":"record","name":"R","fields":[{{"name":"next","type":["null","R"]}}{fields}]}}"#
        )
    };
    let proto = |fields: &str| format!("syntax = 'proto3'; message M {{ {fields} }}");
    let object = |more: &str| format!(r##"{{"properties":{{"next":{{"$ref":"#"}}{more}}}}}"##);
    for (kind, old, new, problem) in [
        ("AVRO", avro(""), avro(r#",{"name":"a","type":"int","default":1}"#), ""),
        (
            "AVRO",
            avro(""),
            avro(r#",{"name":"a","type":["null","int"]}"#),
            "at a, the writer lacks the field",
        ),
        (
            "AVRO",
            avro(r#",{"name":"a","type":"long"}"#),
            avro(r#",{"name":"b","aliases":["a"],"type":"int"}"#),
            "at b, long cannot be read as int",
        ),
        ("PROTOBUF", proto("int32 a = 1;"), proto("int64 b = 1; M m = 2;"), ""),
        (
            "PROTOBUF",
            proto("int32 a = 1;"),
            proto("sint32 a = 1;"),
            "at M.a, int32 cannot be read as sint32",
        ),
        (
            "PROTOBUF",
            proto("bool a = 1; bool b = 2;"),
            proto("oneof o { bool a = 1; bool b = 2; }"),
            "may set b beside",
        ),
        ("PROTOBUF", proto("message N {}"), proto(""), "lacks the message M.N"),
        (
            "JSON",
            object(r#","a":{"type":"integer"}"#),
            object(r#","a":{"type":["null","number"]}"#),
            "",
        ),
        (
            "JSON",
            object(""),
            object(r#","a":{"type":"string"}"#),
            "at a, only the reader names the property",
        ),
        (
            "JSON",
            object(r#","a":{"maxLength":5}"#),
            object(r#","a":{"maxLength":4}"#),
            "at a, the reader's maxLength is 4",
        ),
    ] {
        let mut topic = Topic::default();
        assert_eq!(topic.register("s", kind, &old)["id"], 1, "{old}");
        let response = topic.register("s", kind, &new);
        assert!(
            response.to_string().contains(problem) && (response["id"] == 2) == problem.is_empty(),
            "{new}: {response}"
        );
    }
}

#[test]
fn stored_text_is_that_of_java() {
    let stored = |kind, text| Topic::default().register("s", kind, text)["schema"].take();
    assert_eq!(
        stored("AVRO", r#"{"x": 1e7, "size": 2, "name": "a.F", "type": "fixed"}"#),
        r#"{"type":"fixed","name":"F","namespace":"a","size":2,"x":1.0E7}"#
    );
    assert_eq!(
        stored("JSON", r#"{"z": [2.50, 12e2, 0.00000012, 5e-2], "a": 0}"#),
        r#"{"z":[2.50,1.2E+3,1.2E-7,0.05],"a":0}"#
    );
}

#[test]
fn descriptor_and_text_are_one_schema() {
    let mut topic = Topic::default();
    let printed = topic.register("s", "PROTOBUF", PROTO);
    for form in [printed, topic.run("GET /schemas/ids/1?format=serialized")] {
        assert_eq!(
            topic.register("s", "PROTOBUF", form["schema"].as_str().unwrap())["id"],
            1,
            "{form}"
        );
    }
}

#[test]
fn large_deep_and_costly_schemas_are_refused() {
    let choice = |order: &dyn Fn(usize) -> usize| {
        json!({ "anyOf": Vec::from_iter((0..2000).map(|it| json!({ "const": order(it) }))) })
            .to_string()
    };
    let mut topic = Topic::default();
    assert_eq!(topic.register("s", "JSON", &choice(&|it| it))["id"], 1);
    for (kind, text) in [
        ("JSON", json!({ "title": "x".repeat(1 << 20) }).to_string()),
        ("JSON", choice(&|it| 1999 - it)),
        ("JSON", json!({ "$ref": "#" }).to_string()),
        ("AVRO", "[".repeat(5000) + &"]".repeat(5000)),
        ("PROTOBUF", "message M {".repeat(5000)),
        ("PROTOBUF", format!("option a = {}", "{a:".repeat(5000))),
    ] {
        assert_eq!(topic.register("s", kind, &text)["error_code"], 42209, "{text:.40}");
    }
}

proptest! {
    #[test]
    fn changed_proto_is_refused_or_can_be_read(at: prop::sample::Index, byte: u8) {
        let mut topic = Topic::default();
        topic.register("s", "PROTOBUF", PROTO);
        let serialized = topic.run("GET /schemas/ids/1?format=serialized");
        let mut descriptor = BASE64_STANDARD.decode(serialized["schema"].as_str().unwrap()).unwrap();
        let mut text = PROTO.as_bytes().to_vec();
        (*at.get_mut(&mut descriptor), *at.get_mut(&mut text)) = (byte, byte);
        for changed in [BASE64_STANDARD.encode(descriptor), String::from_utf8_lossy(&text).into_owned()] {
            if let Some(id) = topic.register("s", "PROTOBUF", &changed)["id"].as_i64() {
                assert!(topic.run(&format!("GET /schemas/ids/{id}?format=serialized"))["schema"].is_string());
            }
        }
    }
}

#[test]
fn spellings_that_read_a_record_differently_get_their_own_ids() {
    let entry = "message AEntry { option map_entry = true; optional int32 key = 1; optional int32 value = 2; }";
    for texts in [
        ["enum E { A = 1; B = 2; }", "enum E { B = 2; A = 1; }"],
        [
            "message M { map<int32, int32> a = 1; message N {} }",
            &format!("message M {{ repeated AEntry a = 1; {entry} message N {{}} }}"),
        ],
    ] {
        let mut topic = Topic::default();
        assert_eq!(
            texts.map(|it| topic.register("s", "PROTOBUF", it)["id"].take()),
            [1, 2],
            "{texts:?}"
        );
    }
}

#[test]
fn long_keyword_counts_for_each_branch_that_is_compared_with_it() {
    let mut topic = Topic::default();
    topic.register("s", "JSON", &json!({ "pattern": "a".repeat(500_000) }).to_string());
    let branches = json!({ "anyOf": vec![json!({ "pattern": "b" }); 1000] });
    assert_eq!(topic.register("s", "JSON", &branches.to_string())["error_code"], 42209);
}
