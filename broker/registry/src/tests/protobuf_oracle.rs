//! A drawn Protobuf file means the same to `protox` and `prost-reflect` in each form that the registry gives it.

use std::fmt::Write as _;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use proptest::{
    collection::vec,
    prelude::{any, prop_assert_eq},
    test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
};
use protox::{
    file::File,
    prost::Message as _,
    prost_reflect::{DescriptorPool, FileDescriptor, Kind, MessageDescriptor},
};
use serde_json::json;

use super::Topic;

/// Each with a default.
const TYPES: [(&str, &str); 9] = [
    ("int32", "-0x10"),
    ("uint64", "18446744073709551615"),
    ("double", "1.0"),
    ("float", "-inf"),
    ("bool", "true"),
    ("string", "'a\\n\"é'"),
    ("bytes", "'\\000\\377'"),
    ("State", "PAID"),
    (".shop.Bounds", ""),
];

const OPTIONS: [&str; 7] = [
    "",
    "deprecated = true",
    "(bounds) = { low: -1, high: 0x63 }",
    "(shop.bounds).high = 7, (bounds).low = 2",
    "(owner) = { value: 'billing' }",
    "(marks) = 3, (marks) = -4",
    "(bounds) = { inner { inner { low: 5 } } }, deprecated = false",
];

/// The kind of a message's member, and positions in [`TYPES`] and [`OPTIONS`].
type Member = (usize, usize, usize);

/// The file as the libraries compile it.
pub(super) fn compiled(text: &str) -> FileDescriptor {
    let mut pool = DescriptorPool::global();
    let file = File::from_source("default", text).unwrap_or_else(|error| panic!("{text}: {error}"));
    pool.add_file_descriptor_proto(file.into()).unwrap_or_else(|error| panic!("{text}: {error}"));
    pool.get_file_by_name("default").unwrap()
}

fn linked(descriptor: &str) -> FileDescriptor {
    let mut pool = DescriptorPool::global();
    pool.decode_file_descriptor_proto(&BASE64_STANDARD.decode(descriptor).unwrap()[..]).unwrap();
    pool.get_file_by_name("default").unwrap()
}

fn text(is_proto3: bool, members: &[Member]) -> String {
    let (mut body, mut maps) = (String::new(), String::new());
    // The numbers fall, so that the normal form must sort the fields.
    for (&(kind, of, option), number) in members.iter().zip((1..=members.len()).rev()) {
        let ((of, default), mut options) = (TYPES[of], vec![OPTIONS[option].to_owned()]);
        if kind == 0 && !is_proto3 && !default.is_empty() {
            options.push(format!("default = {default}"));
        }
        if kind == 1 {
            options.push(format!("json_name = 'j{number}'"));
        }
        options.retain(|option| !option.is_empty());
        let options =
            if options.is_empty() { String::new() } else { format!("[{}]", options.join(", ")) };

        let field = format!("a_field{number} = {number} {options};");
        let group = format!("group G{number} = {number} {{ optional {of} inner = 1 {options}; }}");
        match kind {
            0 => write!(body, "optional {of} {field}"),
            1 => write!(body, "repeated {of} {field}"),
            2 => write!(maps, "map<string, {of}> {field}"),
            3 => write!(body, "oneof o{number} {{ {of} {field} bool b{number} = 10{number}; }}"),
            4 => write!(body, "message N{number} {{ reserved 7, 9 to max; optional {of} n = 1; }}"),
            5 if !is_proto3 => write!(body, "repeated {group}"),
            6 if !is_proto3 => write!(body, "oneof o{number} {{ {group} }}"),
            _ if is_proto3 => write!(body, "{of} {field}"),
            _ => write!(body, "required {of} {field}"),
        }
        .unwrap();
    }

    // The maps come last. Otherwise the descriptor has its messages at other indexes than the text.
    format!(
        "syntax = 'proto{}'; package shop;
        import 'google/protobuf/wrappers.proto'; import 'google/protobuf/descriptor.proto';
        enum State {{ NEW = 0; PAID = 2; GONE = -1; }}
        message Order {{ {body} {maps} }}
        message Bounds {{ optional sint32 low = 1; optional int64 high = 2; optional Bounds inner = 3; }}
        extend google.protobuf.FieldOptions {{ optional Bounds bounds = 51002; }}
        extend google.protobuf.FieldOptions {{
            optional google.protobuf.StringValue owner = 51001; repeated sint32 marks = 51000; }}",
        if is_proto3 { 3 } else { 2 }
    )
}

/// All that the libraries know of the messages, in their order.
fn meaning(messages: Vec<MessageDescriptor>) -> Vec<String> {
    let mut lines = Vec::new();
    for message in messages {
        let mut fields = Vec::from_iter(message.fields());
        fields.sort_by_key(|field| field.number());
        for field in fields {
            let (of, default) = match field.kind() {
                Kind::Message(of) => (of.full_name().to_owned(), None),
                Kind::Enum(of) => (of.full_name().to_owned(), Some(field.default_value())),
                scalar => (format!("{scalar:?}"), Some(field.default_value())),
            };
            let oneof = field.containing_oneof().map(|oneof| oneof.name().to_owned());
            let shape = (field.cardinality(), field.supports_presence(), field.is_group(), oneof);
            lines.push(format!(
                "{} {} = {}: {of} {shape:?} {default:?} {:?}",
                field.full_name(),
                field.json_name(),
                field.number(),
                field.options().encode_to_vec()
            ));
        }
        lines.push(format!("{:?}", Vec::from_iter(message.reserved_ranges())));

        let (mut entries, nested): (Vec<_>, Vec<_>) =
            message.child_messages().partition(MessageDescriptor::is_map_entry);
        entries.sort_by_key(|entry| entry.name().to_owned());
        lines.extend(meaning(nested));
        lines.extend(meaning(entries));
    }
    lines
}

#[test]
fn every_form_has_the_meaning_of_the_source() {
    let config = Config { cases: 64, failure_persistence: None, ..Config::default() };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let members = vec((0..8_usize, 0..TYPES.len(), 0..OPTIONS.len()), 1..9);
    let meaning_of = |file: FileDescriptor| meaning(file.messages().collect());

    let result = runner.run(&(any::<bool>(), members), |(is_proto3, members)| {
        let text = text(is_proto3, &members);
        let descriptor = BASE64_STANDARD.encode(compiled(&text).encode_to_vec());
        let expected = meaning_of(compiled(&text));

        for (source, other) in [(&text, &descriptor), (&descriptor, &text)] {
            for query in ["", "?normalize=true"] {
                let mut topic = Topic::default();
                let body = json!({ "schemaType": "PROTOBUF", "schema": source });
                let stored = topic.call(&format!("POST /subjects/s/versions{query}"), &body);
                prop_assert_eq!(stored["id"].as_i64(), Some(1), "{}: {}", text, stored);
                let again = topic.register("s", "PROTOBUF", other);
                prop_assert_eq!(again["id"].as_i64(), Some(1), "{}: {}", text, again);

                let served = topic.run("GET /schemas/ids/1?format=serialized");
                let served = linked(served["schema"].as_str().unwrap());
                prop_assert_eq!(&meaning_of(served), &expected, "{}", text);

                // A compiler refuses a map entry that is spelled out.
                let stored = stored["schema"].as_str().unwrap();
                if !stored.contains("map_entry") {
                    prop_assert_eq!(&meaning_of(compiled(stored)), &expected, "{}", stored);
                }
            }
        }
        Ok(())
    });
    result.unwrap();
}
