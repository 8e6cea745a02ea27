//! JSON Schema's validity, compatibility and limits, by example.

use serde_json::{Map, Value, json};

use super::{
    Topic,
    choices::{assert_verdict, refusal},
};

#[track_caller]
fn assert_change(old: &Value, new: &Value, reason: &str) {
    assert_verdict("JSON", &old.to_string(), &new.to_string(), reason);
}

/// Each row has the old schema, the new one, and a part of the refusal's message unless they are compatible.
#[track_caller]
fn assert_changes(rows: &[(&str, &str, &str)]) {
    for (old, new, reason) in rows {
        assert_verdict("JSON", old, new, reason);
    }
}

fn event(kind: &str) -> Value {
    json!({ "type": "object", "required": ["kind"], "properties": { "kind": { "const": kind } } })
}

#[test]
fn keyword_may_be_removed_but_not_added() {
    for (keywords, reason) in [
        (json!({ "if": { "required": ["a"] }, "then": { "required": ["b"] } }), "reader's then"),
        (json!({ "if": { "required": ["a"] }, "else": { "required": ["b"] } }), "reader's else"),
        (json!({ "contains": { "type": "null" } }), "too few items"),
        (json!({ "propertyNames": { "maxLength": 3 } }), "at propertyNames"),
        (json!({ "dependencies": { "a": ["b"] } }), "dependencies for a"),
        (json!({ "dependentRequired": { "a": ["b"] } }), "dependentRequired for a"),
        (json!({ "dependentSchemas": { "a": false } }), "dependentSchemas for a"),
        (json!({ "patternProperties": { "^a": { "type": "null" } } }), "at patternProperties.^a"),
        (json!({ "prefixItems": [{ "type": "null" }] }), "at []"),
        (json!({ "unevaluatedItems": false }), "unevaluatedItems"),
        (json!({ "unevaluatedProperties": false }), "the reader no value"),
        (json!({ "not": { "type": "null" } }), "the reader's not"),
        (json!({ "uniqueItems": true }), "uniqueItems"),
        (json!({ "multipleOf": 2 }), "multipleOf is 2, and the writer has none"),
        (json!({ "$ref": "http://json-schema.org/draft-07/schema#" }), "only the reader refers"),
    ] {
        let mut described = keywords.clone();
        described["description"] = "the same".into();

        assert_change(&json!({}), &keywords, reason);
        assert_change(&keywords, &json!({}), "");
        assert_change(&keywords, &described, "");
    }
}

#[test]
fn condition_may_loosen_or_cover_new_values() {
    let payment = |methods: &[&str], method: &str, required: &[&str]| {
        json!({
            "type": "object",
            "properties": { "method": { "enum": methods } },
            "if": { "properties": { "method": { "const": method } }, "required": ["method"] },
            "then": { "required": required },
        })
    };
    let old = payment(&["card", "cash"], "card", &["digits"]);

    assert_change(&old, &payment(&["card", "cash"], "card", &[]), "");
    assert_change(&old, &payment(&["card", "cash", "bank"], "bank", &["iban"]), "");
    assert_change(&old, &payment(&["card", "cash"], "card", &["digits", "cvc"]), "requires cvc");
    assert_change(&old, &payment(&["card", "cash"], "cash", &["digits"]), "requires digits");
}

#[test]
fn branches_of_one_of_must_stay_exclusive() {
    let one_of = |branches: &[Value]| json!({ "oneOf": branches });
    let typed = |name: &str| json!({ "type": name });
    let open = |name: &str| json!({ "type": "object", "properties": { name: typed("string") } });
    let (none, integer) = (typed("null"), typed("integer"));

    for (old, new, reason) in [
        (vec![none.clone(), integer.clone()], vec![typed("number"), none.clone()], ""),
        (vec![none.clone()], vec![integer.clone(), none.clone(), typed("number")], ""),
        (vec![event("a"), event("b")], vec![event("c"), event("b"), event("a")], ""),
        (vec![open("a"), open("b")], vec![open("b"), none.clone(), open("a")], ""),
        (vec![open("a"), open("b")], vec![open("a"), open("b"), open("c")], "may pass both"),
        (vec![open("a"), open("b")], vec![open("a"), typed("object")], "may pass both"),
        (
            vec![none.clone(), integer.clone()],
            vec![none, integer, typed("number")],
            "may pass both",
        ),
    ] {
        assert_change(&one_of(&old), &one_of(&new), reason);
    }

    let overlapping = [json!({ "minimum": 1 }), json!({ "maximum": 5 })];
    assert_change(&json!({ "anyOf": overlapping }), &one_of(&overlapping), "may pass both");
    assert_change(&one_of(&overlapping), &json!({ "anyOf": overlapping }), "");
    assert_change(
        &json!({ "type": ["null", "string"] }),
        &one_of(&[typed("string"), typed("null")]),
        "",
    );
}

#[test]
fn numbers_are_compared_exactly() {
    assert_changes(&[
        (
            r#"{"maximum":9223372036854775808}"#,
            r#"{"maximum":9223372036854775308}"#,
            "maximum is 9223372036854775308",
        ),
        (r#"{"maximum":1e30}"#, r#"{"maximum":999999999999999999999999999999}"#, "maximum"),
        (r#"{"minimum":0.1}"#, r#"{"minimum":0.10000000000000000001}"#, "minimum"),
        (
            r#"{"minimum":1}"#,
            r#"{"$schema":"http://json-schema.org/draft-04/schema","minimum":1,"exclusiveMinimum":true}"#,
            "exclusiveMinimum",
        ),
        (
            r#"{"type":"integer"}"#,
            r#"{"$schema":"http://json-schema.org/draft-04/schema","type":"integer"}"#,
            "1.0 is no integer",
        ),
        (r#"{"exclusiveMinimum":1}"#, r#"{"minimum":1}"#, ""),
        (r#"{"multipleOf":0.1}"#, r#"{"multipleOf":0.01}"#, ""),
        (r#"{"multipleOf":3000000000001}"#, r#"{"multipleOf":3000000000000}"#, "multipleOf"),
        (r#"{"enum":[1.0]}"#, r#"{"enum":[1,2]}"#, ""),
    ]);
}

#[test]
fn listed_values_are_checked_one_by_one() {
    let old = r#"{"enum":["a","bc"]}"#;
    assert_changes(&[
        (old, r#"{"enum":["a","bc"],"type":"string"}"#, ""),
        (old, r#"{"maxLength":2,"pattern":"^[a-c]+$"}"#, ""),
        (old, r#"{"oneOf":[{"const":"bc"},{"const":"a"}]}"#, ""),
        (old, r#"{"maxLength":1}"#, r#"refuses the value "bc""#),
        (old, r#"{"pattern":"^(?!x)"}"#, "the reader's pattern is"),
        (r#"{"enum":["a",null]}"#, r#"{"enum":["a",null],"type":"string"}"#, "the value null"),
    ]);
}

#[test]
fn every_subschema_of_a_property_counts() {
    let closed =
        |patterns: Value| json!({ "patternProperties": patterns, "additionalProperties": false });
    let (string, none) = (json!({ "type": "string" }), json!({ "type": "null" }));
    let old = closed(json!({ "^a": string }));

    assert_change(&old, &closed(json!({ "^a": string, "^b": none })), "");
    assert_change(&old, &closed(json!({ "^a": string, "b$": none })), "at patternProperties.b$");
    assert_change(&old, &closed(json!({ "^a": none })), "at patternProperties.^a");
    assert_change(&old, &closed(json!({})), "at additionalProperties");

    // A pattern applies beside `properties`, and one that cannot be matched may apply.
    let named = json!({ "properties": { "a": string }, "additionalProperties": false });
    for (pattern, reason) in [("^b", ""), ("^a", "at a"), ("^(?!b)", "at a")] {
        let mut new = named.clone();
        new["patternProperties"][pattern] = none.clone();
        assert_change(&named, &new, reason);
    }
}

#[test]
fn object_closed_by_unevaluated_properties_may_gain_one() {
    let closed = |combinator: &str, names: Value| {
        json!({
            "$schema": "https://json-schema.org/draft/2020-12/schema",
            combinator: [{ "properties": names }],
            "unevaluatedProperties": false,
        })
    };
    let (one, two) = (|| json!({ "a": {} }), || json!({ "a": {}, "b": { "type": "null" } }));

    assert_change(&closed("allOf", one()), &closed("allOf", two()), "");
    assert_change(&closed("allOf", two()), &closed("allOf", one()), "at b");
    assert_change(&closed("anyOf", two()), &closed("anyOf", one()), "cannot be checked");
}

#[test]
fn keyword_counts_if_any_validator_honours_it() {
    let beside =
        |length: u8| json!({ "$ref": "#/$defs/a", "$defs": { "a": {} }, "maxLength": length });

    assert_change(&beside(3), &beside(5), "");
    assert_change(&beside(5), &beside(3), "maxLength is 3");
    assert_change(&beside(3), &json!({ "maxLength": 3 }), "the writer has none");
}

#[test]
fn lenient_policy_allows_what_old_records_may_fail() {
    let object =
        |name: &str| json!({ "properties": { name: { "type": "string", "default": "" } } });
    let mut required = object("a");
    required["required"] = json!(["a"]);

    for (old, new) in [
        (object("a"), object("b")),
        (object("a"), required),
        (json!({ "oneOf": [object("a")] }), json!({ "oneOf": [object("a"), object("b")] })),
    ] {
        let mut topic = Topic::default();
        topic.register("s", "JSON", &old.to_string());
        assert!(refusal(&topic.register("s", "JSON", &new.to_string())).is_some(), "{new}");

        topic.call("PUT /config", &json!({ "compatibilityPolicy": "LENIENT" }));
        assert_eq!(refusal(&topic.register("s", "JSON", &new.to_string())), None, "{new}");
    }
}

#[test]
fn long_ring_of_references_evolves() {
    let ring = |length: usize, last_type: &str| {
        let link = |index: usize| {
            let next = json!({ "$ref": format!("#/definitions/{}", (index + 1) % length) });
            let value = if index + 1 == length { last_type } else { "number" };
            let properties = json!({ "next": { "oneOf": [{ "type": "null" }, next] }, "value": { "type": value } });
            (index.to_string(), json!({ "type": "object", "properties": properties }))
        };
        let definitions: Map<_, _> = (0..length).map(link).collect();
        json!({ "$ref": "#/definitions/0", "definitions": definitions })
    };

    for length in [45, 1000] {
        let (narrow, wide) = (ring(length, "integer"), ring(length, "number"));
        let mut described = narrow.clone();
        described["description"] = "a ring".into();

        assert_change(&narrow, &described, "");
        assert_change(&narrow, &wide, "");
        assert_change(
            &wide,
            &narrow,
            "next.value, the writer allows number, and the reader integer",
        );
    }
}

#[test]
fn wide_schemas_evolve_within_the_budget() {
    let patterns = |name: &str| {
        let pattern = |index| (format!(r"\p{{L}}{{20}}{index}"), json!({}));
        let patterns: Map<_, _> = (0..380).map(pattern).collect();
        json!({ "patternProperties": patterns, "properties": { name: {} }, "additionalProperties": false })
    };
    assert_change(&patterns("a"), &patterns("b"), "at a, only the writer names");

    let events = |count: usize| {
        let branches: Vec<_> = (0..count).rev().map(|kind| event(&kind.to_string())).collect();
        json!({ "oneOf": branches })
    };
    assert_change(&events(1000), &events(1001), "");
    let mut loosened = events(1000);
    loosened["oneOf"][999]["properties"]["kind"] = json!({ "enum": ["0", "zero"] });
    assert_change(&events(1000), &loosened, "");

    let tuple = json!({ "prefixItems": vec![json!({}); 20_000] });
    assert_change(&tuple, &json!({ "items": { "$id": "#".repeat(900_000) } }), "");
}

#[test]
fn definition_that_all_kinds_of_events_share_evolves() {
    let events = |header_type: &str| {
        let branch = |kind: usize| {
            let mut branch = event(&kind.to_string());
            branch["properties"]["header"] = json!({ "$ref": "#/definitions/header" });
            for field in 0..10 {
                branch["properties"][format!("field{field}")] = json!({ "type": "string" });
            }
            branch
        };
        let branches: Vec<_> = (0..500).map(branch).collect();
        json!({ "oneOf": branches, "definitions": { "header": { "type": header_type } } })
    };
    let (narrow, wide) = (events("integer"), events("number"));
    assert_change(&narrow, &wide, "");
    assert_change(&wide, &narrow, "at header, the writer allows number");

    let mut overlapping = wide;
    overlapping["oneOf"][499]["properties"]["kind"] = json!({ "enum": ["0", "499"] });
    assert_change(&narrow, &overlapping, "both branch 0 and branch 499");
}

#[test]
fn costly_match_ends_at_the_budget() {
    let mut topic = Topic::default();
    topic.register("s", "JSON", &json!({ "const": "a".repeat(100_000) }).to_string());
    let costly = json!({ "pattern": "(a|ab?){4000}c" });
    assert_eq!(topic.register("s", "JSON", &costly.to_string())["error_code"], 42209);
}

#[test]
fn invalid_schema_is_refused_unless_it_is_stored() {
    for (text, reason) in [
        (r#"{"pattern":"(("}"#, "a group is not closed"),
        (r#"{"patternProperties":{"[a":{}}}"#, "a class is not closed"),
        (r#"{"pattern":5}"#, "pattern must be a string"),
        (r#"{"title":5}"#, "title must be a string, not 5"),
        (r#"{"properties":{"a":{"description":null}}}"#, "description must be a string"),
        (r#"{"examples":{}}"#, "examples must be an array"),
        (
            r#"{"$schema":"https://json-schema.org/draft/2020-12/schema","deprecated":"use b"}"#,
            "deprecated must be a boolean",
        ),
        (r#"{"minLength":-1}"#, "minLength must be a count"),
        (r#"{"multipleOf":0}"#, "a positive number"),
        (r#"{"required":[1]}"#, "an array of different strings"),
        (r#"{"required":["a","a"]}"#, "an array of different strings"),
        (r#"{"type":["null","null"]}"#, "an array of different ones"),
        (r#"{"type":[]}"#, "type must be"),
        (r#"{"not":[{}]}"#, "one schema"),
        (r#"{"minimum":0,"exclusiveMinimum":true}"#, "unless $schema names draft-04"),
        (
            r#"{"$schema":"http://json-schema.org/draft-04/schema","not":{"exclusiveMaximum":0}}"#,
            "a boolean beside maximum",
        ),
        (
            r#"{"$schema":"https://json-schema.org/draft/2020-12/schema","items":[{}]}"#,
            "use prefixItems",
        ),
        (r#"{"dependencies":{"a":{"type":"text"}}}"#, "type must be"),
        (r##"{"$ref":"#/x","x":{"uniqueItems":1}}"##, "a boolean"),
        (r##"{"$ref":"#/x"}"##, "points to nothing"),
        (r##"{"not":{"allOf":[{"$ref":"#"}]}}"##, "nested without end"),
    ] {
        let mut topic = Topic::default();
        let refused = topic.register("s", "JSON", text);
        assert!(refused["message"].as_str().unwrap().contains(reason), "{text}: {refused}");

        let body = json!({ "schemaType": "JSON", "schema": text });
        topic.store("s", 1, 7, body.clone());
        assert_eq!(topic.call("POST /subjects/s", &body)["id"], 7, "{text}");
        assert_eq!(topic.register("s", "JSON", text)["id"], 7, "{text}");
        assert_eq!(topic.register("s", "JSON", "{}")["version"], 2, "{text}");
    }
}

#[test]
fn name_that_is_no_annotation_in_its_place_or_draft_takes_any_value() {
    for text in [
        r#"{"properties":{"title":{"type":"integer"}},"default":{"title":5}}"#,
        r#"{"deprecated":"use b","id":5}"#,
        r#"{"$schema":"http://json-schema.org/draft-04/schema","examples":{}}"#,
    ] {
        assert_eq!(Topic::default().register("s", "JSON", text)["id"], 1, "{text}");
    }
}

#[test]
fn references_of_generators_are_followed() {
    for reference in ["#/definitions/a", "#anchor", "elsewhere/a.json"] {
        let schema = |name: &str| {
            let target =
                json!({ "id": "https://example.com/a.json", "$anchor": "anchor", "type": name });
            json!({ "items": { "$id": "item.json", "$ref": reference }, "definitions": { "a": target } })
        };
        assert_change(&schema("integer"), &schema("number"), "");
        assert_change(&schema("number"), &schema("integer"), "at [], the writer allows number");
    }
}

#[test]
fn changed_reference_is_compared() {
    let mut topic = Topic::default();
    topic.call("PUT /config/part", &json!({ "compatibility": "NONE" }));
    for maximum in ["0.2", "0.19999999999999999999", "0.3"] {
        topic.register("part", "JSON", &format!(r#"{{"maximum":{maximum}}}"#));
    }

    let verdicts = [1, 2, 3].map(|version| {
        let reference = json!({ "name": "part.json", "subject": "part", "version": version });
        let text = r#"{"$ref":"part.json"}"#;
        let body = json!({ "schemaType": "JSON", "schema": text, "references": [reference] });
        refusal(&topic.call("POST /subjects/s/versions", &body)).is_none()
    });
    assert_eq!(verdicts, [true, false, true]);
}
