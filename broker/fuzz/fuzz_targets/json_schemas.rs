//! The input's lines are two JSON Schemas, a third that both may refer to as `other.json`, a pattern and a text.
//!
//! Nothing may panic while the schemas are registered and compared in both directions. The registry's matcher must
//! agree with the `regex` crate.

#![no_main]

use libfuzzer_sys::fuzz_target;
use registry::{
    Registry, Request, Work,
    json_schema::pattern::{Pattern, Translated},
};
use serde_json::{Value, json};

/// These keep an input within the fuzzer's time limit.
const PATTERN_BYTES_MAX: usize = 1 << 20;
const MATCH_STEPS_MAX: usize = 10_000;

fn compare(first: &str, second: &str, other: &str) {
    let (mut registry, mut offset) = (Registry::default(), 0);
    let mut register = |subject: &str, text: &str, references: &Value| {
        let body = json!({ "schemaType": "JSON", "schema": text, "references": references });
        let target = format!("/subjects/{subject}/versions");
        let request = Request::new("POST", &target, body.to_string().into());
        let Ok(decision) = registry.decide_within(&request, &|_, _| true, &Work::brief()) else {
            return false;
        };
        for record in decision.records {
            assert!(registry.replay(offset, &record), "the registry cannot read {record:?}");
            offset += 1;
        }
        true
    };

    let references = if register("other", other, &Value::Null) {
        json!([{ "name": "other.json", "subject": "other", "version": 1 }])
    } else {
        Value::Null
    };
    for (subject, text) in [("a", first), ("a", second), ("b", second), ("b", first)] {
        register(subject, text, &references);
    }
}

fn match_pattern(pattern: &str, text: &str) -> Option<()> {
    let translated = Translated::new(pattern).ok();
    let translated = translated.filter(|pattern| pattern.parsing_bytes() <= PATTERN_BYTES_MAX)?;
    let mut total = 0;
    let spend = |steps: usize| {
        total += steps;
        if total <= MATCH_STEPS_MAX { Ok(()) } else { Err(()) }
    };
    let is_match = Pattern::compile(&translated).ok()?.is_match(text, spend).ok()?;

    // Beyond ASCII, the `regex` crate has other word boundaries than ECMA 262.
    if text.is_ascii() {
        let mut builder = regex::RegexBuilder::new(translated.text());
        let oracle = builder.size_limit(PATTERN_BYTES_MAX).build().ok()?;
        assert_eq!(is_match, oracle.is_match(text));
    }
    Some(())
}

fuzz_target!(|input: &str| {
    let mut lines = input.lines();
    let [first, second, other, pattern, text] = [(); 5].map(|()| lines.next().unwrap_or_default());
    compare(first, second, other);
    match_pattern(pattern, text);
});
