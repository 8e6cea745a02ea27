//! Tests of the JSON form, of message indexes and of imports. prost-reflect's mapping is the oracle.

mod limits;

use base64::{Engine, prelude::BASE64_STANDARD};
use proptest::{collection::vec, prelude::*};
use prost_reflect::{DynamicMessage, prost::Message, prost_types::FileDescriptorProto};
use serde_json::{Value, json};
use std::sync::LazyLock;

use super::{fields::Field, *};

const ALL_TYPES: &str = r#"
    syntax = "proto3"; package shop;
    import "google/protobuf/any.proto"; import "google/protobuf/duration.proto";
    import "google/protobuf/field_mask.proto"; import "google/protobuf/struct.proto";
    import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
    message All {
      int32 item_count = 1; int64 long = 2; uint32 u32 = 3; uint64 u64 = 4; sint32 s32 = 5;
      sint64 s64 = 6; fixed32 f32 = 7; fixed64 f64 = 8; sfixed32 sf32 = 9; sfixed64 sf64 = 10;
      float single = 11; double wide = 12; bool flag = 13; string text = 14; bytes blob = 15;
      State state = 16; optional int32 maybe = 17; All child = 18; repeated sint32 numbers = 19;
      repeated All children = 20; map<string, All> by_name = 21; map<sint64, bool> by_id = 22;
      oneof choice { string left = 23; All right = 24; }
      google.protobuf.Any any = 25; google.protobuf.Timestamp at = 26;
      google.protobuf.Duration took = 27; google.protobuf.FieldMask mask = 28;
      google.protobuf.Value free = 29; google.protobuf.DoubleValue wrapped = 30;
      repeated int32 loose = 31 [packed = false];
      enum State { NEW = 0; PAID = 1; }
    }"#;

static ALL: LazyLock<ProtobufSchema> = LazyLock::new(|| compile(ALL_TYPES, &[]).unwrap());

fn compile(text: &str, references: &[(&str, &str)]) -> Result<ProtobufSchema, String> {
    let references = references.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
    ProtobufSchema::compile(&Source { text: text.to_owned(), references })
}

fn proto3(body: &str) -> String {
    format!("syntax = 'proto3'; {body}")
}

fn descriptor(text: &str) -> FileDescriptorProto {
    protox::file::File::from_source("any.proto", text).unwrap().into()
}

/// The form in which Python registers a schema.
fn serialized(text: &str) -> String {
    BASE64_STANDARD.encode(descriptor(text).encode_to_vec())
}

/// The first message, without its index.
fn encode(schema: &ProtobufSchema, json: &str) -> Result<Vec<u8>, String> {
    let mut out = Vec::new();
    schema.encode(&[0], json, &mut out).map(|()| out.split_off(1))
}

fn decode(schema: &ProtobufSchema, bytes: &[u8]) -> Value {
    serde_json::from_str(&schema.decode(&[0], bytes).unwrap()).unwrap()
}

fn delimited(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    Field::delimited(number, bytes).write(&mut out);
    out
}

fn assert_contains(error: &str, part: &str) {
    assert!(error.contains(part), "{error:?} lacks {part:?}");
}

#[test]
fn json_has_declared_names_defaults_and_sorted_maps() {
    let text = "message M { int32 item_count = 1; optional int32 maybe = 2; M child = 3;
        map<int32, string> names = 4; repeated int64 ids = 5; double zero = 6; }";
    let schema = compile(&proto3(text), &[]).unwrap();
    let empty = r#"{"item_count":0,"names":{},"ids":[],"zero":0.0}"#;
    assert_eq!(schema.decode(&[0], b"").unwrap(), empty);
    assert_eq!(encode(&schema, empty).unwrap(), b"");

    let given = r#" {"zero":-0.0, "ids":[9007199254740993, "2", 1e3], "maybe":0, "child":null,
        "names":{"10":"a","-1":"","9":"\n"}, "itemCount":"7"} "#;
    let shown = concat!(
        r#"{"item_count":7,"maybe":0,"names":{"-1":"","9":"\n","10":"a"},"#,
        r#""ids":["9007199254740993","2","1000"],"zero":-0.0}"#
    );
    assert_eq!(schema.decode(&[0], &encode(&schema, given).unwrap()).unwrap(), shown);
}

#[test]
fn wrong_json_is_refused_with_its_field() {
    for (json, error) in [
        (r#"{"child":{"nope":1}}"#, "child: shop.All has no field \"nope\"; its fields are"),
        (r#"{"children":[{},{"u32":-1}]}"#, "children[1].u32: expected uint32, but found -1"),
        (r#"{"item_count":2147483648}"#, "expected int32"),
        (r#"{"long":1.5}"#, "expected int64"),
        (r#"{"single":1e39}"#, "expected float"),
        (r#"{"text":1}"#, "expected string"),
        (r#"{"blob":"!"}"#, "base64"),
        (r#"{"state":"LOST"}"#, "a value of shop.All.State"),
        (r#"{"numbers":[null]}"#, "numbers[0]"),
        (r#"{"item_count":1,"itemCount":2}"#, "given twice"),
        (r#"{"by_id":{"1":true,"01":true}}"#, "by_id.01: it is given twice"),
        (r#"{"left":"","right":{}}"#, "same oneof"),
        (r#"{"at":"yesterday"}"#, "a time such as"),
        (r#"{"any":{"@type":"x/Nope"}}"#, "any.@type"),
        (r#"{"@unknown":"CAE="}"#, "the number of the field item_count"),
        ("[]", "expected an object"),
        ("{} x", "not JSON"),
    ] {
        assert_contains(&encode(&ALL, json).unwrap_err(), error);
    }
}

#[test]
fn data_without_a_json_form_is_shown_and_encodes_back() {
    let any = [delimited(1, b"x/other.Type"), delimited(2, b"\x08\x01")].concat();
    let late = prost_reflect::prost_types::Timestamp { seconds: 1_800_000_000_000, nanos: 0 };
    for (bytes, key, shown) in [
        (b"\xa0\x06\x07".to_vec(), "@unknown", json!("oAYH")),
        (delimited(25, &any), "any", json!({"type_url": "x/other.Type", "value": "CAE="})),
        (
            delimited(26, &late.encode_to_vec()),
            "at",
            json!({"seconds": "1800000000000", "nanos": 0}),
        ),
        (delimited(28, &delimited(1, b"A")), "mask", json!({"paths": ["A"]})),
        (b"\x80\x01\x05".to_vec(), "state", json!(5)),
        (delimited(30, b"\x09\0\0\0\0\0\0\xf8\x7f"), "wrapped", json!("NaN")),
    ] {
        let json = decode(&ALL, &bytes);
        assert_eq!(json[key], shown);
        assert_eq!(encode(&ALL, &json.to_string()).unwrap(), bytes, "{key}");
    }
}

#[test]
fn malformed_data_is_refused_with_its_field() {
    for (bytes, error) in [
        (&b"\x72\x05ab"[..], "ends within a field"),
        (b"\x72\x01\xff", "text: it is not UTF-8"),
        (b"\x92\x01\x02\x0a\x00", "child.item_count: its wire type"),
        (b"\x00", "tag is malformed"),
        (b"\x0b\x14", "tag is malformed"),
    ] {
        assert_contains(&ALL.decode(&[0], bytes).unwrap_err(), error);
    }
}

#[test]
fn proto2_has_groups_required_fields_and_unknown_extensions() {
    let text = "message M { required int32 id = 1; optional int32 size = 2 [default = 5];
        repeated group Item = 3 { optional string name = 4; } repeated int32 n = 5 [packed = true];
        extensions 100 to 199, 200 [(a) = { b: 1; }]; }
        extend M { optional int32 extra = 100; } extend M {} enum E { extend = 0; }";
    let schema = compile(text, &[]).unwrap();
    let bytes = b"\x08\x00\x1b\x22\x01a\x1c\x2a\x02\x01\x02\xa0\x06\x07";
    let json = r#"{"id":0,"item":[{"name":"a"}],"n":[1,2],"@unknown":"oAYH"}"#;
    assert_eq!(schema.decode(&[0], bytes).unwrap(), json);
    assert_eq!(encode(&schema, json).unwrap(), bytes);
    assert_eq!(encode(&schema, "{}").unwrap_err(), "id: it is required, but absent");
}

#[test]
fn indexes_are_zigzag_varints() {
    assert_eq!(split_indexes(b"\0x"), Ok((vec![0], &b"x"[..])));
    assert_eq!(split_indexes(b"\x04\x02\x80\x01x"), Ok((vec![1, 64], &b"x"[..])));
    for bytes in [&b""[..], b"\x01", b"\x02\x01", b"\x04\x02", b"\xfe\xff\xff\xff\x0f"] {
        assert!(split_indexes(bytes).is_err(), "{bytes:?}");
    }
}

#[test]
fn message_is_found_by_full_or_short_name() {
    let text = "package p; message A { message C {} } message B { message C {} message A {} }";
    let schema = compile(text, &[]).unwrap();
    for (name, indexes) in [("p.B", &[1][..]), (".p.B.C", &[1, 0]), ("B.A", &[1, 1]), ("A", &[0])] {
        assert_eq!(schema.find_message(Some(name)).unwrap(), indexes, "{name}");
    }
    assert_eq!(schema.find_message(None).unwrap(), [0]);
    assert_contains(&schema.find_message(Some("C")).unwrap_err(), "ambiguous: p.A.C, p.B.C");
    assert_contains(&schema.find_message(Some("D")).unwrap_err(), "p.A, p.A.C, p.B, p.B.C, p.B.A");
    assert_contains(&schema.decode(&[2], b"").unwrap_err(), "no message at the indexes [2]");
    assert!(compile("enum E { A = 0; }", &[]).unwrap().find_message(None).is_err());

    let mut out = Vec::new();
    schema.encode(&[1, 1], "{}", &mut out).unwrap();
    assert_eq!(out, b"\x04\x02\x02");
}

#[test]
fn map_entries_count_as_in_java_or_python() {
    let nested = "message B { int32 b = 1; } message C { int32 c = 2; }";
    let text = proto3(&format!("message A {{ map<string, int32> m = 1; {nested} }}"));
    let spelled_out = proto3(&format!(
        "message A {{ repeated MEntry m = 1; message MEntry {{ option map_entry = true;
           string key = 1; int32 value = 2; }} {nested} }}"
    ));
    let forms = [(serialized(&text), 1, 0..=1), (spelled_out, 1, 1..=1), (text, 0, 0..=1)];
    for (form, index_of_b, readable) in forms {
        let schema = compile(&form, &[]).unwrap();
        assert_eq!(schema.find_message(Some("B")).unwrap(), [0, index_of_b]);
        assert_eq!(decode(&schema, b"\x0a\x03\x0a\x01k"), json!({"m": {"k": 0}}));
        for index in readable {
            assert_eq!(schema.decode(&[0, index], b"\x08\x01").unwrap(), r#"{"b":1}"#);
            assert_eq!(schema.decode(&[0, index + 1], b"\x10\x01").unwrap(), r#"{"c":1}"#);
        }
    }
}

#[test]
fn normal_form_without_entries_reports_a_record_that_fits_both_counts() {
    let normal = "syntax = \"proto3\";\n\nmessage A {\n  map<string, int32> m = 1;\n\n  \
        message B {\n    int32 b = 1;\n  }\n  message C {\n    int32 c = 1;\n    int32 d = 2;\n  }\n}\n";
    let schema = compile(normal, &[]).unwrap();
    let error = schema.decode(&[0, 1], b"\x08\x01").unwrap_err();
    assert_contains(&error, "A.C if map entries are not counted, as in Java, or A.B");
    assert_eq!(schema.decode(&[0, 1], b"\x10\x01").unwrap(), r#"{"c":0,"d":1}"#);

    // Other text never came from a descriptor, which would have its entries spelled out.
    let schema = compile(&normal.replace('\n', " "), &[]).unwrap();
    assert_eq!(schema.decode(&[0, 1], b"\x08\x01").unwrap(), r#"{"c":1,"d":0}"#);
}

#[test]
fn text_and_descriptors_import_each_other() {
    let inner = proto3("package a; message Inner { int32 n = 1; }");
    let (middle, outer) = (proto3("import public 'a/inner.proto';"), proto3("import public 'm';"));
    let root = proto3(
        "import 'o'; import 'confluent/meta.proto'; import 'google/protobuf/timestamp.proto';
         message M { a.Inner inner = 1 [(confluent.field_meta) = { params: [{ key: '}' }] }];
           /* \" */ google.protobuf.Timestamp at = 2; } // {",
    );
    for (root, inner) in [(serialized(&root), inner.clone()), (root, serialized(&inner))] {
        let other_time = ("google/protobuf/timestamp.proto", "message Other {}");
        let references = [("a/inner.proto", &*inner), ("m", &middle), ("o", &outer), other_time];
        let json = decode(&compile(&root, &references).unwrap(), b"\x0a\x02\x08\x01\x12\x00");
        assert_eq!(json, json!({"inner": {"n": 1}, "at": "1970-01-01T00:00:00Z"}));
    }
}

#[test]
fn built_in_files_need_no_reference() {
    let google = "calendar_period color date datetime dayofweek decimal expr fraction interval
        latlng localized_text money month phone_number postal_address quaternion timeofday";
    let google = google.split_whitespace().map(|it| format!("google/type/{it}"));
    let confluent = ["meta", "types/decimal", "type/variant"].map(|it| format!("confluent/{it}"));
    let imports =
        String::from_iter(google.chain(confluent).map(|it| format!("import '{it}.proto';")));
    let schema = compile(&proto3(&(imports + "message M { confluent.type.Decimal d = 1; }")), &[]);
    let json = decode(&schema.unwrap(), b"\x0a\x05\x0a\x01\x7b\x18\x02");
    assert_eq!(json, json!({"d": {"value": "ew==", "precision": 0, "scale": 2}}));
}

#[test]
fn unusable_schemas_are_refused_with_the_reason() {
    for (text, error) in [
        ("import 'Cargo.toml';", "Cargo.toml, which is not among its references"),
        ("import 'loop';", "loop imports itself"),
        ("/* é */\nmessage M { int32 = 1; }", "line 2: expected a name"),
        ("message M { optional Nope n = 1; }", "the type Nope is not defined"),
        ("message M { option map_entry = true; }", "not a valid map entry"),
        ("AAAA", "no FileDescriptorProto"),
        (&BASE64_STANDARD.encode(delimited(12, b"editions")), "the edition"),
        (&BASE64_STANDARD.encode(delimited(4, &delimited(1, b"\""))), "not a valid name"),
    ] {
        assert_contains(&compile(text, &[("loop", "import public 'loop';")]).unwrap_err(), error);
    }
}

#[test]
fn own_definition_of_a_well_known_name_is_an_ordinary_message() {
    let schema = compile(&proto3("package google.protobuf; message Any { bool b = 7; }"), &[]);
    assert_eq!(decode(&schema.unwrap(), b""), json!({"b": false}));
}

/// A document of `ALL_TYPES`. Its maps have one entry at most, so that it has only one encoding.
fn document() -> BoxedStrategy<Value> {
    let flat = any::<([i64; 4], [i32; 3], String, bool)>().prop_map(|(long, int, text, flag)| {
        let seconds = long[0].rem_euclid(250_000_000_000);
        let nanos = int[0].rem_euclid(1_000_000_000);
        let at = prost_reflect::prost_types::Timestamp { seconds, nanos };
        json!({
            "itemCount": int[0], "long": long[0], "u32": int[1].cast_unsigned(), "s32": int[2],
            "u64": long[1].cast_unsigned().to_string(), "s64": long[2], "sf32": int[1],
            "f32": int[2].cast_unsigned(), "f64": long[3].cast_unsigned(), "sf64": long[3],
            "single": int[0] >> 12, "wide": long[1] as f64 / 7.0, "flag": flag, "text": text,
            "blob": BASE64_STANDARD.encode(&text), "state": u8::from(flag), "maybe": int[0] % 2,
            "numbers": int, "loose": int, "by_id": {(long[2] | 1).to_string(): true},
            "at": at.to_string(), "took": format!("-{}.{nanos:09}s", seconds % 2),
            "mask": "a.fooBar,b", "free": {"k": [null, flag, text, 1.5, {}]}, "wrapped": 0.5,
            "any": {"@type": "type.googleapis.com/google.protobuf.Duration", "value": "3s"},
        })
    });
    let nest = |(mut outer, inner, place): (Value, Value, usize)| {
        let mut packed = inner.clone();
        packed["@type"] = json!("type.googleapis.com/shop.All");
        let (key, value) = match place {
            0 => ("child", inner),
            1 => ("children", json!([inner, {}])),
            2 => ("by_name", json!({"é": inner})),
            3 => ("right", inner),
            4 => ("left", json!("")),
            _ => ("any", packed),
        };
        outer[key] = value;
        outer
    };
    let flat = flat.boxed();
    (flat.clone(), flat, 0..6_usize).prop_map(nest).boxed()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Two concatenated messages merge: lists grow, and the last value or member of a oneof wins.
    #[test]
    fn both_directions_agree_with_prost_reflect(first in document(), second in document()) {
        let descriptor = &ALL.messages[&[0][..]];
        let bytes = encode(&ALL, &first.to_string()).unwrap();
        let expected = DynamicMessage::deserialize(descriptor.clone(), first).unwrap();
        prop_assert_eq!(&bytes, &expected.encode_to_vec());
        prop_assert_eq!(&encode(&ALL, &ALL.decode(&[0], &bytes).unwrap()).unwrap(), &bytes);

        let merged = [bytes, encode(&ALL, &second.to_string()).unwrap()].concat();
        let expected = DynamicMessage::decode(descriptor.clone(), &merged[..]).unwrap();
        let json = ALL.decode(&[0], &merged).unwrap();
        let bytes = encode(&ALL, &json).unwrap();
        prop_assert_eq!(DynamicMessage::decode(descriptor.clone(), &bytes[..]).unwrap(), expected);
    }

    #[test]
    fn damaged_data_is_refused_or_encodes_back(json in document(), damage in vec(any::<(usize, u8)>(), 16)) {
        let whole = encode(&ALL, &json.to_string()).unwrap();
        for (place, byte) in damage {
            let mut bytes = whole.clone();
            bytes[place % whole.len()] = byte;
            if let Ok(json) = ALL.decode(&[0], &bytes) {
                prop_assert_eq!(ALL.decode(&[0], &encode(&ALL, &json).unwrap()).unwrap(), json);
            }
        }
    }

    #[test]
    fn damaged_schemas_and_arbitrary_bytes_never_panic(
        (place, byte) in any::<(usize, u8)>(),
        bytes in vec(any::<u8>(), 0..40),
    ) {
        let mut descriptor = descriptor(ALL_TYPES);
        descriptor.source_code_info = None;
        let damaged = |mut bytes: Vec<u8>| {
            let place = place % bytes.len();
            bytes[place] = byte;
            bytes
        };
        let text = String::from_utf8_lossy(&damaged(ALL_TYPES.into())).into_owned();
        for text in [text, BASE64_STANDARD.encode(damaged(descriptor.encode_to_vec()))] {
            let Ok(schema) = compile(&text, &[]) else { continue };
            for json in [&bytes[..], b""].iter().flat_map(|it| schema.decode(&[0], it)) {
                prop_assert!(encode(&schema, &json).is_ok(), "{}", json);
            }
        }
    }
}
