//! Hostile schemas and values. A test's thread has a stack of 2 MiB, like the broker's threads.

use super::*;
use crate::limits::DEPTH_MAX;

const TOO_DEEP: &str = "nested more than 64 levels deep";
const TOO_LARGE: &str = "the result exceeds";
const TOO_MUCH_WORK: &str = "too much work";

#[track_caller]
fn assert_refused<T>(result: Result<T, String>, reason: &str) {
    let error = result.err().expect("it is refused");
    assert!(error.contains(reason) && error.len() < 2000, "{error}");
}

#[test]
fn billion_nulls_are_refused() {
    let schema = compile(r#"{"type":"array","items":"null"}"#);
    for count in [1_000_000_000, i64::MAX, i64::MIN] {
        let mut bytes = encode(&compile(r#""long""#), &count.to_string()).unwrap();
        bytes.extend([0, 0]);
        assert_refused(schema.decode(&bytes), TOO_LARGE);
    }
}

#[test]
fn recursive_list_is_limited_in_depth() {
    let schema = compile(&record("L", &[r#""name":"next","type":["null","L"]"#]));
    let json = |depth| format!("{}null{}", r#"{"next":"#.repeat(depth), "}".repeat(depth));
    let bytes = |depth: usize| [vec![2; depth - 1], vec![0]].concat();
    assert_eq!(schema.decode(&bytes(DEPTH_MAX)), Ok(json(DEPTH_MAX)));
    assert_eq!(encode(&schema, &json(DEPTH_MAX)), Ok(bytes(DEPTH_MAX)));
    for depth in [DEPTH_MAX + 1, 5_000] {
        assert_refused(schema.decode(&bytes(depth)), TOO_DEEP);
        assert_refused(encode(&schema, &json(depth)), TOO_DEEP);
    }
    assert_refused(encode(&schema, &"[".repeat(100_000)), "not JSON");
}

#[test]
fn record_that_contains_itself_is_refused() {
    let schema = compile(&record("R", &[r#""name":"r","type":"R","default":{}"#]));
    assert_refused(schema.decode(b""), TOO_DEEP);
    assert_refused(encode(&schema, "{}"), TOO_DEEP);
}

#[test]
fn records_that_double_at_each_level_are_refused() {
    // Long names and defaults reach the limits in fewer steps.
    let long = "x".repeat(100_000);
    let mut schema = record("R0", &[&format!(r#""name":"{long}","type":"null","default":null"#)]);
    let mut text = record("R0", &[&format!(r#""name":"s","type":"string","default":"{long}""#)]);
    for level in 1..40 {
        for schema in [&mut schema, &mut text] {
            let first = format!(r#""name":"a","default":{{}},"type":{schema}"#);
            let second = format!(r#""name":"b","default":{{}},"type":"R{}""#, level - 1);
            *schema = record(&format!("R{level}"), &[&first, &second]);
        }
    }
    assert_refused(compile(&schema).decode(b""), TOO_LARGE);
    assert_refused(encode(&compile(&text), "{}"), TOO_MUCH_WORK);
}

#[test]
fn similar_branches_cause_no_backtracking() {
    let inner = record("B", &[r#""name":"x","type":["A","B","null"]"#]);
    let schema = compile(&record("A", &[&format!(r#""name":"x","type":["A",{inner},"null"]"#)]));
    let json = format!("{}1{}", r#"{"x":"#.repeat(60), "}".repeat(60));
    assert_refused(encode(&schema, &json), "expected an object");
}

#[test]
fn union_with_many_branches_is_limited_in_work() {
    let fixed =
        |index| format!(r#"{{"type":"fixed","name":"F{index}","size":16,"logicalType":"uuid"}},"#);
    let branches: String = (0..1000).map(fixed).collect();
    let schema = compile(&format!(r#"[{branches}"string"]"#));
    let text = format!("\"{}\"", "x".repeat(600_000));
    assert_refused(encode(&schema, &text), TOO_MUCH_WORK);
    let bytes = encode(&schema, &format!(r#"{{"string":{text}}}"#)).unwrap();
    assert_refused(schema.decode(&bytes), TOO_MUCH_WORK);
}

#[test]
fn decimal_is_limited_in_size() {
    let decimal = |scale: u64| {
        let digits = format!(r#""precision":{},"scale":{scale}"#, u64::MAX);
        compile(&format!(r#"{{"type":"bytes","logicalType":"decimal",{digits}}}"#))
    };
    assert_eq!(decimal(u64::MAX).decode(b"\x02\x01").as_deref(), Ok(r#""AQ==""#));
    let nines = |count| format!("\"-{}\"", "9".repeat(count));
    assert_eq!(normalized(&decimal(0), &nines(1232)), nines(1232));
    assert_refused(encode(&decimal(0), &nines(1233)), "at most 1232 digits");
    assert_refused(decimal(0).decode(&[&b"\x82\x08"[..], &[1; 513]].concat()), "513 bytes");
}

#[test]
fn schema_is_limited_in_depth_and_size() {
    let arrays = |depth| {
        format!(r#"{}"int"{}"#, r#"{"type":"array","items":"#.repeat(depth), "}".repeat(depth))
    };
    assert_eq!(compile(&arrays(DEPTH_MAX)).decode(b"\0").as_deref(), Ok("[]"));
    for depth in [200, 2_000] {
        assert_refused(try_compile(&arrays(depth)), "nested more than 128 levels deep");
    }
    assert_refused(try_compile(&record(&"n".repeat(5000), &[])), "more than 512 bytes");
}

#[test]
fn long_chain_of_names_compiles_without_recursion() {
    let link = |index: usize| {
        record(&format!("R{}", index + 1), &[&format!(r#""name":"a","type":"R{index}""#)])
    };
    let chain = std::iter::once(record("R0", &[])).chain((0..1000).map(link));
    let references = chain.map(|text| (String::new(), text)).collect();
    let schema = AvroSchema::compile(&Source { text: r#""R1000""#.to_owned(), references });
    assert_refused(schema.unwrap().decode(b""), TOO_DEEP);
}
