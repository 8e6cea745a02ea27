//! Protobuf's forms: text, normal form and descriptor. Nothing is lost between them, and what protoc refuses is refused.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use proptest::{collection::vec, prelude::any, sample::Index, test_runner::TestRunner};
use protox::prost::encoding::encode_varint;
use serde_json::{Value, json};

use super::{Topic, protobuf_oracle::compiled};
use crate::{fuzz_protobuf, limits::Budget, printed_protobuf, protobuf::Protobuf};

/// Uses most of the language.
const RICH: &str = include_str!("../../../fuzz/seeds/proto_files/proto2");

/// The body of a map entry that is spelled out.
const ENTRY: &str = "option map_entry = true; optional int32 key = 1; optional int32 value = 2;";

/// Declares the options `(bounds)`, `(owner)` and `(any)`, and has a field with `options`.
fn with_options(options: &str) -> String {
    format!(
        "package shop; import 'google/protobuf/descriptor.proto';
        import 'google/protobuf/wrappers.proto'; import 'google/protobuf/any.proto';
        message Line {{ optional double amount = 1 [{options}]; }}
        message Bounds {{ optional int32 low = 1; optional int32 high = 2; map<string, int32> by = 3; }}
        extend google.protobuf.FieldOptions {{ optional Bounds bounds = 51000; }}
        extend google.protobuf.FieldOptions {{
            optional google.protobuf.StringValue owner = 51001; optional google.protobuf.Any any = 51002; }}"
    )
}

fn descriptor(text: &str) -> String {
    BASE64_STANDARD.encode(compiled(text).encode_to_vec())
}

fn delimited(number: u64, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_varint(number << 3 | 2, &mut out);
    encode_varint(bytes.len() as u64, &mut out);
    [&out, bytes].concat()
}

fn register(source: &str) -> Value {
    Topic::default().register("s", "PROTOBUF", source)
}

fn stored(source: &str, normalizes: bool) -> String {
    let body = json!({ "schemaType": "PROTOBUF", "schema": source });
    let line = format!("POST /subjects/s/versions?normalize={normalizes}");
    let response = Topic::default().call(&line, &body);
    response["schema"].as_str().unwrap_or_else(|| panic!("{source}: {response}")).to_owned()
}

/// Whether a lookup of `offered` finds the version with the text `known`.
fn is_found(known: &str, offered: &str) -> bool {
    let mut topic = Topic::default();
    assert_eq!(topic.register("s", "PROTOBUF", known)["id"], 1, "{known}");
    let response =
        topic.call("POST /subjects/s", &json!({ "schemaType": "PROTOBUF", "schema": offered }));
    assert!(response["id"] == 1 || response["error_code"] == 40403, "{offered}: {response}");
    response["id"] == 1
}

#[track_caller]
fn assert_refused(source: &str, reason: &str) {
    let response = register(source);
    assert!(
        response["error_code"] == 42201 && response["message"].as_str().unwrap().contains(reason),
        "{source}: {response}, but expected {reason:?}"
    );
}

#[test]
fn spellings_of_options_and_defaults_are_one_schema() {
    for spellings in [
        &[
            "(shop.bounds) = { low: 1, high: 99 }",
            "(bounds).high = 0x63, (.shop.bounds).low = 1",
            "(bounds) = { high: 0143 low: 1 }, json_name = 'amount'",
        ][..],
        &["default = 0", "default = 0.0", "default = 0e3"],
        &["(owner) = { value: 'a' 'b' }", "(owner).value = \"\\141b\""],
        &["(owner) = {}", "(owner) = { value: '' }"],
        &[
            "(bounds) = { by: [{ key: 'a', value: 1 }, { key: 'b', value: 2 }] }",
            "(bounds) = { by { key: 'b' value: 2 } by { key: 'a' value: 1 } }",
        ],
        &[
            "(any) = { type_url: 'x.y/shop.Bounds', value: '\\010\\001' }",
            "(any) = { [x.y/shop.Bounds] { low: 1 } }",
        ],
    ] {
        let own_descriptor = descriptor(&with_options(spellings[0]));
        for spelling in spellings {
            assert!(is_found(&with_options(spelling), &own_descriptor), "{spelling}");
        }
    }
}

#[test]
fn schemas_that_differ_in_one_part_are_two() {
    let sources = [
        "(owner) = { value: 'billing' }",
        "(owner) = { value: 'fraud' }",
        "(bounds) = { low: 0 }",
        "(bounds) = {}",
        "default = 1",
        "json_name = 'sum'",
    ]
    .map(with_options);

    for form in [sources.clone(), sources.map(|text| descriptor(&text))] {
        let mut topic = Topic::default();
        topic.call("PUT /config", &json!({ "compatibility": "NONE" }));
        let ids = form.map(|source| topic.register("s", "PROTOBUF", &source)["id"].take());
        assert_eq!(ids, [1, 2, 3, 4, 5, 6]);
    }
}

#[test]
fn stored_text_keeps_groups_weak_imports_and_the_options_of_ranges() {
    let text = stored(RICH, false);
    for part in [
        "import weak \"google/protobuf/empty.proto\";",
        "extensions 100 to 199, 300 [verification = UNVERIFIED];",
        "  repeated group Item = 7 [deprecated = true] {\n    required string name = 1;\n  }\n",
    ] {
        assert!(text.contains(part), "{text} lacks {part}");
    }
    assert_eq!(stored(&text, false), text);
    fuzz_protobuf(RICH.as_bytes());
}

#[test]
fn only_text_that_would_be_stored_whole_is_printed_for_a_difference() {
    assert_eq!(printed_protobuf(RICH), stored(RICH, false));
    for other in ["", "message M {", "package a; package b;", r#"{"type": "int"}"#] {
        assert_eq!(printed_protobuf(other), other);
    }
}

#[test]
fn normal_form_keeps_the_map_entries_that_a_messages_index_counts() {
    let event =
        |members: &str| descriptor(&format!("syntax = 'proto3'; message E {{ {members} }}"));

    let text = stored(&event("map<string, string> tags = 1; message Paid {}"), true);
    assert!(text.contains("repeated .E.TagsEntry tags = 1;"), "{text}");
    assert!(text.find("message TagsEntry").unwrap() < text.find("message Paid").unwrap(), "{text}");

    let text = stored(&event("message Paid {} map<string, string> tags = 1;"), true);
    assert!(text.contains("map<string, string> tags = 1;") && !text.contains("Entry"), "{text}");
}

#[test]
fn implied_names_are_those_of_protoc() {
    let text = "syntax = 'proto3'; message Doc { string _id = 1; optional string id = 2;
        optional string _rev = 3; map<string, string> tags = 4; }";
    let mut topic = Topic::default();
    topic.register("s", "PROTOBUF", text);

    let served = topic.run("GET /schemas/ids/1?format=serialized");
    let bytes = BASE64_STANDARD.decode(served["schema"].as_str().unwrap()).unwrap();
    for name in ["X_id", "X_rev", "TagsEntry"] {
        let named = delimited(1, name.as_bytes());
        assert!(bytes.windows(named.len()).any(|window| window == named), "{name}");
    }
}

#[test]
fn text_that_protoc_refuses_is_refused_with_the_reason() {
    for (body, reason) in [
        ("enum E { A = 1; }", "first value of an enum must be 0"),
        ("enum E { A = 0; A = 1; }", "A is defined twice"),
        ("enum E { A = 0; } enum F { A = 0; }", "A is defined twice"),
        ("enum E { A = 0; B = 0; }", "allow_alias"),
        ("enum E { A = 0; reserved 0 to 2; }", "is reserved"),
        ("message M { int32 a = 19000; }", "at M.a, the number 19000"),
        ("message M { int32 a = 1; int32 b = 1; }", "two fields have the number 1"),
        ("message M { int32 a_b = 1; int32 aB = 2; }", "the same JSON name"),
        ("message M { reserved 1 to 5, 5; }", "overlaps"),
        ("message M { oneof o {} }", "has no field"),
        ("message M { oneof o { map<int32, M> m = 1; } }", "cannot have a map"),
        ("message M { map<int32, M> m = 1; message MEntry {} }", "MEntry is defined twice"),
        ("message M { int32 a = 1 [default = 1]; }", "no explicit defaults"),
        ("message M { int32 a = 1 [packed = true]; }", "can be packed"),
        ("message M { optional group G = 1 {} }", "no groups"),
        ("message M { extensions 5; }", "no ranges for extensions"),
        ("message M { google.protobuf.FileOptions a = 1; }", "does not import"),
        ("enum E { A = 0; } service S { rpc R (E) returns (E); }", "not a message"),
        ("option nope = 1;", "the option nope in the file is not defined"),
        ("option deprecated = 'yes';", "does not fit its type"),
        ("option go_package = 'a'; option go_package = 'b';", "is set twice"),
        ("option features.field_presence = IMPLICIT;", "is not defined"),
        ("package a; package b;", "one of its two packages"),
    ] {
        assert_refused(&format!("syntax = 'proto3'; {body}"), reason);
    }

    for (text, reason) in [
        ("message M { int32 a = 1; }", "needs a label"),
        ("message M { optional uint32 a = 1 [default = -1]; }", "the default does not fit"),
        ("message M {} extend M { optional M m = 1; }", "has no range for the extension"),
        ("// nothing", "it is empty"),
        ("edition = '2023'; message M {}", "the edition 2023"),
        (&with_options("(bounds).low = 2147483648"), "does not fit its type"),
    ] {
        assert_refused(text, reason);
    }
}

#[test]
fn normal_form_of_a_file_without_definitions_keeps_its_syntax() {
    for text in ["syntax = 'proto2';", &format!("message Unused {{ {ENTRY} }}")] {
        assert_eq!(stored(text, true), "syntax = \"proto2\";\n");
        fuzz_protobuf(text.as_bytes());
    }
}

#[test]
fn served_descriptor_is_the_schema_of_its_text() {
    let extend = |rest: &str| {
        format!(
            "import 'google/protobuf/descriptor.proto'; extend google.protobuf.FileOptions {rest}"
        )
    };
    for text in [
        "message TagsEntry {} message M { map<int32, M> tags = 1; repeated TagsEntry other = 2; }",
        "message TagsEntry { extensions 5; }
        message M { map<int32, TagsEntry> tags = 1; extend TagsEntry { optional M m = 5; } }",
        "syntax = 'proto3'; message option {} message M { map<int32, option> m = 1; }",
        "enum group { A = 0; } message M { map<int32, group> m = 1; }",
        "message M { optional group Ab = 1 {} message AB {} }",
        "message M { optional float a = 1 [default = 7.0385307e-26]; }",
        // `confluent.file_meta` has this number too.
        &extend("{ optional string own = 1088; } option (own) = 'abc';"),
        &extend("{ optional E own = 5000; } enum E { _ = 0; } option (own) = 0;"),
    ] {
        let served = Protobuf::parse(text, &[], &Budget::default()).unwrap();
        assert!(is_found(text, &served.serialize(&Budget::default()).unwrap()), "{text}");
        fuzz_protobuf(text.as_bytes());
    }
}

#[test]
fn normal_form_sorts_options_unless_that_changes_their_values() {
    for (options, first, second) in [
        ("(owner).value = 'a', (bounds).low = 1", "(bounds)", "(owner)"),
        ("(bounds).low = 1, (bounds).high = 2", "high = 2", "low = 1"),
        ("(bounds).low = 1, (bounds) = { low: 2 }", "low = 1", "low: 2"),
        ("(shop.bounds).low = 1, (bounds).low = 2", "low = 1", "low = 2"),
    ] {
        let text = stored(&with_options(options), true);
        assert!(text.find(first).unwrap() < text.find(second).unwrap(), "{text}");
        fuzz_protobuf(with_options(options).as_bytes());
    }
}

#[test]
fn text_without_an_equal_descriptor_or_normal_form_is_refused() {
    for (text, reason) in [
        ("extend google.protobuf.FileOptions {}", "by no field"),
        ("option java_package = [];", "is not repeated"),
        ("message M { optional int32 a = 1 [packed = 1]; }", "true or false"),
        ("message M { optional int32 a = 1 [packed = [true]]; }", "true or false"),
        ("message M { option map_entry = True; }", "true or false"),
        (
            "message M { option message_set_wire_format = true; extensions 4 to 2147483647; }",
            "not a valid range",
        ),
        (
            "message M { message AEntry {} message X { ENTRY } repeated X a = 1; }",
            "AEntry is defined twice",
        ),
        ("message M { repeated group G = 1 { ENTRY } }", "cannot be a map entry"),
        (
            "message M { extensions 5; message X { ENTRY } extend M { repeated X a = 5; } }",
            "cannot be a map",
        ),
        ("message X { ENTRY } service S { rpc R (X) returns (X); }", "not a message"),
        ("message X { ENTRY extensions 5; }", "must have only the fields"),
    ] {
        assert_refused(&text.replace("ENTRY", ENTRY), reason);
    }

    let long_entry = format!("message M {{ map<int32, M> {} = 1; }}", "a".repeat(508));
    assert_eq!(register(&long_entry)["error_code"], 42209);
}

#[test]
fn stored_option_with_a_refused_spelling_keeps_its_value_and_id() {
    let text = "option deprecated = 1; option java_package = ['a'];";
    let mut topic = Topic::default();
    topic.store("s", 1, 7, json!({ "schemaType": "PROTOBUF", "schema": text }));

    let served = topic.run("GET /schemas/ids/7?format=serialized");
    let plain = "option deprecated = true; option java_package = 'a';";
    for source in [text, plain, served["schema"].as_str().unwrap()] {
        assert_eq!(topic.register("s", "PROTOBUF", source)["id"], 7, "{source}");
    }
}

#[test]
fn descriptor_with_a_part_that_text_lacks_is_refused() {
    let message = |more: &[u8]| delimited(4, &[&delimited(1, b"M"), more].concat());
    for (bytes, reason) in [
        (delimited(99, b"x"), "the unknown field 99 of its FileDescriptorProto"),
        (message(&delimited(77, b"")), "the unknown field 77 of its DescriptorProto"),
        (
            message(&delimited(7, &delimited(5000, b"x"))),
            "number 5000 of google.protobuf.MessageOptions",
        ),
        ([delimited(12, b"editions"), b"\x70\xe8\x07".to_vec()].concat(), "the edition 2023"),
    ] {
        assert_refused(&BASE64_STANDARD.encode(bytes), reason);
    }
}

#[test]
fn invalid_text_of_an_older_release_is_still_found_and_served() {
    let text = "syntax = \"proto3\";\n\noption nope = 1;\n\nmessage M {\n  int32 a = 19000;\n}\n\
        enum E {\n  A = 1;\n  A = 1;\n}\n";
    let mut topic = Topic::default();
    topic.store("s", 1, 7, json!({ "schemaType": "PROTOBUF", "schema": text }));

    let respelled = text.replace('\n', " ").replace("proto3\";", "proto3\"; // a\n");
    assert_eq!(topic.register("s", "PROTOBUF", &respelled)["id"], 7);
    assert!(topic.run("GET /schemas/ids/7?format=serialized")["schema"].is_string());
}

#[test]
fn former_text_lacks_what_an_older_release_dropped() {
    let former = |source: &str, normalizes| {
        let budget = &Budget::default();
        Protobuf::parse(source, &[], budget).unwrap().former_text(normalizes, budget).unwrap()
    };

    let text = former(&descriptor(&with_options("(owner) = { value: 'billing' }")), false);
    assert!(text.contains("(shop.owner) = {") && !text.contains("billing"), "{text}");

    let event = descriptor("syntax = 'proto3'; message E { map<int32, E> m = 1; message N {} }");
    assert_eq!(
        former(&event, true),
        "syntax = \"proto3\";\n\nmessage E {\n  map<int32, .E> m = 1;\n\n  message N {}\n}\n"
    );
    assert_eq!(
        former(
            "import weak 'google/protobuf/any.proto'; message M { extensions 5 [a = 1]; }",
            false
        ),
        "\nimport \"google/protobuf/any.proto\";\n\nmessage M {\n  extensions 5;\n}\n"
    );
}

#[test]
fn version_that_lost_a_part_is_looked_up_but_registered_anew() {
    let mut topic = Topic::default();
    let lossy = "message M {\n  extensions 5;\n}\n";
    topic.store("s", 1, 7, json!({ "schemaType": "PROTOBUF", "schema": format!("\n{lossy}") }));

    let whole = "message M { extensions 5 [verification = UNVERIFIED]; }";
    let body = json!({ "schemaType": "PROTOBUF", "schema": whole });
    assert_eq!(topic.call("POST /subjects/s", &body)["id"], 7);
    assert_eq!(topic.register("s", "PROTOBUF", whole)["id"], 8);

    // This one cannot be stored whole, and the old id is that of another schema.
    let mut unknown = compiled(lossy).encode_to_vec();
    unknown.extend(delimited(99, b"x"));
    let body = json!({ "schemaType": "PROTOBUF", "schema": BASE64_STANDARD.encode(unknown) });
    assert_eq!(topic.call("POST /subjects/s", &body)["id"], 7);
    assert_eq!(topic.call("POST /subjects/s/versions", &body)["error_code"], 42201);
}

#[test]
fn damaged_source_is_refused_or_keeps_its_meaning_in_each_form() {
    let served =
        Protobuf::parse(RICH, &[], &Budget::default()).unwrap().serialize(&Budget::default());
    let sources = [RICH.as_bytes().to_vec(), BASE64_STANDARD.decode(served.unwrap()).unwrap()];

    let result = TestRunner::deterministic().run(&vec(any::<(Index, u8)>(), 1..3), |damage| {
        for mut bytes in sources.clone() {
            damage.iter().for_each(|(place, byte)| *place.get_mut(&mut bytes) = *byte);
            fuzz_protobuf(&bytes);
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
fn option_keeps_the_map_of_a_built_in_type() {
    let text = "import 'google/protobuf/descriptor.proto'; import 'google/protobuf/struct.proto';
        extend google.protobuf.FileOptions { optional google.protobuf.Struct labels = 51000; }";
    let with_labels = |first: &str, second: &str| {
        let entry = |key: &str| format!("fields {{ key: '{key}' value {{ bool_value: true }} }}");
        format!("{text} option (labels) = {{ {} {} }};", entry(first), entry(second))
    };

    assert!(is_found(&with_labels("a", "b"), &with_labels("b", "a")));
    assert!(!is_found(&with_labels("a", "b"), &with_labels("a", "c")));
}

#[test]
fn feature_support_is_kept_in_each_form() {
    let text = "import 'google/protobuf/descriptor.proto';
        extend google.protobuf.FeatureSet { optional Features own = 1002; }
        message Features {
          optional Level level = 1 [feature_support = { edition_introduced: EDITION_2024 }]; }
        enum Level { LOW = 0 [feature_support.edition_removed = EDITION_2023]; }";
    let mut topic = Topic::default();
    assert_eq!(topic.register("s", "PROTOBUF", text)["id"], 1);
    fuzz_protobuf(text.as_bytes());

    // The libraries lack the option, so its bytes are spelled out: the editions are 1001 and 1000.
    let served = topic.run("GET /schemas/ids/1?format=serialized");
    let served = served["schema"].as_str().unwrap();
    let bytes = BASE64_STANDARD.decode(served).unwrap();
    for option in [delimited(22, &[0x08, 0xe9, 0x07]), delimited(4, &[0x20, 0xe8, 0x07])] {
        assert!(bytes.windows(option.len()).any(|window| window == option), "{option:?}");
    }

    // Ottla 0.3.0 dropped the option from a descriptor.
    let budget = &Budget::default();
    let former = Protobuf::parse(served, &[], budget).unwrap().former_text(false, budget).unwrap();
    assert!(stored(served, false).contains("edition_introduced: EDITION_2024"));
    assert!(!former.contains("feature_support"), "{former}");
}

#[test]
fn groups_and_all_built_in_types_can_be_registered() {
    let with_group = "message M { optional group G = 1 {} }";

    for text in [
        with_group,
        &descriptor(with_group),
        &with_options("(any) = { [x.y/shop.Bounds] { low: 1 } }"),
        "import 'google/protobuf/compiler/plugin.proto';",
        "import 'google/protobuf/type.proto';
        message M { optional google.protobuf.Field.Kind kind = 1; }",
    ] {
        assert_eq!(register(text)["id"], 1, "{text}");
    }
}
