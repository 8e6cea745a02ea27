//! Metadata, rules and configs.

use serde_json::{Value, json};

use super::Topic;

const REGISTER: &str = "POST /subjects/s/versions";

/// An Avro record whose fields all have defaults.
fn record(names: &[&str]) -> String {
    let fields: Vec<_> =
        names.iter().map(|name| json!({ "name": name, "type": "int", "default": 0 })).collect();
    json!({ "type": "record", "name": "R", "fields": fields }).to_string()
}

fn rule() -> Value {
    json!({ "name": "r", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "true" })
}

#[test]
fn invalid_rules_and_metadata_are_refused_in_versions_and_configs() {
    let with = |key: &str, value: Value| {
        let mut rule = rule();
        rule[key] = value;
        json!({ "domainRules": [rule] })
    };
    let rule_sets = [
        (with("mode", json!("READWRITE")), "READWRITE"),
        (with("mode", json!("UPGRADE")), "WRITE, READ or WRITEREAD"),
        (with("kind", json!("condition")), "condition"),
        (with("type", Value::Null), "type"),
        (with("exp", json!("true")), "exp is unknown"),
        (with("onFailure", json!("DLQ,NONE")), "more actions"),
        (json!({ "domainRules": rule() }), "sequence"),
        (json!({ "domainRules": [rule(), rule()] }), "repeats"),
        (json!({ "domainRule": [rule()] }), "domainRule is unknown"),
        (json!({ "enableAt": "CLIENTS" }), "CLIENTS"),
    ];
    let metadata = [
        (json!({ "labels": [{ "k": 0 }] }), "labels is unknown"),
        (json!({ "properties": { "a": ["b"] } }), "must be a string"),
        (json!([]), "must be an object"),
    ];

    for (field, config, cases) in [
        ("ruleSet", "overrideRuleSet", &rule_sets[..]),
        ("metadata", "defaultMetadata", &metadata[..]),
    ] {
        for (value, reason) in cases {
            let mut topic = Topic::default();
            let version = topic.call(REGISTER, &json!({ "schema": record(&[]), field: value }));
            let setting = topic.call("PUT /config", &json!({ config: value }));

            for (response, code) in [(version, 42201), (setting, 42203)] {
                assert_eq!(response["error_code"], code, "{value}");
                assert!(response["message"].as_str().unwrap().contains(reason), "{response}");
            }
        }
    }
}

#[test]
fn rules_of_different_lists_may_share_a_name() {
    let rules = json!({ "domainRules": [rule()], "encodingRules": [rule()] });
    let body = json!({ "schema": record(&[]), "ruleSet": rules });
    assert_eq!(Topic::default().call(REGISTER, &body)["id"], 1);
}

#[test]
fn size_is_checked_before_the_shape() {
    let body = json!({ "schema": record(&[]), "metadata": { "labels": "x".repeat(600_000) } });
    let response = Topic::default().call("POST /compatibility/subjects/s/versions", &body);
    assert_eq!(response["error_code"], 42209);
}

#[test]
fn spellings_of_a_rule_are_one_schema() {
    let mut topic = Topic::default();
    let mut spelt = rule();
    (spelt["doc"], spelt["tags"], spelt["disabled"]) = (Value::Null, json!([]), json!(false));

    for (subject, rule) in [("a", rule()), ("a", spelt.clone()), ("b", spelt)] {
        let body = json!({ "schema": record(&[]), "ruleSet": { "domainRules": [rule] } });
        let response = topic.call(&format!("POST /subjects/{subject}/versions"), &body);
        assert_eq!(response["id"], 1);
        assert_eq!(response["version"], 1);
    }
}

#[test]
fn invalid_contract_of_an_older_release_is_found_but_not_inherited() {
    let mut topic = Topic::default();
    let stored = json!({
        "schema": record(&[]),
        "metadata": { "labels": [1], "properties": { "major": 1 } },
        "ruleSet": { "domainRules": [{ "mode": "READWRITE" }] },
    });
    topic.store("s", 1, 7, stored.clone());
    for line in [REGISTER, "POST /subjects/s"] {
        assert_eq!(topic.call(line, &stored)["id"], 7);
    }
    assert_eq!(topic.run("GET /schemas/ids/7")["ruleSet"], stored["ruleSet"]);

    let refused = topic.register("s", "AVRO", &record(&["a"]));
    assert!(refused["message"].as_str().unwrap().contains("send a valid ruleSet"), "{refused}");
    let next = topic.call(REGISTER, &json!({ "schema": record(&["a"]), "ruleSet": {} }));
    assert_eq!(next["metadata"], json!({ "properties": { "major": "1" } }));
}

#[test]
fn overrides_reach_a_known_schema_once() {
    let mut topic = Topic::default();
    topic.register("s", "AVRO", &record(&[]));
    topic.call("PUT /config/s", &json!({ "overrideRuleSet": { "domainRules": [rule()] } }));

    for _ in 0..2 {
        let response = topic.register("s", "AVRO", &record(&[]));
        assert_eq!(response["version"], 2);
        assert_eq!(response["ruleSet"]["domainRules"][0]["name"], "r");
    }
}

#[test]
fn old_version_with_the_overrides_does_not_inherit_from_the_latest() {
    let mut topic = Topic::default();
    let overrides = json!({ "properties": { "owner": "sales" } });
    topic.call("PUT /config/s", &json!({ "overrideMetadata": overrides }));
    for (names, major) in [(&["a"], "1"), (&["b"], "2")] {
        let metadata = json!({ "properties": { "major": major } });
        topic.call(REGISTER, &json!({ "schema": record(names), "metadata": metadata }));
    }

    assert_eq!(topic.register("s", "AVRO", &record(&["a"]))["version"], 1);
    assert_eq!(topic.run("GET /subjects/s/versions"), json!([1, 2]));
}

#[test]
fn rollback_makes_an_old_schema_the_latest_once() {
    let mut topic = Topic::default();
    topic.register("s", "AVRO", &record(&[]));
    topic.register("s", "AVRO", &record(&["mistake"]));

    for _ in 0..2 {
        let response = topic.call(REGISTER, &json!({ "schema": record(&[]), "version": -1 }));
        assert_eq!(response["version"], 3);
        assert_eq!(response["metadata"]["properties"]["confluent:version"], "3");
    }

    for _ in 0..2 {
        let next = topic.register("s", "AVRO", &record(&["a"]));
        assert_eq!(next["metadata"]["properties"]["confluent:version"], "4");
    }
}

#[test]
fn version_and_id_may_be_integers_in_strings_but_nothing_else() {
    let mut topic = Topic::default();
    topic.register("s", "AVRO", &record(&[]));
    topic.register("s", "AVRO", &record(&["mistake"]));
    let with = |key: &str, value: Value| json!({ "schema": record(&[]), key: value });

    for value in [json!("latest"), json!(1.5), json!(true), json!(1_i64 << 31)] {
        for key in ["version", "id"] {
            let response = topic.call(REGISTER, &with(key, value.clone()));
            assert_eq!(response["error_code"], 400, "{key}: {value}");
        }
    }
    assert_eq!(topic.call(REGISTER, &with("version", json!("")))["version"], 1);
    assert_eq!(topic.call(REGISTER, &with("version", json!("-1")))["version"], 3);

    topic.call("PUT /mode/other", &json!({ "mode": "IMPORT" }));
    assert_eq!(topic.call("POST /subjects/other/versions", &with("id", json!("70")))["id"], 70);
}

#[test]
fn request_that_names_the_next_version_states_it() {
    let mut topic = Topic::default();
    topic.register("s", "AVRO", &record(&[]));

    for _ in 0..2 {
        let response = topic.call(REGISTER, &json!({ "schema": record(&[]), "version": 2 }));
        assert_eq!(response["id"], 2);
        assert_eq!(response["metadata"]["properties"]["confluent:version"], "2");
    }
}

#[test]
fn validated_field_may_not_start_with_two_dollars() {
    let mut topic = Topic::default();
    let text = json!({ "properties": { "$$a": {} } }).to_string();
    topic.call("PUT /config/s", &json!({ "validateFields": true }));

    assert_eq!(topic.register("s", "JSON", &text)["error_code"], 42201);
    assert_eq!(topic.register("other", "JSON", &text)["id"], 1);
}

#[test]
fn version_may_change_only_the_rules() {
    let mut topic = Topic::default();
    let body = json!({ "ruleSet": { "domainRules": [rule()] } });
    assert_eq!(topic.call(REGISTER, &body)["error_code"], 42201);

    let first = topic.register("s", "JSON", "{}");
    for _ in 0..2 {
        let second = topic.call(REGISTER, &body);
        assert_eq!(second["version"], 2);
        assert_eq!((&second["schemaType"], &second["schema"]), (&json!("JSON"), &first["schema"]));
    }
}

#[test]
fn lookup_by_metadata_needs_every_pair() {
    let mut topic = Topic::default();
    for (field, major, team) in [("a", "1", "x y"), ("b", "1", "z"), ("c", "2", "z")] {
        let metadata = json!({ "properties": { "major": major, "team": team } });
        topic.call(REGISTER, &json!({ "schema": record(&[field]), "metadata": metadata }));
    }

    for (query, field, expected) in [
        ("key=major&value=1", "version", 2),
        ("key=major&key=team&value=1&value=x+y", "version", 1),
        ("key=team&value=x%2520y", "version", 1),
        ("key=major&value=3", "error_code", 40403),
        ("key=major", "error_code", 400),
    ] {
        let response = topic.run(&format!("GET /subjects/s/metadata?{query}"));
        assert_eq!(response[field], expected, "{query}");
    }
}

#[test]
fn null_clears_a_setting_and_one_without_effect_is_refused() {
    let mut topic = Topic::default();
    topic.call("PUT /config/s", &json!({ "compatibility": "NONE", "normalize": true }));
    topic.call("PUT /config/s", &json!({ "compatibility": null }));
    assert_eq!(
        topic.run("GET /config/s"),
        json!({ "compatibilityLevel": "BACKWARD", "normalize": true })
    );

    topic.call("PUT /config/s", &json!({ "normalize": null }));
    assert_eq!(topic.run("GET /config/s")["error_code"], 40408);

    for body in
        [json!({ "normalize": true, "normalise": true }), json!({ "alias": "s" }), json!({})]
    {
        assert_eq!(topic.call("PUT /config", &body)["error_code"], 42203, "{body}");
    }
}

#[test]
fn reserved_field_stays_reserved_in_each_language() {
    let object = |name: &str| json!({ "properties": { name: {} } }).to_string();
    let message = |name: &str| format!("syntax = 'proto3'; message M {{ int32 {name} = 1; }}");
    for (kind, allowed, reserved) in [
        ("AVRO", record(&["a"]), record(&["old"])),
        ("JSON", object("a"), object("old")),
        ("PROTOBUF", message("a"), message("old")),
    ] {
        let mut topic = Topic::default();
        topic.call("PUT /config", &json!({ "compatibility": "NONE", "validateFields": true }));
        let reserving = |names: &str| {
            let metadata = json!({ "properties": { "confluent:reserved": names } });
            json!({ "schemaType": kind, "schema": allowed, "metadata": metadata })
        };

        assert_eq!(topic.call(REGISTER, &reserving("older, old"))["version"], 1);
        assert_eq!(topic.register("s", kind, &reserved)["error_code"], 40901);
        assert_eq!(topic.call(REGISTER, &reserving("older"))["error_code"], 40901);

        topic.call("PUT /config", &json!({ "validateFields": false }));
        assert_eq!(topic.register("s", kind, &reserved)["version"], 2);
    }
}

#[test]
fn switch_admits_a_flawed_schema_but_no_unresolved_name() {
    let mut topic = Topic::default();
    let flawed = |name: &str| record(&[name]).replace(r#""default":0"#, r#""default":null"#);
    topic.store("s", 1, 1, json!({ "schema": flawed("a") }));
    topic.call("PUT /config", &json!({ "compatibility": "NONE" }));

    let refused = topic.register("s", "AVRO", &flawed("b"));
    assert!(refused["message"].as_str().unwrap().contains("validateNewSchemas"), "{refused}");

    topic.call("PUT /config", &json!({ "validateNewSchemas": false }));
    assert_eq!(topic.register("s", "AVRO", &flawed("b"))["version"], 2);
    let unresolved = "syntax = 'proto3'; message M { Missing a = 1; }";
    assert_eq!(topic.register("p", "PROTOBUF", unresolved)["error_code"], 42201);
}
