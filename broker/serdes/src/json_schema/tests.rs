//! Decoding, validation, references, and the limits on hostile schemas.

use serde_json::{Value, json};

use super::{cost::NESTING_MAX, *};
use crate::limits::DEPTH_MAX;

/// Encodes on a stack of the broker's size.
fn encode_with(schema: &Value, references: &[(&str, Value)], json: &str) -> Result<String, String> {
    let references = references.iter().map(|(name, it)| ((*name).to_owned(), it.to_string()));
    let source = Source { text: schema.to_string(), references: references.collect() };
    let encode = || {
        let mut out = Vec::new();
        JsonSchema::compile(&source).unwrap().encode(json, &mut out)?;
        Ok(String::from_utf8(out).unwrap())
    };
    let thread = thread::Builder::new().stack_size(2 << 20);
    thread::scope(|scope| thread.spawn_scoped(scope, encode).unwrap().join().unwrap())
}

fn encode(schema: &Value, json: &str) -> Result<String, String> {
    encode_with(schema, &[], json)
}

#[track_caller]
fn assert_refused(schema: &Value, json: &str, part: &str) {
    let error = encode(schema, json).unwrap_err();
    assert!(error.contains(part) && error.len() < 600, "{error}");
}

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    format!("{}{inner}{}", open.repeat(depth), close.repeat(depth))
}

/// A schema whose definition N is `link` of a reference to N + 1. The last is for integers.
fn chain(length: usize, link: fn(Value) -> Value) -> Value {
    let to = |n: usize| json!({ "$ref": format!("#/definitions/{n}") });
    let mut schema = to(0);
    for n in 0..length {
        schema["definitions"][n.to_string()] = link(to(n + 1));
    }
    schema["definitions"][length.to_string()] = json!({ "type": "integer" });
    schema
}

#[test]
fn decoding_keeps_order_digits_and_strings() {
    let text =
        " {\"z\" : [1.10, 1e999,\n\t123456789012345678901234567890], \"a\":\"é \\\" [\\\\\" }\r\n";
    let line = r#"{"z":[1.10,1e999,123456789012345678901234567890],"a":"é \" [\\"}"#;
    assert_eq!(JsonSchema::decode(text.as_bytes()).unwrap(), line);
    for bad in [&b""[..], b"{} {}", b"1 2", b"\"a\nb\"", b"\"\\", b"[1,]", b"\"\xff\"", b"]"] {
        assert!(JsonSchema::decode(bad).is_err(), "{bad:?}");
    }
    let decode = |depth| JsonSchema::decode(nested("[", "", "]", depth).as_bytes());
    assert!(decode(DEPTH_MAX).is_ok());
    for depth in [DEPTH_MAX + 1, 100_000] {
        assert_eq!(decode(depth).unwrap_err(), "it is nested deeper than 64 levels");
    }
}

#[test]
fn violation_names_its_path_and_rule() {
    let item = json!({ "required": ["sku"], "additionalProperties": false, "properties": {
        "sku": { "type": "string", "pattern": r"^[\w-.]+\s?\d$" },
        "price": { "type": "number", "multipleOf": 0.01 },
        "day": { "format": "date" },
        "old": false,
    }});
    let items = json!({ "oneOf": [{ "type": "null" }, { "type": "array", "items": item }] });
    let schema = json!({ "type": "object", "title": 5, "properties": { "items": items } });
    let line = r#"{"z":1.0,"items":[{"sku":"a-b 1","price":19.99}]}"#;
    assert_eq!(encode(&schema, &line.replace(',', " ,\n")).unwrap(), line);

    let error = "at the top level: want object, but got array (rule type)";
    assert_eq!(encode(&schema, "[]").unwrap_err(), error);
    let error = "at /items/0: missing properties 'sku' (rule required, in the closest alternative \
                 of oneOf)";
    assert_eq!(encode(&schema, r#"{"items":[{}]}"#).unwrap_err(), error);
    for (members, part) in [
        (r#""sku":"é1""#, "at /items/0/sku: 'é1' does not match pattern"),
        (r#""sku":"a1","price":19.999"#, "19.999 is not a multiple of 0.01"),
        (r#""sku":"a1","day":"2026-02-30""#, "rule format"),
        (r#""sku":"a1","old":1"#, "at /items/0/old: no value is allowed"),
        (r#""sku":"a1","\u001b":1"#, r"'\u{1b}' not allowed (rule additionalProperties"),
        (r#""sku":1,"sku":"a1""#, "the same key twice"),
        (r#""sku""#, "it is not JSON"),
    ] {
        assert_refused(&schema, &format!(r#"{{"items":[{{{members}}}]}}"#), part);
    }
}

#[test]
fn patterns_may_have_long_counted_repetitions() {
    let name = |length: usize| format!(r"^[\p{{L}}\p{{N}} ]{{1,{length}}}$");
    let columns: serde_json::Map<_, _> =
        (250..270).map(|length| (length.to_string(), json!({ "pattern": name(length) }))).collect();
    let mut schema = json!({ "properties": columns });
    schema["properties"]["text"] = json!({ "pattern": name(65_535) });
    let record = |key: &str, text: String| json!({ key: text }).to_string();

    assert!(encode(&schema, r#"{"255":"Ada 1","256":7}"#).is_ok());
    assert!(encode(&schema, &record("269", "é".repeat(269))).is_ok());
    assert!(encode(&schema, &record("text", "語".repeat(65_535))).is_ok());
    assert_refused(&schema, &record("269", "é".repeat(270)), "(rule pattern)");
    assert_refused(&schema, r#"{"255":"?"}"#, "at /255: '?' does not match pattern");
}

#[test]
fn patterns_of_keys_may_have_long_counted_repetitions() {
    let schema = json!({
        "patternProperties": { r"^[\p{L}.]{1,1000}$": { "type": "integer" } },
        "additionalProperties": false,
    });

    assert!(encode(&schema, r#"{"é.a":1,"b":2}"#).is_ok());
    assert_refused(&schema, r#"{"b":null}"#, "at /b: want integer");
    assert_refused(&schema, r#"{"a.a":1,"a?a":1}"#, "rule additionalProperties");
    assert_refused(&schema, r#"{"?":1}"#, "rule additionalProperties");
}

#[test]
fn only_a_key_beyond_a_large_patterns_limit_needs_its_own_validator() {
    let schema = json!({ "patternProperties": { r"^\p{L}{1,1000}$": { "type": "integer" } } });
    let source = Source { text: schema.to_string(), references: Vec::new() };
    let compile = || Validator::compile(&source, Patterns::default());
    let validator = on_large_stack(compile).unwrap();
    let record = |length: usize| json!({ "a".repeat(length): null });
    let is_compiled_again = |document: &Value| {
        Patterns::for_document(&validator.large_keys, document).unwrap().is_some()
    };

    assert!(!is_compiled_again(&record(1000)));
    assert_refused(&schema, &record(1000).to_string(), "want integer");

    assert!(is_compiled_again(&record(1001)));
    assert!(encode(&schema, &record(1001).to_string()).is_ok());
}

#[test]
fn each_draft_has_its_own_rules() {
    let of = |draft: &str, mut schema: Value| {
        schema["$schema"] = format!("https://json-schema.org/{draft}/schema#").into();
        schema
    };
    let beside = json!({ "$ref": "#/$defs/any", "$defs": { "any": true }, "minimum": 2 });
    assert!(encode(&beside, "1").is_ok());
    assert_refused(&of("draft/2019-09", beside), "1", "rule minimum");
    let exclusive = of("draft-04", json!({ "minimum": 1, "exclusiveMinimum": true }));
    assert_refused(&exclusive, "1", "rule exclusiveMinimum");

    let tree = json!({ "$dynamicAnchor": "n", "type": "array", "format": "date",
        "prefixItems": [{ "format": "date" }], "items": { "$dynamicRef": "#n" } });
    let mut tree = of("draft/2020-12", tree);
    assert!(encode(&tree, r#"["x",[1,[]]]"#).is_ok());
    assert_refused(&tree, "[1,[1,2]]", "want array");
    tree["$defs"]["other"] = json!({ "$id": "other", "$dynamicAnchor": "n" });
    assert_refused(&tree, "[]", "$dynamicRef #n has a choice of anchors, which is not supported");
}

#[test]
fn references_resolve_by_name_id_pointer_and_anchor() {
    let integer = json!({ "type": "integer" });
    let definitions = json!({ "a/b c": integer, "anchored": { "$id": "#it", "type": "integer" } });
    let references = [
        ("plain.json", integer.clone()),
        ("https://example.com/by/url.json", integer.clone()),
        ("dir/sibling.json", integer.clone()),
        ("dir/relative.json", json!({ "$ref": "sibling.json" })),
        (
            "named",
            json!({ "$id": "urn:example:id", "definitions": definitions, "allOf": [integer] }),
        ),
        ("twin", json!({ "$id": "https://example.com/by/root.json", "$ref": "plain.json" })),
    ];
    for id in ["", "https://example.com/by/root.json", "urn:example:root"] {
        for name in [
            "plain.json",
            "./plain.json#",
            "https://example.com/by/url.json",
            if id.starts_with("https") { "url.json" } else { "plain.json" },
            "dir/relative.json",
            "urn:example:id",
            "named#/definitions/a~1b%20c",
            "named#/allOf/0",
            "named#it",
            "twin",
            "#/components/own",
        ] {
            let schema =
                json!({ "$id": id, "items": { "$ref": name }, "components": { "own": integer } });
            assert_eq!(
                encode_with(&schema, &references, "[1]").as_deref(),
                Ok("[1]"),
                "{id} {name}"
            );
            let error = encode_with(&schema, &references, "[null]").unwrap_err();
            assert!(error.starts_with("at /0: want integer"), "{id} {name}: {error}");
        }
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the file must be real")]
fn files_and_urls_are_never_read() {
    let path = std::env::temp_dir().join(format!("ottla-schema-{}.json", std::process::id()));
    std::fs::write(&path, "{}").unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    for url in [format!("file://{}", path.display()), format!("http://{address}/a.json")] {
        assert_refused(&json!({ "$ref": url }), "1", "not among its registered references");
        assert_refused(&json!({ "$schema": url, "type": "null" }), "1", "want null");
    }
    std::fs::remove_file(path).unwrap();
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}

#[test]
fn unusable_schema_fails_only_encoding() {
    let long = "k".repeat(5000);
    let colliding: Vec<_> = (0..40_000).map(|n| u64::MAX - n).collect();
    for (schema, part) in [
        (json!({ "pattern": "^(?!a)" }), "the pattern ^(?!a) is not supported: look-around"),
        (json!({ "pattern": "a".repeat(9000) }), "is too long"),
        (json!({ "pattern": format!("(?i){}", r"\p{Any}".repeat(300)) }), "patterns are too many"),
        (json!({ "type": "text" }), "it is invalid at /type"),
        (json!({ "allOf": { "$ref": "#" } }), "it is invalid at /allOf"),
        (json!({ "$ref": "#/nothing" }), "$ref #/nothing points to nothing"),
        (json!({ "$ref": "#/title", "title": "x" }), "it is invalid at the top level"),
        (json!({ "pattern": "(a{1000}){1000}" }), "is too large"),
        (json!({ "properties": { long: {} } }), "are too long"),
        (json!({ "enum": colliding }), "lists of values are too large"),
        (chain(SUBSCHEMAS_MAX, |next| next), "more than 5000 subschemas"),
    ] {
        assert_refused(&schema, "1", part);
    }
    let source = Source { text: "{".to_owned(), references: Vec::new() };
    let error = JsonSchema::compile(&source).unwrap().encode("1", &mut Vec::new()).unwrap_err();
    assert!(error.starts_with("the schema cannot validate records: it is not JSON"), "{error}");
}

#[test]
fn deepest_schemas_and_documents_fit_the_stack() {
    let longest = chain(NESTING_MAX - 2, |next| next);
    assert!(encode(&longest, "1").is_ok());
    assert_refused(&longest, "null", "want integer");
    assert_refused(&chain(NESTING_MAX, |next| next), "1", "nest more than 400");
    assert_refused(&json!({ "anyOf": [{ "$ref": "#" }] }), "1", "nest more than 400");

    let member = json!({ "oneOf": [{ "type": "null" }, { "$ref": "#" }] });
    let list = json!({ "type": "object", "properties": { "a": member } });
    assert!(encode(&list, &nested(r#"{"a":"#, "null", "}", DEPTH_MAX)).is_ok());
    assert_refused(&list, &nested(r#"{"a":"#, "1", "}", DEPTH_MAX), "/a/a: want null");

    let inline = nested("[", "1", "]", INLINE_NESTING_MAX);
    let items = nested(r#"{"items":"#, "false", "}", INLINE_NESTING_MAX);
    assert_refused(&serde_json::from_str(&items).unwrap(), &inline, "no value is allowed");

    let dependent = chain(NESTING_MAX / 2 - 1, |next| json!({ "dependencies": { "a": next } }));
    assert_refused(&dependent, r#"{"a":1}"#, "want integer");

    // The metaschema of 2020-12 nests deepest.
    for (inner, part) in [(r#"{"type":"null"}"#, "rule not"), (r#"{"type":1}"#, "it is invalid")] {
        let schema = nested(r#"{"not":"#, inner, "}", DEPTH_MAX - 1);
        let mut schema: Value = serde_json::from_str(&schema).unwrap();
        schema["$schema"] = "https://json-schema.org/draft/2020-12/schema".into();
        assert_refused(&schema, "null", part);
    }
}

#[test]
fn excessive_work_is_refused_before_it_starts() {
    let again = json!({ "$ref": "#" });
    let (arrays, objects) = (nested("[", "1", "]", 40), nested(r#"{"a":"#, "1", "}", 40));
    let numbers = json!((0..40_000).collect::<Vec<_>>()).to_string();
    let long = json!("a".repeat(100_000)).to_string();
    // Long lists make each visit costly, so that the count reaches its limit soon.
    let names: Vec<_> = (0..800).map(|n| n.to_string()).collect();
    let fan = chain(40, |next| json!({ "allOf": [next, next] }));
    for (mut schema, json) in [
        (json!({ "anyOf": [{ "items": again }, { "contains": again }] }), &arrays),
        (json!({ "items": [again], "if": { "items": [again] } }), &arrays),
        (json!({ "properties": { "a": again }, "patternProperties": { "": again } }), &objects),
        (
            json!({ "additionalProperties": again, "not": { "properties": { "a": again } } }),
            &objects,
        ),
        (
            json!({ "propertyNames": { "$ref": "#/definitions/0" }, "definitions": fan["definitions"] }),
            &objects,
        ),
        (fan, &arrays),
        (json!({ "uniqueItems": true }), &numbers),
        (json!({ "pattern": "(a|ab?){4000}c" }), &long),
    ] {
        schema["required"] = json!(names);
        if let Some(last) = schema.pointer_mut("/definitions/40") {
            last["required"] = json!(names);
        }
        assert_refused(&schema, json, "more than 1000000 steps");
    }
    assert!(encode(&json!({ "items": { "type": "integer" } }), &numbers).is_ok());
}
